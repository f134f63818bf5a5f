package static

import (
	"errors"
	"fmt"
	"slices"

	"skylark/broker/internal/stale"
	"skylark/broker/statictopic"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// An operator gives up the segments of a lost broker by starting an empty one of its name, and giving it the topic. The
// consumer offsets in those segments are lost too, so any group may have stood in them.

// isLost reports whether a segment's broker has the topic, but has never had a message of the segment and does not list it.
func (s segment) isLost() (bool, error) {
	if end, err := s.end(); err != nil || end > 0 || s.local {
		return false, err
	}
	theirs, err := s.svc.mappingOf(s.topic, s.BrokerName)
	return err == nil && theirs != nil && !s.isIn(theirs), err
}

func (s segment) isIn(d *body.TopicQueueMappingDetail) bool {
	for _, items := range d.HostedQueues {
		if slices.ContainsFunc(items, func(it body.LogicQueueMappingItem) bool {
			return it.BrokerName == s.BrokerName && it.QueueID == s.QueueID
		}) {
			return true
		}
	}
	return false
}

// giveUpAsLeader prepares the removal of the lost segment i. It fails until the next segment's broker has noticed the loss,
// because that one cannot notice it once the empty broker is retired.
func (svc *Service) giveUpAsLeader(q *statictopic.Queue, i int) error {
	if lost, next := svc.segment(q, i), svc.segment(q, i+1); !next.local {
		if theirs, err := svc.mappingOf(q.Topic, next.BrokerName); err != nil {
			return err
		} else if theirs != nil && lost.isIn(theirs) {
			return fmt.Errorf("%s has not yet given up the part of queue %d on %s", next.BrokerName, q.ID, lost.BrokerName)
		}
	}
	return svc.startAfterLoss(q, i+1)
}

// giveUpAsFormerLeader removes a lost segment before the local one, in a queue that has moved on. Pops go to each segment's
// own broker, so that one must know what they are owed.
func (svc *Service) giveUpAsFormerLeader(topic string, physicalID, id int32) error {
	d := svc.o.Statics.Get(topic)
	if d == nil {
		return nil
	}
	q := queueOf(topic, d.HostedQueues[id])
	i := slices.IndexFunc(q.Segments, func(s *statictopic.Segment) bool { return svc.IsLocal(s) && s.QueueID == physicalID })
	if i < 1 {
		return nil
	}
	old := svc.segment(q, i-1)
	if lost, _ := old.isLost(); !lost { // this list may name a broker that has been retired
		return nil
	} else if err := errors.Join(svc.startAfterLoss(q, i), svc.o.Offsets.Save()); err != nil {
		return err
	}
	return svc.drop(id, old)
}

// hasLost reports whether one of a queue's first n segments is lost. With orSilent, a broker that does not tell counts too.
func (svc *Service) hasLost(q *statictopic.Queue, n int, orSilent bool) bool {
	for i := range n {
		if lost, err := svc.segment(q, i).isLost(); lost || orSilent && err != nil {
			return true
		}
	}
	return false
}

// startAfterLoss has the groups without a later offset begin the segment i at its first message. Those that are not known
// to read the topic get no offset, since it would show as lag. The loss of another queue may have left them awaited since 1.
func (svc *Service) startAfterLoss(q *statictopic.Queue, i int) error {
	var others []stale.Subscriber
	for _, g := range svc.o.Groups.All() {
		s := stale.Subscriber{Group: g.Name, Topic: q.Topic}
		if insight.IsOwnGroup(g.Name) {
			continue
		} else if svc.o.Stale.AwaitedSince(s) <= 1 && len(svc.o.Offsets.Offsets(g.Name, q.Topic)) == 0 {
			others = append(others, s)
		} else if err := svc.startUnlessBegun(q, i, g.Name); err != nil {
			return err
		}
	}
	svc.o.Stale.Await(1, others)
	svc.o.Stale.Save()
	return nil
}

func (svc *Service) startUnlessBegun(q *statictopic.Queue, i int, group string) error {
	for j := i; j < len(q.Segments); j++ {
		s := svc.segment(q, j)
		if at, found, err := s.progress(group, false); err != nil || found && (j == i || at > s.Physical(0)) {
			return err
		}
	}
	next := svc.segment(q, i)
	return next.commit(group, next.Physical(0))
}
