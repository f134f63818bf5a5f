package consume

import (
	"net/netip"
	"time"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/resets"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/shared/queuestart"
)

// ErrOffsetReset means that a commit was ignored because an operator has reset the offset. Clients treat it as success.
var ErrOffsetReset = refusal.New(codec.RespSuccess, "Offset has been previously reset")

// Commit is CommitOffset for a client, whose offset may date from before a reset or a topic's deletion. For a slave it
// may write a file.
//
// One that RewindsKeys needs mayWait. The log must show the end of that order before the commit is confirmed, or a new
// master would move the group on to where the order stands.
func (svc *Service) Commit(c clients.Peer, h *codec.UpdateConsumerOffsetRequestHeader, oneway, mayWait bool) error {
	rewinds := mayWait && svc.RewindsKeys(h)
	err := svc.commit(c, h, oneway)
	if err == nil && rewinds {
		svc.o.Pop.Moved(h.Topic, h.ConsumerGroup, h.QueueID, h.CommitOffset)
	}
	return err
}

func (svc *Service) commit(c clients.Peer, h *codec.UpdateConsumerOffsetRequestHeader, oneway bool) error {
	if c.Slave { // the group may have first started there while this broker was away
		_, _ = svc.o.Groups.Find(h.ConsumerGroup) // CommitOffset refuses one that may not be created
	}
	stale := svc.checkCommit(c, h, oneway)
	defer svc.o.Resets.Enter(queueOf(h)).Leave()
	if svc.leaveSegment(h); svc.undoesReset(c, h, oneway) {
		return ErrOffsetReset
	} else if stale != nil {
		return stale
	}
	before, _ := svc.o.Offsets.Query(h.ConsumerGroup, h.Topic, h.QueueID)
	err := svc.CommitOffset(h, c.RemoteAddr())
	if err == nil && !c.Slave && svc.isTool(c, h.ConsumerGroup, oneway) { // a consumer's offset may be older than the pops
		svc.o.Pop.Committed(queueOf(h), before, h.CommitOffset)
		resetsByCommit := !svc.o.Config.Broker().UseServerSideResetOffset
		if resetsByCommit && h.CommitOffset < before && svc.isOffline(h.ConsumerGroup) {
			svc.o.PassedOver.Reset(queueOf(h), h.CommitOffset)
		}
	}
	return err
}

// RewindsKeys reports whether a commit goes back in a queue that is ordered by key.
func (svc *Service) RewindsKeys(h *codec.UpdateConsumerOffsetRequestHeader) bool {
	at, _ := svc.o.Offsets.Query(h.ConsumerGroup, h.Topic, h.QueueID)
	return h.CommitOffset < at && svc.o.Pop.IsKeyed(queueOf(h))
}

func (svc *Service) isOffline(group string) bool {
	members := svc.o.Consumers.Get(group)
	return members == nil || len(members.IDs()) == 0
}

// isTool reports whether a commit seems to come from no consumer.
func (svc *Service) isTool(c clients.Peer, group string, oneway bool) bool {
	members := svc.o.Consumers.Get(group)
	return !oneway && c.Forwarded == 0 && (members == nil || !members.Has(c.Conn))
}

// CommitOffset stores a group's progress in a queue.
func (svc *Service) CommitOffset(h *codec.UpdateConsumerOffsetRequestHeader, remote netip.AddrPort) error {
	if svc.o.Groups.Get(h.ConsumerGroup) == nil {
		return refusal.Newf(codec.RespSubscriptionGroupNotExist, "Group %s not exist!", h.ConsumerGroup)
	}
	t := svc.o.Topics.Get(h.Topic)
	if t == nil {
		return refusal.Newf(codec.RespTopicNotExist, "Topic %s not exist!", h.Topic)
	}
	if n := max(t.Config.ReadQueueNums, t.Config.WriteQueueNums); h.QueueID < 0 || h.QueueID >= n {
		return refusal.Newf(codec.RespInvalidParameter, "queueId %d is illegal, topic %s has %d queues",
			h.QueueID, h.Topic, n)
	}
	if svc.o.Offsets.HasReset(h.Topic, h.ConsumerGroup, h.QueueID) && svc.o.StaticQueues.ResetsInBroker(h.Topic) {
		return ErrOffsetReset
	}
	return svc.o.Offsets.Commit(remote, h.ConsumerGroup, h.Topic, h.QueueID, h.CommitOffset)
}

