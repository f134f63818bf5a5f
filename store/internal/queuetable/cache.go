package queuetable

import (
	"sync"

	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

const (
	// maxPieces bounds the cache: so many mappings, or 32 MiB of copies.
	maxPieces = 4096
	// maxStripPieces bounds the list that a read searches.
	maxStripPieces = 64
	// copyBytes is the length of a copy. Of many queues, only files that hold more are mapped.
	copyBytes = 8 << 10
)

// piece is a part of a strip that can be read without a system call: a mapping or a copy.
type piece struct {
	base.Range
	file  *mapped.File // with a reference while the piece is in its strip's list
	bytes []byte
	owner *strip
	next  *piece
}

// cache evicts the oldest piece for each new one.
type cache struct {
	mu     sync.Mutex
	pieces []*piece
	oldest int
}

func (c *cache) add(p *piece) (evicted *piece) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pieces) < maxPieces {
		c.pieces = append(c.pieces, p)
		return nil
	}
	evicted, c.pieces[c.oldest], c.oldest = c.pieces[c.oldest], p, (c.oldest+1)%maxPieces
	return evicted
}

func (s *strip) currentVersion() uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version
}

// keep caches a piece that was made at a version, in place of those that it covers.
func (s *strip) keep(p *piece, version uint32) {
	s.mu.Lock()
	current := s.version == version
	if current {
		p.owner, p.next, s.pieces = s, s.pieces, p
	}
	s.mu.Unlock()
	if !current {
		p.release()
		return
	}
	n := 0
	s.evict(func(old *piece) bool {
		n++
		return n > maxStripPieces || old != p && old.From >= p.From && old.To <= p.To
	})
	if oldest := s.table().cache.add(p); oldest != nil {
		oldest.owner.evict(func(p *piece) bool { return p == oldest })
	}
}

func (s *strip) evict(which func(p *piece) bool) {
	var evicted []*piece
	s.mu.Lock()
	for link := &s.pieces; *link != nil; {
		if p := *link; which(p) {
			*link, p.next, evicted = p.next, nil, append(evicted, p)
		} else {
			link = &p.next
		}
	}
	s.mu.Unlock()
	for _, p := range evicted {
		p.release()
	}
}

// uncache drops all pieces, also those that are being made.
func (s *strip) uncache() {
	s.mu.Lock()
	s.version++
	s.mu.Unlock()
	s.evict(func(*piece) bool { return true })
}

func (p *piece) release() {
	if p.file != nil {
		p.file.ReleaseNow()
	}
}

// read fills dst from pos on. Without a pager it may wait.
func (s *strip) read(dst []byte, pos int64, pages *mapped.Pager) queue.ReadStatus {
	for len(dst) > 0 {
		s.mu.Lock()
		stored, version := s.stored.Load(), s.version
		if pos < s.from.Load() || pos > stored+int64(len(s.tail)-len(dst)) {
			s.mu.Unlock()
			return queue.ReadGone
		}
		if dst = s.readTail(dst, pos); len(dst) == 0 {
			s.mu.Unlock()
			break
		}
		p := s.acquire(pos)
		s.mu.Unlock()
		if p == nil && pages != nil && !pages.MayWait {
			return queue.ReadCold
		}
		if p == nil {
			if p = s.load(pos, stored, version); p == nil {
				return queue.ReadSuspect
			}
		}
		n := min(int64(len(dst)), p.To-pos)
		if status := p.read(dst[:n], pos, stored, s.part, pages); status != queue.ReadOK {
			return status
		}
		dst, pos = dst[n:], pos+n
	}
	return queue.ReadOK
}

// readTail fills the part of dst that the tail has, and returns the part before it. The caller holds mu.
func (s *strip) readTail(dst []byte, pos int64) []byte {
	stored := s.stored.Load()
	n := min(max(stored-pos, 0), int64(len(dst)))
	copy(dst[n:], s.tail[min(max(pos-stored, 0), int64(len(s.tail))):])
	return dst[:n]
}

// acquire returns the piece of a position with a reference, or nil. The caller holds mu.
func (s *strip) acquire(pos int64) *piece {
	for p := s.pieces; p != nil; p = p.next {
		if pos >= p.From && pos < p.To && (p.file == nil || p.file.Acquire()) {
			return p
		}
	}
	return nil
}

// load is acquire for a piece that has to be made; nil after a failure that may pass. What cannot be mapped is copied.
func (s *strip) load(pos, stored int64, version uint32) *piece {
	t, from := s.table(), s.segmentStart(pos)
	if t.mapper != nil && (stored-from > copyBytes || !t.buffered.Load()) {
		if mf, err := t.mapper.Map(s.stream(), from, s.segmentBytes(), false); err == nil {
			p := &piece{Range: base.Range{From: from, To: from + mf.Size}, file: mf}
			mf.Acquire()
			s.keep(p, version)
			return p
		}
	}
	from = pos - pos%copyBytes
	p := &piece{Range: base.Range{From: from, To: min(from+copyBytes, stored)}}
	p.bytes = make([]byte, p.Len())
	if err := t.backend.ReadAt(s.stream(), p.bytes, from); err != nil {
		t.readFailed(err)
		return nil
	}
	s.keep(p, version)
	return p
}

// read copies from the piece and gives the reference back. An entry that the disk cannot read is zeros.
func (p *piece) read(dst []byte, pos, stored int64, part queue.Part, pages *mapped.Pager) queue.ReadStatus {
	mf, at, n := p.file, pos-p.From, int64(len(dst))
	if mf == nil {
		copy(dst, p.bytes[at:])
		return queue.ReadOK
	}
	defer mf.Release()
	mf.Extend(at+n, min(stored, p.To)-p.From)
	if pages == nil && !mf.Resident(at, n) {
		_ = mf.Prefetch(at, n) // else the fault reads it in
	} else if pages != nil && !pages.InMemory(mf, at, n) {
		return queue.ReadCold
	}
	if mapped.Copy(dst, mf.Data()[at:]) == nil {
		return queue.ReadOK
	}
	// The entries before the bad page must not look damaged, since a repair would find nothing wrong with them.
	n = part.ItemBytes()
	for part != queue.Units && int64(len(dst)) >= n && mapped.Copy(dst[:n], mf.Data()[at:]) == nil {
		dst, at = dst[n:], at+n
	}
	clear(dst)
	return queue.ReadOK
}

// preload maps the newest files of a few queues, so that their first readers need not leave the event loop.
func (t *Table) preload() {
	if t.buffered.Load() {
		return
	}
	for cq := range t.Queues {
		s, files := &cq.entries, min(maxPieces/2/t.count.Load(), maxStripPieces)
		end := s.stored.Load()
		for pos := max(s.segmentStart(end)-(files-1)*s.segmentBytes(), s.from.Load()); pos < end; pos += s.segmentBytes() {
			if p := s.load(pos, end, s.currentVersion()); p != nil {
				p.release()
			}
		}
	}
}

// readFailed keeps an entry that cannot be read just now, as for want of a descriptor, from being taken for a damaged one:
// it voids the repairs under way, and whoever draws conclusions from entries asks readErrorSince.
func (t *Table) readFailed(err error) {
	t.generation.Add(1)
	if last := t.readErr.Swap(&err); last == nil {
		t.log.Error("a queue cannot be read; its consumers wait", "err", err)
	}
}

// readErrorSince is the last failure of a read, unless readErr still has an earlier value.
func (t *Table) readErrorSince(earlier *error) error {
	if err := t.readErr.Load(); err != earlier {
		return *err
	}
	return nil
}
