package mqadmin

import (
	"fmt"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

type segments = []body.LogicQueueMappingItem

func head(s segments) *body.LogicQueueMappingItem { return &s[len(s)-1] }

// layout is a static topic across all brokers.
type layout struct {
	topic  string
	epoch  int64
	total  int32
	shares map[string]*body.TopicConfigAndQueueMapping // by broker name
	// queues has the newest segments of each logical queue. A former leader's share keeps an outdated copy.
	queues map[int32]segments
}

// maxStaticQueues keeps a broker's share within one request.
const maxStaticQueues = 1 << 16

func newLayout(topic string, shares map[string]*body.TopicConfigAndQueueMapping) (*layout, error) {
	l := &layout{topic: topic, shares: shares, queues: map[int32]segments{}}
	for _, name := range slices.Sorted(maps.Keys(shares)) {
		if shares[name] == nil || shares[name].MappingDetail == nil {
			return nil, ops.Invalidf("%s is an ordinary topic at %s; a mapping would renumber its queues", topic, name)
		}
		d := shares[name].MappingDetail
		if d.Topic != topic || d.BrokerName != name || d.TotalQueues > maxStaticQueues {
			return nil, ops.Invalidf("the mapping for %s at %s describes %d queues of %q at %q", topic, name,
				d.TotalQueues, d.Topic, d.BrokerName)
		}
		l.epoch, l.total = max(l.epoch, d.Epoch), max(l.total, d.TotalQueues)
		for id, s := range d.HostedQueues {
			if id < 0 || id >= d.TotalQueues || len(s) == 0 || s[max(len(s)-2, 0)].LogicOffset < 0 {
				return nil, fmt.Errorf("the mapping of queue %d at %s is damaged", id, name)
			}
			reserve(shares[name], s)
			known := l.queues[id]
			if contradict(known, s) {
				return nil, fmt.Errorf("%s and another broker disagree about where queue %d is stored", name, id)
			}
			if known == nil || head(s).Gen > head(known).Gen || head(s).Gen == head(known).Gen && head(s).BrokerName == name {
				l.queues[id] = s
			}
		}
	}
	return l, nil
}

func contradict(a, b segments) bool {
	for _, x := range a {
		for _, y := range b {
			if x.Gen == y.Gen && (x.BrokerName != y.BrokerName || x.QueueID != y.QueueID) {
				return true
			}
		}
	}
	return false
}

// reserve makes a broker's queue counts cover its segments. A command that lost a race may have set them back.
func reserve(share *body.TopicConfigAndQueueMapping, s segments) {
	for _, it := range s {
		if it.BrokerName == share.MappingDetail.BrokerName {
			share.ReadQueueNums = max(share.ReadQueueNums, it.QueueID+1)
			share.WriteQueueNums = max(share.WriteQueueNums, it.QueueID+1)
		}
	}
}

func withoutQueues(share *body.TopicConfigAndQueueMapping) *body.TopicConfigAndQueueMapping {
	return &body.TopicConfigAndQueueMapping{TopicConfig: share.TopicConfig, MappingDetail: &body.TopicQueueMappingDetail{
		TopicQueueMappingInfo: share.MappingDetail.TopicQueueMappingInfo, HostedQueues: map[int32]segments{}}}
}

// outline returns a copy whose shares list no queues.
func (l *layout) outline() *layout {
	c := *l
	c.shares, c.queues = maps.Clone(l.shares), maps.Clone(l.queues)
	for name, share := range l.shares {
		c.shares[name] = withoutQueues(share)
	}
	for id, s := range l.queues {
		c.queues[id] = slices.Clone(s)
	}
	return &c
}

// resumeMoves gives each released queue to its successor, which an interrupted command may not have told.
func (l *layout) resumeMoves(registered map[string]ops.Broker) {
	for id, s := range l.moving() {
		if b, ok := registered[head(s).BrokerName]; ok {
			share := l.share(b.Name)
			share.MappingDetail.HostedQueues[id] = s
			reserve(share, s)
		}
	}
}

// checkLeaders refuses a queue that only former leaders describe: it may have moved again.
func (l *layout) checkLeaders() error {
	for id, s := range l.queues {
		leader := head(s).BrokerName
		if share := l.shares[leader]; share == nil || !slices.Equal(share.MappingDetail.HostedQueues[id], s) {
			return fmt.Errorf("queue %d has moved to %s, which is not registered or does not have it", id, leader)
		}
	}
	return nil
}

// share returns a broker's part, which begins without logical queues. A broker that replaces a lost one of its name gets
// that one's physical queues, empty, because the leaders still read them.
func (l *layout) share(name string) *body.TopicConfigAndQueueMapping {
	if l.shares[name] == nil {
		config := body.TopicConfig{TopicName: l.topic, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag}
		info := body.TopicQueueMappingInfo{Topic: l.topic, BrokerName: name, Scope: codec.MetadataScopeGlobal}
		for _, other := range l.shares {
			info.Scope = other.MappingDetail.Scope
		}
		l.shares[name] = &body.TopicConfigAndQueueMapping{TopicConfig: config,
			MappingDetail: &body.TopicQueueMappingDetail{TopicQueueMappingInfo: info}}
		for _, s := range l.queues {
			reserve(l.shares[name], s)
		}
	}
	if d := l.shares[name].MappingDetail; d.HostedQueues == nil {
		d.HostedQueues = map[int32]segments{}
	}
	return l.shares[name]
}

// assign creates a logical queue at a broker, or begins its move there. A physical queue is never used twice.
func (l *layout) assign(id int32, name string) {
	old, share := l.queues[id], l.share(name)
	next := body.LogicQueueMappingItem{BrokerName: name, QueueID: max(share.ReadQueueNums, share.WriteQueueNums)}
	next.SetDefaults()
	if old != nil {
		if head(old).BrokerName == name {
			return
		}
		next.Gen, next.LogicOffset = head(old).Gen+1, -1
	}
	share.ReadQueueNums, share.WriteQueueNums = next.QueueID+1, next.QueueID+1
	l.queues[id] = append(slices.Clone(old), next)
	share.MappingDetail.HostedQueues[id] = l.queues[id]
}

// moving returns the queues whose last segment has no logical offset yet.
func (l *layout) moving() map[int32]segments {
	moving := maps.Clone(l.queues)
	maps.DeleteFunc(moving, func(_ int32, s segments) bool { return head(s).LogicOffset >= 0 })
	return moving
}

// load counts the queues that each broker leads.
func (l *layout) load() map[string]int {
	load := map[string]int{}
	for _, s := range l.queues {
		load[head(s).BrokerName]++
	}
	return load
}

// grow gives each new queue to the broker with the fewest, among the targets and the present leaders.
func (l *layout) grow(total int32, targets []string) {
	load := l.load()
	targets = slices.Concat(targets, slices.Sorted(maps.Keys(load)))
	for ; l.total < total; l.total++ {
		name := slices.MinFunc(targets, func(a, b string) int { return load[a] - load[b] })
		l.assign(l.total, name)
		load[name]++
	}
}

// balance spreads the queues evenly over the targets with the fewest moves.
func (l *layout) balance(targets []string) {
	load, room := l.load(), map[string]int{}
	targets = slices.SortedStableFunc(slices.Values(targets), func(a, b string) int { return load[b] - load[a] })
	for i := range int(l.total) {
		room[targets[i%len(targets)]]++
	}
	var surplus []int32
	for id := range l.total {
		if name := head(l.queues[id]).BrokerName; room[name] > 0 {
			room[name]--
		} else {
			surplus = append(surplus, id)
		}
	}
	for _, id := range surplus {
		name := slices.MaxFunc(targets, func(a, b string) int { return room[a] - room[b] })
		l.assign(id, name)
		room[name]--
	}
}
