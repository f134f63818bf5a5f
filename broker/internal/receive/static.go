package receive

import (
	"skylark/broker/internal/static"
	"skylark/broker/pop"
)

// withheld returns the queues of a static topic whose messages a request must leave for now. Waiters are woken if that may
// have changed.
func (svc *Service) withheld(req *pop.Request) []int32 {
	if req.Lite != nil || svc.o.StaticQueues == nil || !svc.o.StaticQueues.IsMapped(req.Topic) {
		return nil
	}
	topic, group := req.Topic, req.Group
	return svc.o.StaticQueues.Withheld(topic, static.Popper{Group: group, Order: req.Order, FromMax: req.FromMax}, func() {
		concerned := func(w *pop.Waiter) bool { return w.Topic == topic && w.Group == group }
		svc.engine.Polling().FireIf(concerned)
		svc.watchers.FireIf(concerned)
	})
}

// holdsOthersBack reports whether another broker may wait until pops here have passed all messages, even unwanted ones.
func (svc *Service) holdsOthersBack(topic string) bool {
	return svc.o.StaticQueues != nil && svc.o.StaticQueues.HasRetired(topic)
}
