package keyorder

import (
	"cmp"

	"skylark/codec"
	"skylark/internal/varint"
)

// The bytes are described in docs/internals/pop-formats.md.

// Append encodes a change. Its offsets are relative to From.
func (c *Change) Append(b []byte) []byte {
	b = varint.Append(b, int64(c.Op), int64(c.Previous), int64(c.From), int64(c.Next), c.Time, c.Millis, int64(c.Attempt))
	for _, list := range [][]codec.QueueOffset{c.Finished, c.Offsets} {
		b = varint.Append(b, int64(len(list)))
		for _, at := range list {
			b = varint.Append(b, int64(at-c.From))
		}
	}
	b = varint.Append(b, int64(len(c.Added)))
	for _, a := range c.Added {
		b = varint.Append(b, int64(a.Offset-c.From), int64(a.Key), int64(a.Failures), int64(a.Repeats))
	}
	return b
}

// ParseChange is the reverse of Change.Append.
func ParseChange(data []byte) (Change, error) {
	r := varint.Reader{Rest: data}
	c := Change{Op: Op(r.Int()), Previous: codec.PhyOffset(r.Int()), From: codec.QueueOffset(r.Int()),
		Next: codec.QueueOffset(r.Int()), Time: r.Int(), Millis: r.Int(), Attempt: Key(r.Int())}
	for _, list := range []*[]codec.QueueOffset{&c.Finished, &c.Offsets} {
		for range r.Len() {
			*list = append(*list, c.From+codec.QueueOffset(r.Int()))
		}
	}
	for range r.Len() {
		c.Added = append(c.Added, Added{c.From + codec.QueueOffset(r.Int()), Key(r.Int()), int32(r.Int()), int32(r.Int())})
	}
	r.Require(c.Op >= Add && c.Op <= RestoreDelayed)
	return c, r.Err
}

// The bits of a saved message.
const (
	isDelivered = 1 << iota
	isAcked
	isSuspended
	isDelayed
	hasNewPop // else it has that of the delivered message before it
	hasEndedPop
	isRenewed
)

func bit(on bool, value int64) int64 {
	if on {
		return value
	}
	return 0
}

// Append encodes a Queue, which may be nil. Its times are relative to now.
func (q *Queue) Append(b []byte, now int64) []byte {
	if q == nil {
		return varint.Append(b, 0)
	}
	b = varint.Append(b, int64(q.Last), int64(q.Base), int64(q.Next), int64(q.Origin), int64(q.mark), int64(q.markAt),
		int64(q.size))
	var pop *Pop
	at := q.Base
	for m := range q.All {
		isNew := m.Pop != nil && (pop == nil || *m.Pop != *pop)
		b = varint.Append(b, int64(m.Offset-at), int64(m.Key), int64(m.Failures), int64(m.Repeats),
			bit(m.Pop != nil, isDelivered)|bit(m.Acked, isAcked)|bit(m.suspended, isSuspended)|
				int64(m.changed)|bit(isNew, hasNewPop)|bit(isNew && m.Pop.ended, hasEndedPop))
		if at = m.Offset + 1; isNew {
			b, pop = varint.Append(b, m.Pop.Time, int64(m.Pop.attempt)), m.Pop
		}
		if m.Pop != nil {
			b = varint.Append(b, m.Visible-now)
		}
	}
	return b
}

// Read is the reverse of Queue.Append.
func Read(r *varint.Reader, now int64) *Queue {
	last := codec.PhyOffset(r.Int())
	if last == 0 {
		return nil
	}
	q, next := New(codec.QueueOffset(r.Int())), codec.QueueOffset(r.Int())
	q.Origin, q.mark, q.markAt = codec.PhyOffset(r.Int()), codec.PhyOffset(r.Int()), codec.QueueOffset(r.Int())
	var pop *Pop
	pops := map[Pop]*Pop{} // their messages may interleave
	for range r.Len() {
		m := &Message{Offset: q.Next + codec.QueueOffset(r.Int()), Key: Key(r.Int()), Failures: int32(r.Int()),
			Repeats: int32(r.Int())}
		state := r.Int()
		if !r.Require(m.Offset >= q.Next && m.Offset < next) {
			return nil
		}
		if q.add(m); state&hasNewPop != 0 {
			pop = &Pop{Time: r.Int(), attempt: Key(r.Int()), ended: state&hasEndedPop != 0}
			pop = cmp.Or(pops[*pop], pop)
			pops[*pop] = pop
		}
		if state&isDelivered != 0 {
			q.setPop(m, pop)
			q.setAcked(m, state&isAcked != 0)
			m.Visible, m.suspended, m.changed = now+r.Int(), state&isSuspended != 0, uint8(state&(isDelayed|isRenewed))
			q.rank(q.unrank(m.Key))
		}
	}
	q.Last, q.Next = last, next
	return q
}
