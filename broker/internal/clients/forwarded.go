package clients

import (
	"cmp"

	"skylark/broker/conn"
	"skylark/codec"
	"skylark/reactor"
)

// Member is what a former master adds to a pull that it forwards. Each field may be empty.
type Member struct {
	Filter *conn.Subscription
	// Broadcaster is the client id of a member that broadcasts.
	Broadcaster string
	Start       Start
	// Stored is Report.Resumes for the pull.
	Stored bool
	// Begins marks a clustering member that may be at an end that it has asked for, and has not been checked here.
	Begins bool
}

// Start says from when on, in ms, a broadcaster is owed the messages of a queue that it has not begun. 0 means never.
type Start struct {
	Since int64
	// SinceIfNew holds only if the queue is new, since the consumer may have read an older one before.
	SinceIfNew int64
	// Subscribes marks a lite pull consumer that is just beginning the queue. It may be owed more from its last run.
	Subscribes bool
}

// relayedStart is a broadcaster's start in a queue whose pulls are forwarded. The master can ask for it only on a connection
// of its own, so the former master asks.
type relayedStart struct {
	Start
	// at is the offset of its first pull. Answers can be lost, so it has begun only when it pulls at another.
	at codec.QueueOffset
}

// AskStart reports whether a pull must not be forwarded yet, because a broadcasting consumer is being asked when it
// started. It does not wait.
func (svc *Service) AskStart(h *codec.PullMessageHeader, from reactor.Conn, mayBeSDK bool) (asking bool) {
	members, s := svc.members.Lookup(h.ConsumerGroup), SessionOf(from)
	question := func() Question {
		return Question{Conn: from, Group: string(h.ConsumerGroup), Topic: string(h.Topic), QueueID: h.QueueID,
			Version: h.SubVersion, MayBeSDK: mayBeSDK, Lite: h.SysFlag&codec.PullFlagLitePull != 0}
	}
	switch {
	case s == nil, members != nil && !members.BroadcastsOn(from), h.Physical, h.SysFlag&codec.PullFlagSuspend == 0,
		max(len(h.Topic), len(h.ConsumerGroup)) > codec.MaxRetryTopicLength, len(h.ProxyForwardClientID) > 0:
		return false
	case h.SysFlag&codec.PullFlagLitePull != 0:
		return svc.askLiteStart(question())
	case members == nil:
		if s.IsSDK(mayBeSDK, svc.o.Clock) && h.SysFlag&codec.PullFlagSubscription != 0 {
			NoteUnchecked(from, string(h.ConsumerGroup), string(h.Topic), h.QueueID, h.QueueOffset, svc.o.Clock.Millis())
		}
		return false
	case choosesOffsets(members, from):
		return false
	}
	st, q, at := s.starts(), question(), h.QueueOffset
	queue := groupQueue{q.Group, q.Topic, q.QueueID}
	_, settled := st.relayedSince(queue, at)
	pull, first := st.First(q.Group, q.Topic, q.QueueID, at, svc.o.Clock.Millis())
	if begin := s.Begin.Load(); begin != nil && settled && !first { // or it would be led back after a failback
		begin.Done(h.ConsumerGroup, h.Topic, h.QueueID)
	}
	if settled || !first {
		return false
	}
	settle := func() {
		r := Reported(from, q.Group, q.Topic)
		start := relayedStart{r.Start(q.QueueID, pull), at}
		if pull.HeartbeatAt > 0 && (pull.AtEnd || pull.NewQueue) {
			start.Since = min(cmp.Or(start.Since, pull.HeartbeatAt), pull.HeartbeatAt)
		}
		st.mu.Lock()
		defer st.mu.Unlock()
		if _, settled := st.relayed[queue]; !settled && !r.Postponed && st.makeRoom(len(st.relayed), queue) {
			st.relayed[queue] = start
		}
	}
	if asking = svc.Ask(q, settle) || Reported(from, q.Group, q.Topic).Postponed; !asking {
		settle()
	}
	return asking
}

