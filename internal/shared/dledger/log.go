package dledger

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"

	"skylark/codec"
	"skylark/ha"
)

const (
	headerBytes = 48
	entryMagic  = 1
	blankMagic  = math.MaxUint32
	// maxTerm is the highest epoch from which a controller counts on.
	maxTerm = 1<<30 - 1
)

var separators = bytes.Repeat([]byte{codec.PropValueSeparator}, math.MaxInt16)

// place is where a record lies in a log.
type place struct{ offset, size int64 }

// converter turns entries into records, and knows afterwards where each record went.
type converter struct {
	from, fileSize int64 // of the files with entries
	// irregular has the records whose place is not what grown says, by their old offset: about one for each file.
	irregular map[int64]place

	index   int64 // of the last entry, -1 before the first
	end     int64 // of the last record written
	epochs  []ha.EpochEntry
	records int64
	leader  netip.AddrPort // that stored the last record

	header [headerBytes]byte
	record []byte
}

// grown returns a record's place with the next header added, if the file has room for one.
func (c *converter) grown(p place) place {
	if p.offset%c.fileSize+p.size+headerBytes+codec.BlankRecordBytes <= c.fileSize {
		p.size += headerBytes
	}
	return p
}

// translate returns the new place of a record. It leaves expired and plain records alone.
func (c *converter) translate(old place) place {
	if c.fileSize == 0 || old.offset < c.from+headerBytes {
		return old
	}
	if p, ok := c.irregular[old.offset]; ok {
		return p
	}
	return c.grown(old)
}

// Reasons why no further entry can be read from a file. Damage is codec.ErrCorrupt.
var (
	errFileFull = errors.New("the file is full")
	errNoEntry  = errors.New("there is no entry")
	// errStale is also what a follower leaves behind its end when a new leader has cut its log.
	errStale = errors.New("the entry does not follow the one before it")
)

// convertFile writes the records of the file that begins at from. It returns why it stopped, and where in the file.
func (c *converter) convertFile(r *bufio.Reader, w io.Writer, from int64) (pos int64, _ error) {
	for c.end = from; ; pos += headerBytes + int64(len(c.record)) {
		index, term, err := c.readEntry(r, from+pos)
		if err != nil {
			return pos, err
		}
		if len(c.record) > 0 { // a new leader may append an empty entry
			if err := c.writeRecord(w, from+pos+headerBytes, term); err != nil {
				return pos, err
			}
		}
		c.index = index
	}
}

func (c *converter) term() int32 {
	if len(c.epochs) == 0 {
		return ha.NoEpoch
	}
	return c.epochs[len(c.epochs)-1].Epoch
}

// readEntry reads the entry at a log offset into c.record.
func (c *converter) readEntry(r *bufio.Reader, offset int64) (index int64, term int32, err error) {
	be, h, room := binary.BigEndian, c.header[:], c.fileSize-offset%c.fileSize
	clear(h)
	if _, err := io.ReadFull(r, h[:min(room, headerBytes)]); err != nil {
		return 0, 0, err
	}
	magic, size := be.Uint32(h), int64(be.Uint32(h[4:]))
	index, wideTerm := int64(be.Uint64(h[8:])), be.Uint64(h[16:])
	switch {
	case magic == blankMagic && size == room:
		return 0, 0, errFileFull
	case c.header == [headerBytes]byte{}:
		return 0, 0, errNoEntry
	case magic != entryMagic, size != headerBytes+int64(be.Uint32(h[44:])), size > room-codec.BlankRecordBytes,
		int64(be.Uint64(h[24:])) != offset, c.index >= 0 && index != c.index+1, wideTerm > maxTerm, int32(wideTerm) < c.term():
		return 0, 0, errStale
	}
	c.record = slices.Grow(c.record[:0], int(size))[:size-headerBytes]
	_, err = io.ReadFull(r, c.record)
	return index, int32(wideTerm), err
}

// writeRecord writes c.record, which lay at offset.
func (c *converter) writeRecord(w io.Writer, offset int64, term int32) error {
	b := c.record
	rec, err := codec.ParseRecord(b, true)
	if err != nil {
		return err
	}
	if rec.TotalSize != len(b) || int64(rec.PhyOffset) != offset {
		return fmt.Errorf("%w: its size or offset is not that of its entry", codec.ErrCorrupt)
	}
	want := c.grown(place{offset, int64(len(b))})
	padding := min(int(want.offset+want.size-c.end)-len(b), math.MaxInt16-len(rec.Properties))
	got := place{c.end, int64(len(b) + padding)}
	if got != want {
		c.irregular[offset] = got
	}
	if len(c.epochs) == 0 {
		c.epochs = []ha.EpochEntry{{Epoch: term}} // from 0, so that members agree whichever files have expired
	} else if term > c.term() {
		c.epochs = append(c.epochs, ha.EpochEntry{Epoch: term, StartOffset: codec.PhyOffset(c.end)})
	}
	binary.BigEndian.PutUint32(b, uint32(got.size))
	binary.BigEndian.PutUint16(b[len(b)-len(rec.Properties)-2:], uint16(len(rec.Properties)+padding))
	codec.PatchRecord(b, rec.QueueOffset, codec.PhyOffset(got.offset), rec.StoreTimestamp)
	c.end, c.records, c.leader = c.end+got.size, c.records+1, rec.StoreHost
	if _, err := w.Write(b); err != nil {
		return err
	}
	_, err = w.Write(separators[:padding])
	return err
}
