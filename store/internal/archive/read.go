package archive

import (
	"errors"
	"math"
	"slices"
	"sort"

	"skylark/store/internal/base"
)

// partsAhead is how many blocks or segments are downloaded ahead of a consumer.
const partsAhead = 3

var (
	errLoading  = errors.New("store: the archive is not loaded yet")
	errFilling  = errors.New("store: the archive is still being copied from another replica")
	errImported = errors.New("store: the archive may have imported the message under another log offset")
)

// incomplete returns an error if the catalog may lack messages of a topic.
func (a *Archive) incomplete(topic string) error {
	return a.errorUnless(a.complete.Load() && !a.stale(), topic)
}

// mayLack is incomplete for consumers, who must not pass over what earlier settings have archived either.
func (a *Archive) mayLack(topic string) error {
	err := a.incomplete(topic)
	if err == nil && (!a.complete.Load() || a.stale()) && a.o.Policy(topic).Outlasts {
		return errLoading
	}
	return err
}

// unloaded is incomplete for searches, which use a slave's listing as far as it goes.
func (a *Archive) unloaded(topic string) error { return a.errorUnless(a.complete.Load(), topic) }

func (a *Archive) errorUnless(known bool, topic string) error {
	if a.awaits(topic) {
		if s := a.backfill.suspectIn(topic); s != nil && a.compacts() {
			return repairError{s}
		}
		return errFilling
	}
	if a.backfill.lacksTierOf(topic) {
		return errTierOff
	}
	if known || !a.o.Policy(topic).Selected {
		return nil
	}
	if cause := a.failure.Load(); cause != nil {
		return *cause
	}
	return errLoading
}

// First is the first archived offset of a queue from one on, and from itself while that is unknown. It does not wait.
func (a *Archive) First(k base.QueueKey, from int64) (offset int64, ok bool) {
	if a.mayLack(k.Topic) != nil {
		return from, true
	}
	sp, ok := a.catalog.from(k, from)
	if gone, lost := a.vanishedIn(k, from, math.MaxInt64); lost && (!ok || gone.From < sp.From) {
		sp, ok = gone, true
	}
	return max(sp.From, from), ok
}

// Cursor is a run of archived records. There are no others between the offset that was asked for and Next.
type Cursor struct {
	Records []Record
	Next    int64
	part    *part
}

// Finish tells that the reader has passed all records.
func (c Cursor) Finish() {
	if c.part != nil {
		c.part.spent.Store(true)
	}
}

// Read returns the next records in [offset, end) for a consumer. Without wait it may answer base.ErrWouldWait.
func (a *Archive) Read(k base.QueueKey, offset, end int64, wait bool) (Cursor, error) {
	u := noWait
	if wait {
		u = mayWait
	}
	c, err := a.read(k, offset, end, u)
	for i, at := 0, c.Next; err == nil && i < partsAhead && at < end; i++ {
		next, _ := a.read(k, at, end, ahead)
		at = next.Next
	}
	return c, err
}

// read also sets Next if the records are not there yet.
func (a *Archive) read(k base.QueueKey, offset, end int64, u urgency) (Cursor, error) {
	for {
		incomplete := a.mayLack(k.Topic)
		sp, ok := a.catalog.from(k, offset)
		switch {
		case !ok:
			return a.passHole(k, offset, end, incomplete)
		case sp.From > offset:
			return a.passHole(k, offset, min(sp.From, end), incomplete)
		case a.precedesGap(sp.segment), errors.Is(incomplete, errFilling) && sp.sparse() && a.o.Policy(k.Topic).Whole:
			return Cursor{Next: end}, errFilling
		}
		if !sp.full() {
			if err := a.awaitedProof(k); err != nil {
				return Cursor{Next: end}, err
			}
		}
		if c, err := a.readSpan(sp.segment, offset, min(sp.To, end), u); !errors.Is(err, errReplaced) {
			return c, err
		}
	}
}

func (a *Archive) indexOf(s *segment, u urgency) (*part, error) {
	p := a.request(partKey{s, indexPart}, blockRef{}, u)
	return p, a.await(p, u)
}

func (a *Archive) readSpan(s *segment, offset, end int64, u urgency) (Cursor, error) {
	p, err := a.indexOf(s, u)
	if err == nil && !p.whole {
		i := slices.IndexFunc(p.index, func(ref blockRef) bool { return ref.next > offset })
		if i < 0 {
			return Cursor{Next: end}, nil
		}
		end, p = min(end, p.index[i].next), a.request(partKey{s, i}, p.index[i], u)
		err = a.await(p, u)
	}
	if err != nil || u == ahead {
		return Cursor{Next: end}, err
	}
	return Cursor{clip(p.records, offset, end), end, p}, nil
}

// clip returns the records that have offsets in [from, to).
func clip(list []Record, from, to int64) []Record {
	list = list[sort.Search(len(list), func(i int) bool { return list[i].Next > from }):]
	return list[:sort.Search(len(list), func(i int) bool { return list[i].Offset >= to })]
}

// StoreTime is that of the first record in [offset, end), -1 if there is none or it cannot be read.
func (a *Archive) StoreTime(k base.QueueKey, offset, end int64) int64 {
	switch sp, ok := a.catalog.from(k, offset); {
	case !ok || sp.From > offset:
		return -1
	case sp.count > 0 && offset == sp.first:
		return sp.minTime
	case sp.count > 0 && offset == sp.next-1:
		return sp.maxTime
	}
	for offset < end {
		c, err := a.read(k, offset, end, mayWait)
		if c.Finish(); err != nil {
			break
		}
		if offset = c.Next; len(c.Records) > 0 {
			return c.Records[0].StoreTime()
		}
	}
	return -1
}

// Dropped counts the offsets from one on whose messages a compaction has removed. It may read a segment.
func (a *Archive) Dropped(k base.QueueKey, from int64) (n int64) {
	if !a.compacts() {
		return 0
	}
	end := a.frontOf(k)
	for sp, ok := a.catalog.from(k, from); ok && max(sp.From, from) < end; sp, ok = a.catalog.from(k, sp.To) {
		r := base.Range{From: max(sp.From, from), To: min(sp.To, end)}
		switch {
		case sp.full(), sp.compacted == 0:
		case r.From == sp.first && r.To == sp.next:
			n += r.To - r.From - sp.count
		default:
			n += a.droppedInPart(k, r)
		}
	}
	return n
}

// droppedInPart takes what it cannot read for messages.
func (a *Archive) droppedInPart(k base.QueueKey, r base.Range) (n int64) {
	for r.From < r.To {
		c, err := a.read(k, r.From, r.To, mayWait)
		if err != nil {
			break
		}
		n += c.Next - r.From
		for _, rec := range c.Records {
			n -= min(rec.Next, c.Next) - max(rec.Offset, r.From)
		}
		r.From = c.Next
	}
	return n
}
