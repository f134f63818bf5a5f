package mqadmin

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// step is a round of calls. Each has its own epoch, because only under a higher epoch does a broker change a leader, or
// keep the queues that a mapping leaves out.
type step int64

const (
	stepFence   step = iota // no queue changes, but earlier commands are refused from now on
	stepRelease             // the old leaders stop taking sends, and record their successors
	stepTake                // the new leaders get their segments, with logical offsets
	stepSettle              // every broker gets its whole share
)

// epochsPerChange puts the fence of a change above all steps of the one before.
const epochsPerChange = 1000

// segmentGap is the unit of the gap between two segments. The gap holds the sends that were under way during the move.
const segmentGap = 10_000

// handOver never lets a queue have two leaders, at the price of refused sends between stepRelease and stepTake. Java tells
// the new leader first, which then takes sends for a move that may still fail. After any call, each queue is either
// untouched, or has a successor on record, from which the next command goes on.
func (s *staticChange) handOver() error {
	if err := s.fence(); err != nil {
		return err
	}
	moving := s.moving()
	in, out := s.movers()
	if err := s.tellMoves(stepRelease, out, moving); err != nil {
		return err
	}
	if err := s.place(out); err != nil {
		return err
	}
	if err := s.tellMoves(stepTake, in, moving); err != nil {
		return err
	}
	return s.tell(slices.Sorted(maps.Keys(s.shares)))
}

// fence shuts out concurrent commands: each of their writes is either seen by the last check, or refused for its epoch.
// Of two equal fences, a broker that has queues refuses the second. The old leader alone cannot arbitrate: Java accepts
// any successor under a higher epoch, and two old leaders could promise the same physical queue.
func (s *staticChange) fence() error {
	if err := s.checkUnchanged(); err != nil { // Java applies the queue counts even of a request that it refuses
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.base.shares)) {
		if err := s.put(s.emptyShare(s.base.shares[name], stepFence)); err != nil {
			return err
		}
	}
	return s.checkUnchanged()
}

func (s *staticChange) checkUnchanged() error {
	now, err := s.readLayout()
	if err != nil {
		return err
	}
	sameHead := func(a, b segments) bool { return *head(a) == *head(b) }
	if now.total != s.base.total || !maps.EqualFunc(now.queues, s.base.queues, sameHead) {
		return errors.New("another command has changed the topic meanwhile")
	}
	return nil
}

func (s *staticChange) emptyShare(share *body.TopicConfigAndQueueMapping, at step) *body.TopicConfigAndQueueMapping {
	share = withoutQueues(share)
	share.MappingDetail.Epoch = s.epoch - int64(stepSettle-at)
	return share
}

// tellMoves sends each broker only the queues that it releases or takes in this step. In a swap it does both.
func (s *staticChange) tellMoves(at step, names []string, moving map[int32]segments) error {
	for _, name := range names {
		share := s.emptyShare(s.shares[name], at)
		for id, q := range moving {
			if at == stepRelease && q[len(q)-2].BrokerName == name || at == stepTake && head(q).BrokerName == name {
				share.MappingDetail.HostedQueues[id] = q
			}
		}
		if err := s.put(share); err != nil {
			return err
		}
	}
	return nil
}

// place gives the new segments their logical offsets. The old leaders must have stopped taking sends; otherwise two
// messages could get the same offset.
func (s *staticChange) place(out []string) error {
	ends := map[body.MessageQueue]*body.TopicOffset{}
	h := &codec.TopicRequestHeader{TopicHeader: codec.TopicHeader{Logical: new(false)}, Topic: s.topic}
	for _, name := range out {
		req := ops.Request(codec.ReqGetTopicStatsInfo, h)
		stats, err := ops.Decode[body.TopicStatsTable](s.Call(s.ctx, s.masters[name], req))
		if err != nil {
			return err
		}
		maps.Copy(ends, stats.OffsetTable)
	}
	for id, q := range s.moving() {
		old := statictopic.Segment(q[len(q)-2])
		end := ends[body.MessageQueue{Topic: s.topic, BrokerName: old.BrokerName, QueueID: old.QueueID}]
		if end == nil || int64(end.MaxOffset) < old.StartOffset {
			return fmt.Errorf("%s does not report the end of queue %d", old.BrokerName, id)
		}
		head(q).LogicOffset = ((int64(old.Logical(end.MaxOffset))+segmentGap/2)/segmentGap + 1) * segmentGap
	}
	return nil
}

func (s *staticChange) tell(names []string) error {
	for _, name := range names {
		if err := s.put(s.shares[name]); err != nil {
			return err
		}
	}
	return nil
}

// put never forces a mapping, since that would pass a fence.
func (s *staticChange) put(share *body.TopicConfigAndQueueMapping) error {
	h, d := ops.TopicHeader(s.topic, &share.TopicConfig), share.MappingDetail
	_, err := s.Call(s.ctx, s.masters[d.BrokerName], ops.BodyRequest(codec.ReqUpdateAndCreateStaticTopic, &h, d))
	return err
}
