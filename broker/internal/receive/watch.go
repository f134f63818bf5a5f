package receive

import (
	"cmp"
	"net/netip"

	"skylark/broker/conn"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/shared/access"
	"skylark/reactor"
)

// PollCount returns the number of pops that wait for a queue.
func (svc *Service) PollCount(topicName, groupName string, queueID int32, remote netip.AddrPort) (int, error) {
	if _, _, err := svc.resolve(topicName, groupName, queueID, remote); err != nil {
		return 0, err
	}
	return svc.engine.Polling().Count(topicName, groupName, max(queueID, -1)), nil
}

// WakeWatches ends the calls of Watch at a broker that is no longer the master. The engine ends its pops by itself.
func (svc *Service) WakeWatches() { svc.watchers.FireIf(func(*pop.Waiter) bool { return true }) }

// Watch waits up to h.PollTime until there is something to pop. Unless it returns an error or c closes, it calls done
// once; full means that too many calls wait. It keeps h.
func (svc *Service) Watch(h *codec.NotificationRequestHeader, c reactor.Conn, caller *access.Caller,
	done func(has, full bool)) error {
	if _, _, err := svc.resolve(h.Topic, h.ConsumerGroup, h.QueueID, c.RemoteAddr()); err != nil {
		return err
	}
	now, queueID := svc.o.Clock.Millis(), max(h.QueueID, -1)
	cfg := svc.o.Config.Broker()
	req := &pop.Request{Topic: h.Topic, Group: h.ConsumerGroup, QueueID: queueID, Order: h.Order, AttemptID: h.AttemptID}
	if h.IsLiteConsumer != nil && *h.IsLiteConsumer {
		reader, err := svc.o.Lite.Reader(h.Topic, h.ConsumerGroup, h.ClientID)
		if err != nil {
			return err
		}
		req.Lite, req.Order, queueID = reader.Peek, true, reader.WaitID()
	} else if cfg.UseMessageFilterForNotification && h.Exp != "" {
		sub, err := svc.o.Subscriptions.Get([]byte(h.Exp), []byte(h.ExpType))
		if err != nil {
			return refusal.Newf(codec.RespSubscriptionParseFailed, "parse the consumer's subscription failed: %v", err)
		}
		if !sub.All() && !svc.holdsOthersBack(h.Topic) {
			req.Filter = sub
		}
	}
	has := func() bool {
		now := *req // a wake-up may overlap the first look
		now.Withheld = svc.withheld(req)
		return svc.engine.Matches(&now, cfg.MaxMessageFilterNumForNotification)
	}
	deadline := popDeadline(min(cmp.Or(h.BornTime, now), now), h.PollTime)
	if got := has(); got || h.PollTime <= 0 || now >= deadline {
		done(got, false)
		return nil
	}
	w := &pop.Waiter{Topic: h.Topic, Group: h.ConsumerGroup, QueueID: queueID, Deadline: deadline, Conn: c.ID(),
		Owner: caller}
	if sub, ok := req.Filter.(*conn.Subscription); ok {
		w.Interested = sub.Interested
	}
	account, size := budget.Of(c), consume.ParkedBytes(len(h.AttemptID)+len(h.ClientID), len(h.Exp))
	park := func() {
		if !parkCharged(svc.watchers, w, account, size) {
			done(false, true)
			return
		}
		svc.o.Clients.ForgetIfClosed(c)
		if has() {
			svc.watchers.Fire(w)
		}
	}
	w.Fire = func(expired bool) {
		account.Unpark(size)
		look := func() {
			switch got := has(); {
			case revoked(w):
				done(false, false)
			case got, expired, svc.o.Moved():
				done(got, false)
			default:
				park() // another consumer took the message
			}
		}
		svc.o.InFlight.Add()
		if !svc.o.Readers.Submit(func() { defer svc.o.InFlight.Done(); look() }) {
			defer svc.o.InFlight.Done()
			done(false, false)
		}
	}
	park()
	return nil
}
