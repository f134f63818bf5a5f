package manage

import (
	"errors"
	"math"

	"skylark/broker/conn"
	"skylark/broker/group"
	"skylark/broker/hold"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
	"skylark/store"
)

// Reset is the result of ResetOffsets.
type Reset struct {
	Offsets map[body.MessageQueue]codec.QueueOffset
	// Notify lists the clients to which the caller must send Offsets. It is empty with useServerSideResetOffset.
	Notify []*conn.Client
}

// ResetOffsets moves a group to a time or an offset.
func (svc *Service) ResetOffsets(h *codec.ResetOffsetRequestHeader) (*Reset, error) {
	t := svc.o.Topics.Get(h.Topic)
	if t == nil {
		return nil, refusal.Newf(codec.RespTopicNotExist, "Topic %s does not exist", h.Topic)
	}
	g := svc.o.Groups.Get(h.Group)
	if g == nil {
		return nil, refusal.Newf(codec.RespSubscriptionGroupNotExist, "Group %s does not exist", h.Group)
	}
	svc.o.ForgetSendBacks(h.Group)
	if _, _, isLite := codec.SplitLiteQueue(t.Name); isLite || g.LiteParent() == t.Name {
		defer svc.o.KeepLite()()
	}
	if h.QueueID < 0 && g.LiteParent() == t.Name {
		members := svc.o.Consumers.Get(g.Name)
		readsParent := len(svc.o.Offsets.Offsets(g.Name, t.Name)) > 0 || members != nil && members.Broadcasting()
		if reset, err := svc.resetLite(h, g); err != nil || !readsParent {
			return reset, err
		}
	}
	move := svc.resetInClients
	if svc.o.StaticQueues.ResetsInBroker(t.Name) {
		move = svc.resetInBroker
	}
	reset, err := move(h, t)
	if err != nil {
		return nil, err
	}
	return reset, svc.o.StaticQueues.PassOnReset(h, reset.Offsets)
}

// liteMoves returns where a group stands, and where a time lies, in each lite topic that counts for its lag.
func (svc *Service) liteMoves(g *group.Group, timestamp int64) (moves []insight.LiteMove) {
	for _, name := range svc.o.LiteQueues(g) {
		first := max(svc.o.Store.MinOffset(name, 0), 0)
		from, _ := svc.o.Offsets.Query(g.Name, name, 0)
		to := svc.offsetAt(name, 0, timestamp)
		moves = append(moves, insight.LiteMove{Queue: name, From: max(from, first), To: max(to, first)})
	}
	return moves
}

// maxLiteListed bounds the lite topics in the response to a reset.
const maxLiteListed = 1000

// resetLite moves a group in its lite topics, which Java leaves out. Their consumers pop, so the broker always does that
// itself. A lite topic in which nothing changes gets no offset, since that would keep it from expiring.
func (svc *Service) resetLite(h *codec.ResetOffsetRequestHeader, g *group.Group) (*Reset, error) {
	table, listed := map[body.MessageQueue]codec.QueueOffset{}, map[body.MessageQueue]codec.QueueOffset{}
	for _, m := range svc.liteMoves(g, h.Timestamp) {
		q := svc.o.Self.Queue(m.Queue, 0)
		if m.To < m.From || m.To > m.From && h.IsForce || m.To == m.From && svc.o.Pop.Lag(m.Queue, g.Name, 0).Inflight > 0 {
			if table[q] = m.To; len(listed) < maxLiteListed {
				listed[q] = m.To
			}
		}
	}
	return &Reset{Offsets: listed}, svc.assign(h, table)
}

// resetInBroker moves the group's offsets here, whether it is online or not. As in Java, isForce counts only without
// useServerSideResetOffset, and also in the parent of the group's lite topics.
func (svc *Service) resetInBroker(h *codec.ResetOffsetRequestHeader, t *topic.Topic) (*Reset, error) {
	table := map[body.MessageQueue]codec.QueueOffset{}
	if h.QueueID >= 0 {
		at, err := svc.resetTarget(h, t)
		if err != nil {
			return nil, refusal.Newf(codec.RespSystemError, "%v", err)
		}
		table[svc.o.Self.Queue(t.Name, h.QueueID)] = at
	} else {
		g := svc.o.Groups.Get(h.Group)
		for id := range t.Config.ReadQueueNums {
			at := svc.offsetAt(t.Name, id, h.Timestamp)
			if !h.IsForce && (!svc.o.Config.Broker().UseServerSideResetOffset || g != nil && g.LiteParent() == t.Name) {
				now, _ := svc.o.Offsets.Query(h.Group, t.Name, id)
				at = min(at, max(now, svc.o.Store.MinOffset(t.Name, id), 0))
			}
			table[svc.o.Self.Queue(t.Name, id)] = at
		}
	}
	return &Reset{Offsets: table}, svc.assign(h, table)
}

