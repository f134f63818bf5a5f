package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"syscall"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

const (
	// slotStepBytes of slots are read before others get the processor.
	slotStepBytes = 64 << 10
	// goldenRatio is 2^64 divided by it, which spreads bits evenly.
	goldenRatio = 0x9E3779B97F4A7C15
)

// Audit checks the IndexFiles beside a walk over the log, reading each of them once from front to back.
//
// Entries are written in the order of the log, so the keys of the records must appear among them in that order; other
// entries (of expired, cut or twice indexed records) are passed over. The hash chains are intact if every entry is
// referred to exactly once, by a slot or by a later entry of the same slot. That is checked without a table: each
// reference adds a hash of (slot, number) to a sum, each entry subtracts its own, and a file must end at zero.
type Audit struct {
	files []*indexFile // those not yet begun
	// writer is held while header and slots of a file are read, which an Service may be changing.
	writer sync.Locker
	To     codec.PhyOffset // records below it should be in the index
	keys   keyCollector
	// Damaged is the first file that has to be built anew, and why; "" if keys are missing before any file.
	Damaged string
	Cause   error
	// Err ends the audit without a verdict.
	Err error

	f       *indexFile
	file    vfs.File
	header  indexHeader
	copies  copyRange
	entries mapped.Window
	number  int32 // of the next entry
	balance uint64
	matched string // the file in which the last key was found
}

func (x *Audit) over() bool { return x.Cause != nil || x.Err != nil }

func (x *Audit) fail(name string, format string, args ...any) {
	if !x.over() {
		x.Damaged, x.Cause = name, fmt.Errorf(format, args...)
	}
}

// Check looks for the keys of the next record of the log.
func (x *Audit) Check(d *record.Dispatch) {
	if x.over() || d.PhyOffset >= x.To || !d.Indexed() {
		return
	}
	x.keys.keys = x.keys.keys[:0]
	x.keys.addKeys(d)
	be := binary.BigEndian
	for _, k := range x.keys.keys {
		e := x.next()
		for e != nil && (int32(be.Uint32(e)) != k.hash || int64(be.Uint64(e[4:])) != k.phyOffset) {
			e = x.next()
		}
		if e == nil {
			x.fail(x.matched, "a key of the record at %d is missing", d.PhyOffset)
			return
		}
		if x.matched = x.f.path; !x.timeAgrees(k, int32(be.Uint32(e[12:]))) {
			x.fail(x.f.path, "entry %d has the wrong time", x.number-1)
		}
	}
}

// timeAgrees holds the time of a key against that of the entry just read, and against those of its file.
func (x *Audit) timeAgrees(k indexKey, stored int32) bool {
	switch h := &x.header; {
	case k.copied:
		return stored == h.timeOf(k) && x.copies.matches(k.storeTimestamp, k.storeTimestamp)
	case x.number == h.count && h.endTimestamp != k.storeTimestamp:
		return false
	case x.number == firstIndexNumber+1: // it counts its seconds from the end of the file before
		return h.beginTimestamp == k.storeTimestamp
	default:
		return stored == h.timeOf(k)
	}
}

// Finish checks the chains in what is left of the files.
func (x *Audit) Finish() {
	for x.next() != nil {
	}
	x.Close()
}

func (x *Audit) Close() {
	if x.file != nil {
		_ = x.file.Close() // opened for reading
		x.file = nil
	}
}

// next returns the next entry, nil behind the last one.
func (x *Audit) next() []byte {
	for x.number >= x.header.count && !x.over() {
		if x.balance != 0 {
			x.fail(x.f.path, "its hash chains are broken")
		}
		if x.over() || len(x.files) == 0 {
			return nil
		}
		x.f, x.files = x.files[0], x.files[1:]
		x.readError(x.begin())
	}
	if x.over() {
		return nil
	}
	be := binary.BigEndian
	e := x.entries.Bytes(x.f.entryAt(x.number), indexEntryBytes, x.f.entryAt(x.header.count))
	x.readError(x.entries.Err)
	slot := be.Uint32(e) % uint32(x.f.slots)
	x.balance += chainHash(slot, be.Uint32(e[16:])) - chainHash(slot, uint32(x.number))
	if x.number++; x.number == x.header.count && int64(be.Uint64(e[4:])) != x.header.endPhyOffset {
		x.fail(x.f.path, "its header does not end with its last entry")
	}
	return e
}

func (x *Audit) readError(err error) {
	switch {
	case err == nil:
	case errors.Is(err, io.EOF), errors.Is(err, syscall.EIO):
		x.fail(x.f.path, "it cannot be read: %w", err)
	default:
		x.Err = err
	}
}

// begin reads header and slots of x.f.
func (x *Audit) begin() error {
	x.Close()
	file, err := x.f.fs.Open(x.f.path)
	if err != nil {
		return err
	}
	x.file, x.number, x.balance = file, firstIndexNumber, 0
	x.entries = mapped.Window{MaxBytes: commitlog.LogWindowBytes, Read: func(b []byte, offset int64) error {
		_, err := file.ReadAt(b, offset)
		return err
	}}
	x.writer.Lock()
	defer x.writer.Unlock()
	end := x.f.entriesAt()
	x.header = decodeIndexHeader(x.f.overlay(x.entries.Bytes(0, IndexHeaderBytes, end), 0))
	if x.header.count > x.f.maxEntries {
		x.fail(x.f.path, "its header counts %d entries", x.header.count)
	}
	for at, slot := int64(IndexHeaderBytes), uint32(0); at < end; at += slotStepBytes {
		b := x.f.overlay(x.entries.Bytes(at, min(slotStepBytes, end-at), 0), at)
		for ; len(b) > 0; b, slot = b[indexSlotBytes:], slot+1 {
			x.balance += chainHash(slot, binary.BigEndian.Uint32(b))
		}
		runtime.Gosched()
	}
	x.copies = decodeCopyRange(x.entries.Bytes(end, copyRangeBytes, 0))
	return x.entries.Err
}

// chainHash is the hash of a reference from a slot's chain to an entry, 0 for the end of a chain.
func chainHash(slot, number uint32) uint64 {
	if number == 0 {
		return 0
	}
	h := (uint64(slot)<<32 | uint64(number)) * goldenRatio
	return (h ^ h>>29) * goldenRatio
}
