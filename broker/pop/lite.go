package pop

import (
	"strconv"
	"strings"
)

// popLite takes from the light queues that req.Lite yields until the response is full. Its order information is one count of
// earlier deliveries for each message.
func (s *Service) popLite(resp *Response, set *Settings) {
	req := resp.req
	var counts []string
	for name := range req.Lite {
		before := resp.Count
		if s.popQueue(resp, set, name, 0); resp.Count > before {
			counts = s.order.appendCounts(counts, queueKey{name, req.Group, 0}, resp.Count-before)
		}
		if resp.full { // the queue was not popped, so nothing else would make it ready again
			s.wakeQueue(queueKey{name, req.Group, 0})
		}
		if resp.More = resp.full || resp.Count >= req.MaxMsgs; resp.More {
			break
		}
	}
	resp.infos = infos{}
	resp.infos.order.WriteString(strings.Join(counts, ";"))
}

func (t *orderTable) appendCounts(counts []string, k queueKey, messages int) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.get(k)
	for i := range messages {
		n := 0
		if o != nil && i < len(o.Offsets) { // else it was reset meanwhile
			n = o.Consumed[o.offset(i)]
		}
		counts = append(counts, strconv.Itoa(n))
	}
	return counts
}
