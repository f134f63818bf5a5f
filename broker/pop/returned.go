package pop

import (
	"skylark/codec"
	"skylark/internal/recmark"
)

// A return writes a copy of each message and then one ack. A broker that dies in between leaves the check point open,
// so each copy names its place in the check point, and the next master looks for it before it writes another.

const (
	// searchedReturns is how many records are read at the end of a queue. A crash interrupts one check point of 32 messages.
	searchedReturns = 128
	// returnSkew is how far the last master's clock may have been ahead, in ms.
	returnSkew = 10_000
)

// returnOf identifies the return of one message.
type returnOf struct {
	mark codec.PhyOffset // 0 = none
	// earlier is nil unless an earlier master may have returned the message.
	earlier *earlierReturns
}

type markedCopy struct {
	mark codec.PhyOffset
	born int64
}

// earlierReturns finds the copies that earlier masters wrote last. It lives for one turn.
type earlierReturns struct {
	s      *Service
	before codec.PhyOffset
	queues map[queueKey]map[markedCopy]bool
}

// of returns r if a check point was inherited after its time, or else nil.
func (r *earlierReturns) of(e entry) *earlierReturns {
	if e.phy >= r.before || e.reviveTime() > r.s.started.Load()+returnSkew {
		return nil
	}
	return r
}

// has reports whether m is in its queue already. A copy that cannot be read does not count.
func (r *earlierReturns) has(m *codec.Message) bool {
	k, st := queueKey{topic: m.Topic, queueID: m.QueueID}, r.s.o.Store
	if r.queues[k] == nil {
		r.queues[k] = map[markedCopy]bool{}
		end, _ := r.s.seek(k.topic, k.queueID, r.before)
		var buf []byte
		for at := max(end-searchedReturns, 0); at < end; at++ {
			for _, e := range st.QueueEntries(k.topic, k.queueID, at, 1) {
				buf, _ = st.ReadRecord(e.PhyOffset, buf)
				if rec, err := codec.ParseRecord(buf, true); err == nil && rec.PhyOffset == e.PhyOffset {
					r.queues[k][markedCopy{recmark.Of(&rec).Origin(), rec.BornTimestamp}] = true
				}
			}
		}
	}
	return r.queues[k][markedCopy{m.PreparedTransactionOffset, m.BornTimestamp}]
}