// owesResets is false on a slave, which keeps the table for the time when it is the master.
func (svc *Service) owesResets(group string) bool {
	return svc.o.Resets.Concerns(group) && !svc.o.Self.IsSlave()
}

// hasReset reports whether a client has yet to be told of a reset.
func (svc *Service) hasReset(topic, group string, id int32, client func() resets.Client) bool {
	return svc.o.Offsets.HasReset(topic, group, id) ||
		svc.owesResets(group) && svc.o.Resets.Has(pop.GroupQueue{Topic: topic, Group: group, QueueID: id}, client())
}

// anyone stands for a client that is not known.
func anyone() resets.Client { return resets.Client{} }

// undoesReset reports whether a commit comes from a consumer that may not have followed a reset.
func (svc *Service) undoesReset(c clients.Peer, h *codec.UpdateConsumerOffsetRequestHeader, oneway bool) bool {
	if !svc.owesResets(h.ConsumerGroup) || !svc.o.StaticQueues.ResetsInBroker(h.Topic) {
		return false
	}
	from := resets.Client{Remote: c.RemoteAddr(), Tool: svc.isTool(c, h.ConsumerGroup, oneway)}
	if members := svc.o.Consumers.Get(h.ConsumerGroup); members != nil {
		from.ID = members.IDOf(c.Conn)
	}
	q, at := queueOf(h), h.CommitOffset
	undoes, ask := svc.o.Resets.Undoes(q, from, at, oneway)
	if ask && svc.o.Statics.Lookup([]byte(q.Topic)) != nil { // its answer would name logical queues and offsets
		svc.o.Resets.NotePolled(q, from.Remote, false)
	} else if ask {
		svc.o.Clients.Ask(clients.Question{Conn: c.Conn, Group: q.Group, Topic: q.Topic, QueueID: q.QueueID}, func() {
			svc.o.Resets.NotePolled(q, from.Remote, clients.HasPolled(c.Conn, q.Group, q.Topic, q.QueueID, at))
		})
	}
	return undoes
}

func queueOf(h *codec.UpdateConsumerOffsetRequestHeader) pop.GroupQueue {
	return pop.GroupQueue{Topic: h.Topic, Group: h.ConsumerGroup, QueueID: h.QueueID}
}

// takeReset returns the offset to which an operator has moved the client.
func (q *Pull) takeReset() (codec.QueueOffset, bool) {
	svc, queue := q.svc, pop.GroupQueue{Topic: q.topic.Name, Group: q.group.Name, QueueID: q.Header.QueueID}
	if !svc.owesResets(queue.Group) && !svc.o.Offsets.HasReset(queue.Topic, queue.Group, queue.QueueID) {
		return 0, false
	}
	return svc.o.Resets.Take(queue, q.sender(), &q.Header)
}

const (
	// versionListsQueues is Java's 5.1.1. From then on, the running info of a lite pull consumer shows what it has not polled.
	versionListsQueues = 435
	// probeInterval is how often a pull looks whether the first message of a replay has been committed.
	probeInterval = time.Second
)

// probe parks or shortens the pull of a lite pull consumer that cannot tell what it has polled. See resets.Table.Probe.
// Unless note is nil, it must get the physical offset after the message that is sent.
func (q *Pull) probe() (note func(next codec.QueueOffset), parked bool) {
	svc, logical := q.svc, q.static.queue
	if !q.isLite() || !q.MayBeSDK || logical == nil && q.Version >= versionListsQueues || !svc.owesResets(q.group.Name) {
		return nil, false
	}
	queue, shift := pop.GroupQueue{Topic: q.topic.Name, Group: q.group.Name, QueueID: q.Header.QueueID}, codec.QueueOffset(0)
	if logical != nil {
		s := q.static.segment()
		queue.QueueID, shift = logical.Head.QueueID, inHead(logical, s.Start())-s.Physical(0)
	}
	one, wait := svc.o.Resets.Probe(queue, q.Conn.RemoteAddr(), q.Header.QueueOffset+shift)
	if !one {
		return nil, wait && q.postpone(func(w *heldPull) bool { svc.o.Clock.AfterFunc(probeInterval, w.Wake); return true })
	}
	q.Header.MaxMsgNums = 1
	return func(next codec.QueueOffset) { svc.o.Resets.NoteProbe(queue, next+shift) }, false
}

