package clients

import (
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
}

// Start says from when on, in ms, a broadcaster is owed the messages of a queue that it has not begun. 0 means never.
type Start struct {
	Since int64
	// SinceIfNew holds only if the queue is new, since the consumer may have read an older one before.
	SinceIfNew int64
}

// relayedStart is a broadcaster's start in a queue whose pulls are forwarded. The master can ask for it only on a connection
// of its own, so the former master asks.
type relayedStart struct {
	Start
	// settled is false while the client must be asked again.
	settled bool
	// at is the offset of its first pull. Answers can be lost, so it has begun only when it pulls at another.
	at codec.QueueOffset
}

// AskStart reports whether a pull must not be forwarded yet, because a broadcasting push consumer is being asked when it
// started. It does not wait.
func (svc *Service) AskStart(h *codec.PullMessageHeader, from reactor.Conn) (asking bool) {
	members, s := svc.members.Lookup(h.ConsumerGroup), SessionOf(from)
	if members == nil || s == nil || !members.Broadcasting() || !members.Pushes() || h.Physical ||
		len(h.Topic) > codec.MaxRetryTopicLength || len(h.ProxyForwardClientID) > 0 ||
		h.SysFlag&(codec.PullFlagSuspend|codec.PullFlagLitePull) != codec.PullFlagSuspend {
		return false
	}
	st, group, topic, id, at := s.starts(), string(h.ConsumerGroup), string(h.Topic), h.QueueID, h.QueueOffset
	pull, first := st.First(group, topic, id, at)
	if _, settled := st.relayedSince(groupQueue{group, topic, id}, at); settled || !first {
		return false
	}
	settle := func() {
		r, start := Reported(from, group, topic), relayedStart{at: at}
		atStart, unread := r.Unread[id]
		if unread {
			start.SinceIfNew = r.Started
		}
		if atStart && r.Started > 0 {
			start.Since = r.Started
		} else if pull.AtEnd || pull.NewQueue {
			start.Since = pull.HeartbeatAt
		}
		st.mu.Lock()
		defer st.mu.Unlock()
		// The first answer may be older than the pull, and so lack its queue.
		_, second := st.relayed[groupQueue{group, topic, id}]
		if start.settled = unread || second || r.Started == 0; !r.Postponed && len(st.relayed) < maxStarts {
			st.relayed[groupQueue{group, topic, id}] = start
		}
	}
	if asking = svc.AskSubscription(from, group, topic, h.SubVersion, settle); !asking {
		settle()
	}
	return asking
}

// relayedSince takes note of a pull, and returns its Member.Start. settled says that the client need not be asked.
func (st *Starts) relayedSince(queue groupQueue, at codec.QueueOffset) (_ Start, settled bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	start, ok := st.relayed[queue]
	if ok && (st.begun[queue] || start.settled && start.at != at) {
		start.Start, st.relayed[queue] = Start{}, relayedStart{settled: true}
	}
	return start.Start, start.settled || len(st.relayed) >= maxStarts
}

// RelayedStarts returns the Starts of the clients that a former master forwards on a connection. A full table starts over,
// which is safe because their pulls carry a Start until they have begun.
func (s *Session) RelayedStarts() *Starts {
	st := s.lockStarts()
	defer st.mu.Unlock()
	if st.forwarded == nil {
		st.forwarded = &Starts{begun: map[groupQueue]bool{}}
	}
	st.forwarded.mu.Lock()
	defer st.forwarded.mu.Unlock()
	if len(st.forwarded.begun) >= maxStarts/2 { // the rest is for the pulls that are under way
		clear(st.forwarded.begun)
	}
	return st.forwarded
}

// DescribeMember describes the sender of a pull that is forwarded.
func (svc *Service) DescribeMember(h *codec.PullMessageHeader, from reactor.Conn) Member {
	m := Member{Filter: svc.filterToForward(h, from)}
	if members, s := svc.members.Lookup(h.ConsumerGroup), SessionOf(from); members != nil && members.Broadcasting() {
		if m.Broadcaster = members.IDOf(from); s != nil {
			m.Start, _ = s.starts().relayedSince(groupQueue{string(h.ConsumerGroup), string(h.Topic), h.QueueID}, h.QueueOffset)
		}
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
