package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
)

const (
	IndexHeaderBytes = 40
	indexSlotBytes   = 4
	indexEntryBytes  = 20
	endTimestampAt   = 8 // in the header
	// firstIndexNumber is the number of the first entry; 0 means "none".
	firstIndexNumber = 1
)

// indexHeader is the start of an IndexFile.
type indexHeader struct {
	beginTimestamp int64 // store time of the first record, ms
	endTimestamp   int64 // of the last
	beginPhyOffset int64
	endPhyOffset   int64
	slotsUsed      int32 // slots with a chain
	count          int32 // number of the next entry
}

func decodeIndexHeader(b []byte) indexHeader {
	be := binary.BigEndian
	h := indexHeader{
		beginTimestamp: int64(be.Uint64(b)),
		endTimestamp:   int64(be.Uint64(b[endTimestampAt:])),
		beginPhyOffset: int64(be.Uint64(b[16:])),
		endPhyOffset:   int64(be.Uint64(b[24:])),
		slotsUsed:      int32(be.Uint32(b[32:])),
		count:          int32(be.Uint32(b[36:])),
	}
	h.count = max(h.count, firstIndexNumber)
	return h
}

func (h *indexHeader) put(b []byte) {
	be := binary.BigEndian
	be.PutUint64(b, uint64(h.beginTimestamp))
	be.PutUint64(b[16:], uint64(h.beginPhyOffset))
	be.PutUint64(b[24:], uint64(h.endPhyOffset))
	be.PutUint32(b[32:], uint32(h.slotsUsed))
	be.PutUint32(b[36:], uint32(h.count))
	be.PutUint64(b[endTimestampAt:], uint64(h.endTimestamp)) // last: it ends markTorn
}

// indexKey is one key of one record on its way into the index.
type indexKey struct {
	hash           int32
	copied         bool
	phyOffset      int64
	storeTimestamp int64
}

// indexFile is a hash table on the disk from key hash to records (Java IndexFile):
//
//	offset          size      content
//	0               40        header: beginTimestamp 8, endTimestamp 8, beginPhyOffset 8, endPhyOffset 8,
//	                          hashSlotCount 4, indexCount 4 (the number of the next entry, from 1 on)
//	40              4·slots   the number of the newest entry with hash % slots = i, 0 for none
//	40+4·slots      20·max    entries: hash 4, phyOffset 8, seconds since beginTimestamp 4, the entry before in the
//	                          chain 4. Entry 0 has the copyRange. Entries never change once written.
//
// # How it reaches the disk
//
// Slots are written at random, so their 20 MB are given blocks when the file is made, and are mapped. Entries are
// appended, so they are written with one pwrite a batch, and their 400 MB get blocks as they come: a full disk is an
// error of the pwrite, a store into the mapping never meets a hole, and a broker with a handful of messages pays 20 MB
// of disk, not 420. Readers of entries use pread: a walk along a chain touches pages all over the file, and a page fault
// would stop a whole P of the Go scheduler where a system call only blocks its thread. Measured for 1 million keys on
// ext4: 0.12 µs a key written in batches of 64 and more, 0.7 µs alone; 0.6 µs an entry read.
//
// Only the file being filled is mapped and open. It is written by one goroutine; see Service for the locks.
type indexFile struct {
	fs         vfs.FS
	path       string
	slots      int32
	maxEntries int32
	header     indexHeader
	copies     copyRange

	file    vfs.File    // nil when the file is full or was loaded
	mapping vfs.Mapping // header and slots, writable; with file
	buf     []byte      // entries of the batch being written
	holds   bool        // see held.go
	held    [][]byte    // by page; nil where the mapping is current
}

func indexFileBytes(slots, maxEntries int32) int64 {
	return IndexHeaderBytes + int64(slots)*indexSlotBytes + int64(maxEntries)*indexEntryBytes
}

func newIndexFile(o *base.Settings, filePath string) *indexFile {
	return &indexFile{fs: o.FS, path: filePath, slots: int32(o.MaxHashSlotNum), maxEntries: int32(o.MaxIndexNum),
		holds: o.SyncFlush && !o.Offline}
}

func (f *indexFile) name() string     { return path.Base(f.path) }
func (f *indexFile) full() bool       { return f.header.count >= f.maxEntries }
func (f *indexFile) entriesAt() int64 { return IndexHeaderBytes + int64(f.slots)*indexSlotBytes }
func (f *indexFile) entryAt(number int32) int64 {
	return f.entriesAt() + int64(number)*indexEntryBytes
}

// create makes the file behind one that ended at (endPhyOffset, endTimestamp), zeros if it is the first.
func (f *indexFile) create(endPhyOffset, endTimestamp int64) error {
	f.header = indexHeader{beginTimestamp: endTimestamp, endTimestamp: endTimestamp,
		beginPhyOffset: endPhyOffset, endPhyOffset: endPhyOffset, count: firstIndexNumber}
	err := f.open()
	if err == nil {
		err = f.writeHeader()
	}
	if err != nil {
		err = errors.Join(err, f.close(), base.IgnoreNotExist(f.fs.Remove(f.path)))
		return fmt.Errorf("store: create index file %s: %w", f.path, err)
	}
	return nil
}

