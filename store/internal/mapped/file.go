package mapped

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// The steps in which a file of an earlier run, which Java leaves sparse, gets blocks: the first, and the factor of growth.
const (
	firstReserveBytes = 64 << 10
	reserveGrowth     = 4
)

// File is one file of a FileQueue (Java DefaultMappedFile): fixed size, named by the offset of its first
// byte, read and written through shared mappings. The descriptor is closed once a mapping exists; sendfile has its own.
//
// # Lifetime
//
// refs counts the queue that owns the file (one) and every reader of its bytes. Deleting a file unlinks it at once and
// drops the owner's reference; the mappings go with the last Release. Bytes may be touched only while a reference is
// held, because touching an unmapped page kills the process.
//
// # Positions
//
// One writer at a time appends: it copies behind wrotePosition and then moves it, so whoever loads wrotePosition may
// read everything before it. flushedPosition <= wrotePosition is durable. Every byte behind wrotePosition is zero:
// recovery guarantees it, because a stale record left there could be taken for a new one after the next crash.
// With a write buffer there is committedPosition between the two, and it is what readers look at: see ReadPosition.
//
// # SIGBUS
//
// A store into a page without a block raises SIGBUS when the disk is full. So the writable mapping ends at reserved,
// below which every byte has a block: all of a new file. Files found at the start are mapped
// read-only until somebody appends. When the reserved part grows, a larger mapping of the same pages takes over as the
// current view; readers may still be in the old one, so that one stays until the file goes: address space, not memory.
// A copy-on-write or failing disk raises it all the same, so whoever touches the bytes runs under vfs.CatchFault.
type File struct {
	FS       vfs.FS
	Path     string
	FileFrom int64 // offset of the first byte in the queue
	Size     int64

	wrotePosition   atomic.Int64
	flushedPosition atomic.Int64
	// groupBytes is a moving average of what one flush has taken.
	groupBytes atomic.Int64
	// populated is the end of the pages, of the write buffer if there is one, that were faulted in ahead of the writer.
	populated atomic.Int64
	// prewritten is the end of the blocks whose zeros are on the disk (see prewrite).
	prewritten atomic.Int64
	// prewriting is where the pages begin that are on their way there, or nil.
	prewriting atomic.Pointer[int64]
	// aheadMu orders zeros that are written ahead with a writer that got there first (see claim).
	aheadMu sync.Mutex
	zeros   vfs.File // where they are written, nil: they are not; guarded by aheadMu
	// storeTimestamp is that of the last record written, ms.
	storeTimestamp atomic.Int64

	// A file with a write buffer (see TransientStorePool): the writer copies into it, readers see what commit wrote.
	Buffered           bool                        // had one from the beginning; set before the file is shared
	buffer             atomic.Pointer[WriteBuffer] // nil once everything is in the file
	pool               *TransientStorePool
	out                vfs.File // where commit writes; owned by the committer, then by the last Release
	committedPosition  atomic.Int64
	committedTimestamp atomic.Int64 // storeTimestamp of a record before committedPosition
	ContentEnd         int64        // of a full file: where its bytes end; published by wrotePosition

	locked atomic.Bool // its pages are locked in memory (warmMapedFileEnable)

	Cache ResidencyCache // which parts are in memory
	desc  descriptor     // for sendfile

	refs atomic.Int64
	view atomic.Pointer[mappedView]
	live *atomic.Int64 // mappings of the queue that exist; tests want it to reach zero

	Reserved int64         // end of the writable view, 0 while mapped read-only; owned by the writer
	old      []*mappedView // earlier views; owned by the writer, then by the last Release
}

// mappedView is one mapping of [0, len(bytes)).
type mappedView struct {
	Mapping vfs.Mapping
	bytes   []byte
}

// createMappedFile makes a file of size zero bytes, with all its blocks and a durable length. On failure nothing is left
// behind; a full disk is syscall.ENOSPC.
func createMappedFile(fs vfs.FS, path string, from, size int64, live *atomic.Int64) (*File, error) {
	mf := &File{FS: fs, Path: path, FileFrom: from, Size: size, live: live}
	f, err := fs.Create(path) // what a crash brought back under this name is stale
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close())
	}
	if err == nil {
		if err = mf.Reserve(size); err == nil {
			err = mf.withFile(vfs.File.Sync)
		}
	}
	if err != nil {
		if mf.view.Load() != nil {
			err = errors.Join(err, mf.unmapViews())
		}
		err = errors.Join(err, base.IgnoreNotExist(fs.Remove(path)))
		return nil, fmt.Errorf("store: create %s of %d bytes: %w", path, size, err)
	}
	mf.refs.Store(1)
	return mf, nil
}

