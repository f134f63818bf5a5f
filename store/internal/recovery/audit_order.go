package recovery

import (
	"hash/maphash"

	"skylark/codec"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/record"
)

// runAtStart is run for a start, which must not read every one of many queues. Entries serve only to judge records that
// are damaged or out of order, so a walk that meets neither can do without them.
func (a *Audit) runAtStart(from, to int64, marks *checkpoint.QueueMarks) error {
	a.trustsDeletions = true
	fresh := *a
	restart := func() {
		*a = fresh
		clear(a.suspects)
		clear(a.orphans)
		a.queues.forget()
	}
	many := marks.Complete
	a.visit = func(*codec.Record, *record.Dispatch) bool {
		many = a.queues.opened > a.o.FewQueues
		return !many
	}
	if !many && (a.walk(from, to) != nil || !many) {
		return a.judge()
	}
	restart()
	order := newOrderCheck(marks, a.deleted)
	a.withoutEntries, a.visit = true, func(_ *codec.Record, d *record.Dispatch) bool { return order.follows(d) }
	if err := a.run(from, to); err != nil || !order.broken && len(a.damage) == 0 {
		return err
	}
	restart()
	return a.run(from, to)
}

// orderCheck tells whether each record has the next offset of its queue.
type orderCheck struct {
	ends     map[uint64]queueEnd // by queueHash; a collision only looks like disorder
	complete bool                // a queue without a mark starts at 0
	deleted  map[string]codec.PhyOffset
	broken   bool
}

type queueEnd struct{ next, phyOffset int64 }

var hashSeed = maphash.MakeSeed()

func queueHash(topic []byte, queueID int32) uint64 {
	return maphash.Bytes(hashSeed, topic) + uint64(queueID)
}

func newOrderCheck(marks *checkpoint.QueueMarks, deleted map[string]codec.PhyOffset) *orderCheck {
	c := &orderCheck{ends: make(map[uint64]queueEnd, marks.Rows), complete: marks.Complete, deleted: deleted}
	if !c.complete {
		return c
	}
	for k, m := range marks.All {
		if !m.Batch {
			m.Next = m.MaxOffset
		}
		c.ends[queueHash([]byte(k.Topic), k.QueueID)] = queueEnd{m.Next, m.MaxPhy}
	}
	return c
}

func (c *orderCheck) follows(d *record.Dispatch) bool {
	if !d.Consumable() || len(c.deleted) > 0 && d.PhyOffset < c.deleted[string(d.Topic)] {
		return true
	}
	c.step(d, queueHash(d.Topic, d.QueueID), int64(d.QueueOffset))
	for l := d.LightEntries(); l.Next(); { // a light queue may get messages of its own, too
		c.ends[queueHash(l.Name, record.LightQueueID)] = queueEnd{next: l.Offset + 1}
	}
	return !c.broken
}

func (c *orderCheck) step(d *record.Dispatch, key uint64, offset int64) {
	end, known := c.ends[key]
	if int64(d.PhyOffset) < end.phyOffset {
		return // its entry is below the mark
	}
	c.broken = offset != end.next && (known || c.complete)
	if end.next = offset + 1; d.Lost || d.SysFlag&codec.SysFlagInnerBatch != 0 {
		end.next = offset + int64(record.InnerCount(d.Properties))
	}
	c.ends[key] = end
}