// sender knows the client from its heartbeat, or from a former master, which names those that broadcast.
func (q *Pull) sender() resets.Client {
	c := resets.Client{Remote: q.Conn.RemoteAddr(), Forwarded: q.Forwarded != 0, Lite: q.isLite()}
	if id := q.Header.ProxyForwardClientID; len(id) > 0 {
		c.ID, c.Broadcasts = string(id[:min(len(id), maxClientIDBytes)]), true
	} else if members := q.svc.o.Consumers.Get(q.group.Name); members != nil {
		c.ID = members.IDOf(q.Conn)
		c.Broadcasts = c.ID != "" && members.Broadcasting()
	}
	return c
}

// CheckOffsets returns an error if no client may be told a group's offset, and reports whether the offsets are the master's.
// If not, only a stored one may be told: an old offset repeats messages, but a consumer that hears of none skips to the end
// of the queue. It may wait.
func (svc *Service) CheckOffsets() (current bool, err error) {
	c, self := svc.o.Cluster, svc.o.Self
	current = c.CatchUpWithMaster()
	switch lacks := c.LacksState(); {
	case lacks && c.PollsTables():
		return false, nil
	case lacks: // it has lost a disk or a state record, so they may be very old
		return false, ErrOffsetsNotCopied
	case current || self.IsSlave() && !self.Isolated.Load() && svc.o.Config.Broker().SlaveReadEnable:
		return current, nil
	}
	return false, ErrOffsetsNotCopied
}

// ErrOffsetsNotCopied is the refusal of a replica whose offsets may be out of date.
var ErrOffsetsNotCopied = refusal.New(codec.RespServiceNotAvailable,
	"this replica has not copied the consumer offsets yet; ask the master")

// QueryOffset returns the offset at which a group continues in a queue. It may wait.
func (svc *Service) QueryOffset(h *codec.QueryConsumerOffsetRequestHeader) (codec.QueueOffset, error) {
	current, err := svc.CheckOffsets()
	if err != nil {
		return 0, err
	}
	if at, ok := svc.o.Offsets.Query(h.ConsumerGroup, h.Topic, h.QueueID); ok {
		return at, nil
	} else if !current {
		return 0, ErrOffsetsNotCopied
	}
	if err := svc.o.Self.CheckTables(); err != nil {
		return 0, err
	}
	first, isNew := svc.newQueue(h.ConsumerGroup, h.Topic, h.QueueID)
	switch {
	case h.SetZeroIfNotFound != nil && !*h.SetZeroIfNotFound:
		return 0, refusal.New(codec.RespQueryNotFound, "Not found, do not set to zero, maybe this group boot first")
	case isNew:
		return first, nil
	case svc.o.Store.MinOffset(h.Topic, h.QueueID) <= 0 && svc.o.Store.CheckInMemory(h.Topic, h.QueueID, 0):
		return 0, nil
	default:
		return 0, refusal.New(codec.RespQueryNotFound, "Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first")
	}
}

// PoppedUpTo returns the end of the log that must be confirmed before a pull consumer learns its group's offset in a queue,
// or 0. A pop moves that offset at once. If a failover undid the pop, the consumer would still go on from there.
func (svc *Service) PoppedUpTo(group, topic string, queueID int32) codec.PhyOffset {
	if !svc.o.Pop.Pops(topic, group, queueID) {
		return 0
	}
	return svc.o.Pop.LastPut()
}

// newQueue reports whether a group without an offset in a queue must start at its first message: the queue never had one, or
// got it after the group began to consume the topic. Told "no offset", the client would skip to the end.
func (svc *Service) newQueue(groupName, topicName string, queueID int32) (first codec.QueueOffset, ok bool) {
	if t := svc.o.Topics.Get(topicName); t == nil || queueID < 0 || queueID >= t.Config.ReadQueueNums {
		return 0, false
	}
	joined := svc.o.Offsets.Joined(groupName, topicName, svc.o.Store.MaxPhyOffset())
	if svc.o.Store.MaxOffset(topicName, queueID) <= 0 {
		return 0, true
	}
	first = svc.o.Store.MinOffset(topicName, queueID)
	return first, queuestart.IsNew(svc.o.Store, topicName, queueID, first, joined, svc.o.Store.MinPhyOffset())
}
