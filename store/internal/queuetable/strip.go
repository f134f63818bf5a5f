package queuetable

import (
	"sync"
	"sync/atomic"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

const (
	// A mapped file gets blocks for one page, then for secondReserveBytes, then for reserveGrowth times as much at each step.
	secondReserveBytes = 64 << 10
	reserveGrowth      = 4
	// maxReadyBytes are faulted in ahead of the writer at most; as much as the file holds already if that is less.
	maxReadyBytes = 64 << 10
	// maxKeptTailBytes of room stay with a queue after a flush, so that one with a message now and then allocates nothing.
	maxKeptTailBytes = 48
	// maxHurriedCopyBytes is the longest tail that an event loop copies to make it grow.
	maxHurriedCopyBytes = 256 << 10
)

// strip is one stream of a queue: the backend has [from, stored), and tail follows. Appending takes Table.writeMu, other
// changes Table.ioMu as well.
type strip struct {
	cq           *Queue
	from, stored atomic.Int64
	direct       *directWriter // nil if it was never written through a mapping

	mu      sync.Mutex // for what follows; never held across I/O
	tail    []byte
	pieces  *piece // cached parts of [from, stored)
	version uint32 // changes when pieces become void
	part    queue.Part
}

// directWriter appends through a mapping.
type directWriter struct {
	file *mapped.File // with a reference; nil until the next append
	// readyTo is the end of the pages that are in memory, flushedTo that of the bytes that a flush has seen.
	readyTo, flushedTo int64
}

func (s *strip) table() *Table        { return s.cq.topic.table }
func (s *strip) stream() queue.Stream { return queue.Stream{QueueKey: s.cq.QueueKey, Part: s.part} }
func (s *strip) segmentBytes() int64  { return s.table().backend.SegmentBytes(s.part) }

func (s *strip) segmentStart(pos int64) int64 { return pos - pos%s.segmentBytes() }

func (s *strip) change(op queue.Op, pos int64) queue.Change {
	return queue.Change{Stream: s.stream(), Op: op, Pos: pos}
}

func (s *strip) end() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stored.Load() + int64(len(s.tail))
}

// appendsAtOnce tells whether n more bytes need no system call and no page fault.
func (s *strip) appendsAtOnce(n int64) bool {
	t := s.table()
	if !t.buffered.Load() {
		return s.direct != nil && s.stored.Load()+n+s.part.ItemBytes() <= s.direct.readyTo
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !t.overfull() && (len(s.tail) < maxHurriedCopyBytes || len(s.tail)+int(n) <= cap(s.tail))
}

// append adds bytes that lie in one file. After an error the end has not moved.
func (s *strip) append(b []byte) error {
	t := s.table()
	if s.cq.topic.touch(); !t.buffered.Load() {
		err := s.appendDirect(b)
		if err == nil || !base.IsKernelLimit(err) {
			return err
		}
		t.log.Warn("the kernel refuses a mapping or a descriptor; queue entries are buffered from now on", "err", err)
		t.buffered.Store(true)
	}
	s.mu.Lock()
	if s.tail == nil && s.stored.Load() == 0 {
		t.newStrips.Add(1)
	}
	s.tail = append(s.tail, b...)
	s.mu.Unlock()
	t.bufferedBytes.Add(int64(len(b)))
	return nil
}

// appendDirect also clears the place behind the end, which may hold an entry from before a crash.
func (s *strip) appendDirect(b []byte) error {
	pos, n, item := s.stored.Load(), int64(len(b)), s.part.ItemBytes()
	if s.direct == nil || pos+n+item > s.direct.readyTo {
		if err := s.makeReady(pos, n+item); err != nil {
			return err
		}
	}
	mf := s.direct.file
	dst := mf.Data()[pos-mf.FileFrom:]
	clear(dst[n:min(n+item, int64(len(dst)))])
	copy(dst, b)
	s.stored.Store(pos + n)
	return nil
}

// makeReady maps n bytes at pos, as far as they lie in its file, and faults them in with some more.
func (s *strip) makeReady(pos, n int64) error {
	if s.direct == nil {
		s.direct = &directWriter{flushedTo: pos}
	}
	w, from := s.direct, s.segmentStart(pos)
	at, need := pos-from, min(pos-from+n, s.segmentBytes())
	if w.file == nil || w.file.FileFrom != from || w.file.Size < need {
		size := int64(vfs.PageSize)
		for size < need {
			size = max(secondReserveBytes, size*reserveGrowth)
		}
		mf, err := s.table().mapper.Map(s.stream(), from, min(size, s.segmentBytes()), true)
		if err != nil {
			return err
		}
		w.release()
		w.file = mf
		mf.Acquire()
		s.keep(&piece{Range: base.Range{From: from, To: from + mf.Size}, file: mf}, s.currentVersion())
	}
	to := min((need+min(at, maxReadyBytes)+vfs.PageSize)/vfs.PageSize*vfs.PageSize, w.file.Size)
	if w.file.Populate(at, to-at) == nil {
		w.readyTo = from + to
	}
	return nil
}

func (w *directWriter) release() {
	if w != nil && w.file != nil {
		w.file.ReleaseNow()
		w.file, w.readyTo = nil, 0
	}
}

// setExtent says what the backend has; the tail is dropped.
func (s *strip) setExtent(r base.Range) {
	s.mu.Lock()
	s.table().bufferedBytes.Add(-int64(len(s.tail)))
	s.tail = nil
	s.from.Store(r.From)
	s.stored.Store(r.To)
	s.mu.Unlock()
	if s.direct.release(); s.direct != nil {
		s.direct.flushedTo = max(min(s.direct.flushedTo, r.To), r.From)
	}
	s.uncache()
}

// setEnd moves the end back. The backend keeps what it has behind it.
func (s *strip) setEnd(end int64) {
	keep := end - s.stored.Load()
	if keep <= 0 {
		s.setExtent(base.Range{From: min(s.from.Load(), end), To: end})
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table().bufferedBytes.Add(keep - int64(len(s.tail)))
	s.tail = s.tail[:keep]
}

// remove deletes the stream.
func (s *strip) remove() error {
	if err := s.table().backend.Apply(s.change(queue.DropFrom, 0)); err != nil {
		return err
	}
	s.setExtent(base.Range{})
	return nil
}

// dropBefore forgets the segments before that of pos, never the last stored one, and adds their deletion to changes.
func (s *strip) dropBefore(pos int64, changes []queue.Change) []queue.Change {
	if pos = s.segmentStart(max(min(pos, s.stored.Load()-1), 0)); pos <= s.from.Load() {
		return changes
	}
	s.from.Store(pos)
	s.evict(func(p *piece) bool { return p.To <= pos })
	return append(changes, s.change(queue.DropBefore, pos))
}

// written drops the first n bytes of the tail, which the backend has now.
func (s *strip) written(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := s.tail[n:]
	if cap(s.tail) > maxKeptTailBytes {
		s.tail = nil
	}
	s.tail = append(s.tail[:0], rest...)
	s.stored.Add(int64(n))
	s.table().bufferedBytes.Add(-int64(n))
}
