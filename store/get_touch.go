package store

import (
	"skylark/codec"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// touchEntries is how many records a read looks at together: as many loads as a core has under way at a time
	// are in it, and few are in vain when the answer is full.
	touchEntries = 16
	// maxTouchBytes from the end of a record, where its properties are, come along before anything is known of their size.
	maxTouchBytes = 256
	// touchTopicBytes stand before the properties: the end of the body is not needed, but the topic and two lengths are.
	touchTopicBytes = 64
	cacheLine       = 64
)

// lookAhead is what a filtered read knows of the records it will see.
type lookAhead struct {
	properties int  // bytes of those of the last record, 0: nothing is known
	touched    byte // what was read, so that it is not left out
}

// tail is how much of the end of a record is needed.
func (l *lookAhead) tail() int {
	if l.properties == 0 {
		return maxTouchBytes
	}
	return min(maxTouchBytes, l.properties+touchTopicBytes)
}

// touch loads the cache lines that a read needs of the records of some entries. One record after the other each miss
// waits for the one before it, 100 ns, most of what judging a message costs; together they overlap. Only what is known to
// be in memory is touched, of entries whose unit does not judge for them.
func (g *getter) touch(entries []queue.Entry) {
	entries = entries[:min(len(entries), max(g.touchCount(), 0))]
	if len(entries) < 2 || !g.enter(entries[0].PhyOffset) {
		return
	}
	data, read, tail := g.mf.Data(), g.mf.ReadPosition(), g.look.tail()
	sum := byte(0)
	for i := range entries {
		e := &entries[i]
		pos := e.PhyOffset - g.mf.FileFrom
		end := pos + int64(e.Size)
		if queue.IsExtAddress(e.TagsCode) || e.Size < codec.MinRecordBytes || pos < 0 || end > read {
			continue
		}
		if !g.known(pos, int64(e.Size)) {
			break
		}
		b := data[pos:end]
		sum += b[0] + b[record.SysFlagAt] + b[record.BodyAt+3]
		for at := max(0, len(b)-tail); at < len(b); at += cacheLine {
			sum += b[at]
		}
		sum += b[len(b)-1]
	}
	g.look.touched = sum
}

// touchCount is how many of the next records will be read: all for a filter by properties, and without a filter those
// that the answer has room for. A filter by tags decides without the record.
func (g *getter) touchCount() int {
	switch {
	case g.filter != nil:
		return touchEntries
	case g.req.Filter != nil:
		return 0
	}
	return min(touchEntries, g.req.MaxMsgs-g.res.Count)
}

const (
	// prefetchAhead is how many records a prefetch runs ahead of the checks. Eight were slower.
	prefetchAhead = 2
	// maxPrefetchBytes is the largest record that is prefetched whole. The CPU finds longer runs by itself.
	maxPrefetchBytes = 2 << 10
)

// prefetch starts to load the records after entry i, so that their cache misses overlap with its check. Scattered records
// are loaded whole, which speeds up the kernel's copy to the socket. Adjacent ones may leave by sendfile, without a copy.
func (g *getter) prefetch(entries []queue.Entry, i int) {
	from, to := i+prefetchAhead, min(i+prefetchAhead+1, len(entries))
	if i == 0 && g.enter(entries[0].PhyOffset) {
		from = 0
	}
	for ; from < to && g.mf != nil; from++ {
		e, data := &entries[from], g.mf.Data()
		pos, size := e.PhyOffset-g.mf.FileFrom, int64(e.Size)
		if pos < 0 || size <= 0 || pos > int64(len(data))-size {
			continue
		}
		b := data[pos : pos+size]
		if size > maxPrefetchBytes || size > 2*maxTouchBytes && from > 0 && entries[from-1].End() == e.PhyOffset {
			mapped.Prefetch(b[:record.BodyAt+4])
			b = b[size-maxTouchBytes:]
		}
		mapped.Prefetch(b)
	}
}
