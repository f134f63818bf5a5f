package statictopic

import (
	"fmt"
	"maps"
	"slices"

	"skylark/codec/body"
)

type item = body.LogicQueueMappingItem

// maxOffset keeps sums of offsets from overflowing.
const maxOffset = 1 << 61

// validate tells why a mapping contradicts itself.
func (m *Manager) validate(d *body.TopicQueueMappingDetail) error {
	if d.BrokerName != m.o.BrokerName {
		return fmt.Errorf("%w: the mapping is for broker %q, this is %q", ErrInvalid, d.BrokerName, m.o.BrokerName)
	}
	if n := len(d.Scope); n > maxNameBytes {
		return fmt.Errorf("%w: the scope has %d bytes, at most %d", ErrInvalid, n, maxNameBytes)
	}
	used := map[int32]bool{}
	for _, id := range slices.Sorted(maps.Keys(d.HostedQueues)) {
		items := d.HostedQueues[id]
		why := disorder(items)
		for _, it := range items {
			if len(it.BrokerName) > maxNameBytes {
				why = fmt.Sprintf("has a broker name of more than %d bytes", maxNameBytes)
			}
			if it.BrokerName == d.BrokerName {
				if used[it.QueueID] {
					why = fmt.Sprintf("shares the physical queue %d", it.QueueID)
				}
				used[it.QueueID] = true
			}
		}
		if id < 0 || id >= d.TotalQueues {
			why = fmt.Sprintf("is not one of its %d", d.TotalQueues)
		}
		if why != "" {
			return fmt.Errorf("%w: logical queue %d of %s %s", ErrInvalid, id, d.Topic, why)
		}
	}
	return nil
}

// maxNameBytes bounds a mapping's scope and the names of its brokers.
const maxNameBytes = 1024

// disorder returns what is wrong with the segments of a queue, or "".
func disorder(items []item) string {
	if len(items) == 0 {
		return "has no items"
	}
	for i, it := range items {
		moving := it.LogicOffset == -1 && i > 0 && i == len(items)-1
		switch {
		case it.BrokerName == "", it.Gen < 0, it.QueueID < 0, it.StartOffset < 0, it.LogicOffset < 0 && !moving,
			max(it.StartOffset, it.LogicOffset) > maxOffset:
			return "has an item without a broker, or with a number out of range"
		case it.EndOffset != -1:
			return "has an endOffset, which mqadmin never sets"
		case i > 0 && (it.Gen <= items[i-1].Gen || it.LogicOffset <= items[i-1].LogicOffset && !moving):
			return "has generations or offsets that do not increase"
		}
	}
	return ""
}

// merge returns the mapping that results when d follows old. Queues that d leaves out stay.
func merge(d, old *body.TopicQueueMappingDetail, force bool) (*body.TopicQueueMappingDetail, error) {
	switch {
	case force:
	case d.Epoch < old.Epoch:
		return nil, fmt.Errorf("%w: Can't accept data with small epoch %d < %d", ErrInvalid, d.Epoch, old.Epoch)
	case d.Scope != old.Scope:
		return nil, fmt.Errorf("%w: Can't accept data with unmatched scope %s != %s", ErrInvalid, d.Scope, old.Scope)
	}
	d = clone(d)
	for id, was := range old.HostedQueues {
		now, named := d.HostedQueues[id]
		ok := true
		switch {
		case len(was) == 0, force && (named || id >= d.TotalQueues):
		case !named:
			d.HostedQueues[id], ok = was, force || d.Epoch > old.Epoch
		default:
			d.HostedQueues[id], ok = mergeQueue(now, was, d.Epoch > old.Epoch)
		}
		if !ok {
			return nil, fmt.Errorf("%w: logical queue %d of %s is another one than before", ErrInvalid, id, d.Topic)
		}
		keepOwn(d, id, was)
	}
	return d, nil
}

// keepOwn puts back this broker's segments that a later leader has dropped from a queue's list. They were empty then, but
// delayed messages and transactions may still arrive in them, and only the list tells where those belong.
func keepOwn(d *body.TopicQueueMappingDetail, id int32, was []item) {
	for _, old := range was {
		now := d.HostedQueues[id]
		i := slices.IndexFunc(now, func(it item) bool { return it.Gen >= old.Gen })
		if i < 0 || old.BrokerName != d.BrokerName || usesQueue(d, old.QueueID) {
			continue
		}
		if with := slices.Insert(slices.Clone(now), i, old); disorder(with) == "" { // a forced list may be unrelated
			d.HostedQueues[id] = with
		}
	}
}

func usesQueue(d *body.TopicQueueMappingDetail, physical int32) bool {
	for _, items := range d.HostedQueues {
		if slices.ContainsFunc(items, func(it item) bool { return it.BrokerName == d.BrokerName && it.QueueID == physical }) {
			return true
		}
	}
	return false
}

// mergeQueue keeps what is settled. mqadmin also sends the outdated lists of former leaders, with offsets computed anew.
func mergeQueue(now, was []item, newEpoch bool) (merged []item, ok bool) {
	merged = slices.Clone(now)
	for _, old := range was {
		i := slices.IndexFunc(merged, func(it item) bool { return it.Gen == old.Gen })
		switch {
		case i < 0:
		case now[i].BrokerName != old.BrokerName || now[i].QueueID != old.QueueID || now[i].StartOffset != old.StartOffset:
			return nil, false
		case old.LogicOffset >= 0:
			merged[i].LogicOffset = old.LogicOffset
		}
	}
	moves := now[len(now)-1].Gen - was[len(was)-1].Gen
	if moves < 0 {
		return was, true
	}
	return merged, moves == 0 || newEpoch
}

// clone returns a copy whose lists can be replaced.
func clone(d *body.TopicQueueMappingDetail) *body.TopicQueueMappingDetail {
	c := &body.TopicQueueMappingDetail{TopicQueueMappingInfo: d.TopicQueueMappingInfo, HostedQueues: map[int32][]item{}}
	maps.Copy(c.HostedQueues, d.HostedQueues)
	return c
}
