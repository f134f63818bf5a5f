package archive

import (
	"errors"
	"hash/maphash"
	"math"
	"slices"

	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// keyTable maps keys to their last offset. A key is known by 128 bits of hash with random seeds.
type keyTable struct {
	seeds [2]maphash.Seed
	slots []keySlot
	room  int64 // for new keys
}

type keySlot struct {
	hash [2]uint64
	next int64 // the offset plus 1; 0 in a free slot
}

// bytesPerKey is the size of a slot in a table that is filled to 80 %.
const bytesPerKey = 30

func (t *keyTable) reset(keys int64) {
	n := int(keys + keys/4 + 1)
	if n > cap(t.slots) {
		t.slots = make([]keySlot, n)
	}
	t.seeds, t.slots, t.room = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, t.slots[:n], keys
	clear(t.slots)
}

// slot returns that of a key, or the free one where it belongs.
func (t *keyTable) slot(key []byte) *keySlot {
	hash := [2]uint64{maphash.Bytes(t.seeds[0], key), maphash.Bytes(t.seeds[1], key)}
	for i := hash[0] >> 1; ; i++ {
		if s := &t.slots[i%uint64(len(t.slots))]; s.next == 0 || s.hash == hash {
			s.hash = hash
			return s
		}
	}
}

func (t *keyTable) add(r Record) {
	rec := r.parsed()
	if key := record.Property(rec.Properties, record.KeysPattern); key != nil && !rec.IsInnerBatch() && t.room > 0 {
		s := t.slot(key)
		if s.next == 0 {
			t.room--
		}
		s.next = r.Next
	}
}

// keeps tells whether a record is the last of its key. As in Java, an empty body deletes the key. A batch that is stored as
// one record cannot be taken apart, and stays.
func (t *keyTable) keeps(r Record) bool {
	rec := r.parsed()
	key := record.Property(rec.Properties, record.KeysPattern)
	return rec.IsInnerBatch() || key != nil && len(rec.Body) > 0 && t.slot(key).next <= r.Next
}

// compactAll compacts the queues that have new segments below the log; unless all is set, only those that have doubled.
// Newer values that are still in the log do not count, because a failover may yet take them back.
func (a *Archive) compactAll(all bool) (err error) {
	var table keyTable
	for _, k := range a.catalog.keys() {
		select {
		case r := <-a.requests: // the disk may be filling
			r.done <- r.job()
		default:
		}
		if p := a.o.Policy(k.Topic); p.Selected && !p.Whole && !a.awaits(k.Topic) && !a.backfill.lending() &&
			!a.heldByLoss(k, all) && a.awaitedProof(k) == nil {
			if failed := a.compactQueue(k, &table, all); !errors.Is(failed, errLost) {
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}

// heldByLoss reports whether a queue waits for a lost segment, whose keys a compaction could not delete. One that is known
// to be damaged is read again only when a compaction is due.
func (a *Archive) heldByLoss(k base.QueueKey, due bool) bool {
	_, vanished := a.vanishedIn(k, 0, math.MaxInt64)
	return vanished || !due && a.stopsAtLoss() &&
		slices.ContainsFunc(a.catalog.spans(k, math.MaxInt64), func(sp span) bool { return a.broken(sp.segment) })
}

// compactQueue takes as many passes as the table needs.
func (a *Archive) compactQueue(k base.QueueKey, table *keyTable, due bool) error {
	for end := a.frontOf(k); ; due = true {
		spans := a.catalog.spans(k, end)
		first := slices.IndexFunc(spans, func(sp span) bool { return sp.compacted == 0 })
		if first < 0 || !due && countOf(spans[first:]) < countOf(spans[:first]) {
			return nil
		}
		table.reset(max(min(countOf(spans[first:]), int64(a.o.KeyTableBytes/bytesPerKey)), spans[first].count))
		n := first
		for ; n < len(spans) && spans[n].count <= table.room; n++ {
			if err := a.each(spans[n], table.add); err != nil {
				return err
			}
		}
		if err := a.rewrite(spans[:n], table); err != nil {
			return err
		}
	}
}

func countOf(spans []span) (n int64) {
	for _, sp := range spans {
		n += sp.count
	}
	return n
}

// rewrite replaces spans by what the table keeps of them. It goes from old to new, so a crash never leaves a value whose
// deletion is gone.
func (a *Archive) rewrite(spans []span, table *keyTable) error {
	b := a.builders.Get().(*builder)
	defer a.builders.Put(b)
	for len(spans) > 0 {
		head := spans[0]
		b.reset(head.QueueKey, head.From)
		b.firstPhy, b.compacted = head.firstPhy, 1
		for ; len(spans) > 0 && spans[0].From == b.next && len(b.data) <= a.o.SegmentBytes/2; spans = spans[1:] {
			sp := spans[0]
			err := a.each(sp, func(r Record) {
				if table.keeps(r) {
					b.add(r, record.PhyOffset(r.Bytes))
				}
			})
			if err != nil {
				a.outdated.Store(true)
				return err
			}
			b.next, b.firstPhy, b.endPhy = sp.To, min(b.firstPhy, sp.firstPhy), max(b.endPhy, sp.endPhy)
		}
		if head.compacted == 1 && b.next == head.To && b.count == head.count {
			continue
		}
		if err := a.put(b, -1); err != nil {
			return err
		}
		if err := a.remove(head.QueueKey, func(_ *segment, visible bool) bool { return !visible }); err != nil {
			return err
		}
	}
	return nil
}