func (f *indexFile) writeHeader() (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	f.header.put(f.writable(0))
	return nil
}

// markTorn comes before a change of slots, and holds until the header is written. After a crash Java deletes a file that
// ends in the future; it would trust the slots of one that ends with the last full file.
func (f *indexFile) markTorn() {
	binary.BigEndian.PutUint64(f.writable(endTimestampAt), math.MaxInt64)
}

// load reads the header of an existing file. Any other length than the configured one is ErrCorrupt.
func (f *indexFile) load() (err error) {
	file, err := f.fs.Open(f.path)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	if want := indexFileBytes(f.slots, f.maxEntries); info.Size() != want {
		return &base.BadFileError{Path: f.path, SizeBytes: info.Size(),
			Reason: fmt.Sprintf("length is not %d bytes (maxHashSlotNum, maxIndexNum)", want)}
	}
	b := make([]byte, IndexHeaderBytes)
	if _, err := file.ReadAt(b, 0); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	f.header = decodeIndexHeader(b)
	if _, err := file.ReadAt(b[:copyRangeBytes], f.entryAt(0)); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	f.copies = decodeCopyRange(b)
	return nil
}

// open makes the file writable: it gets its length, blocks for the slots and the mapping.
func (f *indexFile) open() error {
	if f.file != nil {
		return nil
	}
	file, err := f.fs.OpenReadWrite(f.path)
	if err != nil {
		return err
	}
	f.file = file
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if size := indexFileBytes(f.slots, f.maxEntries); info.Size() < size {
		if err := file.Truncate(size); err != nil {
			return err
		}
	}
	if err := file.Allocate(0, f.entriesAt()); err != nil {
		return err
	}
	if f.mapping, err = file.Map(f.entriesAt(), true); err != nil {
		return err
	}
	// Every key touches some slot. After a start from a cold cache that would be a thousand page faults a second, each of
	// which stops a P of the scheduler: sends at 2,000/s had a p99 of 22 ms, and 1 ms with the slots read ahead.
	if f.header.count > firstIndexNumber {
		if err := f.mapping.Advise(0, f.entriesAt(), vfs.AdvisePopulateRead); err != nil {
			return err
		}
	}
	return f.mapping.Advise(0, f.entriesAt(), vfs.AdviseRandom)
}

// close lets go of descriptor and mapping. The file can be opened again.
func (f *indexFile) close() error {
	var errs []error
	if f.mapping != nil {
		errs = append(errs, f.mapping.Unmap())
	}
	if f.file != nil {
		errs = append(errs, f.file.Close())
	}
	f.file, f.mapping, f.held = nil, nil, nil
	return errors.Join(errs...)
}

func (f *indexFile) slotAt(hash int32) int64 {
	return IndexHeaderBytes + int64(hash%f.slots)*indexSlotBytes
}

func (f *indexFile) slot(hash int32) []byte { return f.writable(f.slotAt(hash)) }

// append adds keys until the file is full and returns how many. On an error none is in.
func (f *indexFile) append(keys []indexKey) (n int, err error) {
	n = min(len(keys), int(f.maxEntries-f.header.count))
	if n == 0 {
		return 0, nil
	}
	before := f.header
	if err := f.link(keys[:n]); err != nil {
		f.unlink(keys[:f.header.count-before.count])
		f.header = before
		return 0, fmt.Errorf("store: write index file: %w", errors.Join(err, f.writeHeader()))
	}
	return n, nil
}

// unlink takes back what link did to the slots, newest first: each ends with what it held before. If that faults too,
// the scrubber finds the broken chains.
func (f *indexFile) unlink(keys []indexKey) {
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	for i, k := range slices.Backward(keys) {
		copy(f.slot(k.hash), f.buf[i*indexEntryBytes+16:][:indexSlotBytes])
	}
}

// link puts keys at the heads of their chains and writes their entries.
func (f *indexFile) link(keys []indexKey) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	be := binary.BigEndian
	h, first, copies := &f.header, f.header.count, f.copies
	f.buf = f.buf[:0]
	f.hold()
	f.markTorn()
	for _, k := range keys {
		slot := f.slot(k.hash)
		prev := int32(be.Uint32(slot))
		if prev <= 0 || prev > h.count {
			prev = 0
			h.slotsUsed++
		}
		f.buf = be.AppendUint32(f.buf, uint32(k.hash))
		f.buf = be.AppendUint64(f.buf, uint64(k.phyOffset))
		f.buf = be.AppendUint32(f.buf, uint32(h.timeOf(k)))
		f.buf = be.AppendUint32(f.buf, uint32(prev))
		be.PutUint32(slot, uint32(h.count))
		if h.count <= firstIndexNumber {
			h.beginPhyOffset = k.phyOffset
		}
		if k.copied {
			copies = copies.with(copyTime(k.storeTimestamp))
		} else if h.endTimestamp = k.storeTimestamp; h.count <= firstIndexNumber || h.beginTimestamp == 0 {
			h.beginTimestamp = k.storeTimestamp
		}
		h.count++
		h.endPhyOffset = k.phyOffset
	}
	if copies != f.copies {
		if _, err := f.file.WriteAt(copies.encode(), f.entryAt(0)); err != nil {
			return err
		}
		f.copies = copies
	}
	if _, err := f.file.WriteAt(f.buf, f.entryAt(first)); err != nil {
		return err
	}
	return f.writeHeader()
}

