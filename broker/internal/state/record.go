package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/klauspost/compress/s2"

	"skylark/internal/tablelog"
)

// TableID names a table in a batch. Tables are applied in this order and read in the reverse one. So a batch that has the
// progress of a topic also has the topic, and the deletion of its predecessor.
type TableID uint8

// The tables. Their numbers are stored.
const (
	Deletions TableID = iota
	Users
	Mappings
	Topics
	Groups
	Modes
	Locks
	Delays
	Timer
	Offsets
	Order
	// queueEnds is part of a snapshot only. It is applied to the store, and not kept.
	queueEnds
	Mirrors
	Retirement
	StaleOffsets
	PassedOver
	Resets
	Readers
	LiteSubscriptions
	tableCount
)

// durableTables are those whose files are synced at each change. A start derives them from the log, so that is flushed too.
const durableTables tableSet = 1<<Locks - 1 | 1<<Mirrors | 1<<Retirement | 1<<StaleOffsets | 1<<Readers

// tableSet has a bit for each TableID.
type tableSet uint32

func (s tableSet) has(id TableID) bool { return s&(1<<id) != 0 }

// batch holds entries of each table: changes, or the whole image.
type batch [tableCount]tablelog.Entries

func (b *batch) tables() (s tableSet) {
	for id, e := range b {
		if len(e) > 0 {
			s |= 1 << id
		}
	}
	return s
}

// add merges later changes of a table.
func (b *batch) add(id TableID, changes tablelog.Entries) {
	if len(b[id]) == 0 {
		b[id] = changes
	} else {
		maps.Copy(b[id], changes)
	}
}

// take removes a table from b and returns it.
func (b *batch) take(id TableID) (e tablelog.Entries) {
	if b != nil {
		e, b[id] = b[id], nil
	}
	return e
}

// apply makes changes in the image b.
func (b *batch) apply(changes *batch) {
	for id, e := range changes {
		if b[id] == nil {
			b[id] = tablelog.Entries{}
		}
		b[id].Apply(e)
	}
}

// A record's body is formatVersion, these flags and a part of the encoded batch.
const (
	formatVersion = 1
	partHeader    = 2

	firstPart = 1 << 0
	lastPart  = 1 << 1
	snapshot  = 1 << 2
)

const (
	// An encoded batch begins with one of these.
	plain, compressed = 0, 1
	// compressFrom is the size from which a batch is compressed.
	compressFrom = 512
	// maxBatchBytes bounds a batch, and so the image.
	maxBatchBytes = 1 << 30
)

var errMalformed = errors.New("state: malformed batch")

// encode writes each table as its id and its number of entries. An entry is the length of the prefix that its key shares
// with the one before, the length and the bytes of the rest, and the length plus one and the bytes of the value.
func (b *batch) encode() []byte {
	out := []byte{plain}
	for id, e := range b {
		if len(e) == 0 {
			continue
		}
		out = binary.AppendUvarint(append(out, byte(id)), uint64(len(e)))
		last := ""
		for _, key := range slices.Sorted(maps.Keys(e)) {
			shared := 0
			for shared < min(len(key), len(last)) && key[shared] == last[shared] {
				shared++
			}
			out = binary.AppendUvarint(out, uint64(shared))
			out = append(binary.AppendUvarint(out, uint64(len(key)-shared)), key[shared:]...)
			if v := e[key]; v == nil {
				out = append(out, 0)
			} else {
				out = append(binary.AppendUvarint(out, uint64(len(v))+1), v...)
			}
			last = key
		}
	}
	if len(out) < compressFrom {
		return out
	}
	return append([]byte{compressed}, s2.Encode(nil, out[1:])...)
}

// decodeBatch is the reverse of encode. It skips tables that a later version has added.
func decodeBatch(data []byte) (*batch, error) {
	if len(data) == 0 || data[0] > compressed {
		return nil, errMalformed
	}
	r := reader{rest: data[1:]}
	if data[0] == compressed {
		n, err := s2.DecodedLen(r.rest)
		if err == nil && n <= maxBatchBytes {
			r.rest, err = s2.Decode(nil, r.rest)
		}
		if err != nil || n > maxBatchBytes {
			return nil, fmt.Errorf("%w: %d bytes: %w", errMalformed, n, errors.Join(err, s2.ErrCorrupt))
		}
	}
	b := new(batch)
	for len(r.rest) > 0 {
		id, count := TableID(r.bytes(1)[0]), r.number()
		e, last := make(tablelog.Entries, min(count, uint64(len(r.rest)/3))), ""
		for ; count > 0 && !r.failed; count-- {
			shared := r.number()
			if shared > uint64(len(last)) {
				return nil, errMalformed
			}
			last = last[:shared] + string(r.bytes(r.number()))
			if e[last] = nil; !r.failed {
				if size := r.number(); size > 0 {
					e[last] = append([]byte{}, r.bytes(size-1)...)
				}
			}
		}
		if int(id) < len(b) {
			b[id] = e
		}
	}
	if r.failed {
		return nil, errMalformed
	}
	return b, nil
}

// reader consumes bytes. After a failure it is empty.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) number() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.rest, r.failed = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) bytes(n uint64) (b []byte) {
	if n > uint64(len(r.rest)) {
		r.rest, r.failed = nil, true
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

// assembler joins the parts of batches. A batch counts only when its last part has come: a master may die between two.
type assembler struct {
	data []byte // nil outside a batch
}

// add takes the body of a record. It returns a batch if that was its last part.
func (a *assembler) add(body []byte) (b *batch, isSnapshot bool, err error) {
	if len(body) <= partHeader || body[0] != formatVersion {
		a.data = nil
		return nil, false, fmt.Errorf("state: the record is not in format %d", formatVersion)
	}
	flags := body[1]
	switch {
	case flags&firstPart != 0:
		a.data = slices.Clone(body[partHeader:])
	case a.data == nil: // its beginning lies before what was read
		return nil, false, nil
	case len(a.data) > maxBatchBytes:
		a.data = nil
		return nil, false, errMalformed
	default:
		a.data = append(a.data, body[partHeader:]...)
	}
	if flags&lastPart == 0 {
		return nil, false, nil
	}
	b, err = decodeBatch(a.data)
	a.data = nil
	return b, flags&snapshot != 0, err
}