// askLiteStart is AskStart for a lite pull consumer. Each of its pulls that follows a query for the end gets a Start.
func (svc *Service) askLiteStart(q Question) (asking bool) {
	from, group, topic, id := q.Conn, q.Group, q.Topic, q.QueueID
	st, now := SessionOf(from).starts(), svc.o.Clock.Millis()
	st.mu.Lock()
	st.mayGrow = true
	p, e := putBounded(st, st.positions, groupQueue{group, topic, id}), st.endsOf(topic, id)
	unplaced := e.askedAfter(max(p.served, p.forwarded))
	p.firstPullAt = cmp.Or(p.firstPullAt, now)
	needsReport, asked := unplaced && p.owedSince == 0, p.asked
	st.mu.Unlock()
	report, answered := Reported(from, group, topic), func() { changeStarts(from, func(*Starts) { p.asked = true }) }
	if needsReport && (!asked || report.Postponed) && (svc.Ask(q, answered) || Reported(from, group, topic).Postponed) {
		return true
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if p.start, p.hasNext = (Start{}), false; unplaced {
		since := report.LiteStart(id, st.broadcasts[groupTopic{group, topic}].millis, p.firstPullAt)
		p.begin(min(cmp.Or(since, now), p.firstPullAt))
		p.start, p.forwarded = Start{Since: p.owedSince, Subscribes: since > 0 && p.fetchedAt == 0}, e.serial
	} else {
		p.fetchedAt = cmp.Or(p.fetchedAt, now) // its answers are not seen here
		p.follow(e, now)
	}
	return false
}

// relayedSince takes note of a pull, and returns its Member.Start. settled says that the client need not be asked.
func (st *Starts) relayedSince(queue groupQueue, at codec.QueueOffset) (_ Start, settled bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	start, ok := st.relayed[queue]
	if ok && (st.begun[queue] || start.at != at) {
		start.Start, st.relayed[queue], st.begun[queue] = Start{}, relayedStart{}, true
	}
	return start.Start, ok || !st.makeRoom(len(st.relayed), queue)
}

// RelayedStarts returns the Starts of the clients that a former master forwards on a connection. A full table starts over,
// which is safe because their pulls carry a Start until they have begun.
func (s *Session) RelayedStarts() *Starts {
	st := s.lockStarts()
	defer st.mu.Unlock()
	if st.forwarded == nil {
		st.forwarded = &Starts{begun: map[groupQueue]bool{}, positions: map[groupQueue]*position{}}
	}
	st.forwarded.mu.Lock()
	defer st.forwarded.mu.Unlock()
	if len(st.forwarded.begun) >= baseQueues/2 { // the rest is for the pulls that are under way
		clear(st.forwarded.begun)
		st.forwarded.forgetful = true
	}
	return st.forwarded
}

// DescribeMember describes the sender of a pull that is forwarded.
func (svc *Service) DescribeMember(h *codec.PullMessageHeader, from reactor.Conn) Member {
	m := Member{Filter: svc.filterToForward(h, from)}
	queue := groupQueue{string(h.ConsumerGroup), string(h.Topic), h.QueueID}
	if members := svc.members.Lookup(h.ConsumerGroup); members != nil && !members.BroadcastsOn(from) {
		m.Begins = h.SysFlag&codec.PullFlagCommitOffset == 0 && PushesFromEnd(members, from) &&
			!Pulled(Peer{Conn: from}, queue.group, queue.topic, queue.id)
		return m
	} else if members != nil {
		m.Broadcaster = members.IDOf(from)
	}
	lite := h.SysFlag&codec.PullFlagLitePull != 0
	m.Stored = Reported(from, queue.group, queue.topic).Resumes(h.QueueID, h.QueueOffset, lite)
	if lite {
		changeStarts(from, func(st *Starts) {
			p := putBounded(st, st.positions, queue)
			// A refusal would make it forget its seek, so it has not been asked whether that was its own.
			m.Start, m.Stored = p.start, m.Stored || !p.asked && st.endsOf(queue.topic, h.QueueID).sought
			if m.Broadcaster == "" && svc.o.Clock.Millis()-p.firstPullAt >= HeartbeatWaitMillis {
				m.Start.Subscribes = false // or the master would go on waiting for its client id
			}
		})
	} else if s := SessionOf(from); s != nil {
		m.Start, _ = s.starts().relayedSince(queue, h.QueueOffset)
	}
	return m
}

// filterToForward returns the member's filter for a pull that carries none, or nil. The broker to which the pull is
// forwarded may have had no heartbeat of the client yet, and cannot ask it.
func (svc *Service) filterToForward(h *codec.PullMessageHeader, from reactor.Conn) *conn.Subscription {
	g, members, topic := svc.o.Groups.Lookup(h.ConsumerGroup), svc.members.Lookup(h.ConsumerGroup), string(h.Topic)
	if h.SysFlag&codec.PullFlagSubscription != 0 || g == nil || members == nil {
		return nil
	}
	if svc.o.Groups.Forbidden(g.Name, topic) || members.Broadcasting() && !g.Config.ConsumeBroadcastEnable {
		return nil // only a pull without a filter is refused for these reasons
	}
	own, _ := members.OwnSubscription(from, h.Topic, h.SubVersion)
	reported := Reported(from, g.Name, topic).Sub
	for _, sub := range []*conn.Subscription{own, reported} {
		if sub != nil && sub.Data.SubVersion >= h.SubVersion {
			return sub
		}
	}
	return nil
}