// openMappedFile maps an existing file of exactly size bytes for reading, all of them taken as written and flushed.
func openMappedFile(fs vfs.FS, path string, from, size int64, live *atomic.Int64) (*File, error) {
	mf := &File{FS: fs, Path: path, FileFrom: from, Size: size, live: live}
	err := mf.withFile(func(f vfs.File) error { return mf.mapView(f, size, false) })
	if err != nil {
		return nil, fmt.Errorf("store: map %s: %w", path, err)
	}
	mf.refs.Store(1)
	mf.SetPosition(size)
	return mf, nil
}

// withFile opens the file for one operation.
func (mf *File) withFile(op func(f vfs.File) error) error {
	f, err := mf.FS.OpenReadWrite(mf.Path)
	if err != nil {
		return err
	}
	return errors.Join(op(f), f.Close())
}

// mapView makes a mapping of [0, size) the current view.
func (mf *File) mapView(f vfs.File, size int64, writable bool) error {
	mapping, err := f.Map(size, writable)
	if err != nil {
		return err
	}
	mf.live.Add(1)
	if v := mf.view.Load(); v != nil {
		mf.old = append(mf.old, v)
	}
	mf.view.Store(&mappedView{Mapping: mapping, bytes: mapping.Bytes()})
	return nil
}

// Reserve gives [0, end), and some more of a sparse file, blocks and a writable mapping.
func (mf *File) Reserve(end int64) error {
	if end <= mf.Reserved {
		return nil
	}
	target := max(firstReserveBytes, mf.Reserved)
	for target < end {
		target *= reserveGrowth
	}
	target = min(target, mf.Size)
	err := mf.withFile(func(f vfs.File) error {
		if err := f.Allocate(0, target); err != nil {
			return err
		}
		return mf.mapView(f, target, true)
	})
	if err != nil {
		return fmt.Errorf("store: reserve %s up to %d: %w", mf.Path, target, err)
	}
	mf.Reserved = target
	return nil
}

// Acquire takes a reference; false means that the file is gone.
func (mf *File) Acquire() bool {
	for {
		refs := mf.refs.Load()
		if refs <= 0 {
			return false
		}
		if mf.refs.CompareAndSwap(refs, refs+1) {
			return true
		}
	}
}

// Release gives a reference back (zerocopy.Owner). The last one unmaps in a goroutine of its own: taking a GiB of
// pages out of the page table lasts milliseconds, and the last reader may be an event loop. It happens once a file.
func (mf *File) Release() {
	switch refs := mf.refs.Add(-1); {
	case refs == 0:
		go mf.unmap()
	case refs < 0:
		panic("store: BUG: reference of " + mf.Path + " released twice")
	}
}

// ReleaseNow is Release that has unmapped when it returns, if it was the last reference. Close uses it: whoever opens the
// directory next must be able to cut the file.
func (mf *File) ReleaseNow() {
	if mf.refs.Add(-1) == 0 {
		mf.unmap()
	}
}

func (mf *File) unmap() {
	mf.desc.close()
	mf.aheadMu.Lock()
	mf.closeZeros()
	mf.aheadMu.Unlock()
	_ = mf.dropBuffer() // a file given up with its buffer: what was not committed is lost, and that was said
	if err := mf.unmapViews(); err != nil {
		// A second unmap is what the reference count rules out, and the kernel has no other reason.
		panic("store: BUG: " + err.Error())
	}
}

func (mf *File) unmapViews() error {
	var errs []error
	views := mf.old
	if v := mf.view.Load(); v != nil { // nil after a cut that failed
		views = append(views, v)
	}
	for _, v := range views {
		errs = append(errs, v.Mapping.Unmap())
		mf.live.Add(-1)
	}
	mf.old = nil
	mf.view.Store(nil)
	return errors.Join(errs...)
}

// Data is the mapped part, which has at least the written bytes; the caller holds a reference.
func (mf *File) Data() []byte { return mf.view.Load().bytes }

func (mf *File) WrotePosition() int64 { return mf.wrotePosition.Load() }
func (mf *File) Populated() int64     { return mf.populated.Load() }
func (mf *File) GroupBytes() int64    { return mf.groupBytes.Load() }
func (mf *File) Refs() int64          { return mf.refs.Load() }
func (mf *File) Pinned() bool         { return mf.locked.Load() }

// Publish declares the bytes before end as written. Only the writer calls it.
func (mf *File) Publish(end int64) { mf.wrotePosition.Store(end) }

