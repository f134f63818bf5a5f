package vfs

import (
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"
)

const (
	// maxMemFile is the largest file of a MemFS (EFBIG beyond): a wild offset must not eat the machine.
	maxMemFile = 8 << 30
	// poisonLimit is the largest mapping whose memory is poisoned when it goes away; it costs a copy of the
	// file.
	poisonLimit = 16 << 20
	poisonByte  = 0xDB
)

// memPage is a page of an image. It never changes once it is in a durable one, so crash clones share it.
type memPage [PageSize]byte

// zeroPage stands for a page that an image lacks. It is only read.
var zeroPage memPage

// memData is the content of a file.
//
// Both images are slices of pages in which nil is a page of zeros, so large files cost little until they are
// written. Map moves the volatile pages into one piece of memory. Bytes past size are zero.
//
// lowSize is the smallest size since the last Sync: durable bytes beyond it belong to a content that was cut
// off, and after a crash the cut may have happened or not.
type memData struct {
	space *memSpace

	mu       sync.RWMutex
	pages    []*memPage
	flat     []byte // holds the first pages, for mappings
	size     int64
	reserved pageSet
	mtime    time.Time
	freed    bool

	durable     []*memPage
	durableSize int64
	lowSize     int64
	unwritten   map[int64]*memPage // pages as they were when their write-back failed, see FailSyncs
	spoiled     []int64            // positions in the pages that cannot be read, see Spoil

	mapped map[int64]int // live mappings by size
}

func pagesIn(n int64) int64 { return (n + PageSize - 1) / PageSize }
func roundUp(n int64) int64 { return pagesIn(n) * PageSize }

func (d *memData) stat() (int64, time.Time) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.size, d.mtime
}

func (d *memData) setMtime(mtime time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mtime = mtime
}

// poke is the reverse of peek. The caller holds mu.
func (d *memData) poke(src []byte, off int64) {
	d.pages = extend(d.pages, pagesIn(off+int64(len(src))))
	for len(src) > 0 {
		page := &d.pages[off/PageSize]
		if *page == nil {
			*page = new(memPage)
		}
		n := copyUnseen((*page)[off%PageSize:], src)
		src, off = src[n:], off+int64(n)
	}
}

func extend(pages []*memPage, count int64) []*memPage {
	return append(pages, make([]*memPage, max(count-int64(len(pages)), 0))...)
}

func (d *memData) readAt(p []byte, off int64) (int, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if len(p) == 0 {
		return 0, nil
	}
	n := min(int64(len(p)), d.size-off)
	if n <= 0 {
		return 0, io.EOF
	}
	done := int(n)
	d.peek(p[:n], off)
	if done < len(p) {
		return done, io.EOF
	}
	return done, nil
}

// writeAt writes as much as there is room for, like a disk that fills up.
func (d *memData) writeAt(p []byte, off int64, now time.Time) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	end := off + int64(len(p))
	if len(p) == 0 {
		return 0, nil
	}
	if end > maxMemFile || end < off {
		return 0, syscall.EFBIG
	}
	end, err := d.reserve(off, end, false)
	if end <= off {
		return 0, err
	}
	d.grow(end)
	d.dirty(off, end)
	d.mtime = now
	// As with the kernel, a write may meet readers of a mapping: a repair overwrites damage that they are checking.
	d.poke(p[:end-off], off)
	return int(end - off), err
}

// reserve charges the pages of [off, end) and returns how far it got: the end, or the start of the page the
// partition had no room for, with ENOSPC. With all it is everything or nothing.
func (d *memData) reserve(off, end int64, all bool) (int64, error) {
	from, to := off/PageSize, pagesIn(end)
	if all {
		missing := int64(0)
		for page := from; page < to; page++ {
			if !d.reserved.has(page) {
				missing++
			}
		}
		if err := d.space.take(missing * PageSize); err != nil {
			return off, err
		}
		for page := from; page < to; page++ {
			d.reserved.add(page)
		}
		return end, nil
	}
	for page := from; page < to; page++ {
		if d.reserved.has(page) {
			continue
		}
		if err := d.space.take(PageSize); err != nil {
			return max(off, page*PageSize), err
		}
		d.reserved.add(page)
	}
	return end, nil
}

func (d *memData) grow(size int64) { d.size = max(d.size, size) }

func (d *memData) allocate(off, n int64, now time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if off < 0 || n <= 0 {
		return syscall.EINVAL
	}
	end := off + n
	if end > maxMemFile || end < off {
		return syscall.EFBIG
	}
	if _, err := d.reserve(off, end, true); err != nil {
		return err
	}
	d.grow(end)
	d.mtime = now
	return nil
}

func (d *memData) truncate(size int64, now time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if size < 0 {
		return syscall.EINVAL
	}
	if size > maxMemFile {
		return syscall.EFBIG
	}
	if size < d.size && size < d.maxMapped() {
		return fmt.Errorf("to %d bytes: %w", size, ErrMapped)
	}
	d.mtime = now
	if size >= d.size {
		d.grow(size)
		return nil
	}
	clear(d.flat[min(size, int64(len(d.flat))):])
	if page := pageOf(d.pages, size/PageSize); page != &zeroPage {
		clear(page[size%PageSize:])
	}
	clear(d.pages[min(pagesIn(max(size, int64(len(d.flat)))), int64(len(d.pages))):])
	d.dirty(size, d.size)
	d.size = size
	d.lowSize = min(d.lowSize, size)
	d.space.give(d.reserved.removeFrom(pagesIn(size)) * PageSize)
	return nil
}