// timeOf is the time that the entry of a key stores: for all but copies, the seconds since the header's.
func (h *indexHeader) timeOf(k indexKey) int32 {
	if k.copied {
		return copyTime(k.storeTimestamp)
	}
	if h.beginTimestamp <= 0 {
		return 0
	}
	return int32(min(max((k.storeTimestamp-h.beginTimestamp)/1000, 0), math.MaxInt32))
}

// matches tells whether the file may hold records of [begin, end] (Java isTimeMatched).
func (h *indexHeader) matches(begin, end int64) bool {
	return begin <= h.endTimestamp && end >= h.beginTimestamp
}

// walk calls found with the records of a hash, newest first, as long as it returns true. steps bounds how many entries
// of chains are read in all. Entries whose second cannot lie in [begin, end] are left out.
func (f *indexFile) walk(hash int32, begin, end int64, steps *int, found func(phyOffset int64) bool) (err error) {
	file := f.file
	if file == nil {
		if file, err = f.fs.Open(f.path); err != nil {
			return fmt.Errorf("store: %w", err)
		}
		defer func() { err = errors.Join(err, file.Close()) }()
	}
	var b [indexEntryBytes]byte
	be := binary.BigEndian
	if _, err := file.ReadAt(b[:4], f.slotAt(hash)); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	// Numbers get smaller along a chain, so it ends.
	next, limit := int32(be.Uint32(f.overlay(b[:4], f.slotAt(hash)))), f.header.count
	for next > 0 && next < limit && *steps > 0 {
		*steps--
		if _, err := file.ReadAt(b[:], f.entryAt(next)); err != nil {
			return fmt.Errorf("store: %w", err)
		}
		seconds := int32(be.Uint32(b[12:]))
		if seconds < 0 {
			return nil
		}
		from := f.header.beginTimestamp + int64(seconds)*1000
		if next == firstIndexNumber { // it counts from the end of the file before
			from = f.header.beginTimestamp
		}
		inTime := from <= end && from+999 >= begin
		if seconds >= copyBit && f.copies.last >= seconds {
			inTime = copyRange{seconds, seconds}.matches(begin, end)
		} else if from+999 < begin && !f.copies.matches(begin, end) {
			return nil
		}
		if inTime && int32(be.Uint32(b[:])) == hash && !found(int64(be.Uint64(b[4:]))) {
			return nil
		}
		next, limit = int32(be.Uint32(b[16:])), next
	}
	return nil
}

// restoreBytes is how much of the entries is read at a time to rebuild the slots.
const restoreBytes = 51200 * indexEntryBytes

// restore takes the file back to a mark: the entries below it are on the disk, later ones and the slots may be torn. The
// slots are made anew from the entries, which takes half a second for a full file.
func (f *indexFile) restore(m checkpoint.IndexMark) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	if m.Count < firstIndexNumber || m.Count > f.maxEntries {
		return fmt.Errorf("store: index file %s: %w: mark at entry %d", f.path, base.ErrCorrupt, m.Count)
	}
	if err := f.open(); err != nil {
		return fmt.Errorf("store: open index file %s: %w", f.path, err)
	}
	be := binary.BigEndian
	f.markTorn()
	clear(f.mapping.Bytes()[IndexHeaderBytes:])
	f.header = indexHeader{beginTimestamp: m.BeginTimestamp, endTimestamp: m.EndTimestamp,
		beginPhyOffset: m.BeginPhyOffset, endPhyOffset: m.EndPhyOffset, count: m.Count}
	buf := make([]byte, restoreBytes)
	for number := int32(firstIndexNumber); number < m.Count; {
		part := buf[:min(int64(len(buf)), int64(m.Count-number)*indexEntryBytes)]
		if _, err := f.file.ReadAt(part, f.entryAt(number)); err != nil {
			return fmt.Errorf("store: read index file: %w", err)
		}
		for ; len(part) > 0; part, number = part[indexEntryBytes:], number+1 {
			hash, prev := int32(be.Uint32(part)), int32(be.Uint32(part[16:]))
			if hash < 0 || prev >= number || int64(be.Uint64(part[4:])) < 0 {
				return fmt.Errorf("store: index file %s: %w: entry %d", f.path, base.ErrCorrupt, number)
			}
			slot := f.slot(hash)
			if be.Uint32(slot) == 0 {
				f.header.slotsUsed++
			}
			be.PutUint32(slot, uint32(number))
		}
	}
	f.header.put(f.mapping.Bytes())
	return f.file.Sync() // a clean stop vouches for the slots, and flushes only if keys were added
}

// destroy deletes the file.
func (f *indexFile) destroy() error {
	return errors.Join(f.close(), base.IgnoreNotExist(f.fs.Remove(f.path)))
}