// Stamp notes the store time of the last record. It follows Publish, so that no flush vouches for a record it missed.
func (mf *File) Stamp(millis int64) { mf.storeTimestamp.Store(millis) }

// End is the offset in the queue behind the last written byte.
func (mf *File) End() int64 { return mf.FileFrom + mf.wrotePosition.Load() }

// Full tells that nothing can be appended any more.
func (mf *File) Full() bool { return mf.wrotePosition.Load() == mf.Size }

// Contains tells whether the byte at a queue offset belongs to this file.
func (mf *File) Contains(offset int64) bool {
	return offset >= mf.FileFrom && offset < mf.FileFrom+mf.Size
}

// Slice is [pos, pos+n) of the written part; ok is false when that is not all written or the file is gone. The
// caller owns one reference then.
func (mf *File) Slice(pos, n int64) (b []byte, ok bool) {
	if pos < 0 || n < 0 || pos+n > mf.ReadPosition() || !mf.Acquire() {
		return nil, false
	}
	return mf.Data()[pos : pos+n : pos+n], true
}

// SetPosition declares [0, pos) as written and flushed.
func (mf *File) SetPosition(pos int64) {
	mf.wrotePosition.Store(pos)
	mf.flushedPosition.Store(pos)
	mf.populated.Store(pos)
	mf.prewritten.Store(pos)
}

// flush makes everything written, or committed, so far durable and moves flushedPosition. One flusher at a time.
func (mf *File) flush() error {
	from, to := mf.flushedPosition.Load(), mf.ReadPosition()
	if from >= to {
		return nil
	}
	mf.protect(from, to)
	if err := mf.view.Load().Mapping.Sync(from, to-from); err != nil {
		return fmt.Errorf("store: flush %s [%d,%d): %w", mf.Path, from, to, err)
	}
	mf.flushedPosition.Store(to)
	mf.groupBytes.Store((7*mf.groupBytes.Load() + min(to-from, 4*syncZeroPiece)) / 8)
	return nil
}

// protectStep is how much protect maps anew at a time, and minProtectBytes the least for which that pays.
const protectStep, minProtectBytes = 2 << 20, 256 << 10

// protect maps the whole pages of a written range anew, for reading; they stay dirty in the page cache. Write-back would
// otherwise take the write permission from each page singly, and interrupt every core that runs the process for each.
func (mf *File) protect(from, to int64) {
	if to-from < minProtectBytes || mf.Buffered {
		return
	}
	m := mf.view.Load().Mapping
	for to = to / vfs.PageSize * vfs.PageSize; from < to; {
		n := min(to, (from/protectStep+1)*protectStep) - from
		if m.Advise(from, n, vfs.AdviseDontNeed) != nil || m.Advise(from, n, vfs.AdvisePopulateRead) != nil {
			return // as for locked pages; the sync does not depend on it
		}
		from += n
	}
}

// dirtyPages counts the pages between the flushed and the readable position, as Java does.
func (mf *File) dirtyPages() int64 {
	return mf.ReadPosition()/vfs.PageSize - mf.flushedPosition.Load()/vfs.PageSize
}

// Resident tells whether all of [pos, pos+n) is in memory. Unknown counts as resident: where the system cannot say,
// assuming "cold" would send every read to the slow path.
func (mf *File) Resident(pos, n int64) bool {
	in, err := mf.view.Load().Mapping.Resident(pos, n)
	return err != nil || in
}

// Populate faults the pages of [pos, pos+n) in for writing; those of the write buffer, if there is one: the system call
// that commits makes the file's own.
func (mf *File) Populate(pos, n int64) error {
	if mf.Buffered {
		if b := mf.buffer.Load(); b != nil {
			return b.memory.Populate(pos, n)
		}
		return nil
	}
	return mf.view.Load().Mapping.Advise(pos, n, vfs.AdvisePopulateWrite)
}

// Prefetch faults the pages of [pos, pos+n) in for reading; it waits for the disk.
func (mf *File) Prefetch(pos, n int64) error {
	return mf.view.Load().Mapping.Advise(pos, n, vfs.AdvisePopulateRead)
}

// Destroy unlinks the file and drops the owner's reference; readers keep the bytes until they release theirs.
func (mf *File) Destroy() error {
	err := base.IgnoreNotExist(mf.FS.Remove(mf.Path))
	mf.Release()
	if err != nil {
		return fmt.Errorf("store: delete %s: %w", mf.Path, err)
	}
	return nil
}

// Copy is copy from or to a mapping.
func Copy(dst, src []byte) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	copy(dst, src)
	return nil
}