// release gives the space back after the last name and the last handle are gone.
func (d *memData) release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.freed {
		d.freed = true
		d.space.give(d.reserved.count * PageSize)
	}
}

func (d *memData) maxMapped() int64 {
	largest := int64(0)
	for size := range d.mapped {
		largest = max(largest, size)
	}
	return largest
}

// mapRange returns the memory of [0, size) and counts a mapping.
func (d *memData) mapRange(size int64, writable bool) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if size <= 0 || size > d.size {
		return nil, fmt.Errorf("%d of %d bytes: %w", size, d.size, ErrMapRange)
	}
	if writable {
		if hole := d.reserved.firstMissing(pagesIn(size)); hole >= 0 {
			return nil, fmt.Errorf("page at %d: %w", hole*PageSize, ErrHole)
		}
	}
	if int64(len(d.flat)) < size {
		if len(d.mapped) > 0 {
			return nil, fmt.Errorf("%d bytes while only %d can be mapped with the live mappings: %w",
				size, len(d.flat), ErrMapRange)
		}
		d.flat, d.pages = make([]byte, roundUp(d.size)), extend(d.pages, pagesIn(d.size))
		for number, page := range d.pages[:pagesIn(d.size)] {
			if d.pages[number] = (*memPage)(d.flat[number*PageSize:]); page != nil {
				copyUnseen(d.pages[number][:], page[:])
			}
		}
	}
	if d.mapped == nil {
		d.mapped = make(map[int64]int)
	}
	d.mapped[size]++
	return d.flat[:size:size], nil
}

// unmapRange undoes mapRange. After the last mapping of a small file its memory is poisoned; the content
// moves.
func (d *memData) unmapRange(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mapped[size]--; d.mapped[size] == 0 {
		delete(d.mapped, size)
	}
	if len(d.mapped) > 0 {
		return
	}
	if old := d.flat; len(old) <= poisonLimit {
		d.flat = nil
		for number := range pagesIn(int64(len(old))) {
			d.pages = setPage(d.pages, number, d.pages[number])
		}
		for n := copy(old, []byte{poisonByte}); n < len(old); { // a loop over bytes is slow under the race detector
			n += copy(old[n:], old[:n])
		}
	}
}

// syncAll makes content and size durable.
func (d *memData) syncAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.persistCut()
	d.persist(0, d.size)
	d.durableSize, d.lowSize = d.size, d.size
}

// syncRange makes the bytes of [off, off+n) durable, and the size as far as they reach.
func (d *memData) syncRange(off, n int64, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.persistCut()
	if d.persist(off, n) {
		d.mtime = now // the kernel stamps at the first store; this is the first we hear of it
	}
	d.durableSize = max(d.durableSize, off+n)
	d.lowSize = d.size
}

// persistCut applies a pending truncation to the durable image: a journal commits it before what came later.
func (d *memData) persistCut() {
	if d.lowSize < d.durableSize {
		d.durable = cutPages(d.durable, d.lowSize)
		d.durableSize = d.lowSize
	}
}

// cutPages returns the image with zeros from size on. It leaves its argument alone.
func cutPages(pages []*memPage, size int64) []*memPage {
	keep := min(pagesIn(size), int64(len(pages)))
	out := append([]*memPage(nil), pages[:keep]...)
	if tail := size % PageSize; tail != 0 && keep == pagesIn(size) && out[keep-1] != nil {
		cut := *out[keep-1]
		clear(cut[tail:])
		out[keep-1] = &cut
	}
	return out
}

// persist copies [off, off+n) of the volatile image to the durable one and tells whether anything differed.
func (d *memData) persist(off, n int64) bool {
	changed := false
	for end := off + n; off < end; {
		number := off / PageSize
		inPage := off - number*PageSize
		part := min(PageSize-inPage, end-off)
		old := pageOf(d.durable, number)
		if samePage(old, pageOf(d.pages, number)) && d.unwritten[number] == nil {
			off += part
			continue
		}
		fresh := *old
		d.peek(fresh[inPage:inPage+part], off)
		if d.unwritten[number] != nil && !d.countsAsClean(number) {
			fresh = d.cached(number) // dirty again, so it is written whole
			delete(d.unwritten, number)
		}
		if fresh != *old && !d.countsAsClean(number) {
			changed = true
			d.durable = setPage(d.durable, number, &fresh)
		}
		off += part
	}
	return changed
}

// pageOf returns a page of an image for reading.
func pageOf(pages []*memPage, number int64) *memPage {
	if number < int64(len(pages)) && pages[number] != nil {
		return pages[number]
	}
	return &zeroPage
}

// setPage puts a copy of a page into an image, and returns that.
func setPage(pages []*memPage, number int64, page *memPage) []*memPage {
	pages = extend(pages, number+1)
	if pages[number] = nil; !samePage(page, &zeroPage) {
		pages[number] = new(*page)
	}
	return pages
}

// peek copies volatile bytes without the race detector looking, because the kernel's own reads in msync,
// fdatasync and write-back are not seen by it either: a flush of bytes that were published may run while
// other bytes of the same page are being stored. What is torn by that is torn on a disk as well.
func (d *memData) peek(dst []byte, off int64) {
	for len(dst) > 0 {
		n := copyUnseen(dst, pageOf(d.pages, off/PageSize)[off%PageSize:])
		dst, off = dst[n:], off+int64(n)
	}
}
