package escape

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// peerCache caches which brokers take this broker's POP records, and which could not be reached.
type peerCache struct {
	mu      sync.Mutex
	targets map[string]reviveTargets // by topic
	failed  map[string]time.Time     // by broker name
}

// reviveTargets are the brokers that take the revive records of a topic. Their queue counts are those of the revive
// topic.
type reviveTargets struct {
	at   time.Time
	list []target
}

const (
	// targetsTTL is how long targets are cached.
	targetsTTL = 3 * time.Second
	// maxCached bounds each map of the cache.
	maxCached = 1024
	// failureTTL is how long an unreachable broker is skipped.
	failureTTL = 5 * time.Second
)

// SendRevive stores a revive record on another broker. All records of one check point go to the same queue while the set
// of brokers is unchanged.
func (br *Bridge) SendRevive(name pop.RecordName, m *codec.Message, without ...string) error {
	list, err := br.reviveTargets(name.Topic)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return fmt.Errorf("broker: no other broker of the cluster takes messages of %s and serves POP", name.Topic)
	}
	to := &list[name.Hash%uint64(len(list))]
	err = br.sendTo(*to, int32(name.Hash>>32%uint64(to.queues)), m, without...)
	if err != nil {
		br.peerCache.mu.Lock()
		delete(br.peerCache.targets, name.Topic)
		br.peerCache.mu.Unlock()
	}
	return err
}

// reviveTargets returns the targets for a topic, sorted by name.
func (br *Bridge) reviveTargets(topicName string) ([]target, error) {
	p := &br.peerCache
	now := br.o.Clock.Now()
	p.mu.Lock()
	known, ok := p.targets[topicName]
	p.mu.Unlock()
	if ok && now.Sub(known.at) < targetsTTL && !now.Before(known.at) {
		return known.list, nil
	}
	route, err := br.o.Registrar.Route(topicName)
	if err != nil {
		return nil, fmt.Errorf("broker: route of %s: %w", topicName, err)
	}
	revive, err := br.o.Registrar.Route(codec.ReviveTopic(br.o.Config.Broker().BrokerClusterName))
	if err != nil {
		return nil, fmt.Errorf("broker: route of %s: %w", codec.ReviveTopic(br.o.Config.Broker().BrokerClusterName), err)
	}
	queues := map[string]int32{}
	for _, q := range revive.QueueDatas {
		queues[q.BrokerName] = q.WriteQueueNums
	}
	list := slices.DeleteFunc(br.targetsIn(route), func(to target) bool {
		return queues[to.name] <= 0 || to.cluster != br.o.Config.Broker().BrokerClusterName
	})
	for i := range list {
		list[i].queues = queues[list[i].name]
	}
	slices.SortFunc(list, func(x, y target) int { return strings.Compare(x.name, y.name) })
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.targets == nil || len(p.targets) >= maxCached {
		p.targets = map[string]reviveTargets{}
	}
	p.targets[topicName] = reviveTargets{now, list}
	return list, nil
}

// FetchPopped reads a message of another broker, whose check point was put here (Java EscapeBridge.getMessageFromRemote).
func (br *Bridge) FetchPopped(brokerName, topicName string, queueID int32, at codec.QueueOffset) ([]byte, error) {
	p := &br.peerCache
	now := br.o.Clock.Now()
	p.mu.Lock()
	failed, ok := p.failed[brokerName]
	p.mu.Unlock()
	if ok && now.Sub(failed) < failureTTL && !now.Before(failed) {
		return nil, fmt.Errorf("broker: %s could not be asked a moment ago", brokerName)
	}
	raw, reached, err := br.pullPopped(brokerName, topicName, queueID, at)
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.failed, brokerName); !reached {
		if p.failed == nil || len(p.failed) >= maxCached {
			p.failed = map[string]time.Time{}
		}
		p.failed[brokerName] = br.o.Clock.Now()
	}
	return raw, err
}

// pullPopped does the work of FetchPopped. reached reports whether the broker answered.
func (br *Bridge) pullPopped(brokerName, topicName string, queueID int32, at codec.QueueOffset) (raw []byte,
	reached bool, err error) {
	route, err := br.o.Registrar.Route(topicName)
	if err != nil {
		return nil, false, fmt.Errorf("broker: route of %s: %w", topicName, err)
	}
	addr := ""
	for _, d := range route.BrokerDatas {
		if d.BrokerName == brokerName && len(d.BrokerAddrs) > 0 {
			addr = d.BrokerAddrs[slices.Min(slices.Collect(maps.Keys(d.BrokerAddrs)))]
		}
	}
	if addr == "" {
		return nil, false, fmt.Errorf("broker: %s is in no route of %s", brokerName, topicName)
	}
	ctx, cancel := context.WithTimeout(br.o.Registrar.Context(), callTimeout)
	defer cancel()
	via := br.o.Registrar.Client().For(brokerName)
	there := func(q client.Queue) bool { return q.BrokerName == brokerName }
	writable := slices.ContainsFunc(client.WriteQueues(route), there)
	r, err := via.Pull(ctx, addr, client.PullRequest{Group: codec.ReviveGroup, Topic: topicName, QueueID: queueID,
		QueueOffset: at, MaxMsgNums: 1})
	switch {
	case err != nil:
		return nil, false, err
	case r.Code == codec.RespPullOffsetMoved && r.NextBeginOffset > at:
		return nil, true, goneIfMaster(ctx, via, addr, writable)
	case r.Code != codec.RespSuccess || len(r.Body) == 0:
		return nil, true, fmt.Errorf("broker: %s does not give message %d of %s/%d: %s", brokerName, at, topicName, queueID,
			codec.ResponseCodeName(r.Code))
	}
	rec, err := codec.ParseRecord(r.Body, true)
	if err != nil {
		return nil, true, fmt.Errorf("broker: message of %s: %w", brokerName, err)
	}
	if rec.OffsetIn(topicName) != at {
		return nil, true, goneIfMaster(ctx, via, addr, writable)
	}
	return r.Body[:rec.TotalSize], true, nil
}

// goneIfMaster returns the error for a message that the broker at addr lacks. A slave may begin later than its master, or
// have lost the record. The broker is asked for its role, because routes list an acting master as the master.
// They never list one as writable, which decides if the broker will not tell: RocketMQ cannot with DLedger, and this
// broker's user may lack the right to ask.
func goneIfMaster(ctx context.Context, via *client.Client, addr string, writable bool) error {
	var status body.HARuntimeInfo
	resp, err := via.Do(ctx, addr, codec.NewRequest(codec.ReqGetBrokerHAStatus))
	if err == nil {
		err = body.Decode(resp.Body, &status)
	}
	refuses := client.IsResponse(err, codec.RespSystemError) || client.IsResponse(err, codec.RespNoPermission) ||
		client.IsResponse(err, codec.RespRequestCodeNotSupported)
	switch {
	case refuses && writable:
		return pop.ErrGone
	case err != nil:
		return fmt.Errorf("broker: %s lacks the message, and does not tell whether it is a master: %w", addr, err)
	case !status.Master:
		return fmt.Errorf("broker: the slave %s lacks the message, which its master may still have", addr)
	}
	return pop.ErrGone
}
