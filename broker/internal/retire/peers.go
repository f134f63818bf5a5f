package retire

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"skylark/broker/internal/msgprop"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/waiting"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
)

const (
	// callTimeout outlasts a broker's wait for its replicas, since a send without an answer is repeated.
	callTimeout = 10 * time.Second
	// recallTimeout is shorter than a producer's timeout. A recall occupies a worker of the sends.
	recallTimeout = 2 * time.Second
	// peersTTL is how long routes and refusals are remembered.
	peersTTL = time.Second
	// uncertainPause is how long a broker gets nothing after a send that it may have stored without confirming it.
	uncertainPause = 30 * time.Second
)

// wayProperties describe a message's way through this broker. A committed message would become a half message again.
var wayProperties = slices.Concat(msgprop.Delays, []string{codec.PropTimerEnqueueMs, codec.PropTimerDequeueMs,
	codec.PropTimerRollTimes, codec.PropTransactionPrepared, codec.PropWaitStoreMsgOK, codec.PropCRC32})

// peers is what a round has learned about other brokers lately.
type peers struct {
	until   int64 // steady ms
	routes  map[string][]*target
	brokers map[string]peer // by name
}

// peer says which timers a broker can take: none if there is a problem, else those that are due after lastDue.
type peer struct {
	lastDue int64
	problem error
}

// target is another master that takes messages of a topic.
type target struct {
	topic, name, addr string
	queues            int32
	peer
}

func (svc *Service) call(ctx context.Context, broker, addr string, req *codec.Command) (*codec.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return svc.o.Registrar.Client().For(broker).Do(ctx, addr, req)
}

// examine asks a broker. One without a timer may deliver at once, and one with other slots would miss recalls.
func (r *round) examine(broker, addr string) peer {
	resp, err := r.call(r.ctx, broker, addr, codec.NewRequest(codec.ReqGetBrokerConfig))
	if err != nil {
		return peer{problem: err}
	}
	settings := strings.Fields(string(resp.Body))
	precision := fmt.Sprint("timerPrecisionMs=", r.o.Config.Store().TimerPrecisionMs)
	for _, want := range []string{"timerWheelEnable=true", precision} {
		if !slices.Contains(settings, want) {
			return peer{problem: fmt.Errorf("it needs %s", want)}
		}
	}
	// Java with authorization denies a request that it does not know. Skylark asks for the same right as above.
	var theirs insight.Retirement
	if resp, err = r.call(r.ctx, broker, addr, codec.NewRequest(codec.ReqGetRetirement)); err == nil {
		err = json.Unmarshal(resp.Body, &theirs)
	} else if client.IsResponse(err, codec.RespRequestCodeNotSupported) || client.IsResponse(err, codec.RespNoPermission) {
		err = nil
	}
	return peer{theirs.LastDue, err}
}

func (r *round) targets(topic string) (list []*target) {
	if clock.Steady(r.o.Clock) >= r.peers.until || r.peers.routes == nil {
		r.peers = peers{routes: map[string][]*target{}, brokers: map[string]peer{}}
		defer func() { r.peers.until = clock.Steady(r.o.Clock) + peersTTL.Milliseconds() }()
	} else if known, ok := r.peers.routes[topic]; ok {
		return known
	}
	defer func() { r.peers.routes[topic] = list }()
	route, err := r.o.Registrar.Route(topic)
	if err == nil && len(route.TopicQueueMappingByBroker) > 0 {
		err = errors.New("the topic is static")
	}
	if err != nil {
		return []*target{{name: "its route", peer: peer{problem: err}}}
	}
	self := r.o.Config.Broker()
	for _, q := range route.QueueDatas {
		for _, d := range route.BrokerDatas {
			addr, queues := d.MasterAddr(), min(q.WriteQueueNums, q.ReadQueueNums)
			if d.BrokerName != q.BrokerName || d.BrokerName == self.BrokerName || d.Cluster != self.BrokerClusterName ||
				addr == "" || queues <= 0 || q.Perm&codec.PermWrite == 0 {
				continue
			}
			if _, known := r.peers.brokers[d.BrokerName]; !known {
				r.peers.brokers[d.BrokerName] = r.examine(d.BrokerName, addr)
			}
			list = append(list, &target{topic, d.BrokerName, addr, queues, r.peers.brokers[d.BrokerName]})
		}
	}
	slices.SortFunc(list, func(a, b *target) int { return cmp.Compare(a.name, b.name) })
	return list
}

