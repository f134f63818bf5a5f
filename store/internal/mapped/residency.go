package mapped

import (
	"sync/atomic"
	"time"

	"skylark/internal/vfs"
)

// ResidencyChunkBytes is the piece of a file whose presence in memory is remembered. A cold piece is read in whole.
const ResidencyChunkBytes = 256 << 10

// ResidencyCache remembers which pieces of a mapped file were in memory this second, so that a pull does not cost one
// mincore for every record: a page the kernel takes away within a second of its last use is rare, and costs a page fault
// on an event loop, not an error.
//
// Memory: 12 bytes a chunk, 48 KiB for 1 GiB, made when a file is first asked about.
type ResidencyCache struct {
	all atomic.Pointer[[]residencyChunk]
}

// residencyChunk is what is known of a chunk.
type residencyChunk struct {
	seen    atomic.Uint32 // the second it was found resident in
	asked   atomic.Uint32 // the second the disk was last asked for it in
	counted atomic.Bool   // in the ColdShare
}

// Resident tells whether the written bytes [pos, pos+n) of mf are in memory. The caller holds a reference.
func (c *ResidencyCache) Resident(mf *File, pos, n, nowMillis int64) bool {
	chunks := c.chunks(mf.Size)
	second := uint32(nowMillis / 1000)
	for end := pos + n; pos < end; {
		chunk := pos / ResidencyChunkBytes
		chunkEnd := (chunk + 1) * ResidencyChunkBytes
		if chunks[chunk].seen.Load() != second {
			from := chunk * ResidencyChunkBytes
			switch {
			case mf.Resident(from, min(chunkEnd, mf.ReadPosition())-from):
				chunks[chunk].seen.Store(second)
			case !mf.Resident(pos, min(end, chunkEnd)-pos):
				return false
			}
		}
		pos = chunkEnd
	}
	return true
}

// Piece is the chunk at pos if all of it was in memory this second, else nothing.
func (c *ResidencyCache) Piece(mf *File, pos, nowMillis int64) (from, to int64) {
	chunk := pos / ResidencyChunkBytes
	if c.chunks(mf.Size)[chunk].seen.Load() != uint32(nowMillis/1000) {
		return 0, 0
	}
	return chunk * ResidencyChunkBytes, (chunk + 1) * ResidencyChunkBytes
}

// ahead asks for what a reader at pos, which is in memory, will need soon: the chunk ReadAheadBytes later, once a second.
func (c *ResidencyCache) ahead(r *ReadAheadService, mf *File, pos, nowMillis int64) {
	if r.off.Load() {
		return
	}
	from := pos/ResidencyChunkBytes*ResidencyChunkBytes + ReadAheadBytes
	n := min(ResidencyChunkBytes, mf.ReadPosition()-from)
	if n <= 0 {
		return
	}
	chunk, second := &c.chunks(mf.Size)[from/ResidencyChunkBytes], uint32(nowMillis/1000)
	if chunk.seen.Load() == second || chunk.asked.Load() == second {
		return
	}
	if mf.Resident(from, n) {
		chunk.seen.Store(second)
		return
	}
	chunk.asked.Store(second)
	r.Ask(mf, from, from+n)
}

// Fetch brings the chunks of [pos, pos+n) in; it waits for the disk.
func (c *ResidencyCache) Fetch(r *ReadAheadService, mf *File, pos, n, nowMillis int64) error {
	chunks, second := c.chunks(mf.Size), uint32(nowMillis/1000)
	for end := pos + n; pos < end; {
		chunk := pos / ResidencyChunkBytes
		from := chunk * ResidencyChunkBytes
		pos = from + ResidencyChunkBytes
		if chunks[chunk].seen.Load() == second {
			continue
		}
		if err := c.fetchChunk(r, mf, from, nowMillis); err != nil {
			return err
		}
		chunks[chunk].seen.Store(second)
	}
	return nil
}

// fetchChunk brings the chunk at from in, and has those behind it on their way.
func (c *ResidencyCache) fetchChunk(r *ReadAheadService, mf *File, from, nowMillis int64) error {
	wrote := mf.ReadPosition()
	n := min(ResidencyChunkBytes, wrote-from)
	to := min(from+ReadAheadBytes, wrote)
	if r.off.Load() {
		to = from + n
	}
	if r.Ask(mf, from, to) {
		c.noteAsked(mf, from, to, nowMillis)
		waited := time.Duration(0)
		for wait := firstColdWait; waited < coldTimeout; wait = min(2*wait, maxColdWait) {
			time.Sleep(wait)
			waited += wait
			if mf.Resident(from, n) {
				return nil
			}
		}
	}
	return mf.Prefetch(from, n)
}

func (c *ResidencyCache) noteAsked(mf *File, from, to, nowMillis int64) {
	chunks := c.chunks(mf.Size)
	for ; from < to; from += ResidencyChunkBytes {
		chunks[from/ResidencyChunkBytes].asked.Store(uint32(nowMillis / 1000))
	}
}

func (c *ResidencyCache) chunks(size int64) []residencyChunk {
	if p := c.all.Load(); p != nil {
		return *p
	}
	chunks := make([]residencyChunk, (size+ResidencyChunkBytes-1)/ResidencyChunkBytes)
	c.all.CompareAndSwap(nil, &chunks)
	return *c.all.Load()
}

// willNeed starts to read [pos, pos+n) in and does not wait.
func (mf *File) willNeed(pos, n int64) error {
	return mf.view.Load().Mapping.Advise(pos, n, vfs.AdviseWillNeed)
}

// ReadWithin tells whether the chunk at pos was read from the disk in the last seconds.
func (c *ResidencyCache) ReadWithin(mf *File, pos, nowMillis int64, seconds uint32) bool {
	asked := c.chunks(mf.Size)[pos/ResidencyChunkBytes].asked.Load()
	return asked != 0 && uint32(nowMillis/1000)-asked <= seconds
}
