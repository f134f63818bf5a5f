package archive

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

const (
	// blockBytes is the unit of downloads and checksums.
	blockBytes = 1 << 20
	// maxObjectBytes bounds what a name can make a reader allocate.
	maxObjectBytes  = 1<<31 - 1
	segmentSuffix   = ".seg"
	indexEntryBytes = 32
	// maxNameField is the largest number that parseName takes.
	maxNameField = 1<<62 - 1
)

var (
	be         = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// segment describes an object: records, then the hashes of their keys, then the index of their blocks.
type segment struct {
	base.QueueKey
	first, next                 int64 // the queue offsets that it answers for
	generation                  int64
	count                       int64 // of records
	minTime, maxTime            int64
	firstPhy, endPhy            int64 // where the records were in the log
	dataBytes, keyBytes, blocks int64
	indexSum                    int64
	compacted                   int64 // 1 if no earlier record of the queue has one of its keys

	stored  int64 // the length that the object really has
	missing bool  // the last listing of the tier lacked it
}

func (s *segment) fields() []*int64 {
	return []*int64{&s.first, &s.next, &s.generation, &s.count, &s.minTime, &s.maxTime, &s.firstPhy, &s.endPhy,
		&s.dataBytes, &s.keyBytes, &s.blocks, &s.indexSum, &s.compacted}
}

func (s *segment) size() int64 { return s.dataBytes + s.keyBytes + s.blocks*indexEntryBytes }

// name sorts a segment behind a shorter one that it replaces, so a listing under way sees at least one of them.
func (s *segment) name() string {
	b := fmt.Appendf(nil, "%s/%020d-%020d", s.Dir(""), s.first, s.next)
	for _, field := range s.fields()[2:] {
		b = fmt.Appendf(b, "-%d", *field)
	}
	return string(b) + segmentSuffix
}

// parseName returns nil if the name is not a segment's.
func parseName(name string) *segment {
	parts := strings.Split(strings.TrimSuffix(name, segmentSuffix), "/")
	if len(parts) != 3 || !base.IsTopicDirName(parts[0]) {
		return nil
	}
	id, _ := strconv.ParseUint(parts[1], 10, 31)
	s := &segment{QueueKey: base.QueueKey{Topic: strings.Clone(parts[0]), QueueID: int32(id)}}
	numbers, fields := strings.Split(parts[2], "-"), s.fields()
	for i := range min(len(numbers), len(fields)) {
		*fields[i], _ = strconv.ParseInt(numbers[i], 10, 63) // what is no number does not give the same name again
	}
	if s.name() != name || s.first >= s.next || s.count > s.dataBytes/codec.MinRecordBytes ||
		max(s.dataBytes, s.keyBytes, s.blocks, s.size()) > maxObjectBytes {
		return nil
	}
	return s
}

// blockRef is an entry of a segment's index.
type blockRef struct {
	next, maxTime   int64      // of its last record
	data, keys      base.Range // positions in the records and in the hashes
	dataSum, keySum uint32
}

// parseIndex returns false if the index is damaged.
func (s *segment) parseIndex(b []byte) (index []blockRef, ok bool) {
	var r blockRef
	for rest := b; len(rest) >= indexEntryBytes; rest = rest[indexEntryBytes:] {
		r = blockRef{next: int64(be.Uint64(rest)), maxTime: int64(be.Uint64(rest[8:])),
			data:    base.Range{From: r.data.To, To: r.data.To + int64(be.Uint32(rest[16:]))},
			keys:    base.Range{From: r.keys.To, To: r.keys.To + int64(be.Uint32(rest[20:]))},
			dataSum: be.Uint32(rest[24:]), keySum: be.Uint32(rest[28:])}
		index = append(index, r)
	}
	return index, int64(checksum(b)) == s.indexSum && r.data.To == s.dataBytes && r.keys.To == s.keyBytes
}

// Record is an archived record with the queue offsets [Offset, Next).
type Record struct {
	Bytes        []byte
	Offset, Next int64
}

func recordOf(b []byte, rec *codec.Record) Record {
	r := Record{b[:rec.TotalSize], int64(rec.QueueOffset), int64(rec.QueueOffset) + 1}
	if rec.IsInnerBatch() {
		r.Next = r.Offset + int64(record.InnerCount(rec.Properties))
	}
	return r
}

// StoreTime is in ms.
func (r Record) StoreTime() int64 { return record.StoreTimestamp(r.Bytes) }

func (r Record) parsed() codec.Record {
	rec, _ := codec.ParseRecord(r.Bytes, false) // it was parsed when r was made
	return rec
}

// magicPrefix is what the magic codes of both record versions begin with.
var magicPrefix = be.AppendUint32(nil, codec.MagicV1)[:3]

// records yields the records of a queue in b, and passes over everything else.
func records(b []byte, k base.QueueKey, checkCRC bool) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for len(b) >= codec.MinRecordBytes {
			rec, err := codec.ParseRecord(b, false)
			if err != nil || rec.IsBlank() {
				skip := bytes.Index(b[5:], magicPrefix)
				if skip < 0 {
					return
				}
				b = b[skip+1:]
				continue
			}
			if string(rec.Topic) == k.Topic && rec.QueueID == k.QueueID &&
				(!checkCRC || codec.BodyCRC(rec.Body) == rec.BodyCRC) && !yield(recordOf(b, &rec)) {
				return
			}
			b = b[rec.TotalSize:]
		}
	}
}

