package static

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"skylark/broker/internal/stale"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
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

// mayHaveLost reports whether a segment before a queue's last is lost, or its broker does not tell.
func (svc *Service) mayHaveLost(q *statictopic.Queue) bool {
	for i := range len(q.Segments) - 1 {
		if lost, err := svc.segment(q, i).isLost(); lost || err != nil {
			return true
		}
	}
	return false
}

// startAfterLoss has the groups without a later offset begin the segment i at its first message. Those that are not known
// to read the topic get no offset, since it would show as lag. The loss of another queue may have made them owed.
func (svc *Service) startAfterLoss(q *statictopic.Queue, i int) error {
	var others []string
	for _, g := range svc.o.Groups.All() {
		s := stale.Subscriber{Group: g.Name, Topic: q.Topic}
		if insight.IsOwnGroup(g.Name) {
			continue
		} else if svc.o.Stale.AwaitedSince(s) <= stale.Always && len(svc.o.Offsets.Offsets(g.Name, q.Topic)) == 0 {
			others = append(others, g.Name)
		} else if err := svc.startUnlessBegun(q, i, g.Name); err != nil {
			return err
		}
	}
	svc.owe(q.Topic, others)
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

// CarryLosses is called before the broker stores a mapping, so that a move keeps what the groups are owed, as after a loss.
// A broker that does not answer must not stop the change, since it may be the lost one.
func (svc *Service) CarryLosses(next *body.TopicQueueMappingDetail) {
	own := svc.o.Statics.Get(next.Topic)
	if own != nil && svc.followsLoss(own) { // nothing shows the loss once a queue has moved back to the empty broker
		var all []string
		for _, g := range svc.o.Groups.All() {
			all = append(all, g.Name)
		}
		svc.owe(next.Topic, all)
	}
	asked := map[string]bool{}
	for id, items := range next.HostedQueues {
		n := len(items)
		if n < 2 || items[n-1].BrokerName != next.BrokerName || asked[items[n-2].BrokerName] {
			continue
		} else if own != nil {
			if taken, _ := segmentIn(own.HostedQueues[id], items[n-1]); taken {
				continue
			}
		}
		asked[items[n-2].BrokerName] = true
		if _, err := svc.inherit(next.Topic, items[n-2].BrokerName); err == nil { // a group's first pop and Trim repeat it
			svc.oweReaders(svc.segment(queueOf(next.Topic, items), n-2))
		}
	}
}

// oweReaders adds the groups that have read a segment, but not yet this broker, to the OwedGroups. Package newqueues finds
// them too, but in the background, so that a failover could put their first pop before it.
func (svc *Service) oweReaders(former segment) {
	groups, err := former.groups()
	svc.owe(former.topic, slices.DeleteFunc(groups, func(group string) bool {
		found := false
		if err == nil && len(svc.o.Offsets.Offsets(group, former.topic)) == 0 {
			_, found, err = former.progress(group, false)
		}
		return !found
	}))
}

// followsLoss reports whether one of this broker's lists has a lost segment. It gets each other broker's mapping once.
func (svc *Service) followsLoss(own *body.TopicQueueMappingDetail) bool {
	mappings := map[string]*body.TopicQueueMappingDetail{own.BrokerName: own}
	for id, items := range own.HostedQueues {
		for i := range len(items) - 1 {
			name := items[i].BrokerName
			if _, asked := mappings[name]; !asked {
				mappings[name], _ = svc.mappingOf(own.Topic, name)
			}
			if theirs := mappings[name]; theirs != nil {
				if listed, _ := segmentIn(theirs.HostedQueues[id], items[i]); listed {
					continue
				} else if lost, _ := svc.segment(queueOf(own.Topic, items), i).isLost(); lost {
					return true
				}
			}
		}
	}
	return false
}

// OwedGroups returns the groups that begin a topic's queues at the first message, where they have no offset.
func (svc *Service) OwedGroups(topic string) (groups []string) {
	for _, g := range svc.o.Groups.All() {
		if svc.isOwed(g.Name, topic) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// isOwed reports whether a group is one of the OwedGroups.
func (svc *Service) isOwed(group, topic string) bool {
	return svc.o.Stale.AwaitedSince(stale.Subscriber{Group: group, Topic: topic}) == stale.Always
}

// isOwedBefore reports whether a group is among the OwedGroups of another broker that has one of a queue's first n segments.
func (svc *Service) isOwedBefore(q *statictopic.Queue, n int, group string) (bool, error) {
	var failure error
	for _, s := range q.Segments[:n] {
		if svc.IsLocal(s) {
			continue
		}
		owed, err := svc.inherit(q.Topic, s.BrokerName)
		if failure = cmp.Or(failure, err); slices.Contains(owed, group) {
			return true, nil
		}
	}
	return false, failure
}

// inherit takes over the OwedGroups of a queue's former broker, and returns them.
func (svc *Service) inherit(topic, broker string) ([]string, error) {
	req := protocol.NewRequest(codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: topic})
	req.Set(insight.Owed, "true")
	answer, err := svc.request(topic, broker, req)
	var theirs insight.OwedGroups
	if err == nil {
		err = body.Decode(answer.Body, &theirs)
	}
	svc.owe(topic, theirs.Owed)
	return theirs.Owed, err
}

// owe adds to the OwedGroups.
func (svc *Service) owe(topic string, groups []string) {
	var list []stale.Subscriber
	for _, group := range groups {
		if !insight.IsOwnGroup(group) {
			list = append(list, stale.Subscriber{Group: group, Topic: topic})
		}
	}
	if len(list) > 0 {
		svc.o.Stale.OweAll(list)
		svc.o.Stale.Save()
	}
}