// choose returns the broker for a message, once the replicas know that recalls must reach it.
func (r *round) choose(rec *codec.Record, topic string, due int64) (*target, error) {
	var able []*target
	why, step := errors.New("no other master takes them"), int64(r.o.Config.Store().TimerPrecisionMs)
	for _, to := range r.targets(topic) {
		switch last := r.uncertain[to.addr]; {
		case last.err != nil && clock.Steady(r.o.Clock) < last.until:
			why = fmt.Errorf("%s: %w", to.name, last.err)
		case to.problem != nil:
			why = fmt.Errorf("%s: %w", to.name, to.problem)
		case due <= to.lastDue: // if the message came from there, the recall that was left behind would cancel it
			why = fmt.Errorf("%s has passed messages on itself, and takes none that are due before %s", to.name,
				time.UnixMilli(to.lastDue).UTC().Format(time.RFC3339))
		default:
			able = append(able, to)
		}
	}
	if len(able) == 0 {
		return nil, fmt.Errorf("messages of %s: %w", topic, why)
	}
	key := cmp.Or(property(rec, codec.PropShardingKey), property(rec, codec.PropUniqKey))
	to := able[crc32.ChecksumIEEE([]byte(key))%uint32(len(able))]
	if s := r.table.get(); due+step <= s.LastDue && slices.Contains(s.Takers[topic], to.name) {
		return to, r.unconfirmed
	}
	r.unconfirmed = cmp.Or(r.table.change(func(s *state) error {
		now := r.o.Clock.Millis()
		if s.LastDue < now {
			clear(s.Takers)
		}
		s.LastDue = max(s.LastDue, due+step+(due-now)/16) // with room, so that rising times cause few changes
		if !slices.Contains(s.Takers[topic], to.name) {
			s.Takers[topic] = append(s.Takers[topic], to.name)
		}
		return nil
	}), r.confirm())
	return to, r.unconfirmed
}

// uncertainSend is the last send to a broker whose outcome is unknown.
type uncertainSend struct {
	err   error
	until int64 // steady ms
}

// send returns nil if the other broker has stored the message as durably as it is set up to.
func (r *round) send(to *target, rec *codec.Record, due int64) error {
	if r.interrupted() {
		return errInterrupted
	} else if r.tooSoon(due + callTimeout.Milliseconds()) {
		return errors.New("other brokers answer too slowly")
	}
	props := codec.RemoveProperty(nil, rec.Properties, wayProperties...)
	props = codec.AppendProperty(props, codec.PropTimerDeliverMs, strconv.FormatInt(due, 10))
	const ownFlags = codec.SysFlagBornHostV6 | codec.SysFlagStoreHostV6 | codec.SysFlagTransactionMask
	h := codec.SendMessageHeader{ProducerGroup: []byte(insight.PassingGroup), Topic: []byte(to.topic),
		DefaultTopic: []byte(codec.AutoCreateTopicKey), DefaultTopicQueueNums: to.queues,
		QueueID: int32(waiting.Number(rec, codec.PropRealQueueID)) % to.queues, SysFlag: rec.SysFlag &^ ownFlags, Flag: rec.Flag,
		BornTimestamp: rec.BornTimestamp, ReconsumeTimes: rec.ReconsumeTimes, Properties: codec.Field{Value: props}}
	_, err := r.call(r.ctx, to.name, to.addr, client.NewSend(&h, rec.Body))
	switch refused, answered := errors.AsType[*client.ResponseError](err); {
	case err == nil:
		return nil
	case errors.Is(err, client.ErrOtherBroker):
		to.problem = err
	case !answered || client.IsStored(refused.Code):
		r.uncertain[to.addr] = uncertainSend{err, clock.Steady(r.o.Clock) + uncertainPause.Milliseconds()}
	case refused.Code != codec.RespMessageIllegal: // a rate limit, for one
		to.problem = err
	}
	return fmt.Errorf("message %.64s of %s: %s: %w", property(rec, codec.PropUniqKey), to.topic, to.name, err)
}

// Recall repeats a recall at all other brokers of a topic, if the message may be there or on its way. A recall works whether
// it arrives before or after its message, and does no harm elsewhere. handle names the message for a broker.
func (svc *Service) Recall(topic string, due int64, handle func(broker string) string) error {
	s, self := svc.table.get(), svc.o.Config.Broker()
	var needed []string
	if due <= s.LastDue {
		needed = slices.Clone(s.Takers[topic])
	}
	if s.Phase != insight.Closed && len(needed) == 0 {
		return nil
	}
	failed := func(where string, err error) error {
		return refusal.Newf(codec.RespServiceNotAvailable, "recall failed, the message may have moved to %s: %v", where, err)
	}
	route, err := svc.o.Registrar.Route(topic)
	if err != nil {
		return failed("another broker", err)
	}
	ctx, cancel := context.WithTimeout(svc.o.Registrar.Context(), recallTimeout)
	defer cancel()
	var calls errgroup.Group // one that fails or hangs does not keep the recall from the others
	for _, d := range route.BrokerDatas {
		if d.BrokerName == self.BrokerName || d.Cluster != self.BrokerClusterName {
			continue
		}
		needed = slices.DeleteFunc(needed, func(name string) bool { return name == d.BrokerName })
		req := codec.NewRequest(codec.ReqRecallMessage)
		codec.EncodeHeader(req, &codec.RecallMessageRequestHeader{ProducerGroup: insight.PassingGroup, Topic: topic,
			RecallHandle: handle(d.BrokerName)})
		calls.Go(func() error {
			if d.MasterAddr() == "" {
				return failed(d.BrokerName, errors.New("it has no master"))
			}
			if _, err := svc.call(ctx, d.BrokerName, d.MasterAddr(), req); err != nil {
				return failed(d.BrokerName, err)
			}
			return nil
		})
	}
	if err := calls.Wait(); err != nil || len(needed) == 0 {
		return err
	}
	return failed(needed[0], errors.New("it is not in the route"))
}
