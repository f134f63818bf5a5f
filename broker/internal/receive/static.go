package receive

import (
	"math/rand/v2"
	"slices"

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
	ids := svc.o.StaticQueues.Withheld(topic, static.Popper{Group: group, Order: req.Order, FromMax: req.FromMax}, func() {
		concerned := func(w *pop.Waiter) bool { return w.Topic == topic && w.Group == group }
		svc.engine.Polling().FireIf(concerned)
		svc.watchers.FireIf(concerned)
	})
	if req.QueueID >= 0 && !slices.Contains(ids, req.QueueID) {
		return nil
	}
	return ids
}

// holdsOthersBack reports whether another broker may wait until pops here have passed all messages, even unwanted ones.
func (svc *Service) holdsOthersBack(topic string) bool {
	return svc.o.StaticQueues != nil && svc.o.StaticQueues.HasRetired(topic)
}

// split returns requests that together read what one asks for, without some queues.
func (svc *Service) split(req *pop.Request, without []int32) (parts []*pop.Request) {
	if without == nil {
		return []*pop.Request{req}
	}
	for id := range svc.readableQueues(req.Topic) {
		if req.QueueID < 0 && !slices.Contains(without, id) {
			part := *req
			part.QueueID = id
			parts = append(parts, &part)
		}
	}
	rand.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return parts
}

func (svc *Service) popWithout(req *pop.Request, without []int32) (*pop.Response, error) {
	if without == nil {
		return svc.engine.Pop(req)
	}
	more := false
	for _, part := range svc.split(req, without) {
		resp, err := svc.engine.Pop(part)
		if err != nil {
			return nil, err
		} else if more = more || resp.More; resp.Count > 0 {
			resp.More = true // the other queues may have some
			return resp, nil
		}
	}
	return &pop.Response{PopTime: svc.o.Clock.Millis(), More: more}, nil
}
