package mapped

import (
	"sync"

	"skylark/internal/vfs"
)

// evictedAtOnce chunks share their system calls if they are neighbours.
const evictedAtOnce = 16

// ColdShare bounds the part of the page cache that consumers of old data fill. The kernel drops the pages that came first,
// so a consumer that reads more than the memory holds would push out the end of the log, which all others need next.
//
// What it has read stays until the share is used up, for groups that follow it and for its other queues.
type ColdShare struct {
	// Bytes is the size of the share; 0 means no limit. Millis is the clock of the ResidencyCaches.
	Bytes  int64
	Millis func() int64

	mu     sync.Mutex
	loaded []coldChunk // oldest first
}

// coldChunk is a chunk that was read from the disk. It holds no reference.
type coldChunk struct {
	mf   *File
	from int64
}

func (c coldChunk) state() *residencyChunk {
	return &c.mf.Cache.chunks(c.mf.Size)[c.from/ResidencyChunkBytes]
}

// admit counts the chunks of a range that are about to be read from the disk, and evicts the oldest in their place.
func (s *ColdShare) admit(r ColdRange) {
	if s.Bytes == 0 {
		return
	}
	var old []coldChunk
	for from := r.from; from+ResidencyChunkBytes <= r.to; from += ResidencyChunkBytes {
		c := coldChunk{r.mf, from}
		if c.state().counted.Load() || r.mf.Resident(from, ResidencyChunkBytes) || c.state().counted.Swap(true) {
			continue
		}
		s.mu.Lock()
		if s.loaded = append(s.loaded, c); int64(len(s.loaded)-evictedAtOnce)*ResidencyChunkBytes >= s.Bytes {
			old, s.loaded = append(old, s.loaded[:evictedAtOnce]...), s.loaded[evictedAtOnce:]
		}
		s.mu.Unlock()
	}
	s.evict(old)
}

// evict puts chunks back that are being read: an event loop takes them to be in memory until the second ends. So a fast
// reader can exceed the share by what it reads in two seconds.
func (s *ColdShare) evict(chunks []coldChunk) {
	var run ColdRange
	for _, c := range chunks {
		if c.state().seen.Load()+1 >= uint32(s.Millis()/1000) {
			s.mu.Lock()
			s.loaded = append(s.loaded, c)
			s.mu.Unlock()
			continue
		}
		if c.mf != run.mf || c.from != run.to {
			run.evict()
			run = ColdRange{c.mf, c.from, c.from}
		}
		run.to += ResidencyChunkBytes
	}
	run.evict()
}

func (c *ColdRange) evict() {
	if c.mf == nil || !c.mf.Acquire() {
		return
	}
	defer c.mf.Release()
	_ = c.mf.view.Load().Mapping.Advise(c.from, c.to-c.from, vfs.AdviseDontNeed) // a hint
	if f, err := c.mf.FS.Open(c.mf.Path); err == nil {
		vfs.Evict(f, c.from, c.to-c.from)
		_ = f.Close() // opened for reading
	}
	for from := c.from; from < c.to; from += ResidencyChunkBytes {
		state := coldChunk{c.mf, from}.state()
		state.seen.Store(0) // a reader may have come meanwhile
		state.counted.Store(false)
	}
}