// assign sets and saves the offsets of a reset.
func (svc *Service) assign(h *codec.ResetOffsetRequestHeader, table map[body.MessageQueue]codec.QueueOffset) error {
	members := svc.o.Consumers.Get(h.Group)
	if err := svc.o.Resets.CheckRoom(len(table), members); err != nil {
		return err
	}
	for q, at := range table {
		queue := pop.GroupQueue{Topic: q.Topic, Group: h.Group, QueueID: q.QueueID}
		back := svc.o.StaticQueues.Behind(queue, at, h.Timestamp, members != nil && members.Broadcasting())
		svc.o.PassedOver.Reset(queue, at) // first, since a member may pass over the same messages again at once
		if err := svc.o.Resets.Assign(queue, at, back, members); err != nil {
			return err
		}
		if svc.o.Offsets.LastPull(h.Group, q.Topic, q.QueueID).Next > at { // those messages are no longer in flight
			svc.o.Offsets.CommitPull(h.Group, q.Topic, q.QueueID, at)
		}
		svc.o.Pop.Moved(q.Topic, h.Group, q.QueueID, at)
		svc.o.Hold.WakeQueue(hold.Key{Topic: q.Topic, QueueID: q.QueueID})
	}
	if err := errors.Join(svc.o.Pop.SaveOrder(), svc.o.Resets.Save(), svc.o.Offsets.Save()); err != nil {
		return err
	}
	svc.o.Log.Info("offsets reset", "group", h.Group, "topic", h.Topic, "queues", len(table), "timestamp", h.Timestamp)
	return nil
}

// resetTarget returns the new offset of a single queue: the one in the request, or else the one at its time.
func (svc *Service) resetTarget(h *codec.ResetOffsetRequestHeader,
	t *topic.Topic) (codec.QueueOffset, error) {
	if h.QueueID >= t.Config.ReadQueueNums {
		return 0, wording.Errorf("queue %d of topic %s does not exist, it has %d", h.QueueID, t.Name,
			t.Config.ReadQueueNums)
	}
	if h.Offset == nil || *h.Offset == -1 {
		return svc.offsetAt(t.Name, h.QueueID, h.Timestamp), nil
	}
	lo, hi := svc.o.Store.MinOffset(t.Name, h.QueueID), svc.o.Store.MaxOffset(t.Name, h.QueueID)
	if *h.Offset < lo || *h.Offset > hi+1 {
		return 0, wording.Errorf("Target offset %d not in consume queue range [%d-%d]", *h.Offset, lo, hi)
	}
	return *h.Offset, nil
}

// offsetAt is the first message at or after a time; a negative time means the end.
func (svc *Service) offsetAt(topicName string, id int32, timestamp int64) codec.QueueOffset {
	if timestamp < 0 {
		return svc.o.Store.MaxOffset(topicName, id)
	}
	return max(svc.o.Store.OffsetByTime(topicName, id, timestamp, store.BoundaryLower), 0)
}

// resetInClients computes the offsets that the members must adopt. Without IsForce an offset only moves back.
func (svc *Service) resetInClients(h *codec.ResetOffsetRequestHeader, t *topic.Topic) (*Reset, error) {
	table := map[body.MessageQueue]codec.QueueOffset{}
	for id := range max(t.Config.ReadQueueNums, t.Config.WriteQueueNums) {
		now, ok := svc.o.Offsets.Query(h.Group, t.Name, id)
		if !ok && id >= min(t.Config.ReadQueueNums, t.Config.WriteQueueNums) { // it is being added or removed
			continue
		} else if !ok {
			return nil, refusal.Newf(codec.RespSystemError, "THe consumer group <%s> not exist", h.Group) // sic
		}
		at := svc.offsetAt(t.Name, id, h.Timestamp)
		if !h.IsForce {
			at = min(at, now)
		}
		table[svc.o.Self.Queue(t.Name, id)] = at
	}
	cg := svc.o.Consumers.Get(h.Group)
	if cg == nil {
		return nil, refusal.Newf(codec.RespConsumerNotOnline, "Consumer not online, so can not reset offset, "+
			"Group: %s Topic: %s Timestamp: %d", h.Group, h.Topic, h.Timestamp)
	}
	for q, at := range table {
		svc.o.PassedOver.Reset(pop.GroupQueue{Topic: q.Topic, Group: h.Group, QueueID: q.QueueID}, at)
	}
	return &Reset{Offsets: table, Notify: cg.Clients()}, nil
}

// CopyOffsets gives one group the offsets of another and saves them.
func (svc *Service) CopyOffsets(h *codec.CloneGroupOffsetRequestHeader) error {
	topics, err := svc.CloneOffsets(h.SrcGroup, h.DestGroup, h.Topic, h.Offline)
	for _, name := range topics {
		if offsets := svc.o.Offsets.Offsets(h.SrcGroup, name); len(offsets) > 0 && h.SrcGroup != h.DestGroup {
			svc.movePops(name, h.DestGroup, offsets)
		}
	}
	if err = errors.Join(err, svc.o.Pop.SaveOrder(), svc.o.Offsets.Save()); err != nil {
		return err
	}
	svc.o.Log.Info("offsets cloned", "from", h.SrcGroup, "group", h.DestGroup, "topics", topics)
	return nil
}

// movePops has a group's pops go on at its new offsets, wherever they stood.
func (svc *Service) movePops(topicName, group string, offsets map[int32]codec.QueueOffset) {
	for _, id := range svc.o.Store.Queues(topicName) {
		at, ok := offsets[id]
		if !ok {
			at = -1
		}
		svc.o.Pop.Committed(pop.GroupQueue{Topic: topicName, Group: group, QueueID: id}, math.MaxInt64, at)
		svc.o.Pop.Moved(topicName, group, id, at)
	}
}
