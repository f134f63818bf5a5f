// Package escape lets a slave that acts as master store messages on other brokers, because its own log is only a copy
// (Java EscapeBridge).
package escape

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"skylark/broker/internal/msgprop"
	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set
	Clock     clock.Clock
	Registrar interface {
		Client() *client.Client
		Context() context.Context
		Route(topicName string) (*body.TopicRouteData, error)
	}
}

// Bridge sends messages to other brokers and reads messages from them.
type Bridge struct {
	o         Options
	peerCache peerCache
}

// New returns a Bridge.
func New(o Options) *Bridge { return &Bridge{o: o} }

// callTimeout bounds a call to another broker.
const callTimeout = 3 * time.Second

// SendDue sends a delayed or timed message that is due to another broker.
func (br *Bridge) SendDue(m *codec.Message) error {
	if m.Topic == codec.ReviveTopic(br.o.Config.Broker().BrokerClusterName) {
		if name, err := pop.NameOf(m.Body); err == nil {
			return br.SendRevive(name, m, reviveDelayProperties...)
		}
	}
	return br.sendToAny(m, msgprop.Delays...)
}

// hostFlags tell the length of the hosts in a record; the other broker sets its own.
const hostFlags = codec.SysFlagBornHostV6 | codec.SysFlagStoreHostV6

// reviveDelayProperties are removed from a POP record. It keeps its delivery time, by which revive services measure their
// progress.
var reviveDelayProperties = slices.DeleteFunc(slices.Clone(msgprop.Delays), func(name string) bool {
	return name == codec.PropTimerDeliverMs
})

// SendHalf hands a half message to another broker, which checks it from then on. Its delay applies when it is committed
// there.
func (br *Bridge) SendHalf(m *codec.Message) error { return br.sendToAny(m) }

// sendToAny sends a message, without some properties, to another broker that takes messages of its topic.
func (br *Bridge) sendToAny(m *codec.Message, without ...string) error {
	route, err := br.o.Registrar.Route(m.Topic)
	if err != nil {
		return fmt.Errorf("broker: route of %s: %w", m.Topic, err)
	}
	targets := slices.DeleteFunc(br.targetsIn(route), func(to target) bool { return to.queues <= 0 })
	if len(targets) == 0 {
		return fmt.Errorf("broker: no other broker takes messages of %s", m.Topic)
	}
	to := targets[rand.IntN(len(targets))]
	if len(route.TopicQueueMappingByBroker) > 0 {
		return br.sendTo(to, -1, m, without...) // any logical queue that it leads
	}
	return br.sendTo(to, rand.Int32N(to.queues), m, without...)
}

// target is another broker that takes messages of a topic.
type target struct {
	name, cluster, addr string
	queues              int32
}

// targetsIn returns the other writable masters in a route.
func (br *Bridge) targetsIn(route *body.TopicRouteData) (list []target) {
	for _, q := range route.QueueDatas {
		if q.Perm&codec.PermWrite == 0 || q.BrokerName == br.o.Config.Broker().BrokerName {
			continue
		}
		for _, d := range route.BrokerDatas {
			if addr := d.MasterAddr(); d.BrokerName == q.BrokerName && addr != "" {
				list = append(list, target{q.BrokerName, d.Cluster, addr, q.WriteQueueNums})
			}
		}
	}
	return list
}

// sendTo sends a message, without some properties, to a queue of another broker. A flush or replication timeout is an error,
// since a failover can take that copy.
func (br *Bridge) sendTo(to target, queueID int32, m *codec.Message, without ...string) error {
	props := codec.RemoveProperty(nil, m.Properties, without...)
	h := codec.SendMessageHeader{ProducerGroup: []byte(codec.InnerProducerGroup), Topic: []byte(m.Topic),
		QueueID: queueID, SysFlag: m.SysFlag &^ hostFlags, BornTimestamp: m.BornTimestamp, Flag: m.Flag,
		ReconsumeTimes: m.ReconsumeTimes, Properties: codec.Field{Value: props}}
	ctx, cancel := context.WithTimeout(br.o.Registrar.Context(), callTimeout)
	defer cancel()
	_, err := br.o.Registrar.Client().For(to.name).Do(ctx, to.addr, client.NewSend(&h, m.Body))
	if client.IsResponse(err, codec.RespSlaveNotAvailable) { // each further attempt would only store another copy
		return nil
	}
	return err
}
