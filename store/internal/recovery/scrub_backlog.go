package recovery

import (
	"errors"
	"iter"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// maxStepAttempts bounds how often a step is repeated because the queues changed before its findings were mended.
const maxStepAttempts = 16

// CheckFrom is MessageStore.CheckLog.
func (c *Scrubber) CheckFrom(from codec.PhyOffset) iter.Seq[codec.PhyOffset] {
	return func(yield func(codec.PhyOffset) bool) {
		r := c.repairs
		pace := c.pacer(false) // first, so that it notices a cut that makes the end void
		w := scrubWalk{Range: base.Range{From: int64(from), To: int64(r.dispatched())}, pace: pace,
			kept: &keptReaders{version: r.queues.Version}, trustsDeletions: r.queues.Many()}
		if w.From >= w.To || !c.whileOpen(func() { w.From = r.boundaryBefore(w.From) }) {
			return
		}
		for at := w.From; at < w.To; {
			reached, err := at, base.ErrStoreChanged
			for i := 0; i < maxStepAttempts && errors.Is(err, base.ErrStoreChanged); i++ {
				if !c.whileOpen(func() { reached, err = c.step(w, at) }) || w.pace(0) != nil {
					return
				}
			}
			if err != nil {
				r.o.Log.Error("a part of the log goes to a slave although it could not be checked or repaired",
					"phyOffset", at, "err", err)
			}
			if at = reached; !yield(codec.PhyOffset(at)) {
				return
			}
		}
	}
}

// maxKeptReaders take about 64 MB.
const maxKeptReaders = 1 << 15

// keptReaders spare a walk over many queues most reads of their files. They serve while the queues only grow.
type keptReaders struct {
	version func() uint64 // of the queues
	madeAt  uint64
	readers *queueReaders
}

// lend gives an audit the readers of the one before.
func (k *keptReaders) lend(a *Audit) {
	if now := k.version(); k.readers == nil || now != k.madeAt || k.readers.err != nil || k.readers.opened > maxKeptReaders {
		k.readers, k.madeAt = a.queues, now
	}
	for _, queues := range k.readers.byTopic {
		for _, q := range queues {
			q.audit = queueAudit{}
		}
	}
	a.queues = k.readers
}

// whileOpen calls f unless the store closes, which waits for f then.
func (c *Scrubber) whileOpen(f func()) bool {
	c.closing.RLock()
	defer c.closing.RUnlock()
	if c.repairs.ctx.Err() != nil {
		return false
	}
	f()
	return true
}

// boundaryBefore returns the last offset up to p to which a queue entry points, or else the start of its file. A walk must
// not begin at a record that nothing vouches for: it may be part of a body, and what follows it would count as damage.
func (r *Repairer) boundaryBefore(p int64) int64 {
	a := auditOf(r.cl, r.queues)
	defer a.log.Files.Close()
	defer a.probe.Files.Close()
	start := a.log.Files.FileStart(p)
	for p > start && a.err() == nil && r.ctx.Err() == nil {
		from := max(start, p-scrubWindowBytes)
		for b := a.log.Peek(from, p-from+record.MinBytes); p > from; p-- {
			if int64(len(b)) >= p-from+record.MinBytes && record.PhyOffset(b[p-from:]) == p && a.hasEntry(p) {
				return p
			}
		}
	}
	return start
}

// hasEntry tells whether a record stands at p, and its queue says so too.
func (a *Audit) hasEntry(p int64) bool {
	rec, err := a.probe.Record(p)
	if err != nil || rec.IsBlank() {
		return false
	}
	q := a.queues.get(rec.Topic, rec.QueueID)
	e := q.entry(q.locate(record.Lost{Range: base.Range{From: p}, Place: record.Place{Offset: int64(rec.QueueOffset)}}))
	return e.PhyOffset == p && int(e.Size) == rec.TotalSize
}
