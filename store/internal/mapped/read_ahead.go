package mapped

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/vfs"
)

const (
	// coldReaders is the number of threads that ask the disk for cold ranges.
	coldReaders = 2
	// maxColdRanges is how many ranges wait for them; one more is read by whoever needs it. 32 bytes each.
	maxColdRanges = 1024
	// ReadAheadBytes is how far ahead of a consumer that reads on the disk is asked, readAheadStepBytes what one system
	// call asks for: the kernel reads no more than the device's read_ahead_kb, which is 128 KiB by default, and forgets
	// the rest.
	ReadAheadBytes     = 1 << 20
	readAheadStepBytes = 128 << 10
	// A waiter looks after firstColdWait, then in steps twice as long up to maxColdWait each; after coldTimeout it faults
	// the range in itself.
	firstColdWait = 100 * time.Microsecond
	maxColdWait   = 2 * time.Millisecond
	coldTimeout   = 100 * time.Millisecond
)

// ReadAheadService brings cold parts of the log and of the queues into the page cache without anybody waiting inside a
// system call: a thread that waits there keeps its P of the Go scheduler until sysmon takes it away, which lasts from 20 µs
// to 10 ms, and of those there are as few as CPUs. So the disk is only asked (madvise MADV_WILLNEED, which starts the reads
// and returns), by a few threads of lower I/O priority, and who needs the bytes looks with mincore until they are there.
//
// A consumer that catches up meets this wait once at its beginning: each piece of 256 KiB that it finds in memory has the
// pieces up to ReadAheadBytes later asked for, so the next pulls are served on the event loop.
//
// Asking for more at once gains little. Half as much costs a quarter of the rate, but disturbs sends less
// (the suite's cold-catchup).
type ReadAheadService struct {
	Ranges  chan ColdRange
	readers sync.WaitGroup
	off     atomic.Bool // only what is needed is read
	// Active, unless nil, returns the file being written. Its next pages are reloaded before each read, since cold reads
	// push them out of memory.
	Active func() *File
	Share  ColdShare

	mu      sync.Mutex
	Serving bool
}

func (r *ReadAheadService) Enable(on bool) { r.off.Store(!on) }
func (r *ReadAheadService) Enabled() bool  { return !r.off.Load() }

// ColdRange is [from, to) of a file, with a reference.
type ColdRange struct {
	mf       *File
	from, to int64
}

func NewReadAheadService() *ReadAheadService {
	return &ReadAheadService{Ranges: make(chan ColdRange, maxColdRanges)}
}

func (r *ReadAheadService) Start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Serving = true
	for range coldReaders {
		r.readers.Add(1)
		go r.run()
	}
}

// Close ends the readers when they have asked for what waits.
func (r *ReadAheadService) Close() {
	r.mu.Lock()
	r.Serving = false
	close(r.Ranges)
	r.mu.Unlock()
	r.readers.Wait()
}

// Ask has [from, to) of mf read soon; false when too much waits, or nobody serves. The caller holds a reference.
func (r *ReadAheadService) Ask(mf *File, from, to int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.Serving || !mf.Acquire() {
		return false
	}
	select {
	case r.Ranges <- ColdRange{mf, from, to}:
		return true
	default:
		mf.Release()
		return false
	}
}

func (r *ReadAheadService) run() {
	defer r.readers.Done()
	runtime.LockOSThread() // never unlocked: the thread ends with its priority
	vfs.LowerIOPriority()
	for c := range r.Ranges {
		r.reloadWriter()
		r.Share.admit(c)
		c.read()
		c.mf.Release()
	}
}

func (r *ReadAheadService) reloadWriter() {
	if r.Active == nil {
		return
	}
	if mf := r.Active(); mf != nil && mf.Acquire() {
		mf.ReloadAhead()
		mf.Release()
	}
}

func (c *ColdRange) read() {
	for at := c.from; at < c.to; at += readAheadStepBytes {
		if err := c.mf.willNeed(at, min(readAheadStepBytes, c.to-at)); err != nil {
			return // who needs it sees it
		}
	}
}
