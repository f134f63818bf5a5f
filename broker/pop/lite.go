package pop

// popLite takes from the light queues that req.Lite yields until the response is full.
func (s *Service) popLite(resp *Response) {
	req := resp.req
	for name := range req.Lite {
		// The queue is ready no more. Unless it is empty or has a timer now, nothing else would make it ready again.
		k := queueKey{name, req.Group, 0}
		if s.popQueue(resp, name, 0); resp.full {
			s.wakeQueue(k)
		} else if !s.order.blocked("", k, 0) && s.committed(k) < s.o.Store.MaxOffset(name, 0) {
			s.o.Clock.AfterFunc(tick, func() { s.wakeQueue(k) })
		}
		if resp.More = resp.full || resp.room() <= 0; resp.More {
			break
		}
	}
}
