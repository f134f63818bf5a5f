package static

import (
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
	if err != nil || theirs == nil {
		return false, err
	}
	for _, items := range theirs.HostedQueues {
		if slices.ContainsFunc(items, func(it body.LogicQueueMappingItem) bool {
			return it.BrokerName == s.BrokerName && it.QueueID == s.QueueID
		}) {
			return false, nil
		}
	}
	return true, nil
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
// to read the topic get no offset, since it would show as lag.
func (svc *Service) startAfterLoss(q *statictopic.Queue, i int) error {
	var others []stale.Subscriber
	for _, g := range svc.o.Groups.All() {
		s := stale.Subscriber{Group: g.Name, Topic: q.Topic}
		if insight.IsOwnGroup(g.Name) {
			continue
		} else if svc.o.Stale.AwaitedSince(s) == 0 && len(svc.o.Offsets.Offsets(g.Name, q.Topic)) == 0 {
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