// builder makes a segment.
type builder struct {
	segment
	data, keys, index []byte
	lastNext          int64
}

// reset begins a segment and keeps the buffers.
func (b *builder) reset(k base.QueueKey, first int64) {
	*b = builder{segment: segment{QueueKey: k, first: first, next: first}, data: b.data[:0], keys: b.keys[:0],
		index: b.index[:0]}
}

// add appends a record and gives it r.Offset and phyOffset.
func (b *builder) add(r Record, phyOffset int64) {
	rec, at := r.parsed(), len(b.data)
	b.data = append(b.data, r.Bytes...)
	codec.PatchRecord(b.data[at:], codec.QueueOffset(r.Offset), codec.PhyOffset(phyOffset), rec.StoreTimestamp)
	if moved := int64(rec.QueueOffset) != r.Offset || int64(rec.PhyOffset) != phyOffset; moved &&
		record.IsSealed(&rec, r.Bytes) {
		record.Seal(b.data[at:])
	}
	millis := min(max(rec.StoreTimestamp, 0), maxNameField) // no checksum of a salvaged record covers its time
	if b.count++; b.count == 1 {
		b.minTime = millis
	}
	b.next, b.lastNext, b.maxTime = r.Next, r.Next, millis
	d := record.Dispatch{Properties: rec.Properties}
	d.Scan()
	b.keys = be.AppendUint32(be.AppendUint32(b.keys, uint32(phyOffset)), checksum(d.UniqKey))
	for key := range record.EachKey(d.Keys) {
		b.keys = be.AppendUint32(b.keys, checksum(key))
	}
	if int64(len(b.data))-b.dataBytes >= blockBytes {
		b.endBlock()
	}
}

func (b *builder) endBlock() {
	data, keys := b.data[b.dataBytes:], b.keys[b.keyBytes:]
	if len(data) == 0 {
		return
	}
	b.index = be.AppendUint64(be.AppendUint64(b.index, uint64(b.lastNext)), uint64(b.maxTime))
	for _, n := range []uint32{uint32(len(data)), uint32(len(keys)), checksum(data), checksum(keys)} {
		b.index = be.AppendUint32(b.index, n)
	}
	b.dataBytes, b.keyBytes, b.blocks = int64(len(b.data)), int64(len(b.keys)), b.blocks+1
}

// finish returns the object, which is valid until reset.
func (b *builder) finish(generation int64) (*segment, []byte) {
	b.endBlock()
	b.data = append(append(b.data, b.keys...), b.index...)
	b.generation, b.indexSum, b.stored = generation, int64(checksum(b.index)), b.size()
	return new(b.segment), b.data
}
