package clients

import (
	"skylark/broker/conn"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/reactor"
)

// lapseMillis without a pull to forward shows that the next one belongs to another change of master.
const lapseMillis = 60_000

// IsStarting reports whether a pull is the first of a broadcasting push consumer in a queue. It should not be forwarded,
// because the master can ask when the consumer started only on a connection of its own. A client that has found no new
// route in HeartbeatWaitMillis is better served without that.
func (svc *Service) IsStarting(h *codec.PullMessageHeader, from reactor.Conn) bool {
	members, s := svc.members.Lookup(h.ConsumerGroup), SessionOf(from)
	if members == nil || s == nil || !members.Broadcasting() || !members.Pushes() || h.Physical ||
		len(h.ProxyForwardClientID) > 0 || h.SysFlag&(codec.PullFlagSuspend|codec.PullFlagLitePull) != codec.PullFlagSuspend {
		return false
	}
	_, first := s.starts().First(string(h.ConsumerGroup), string(h.Topic), h.QueueID, h.QueueOffset)
	if !first {
		return false
	}
	now, until := clock.Steady(svc.o.Clock), &s.starts().keptUntil
	if last := until.Load(); last == 0 || now-last > lapseMillis {
		until.Store(now + HeartbeatWaitMillis)
	} else if now >= last {
		until.Store(now)
		return false
	}
	return true
}

// DescribeMember returns what a former master adds to a pull that it forwards. Either may be empty.
func (svc *Service) DescribeMember(h *codec.PullMessageHeader, from reactor.Conn,
) (_ *conn.Subscription, broadcaster string) {
	if members := svc.members.Lookup(h.ConsumerGroup); members != nil && members.Broadcasting() {
		broadcaster = members.IDOf(from)
	}
	return svc.filterToForward(h, from), broadcaster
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
