package recovery

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"sort"
	"time"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// This file finds where the log goes on behind damage. A message body can hold anything, including well-formed records
// that name the right offset, so a magic code proves nothing. The evidence is used in this order:
//
//  1. The damaged record's own lengths, where two independent fields agree (delimit).
//  2. Queue entries, which no client can write (claims).
//  3. Only where both are gone, a search for a run of records that cannot lie inside a body (search).

// claimSpanBytes is how much of the log is looked up in the queues at a time.
const claimSpanBytes = 8 << 20

// logDamage is a run of damaged records in one file.
type logDamage struct {
	base.Range
	records []record.Lost // they fill the range
	cause   error
	// storeTimestamp is that of the record before, for the tombstones.
	storeTimestamp int64
	// vouched tells that a queue entry points to the record behind it; searched that only a search found that record.
	vouched, searched bool
	// unreadable tells that the disk answered with an error, so the bytes may well be intact.
	unreadable bool
	// flags, unless nil, is the right last byte of the system flags of its only record, which is then not lost.
	flags []byte
}

// add appends the range up to end.
func (d *logDamage) add(end int64, place record.Place) {
	d.records = append(d.records, record.Lost{Range: base.Range{From: d.To, To: end}, Place: place})
	d.To = end
}

// measure finds the extent of the damage at p. limit is a record boundary in the same file, or the file's end.
func (a *Audit) measure(p, limit int64, cause error) *logDamage {
	d := &logDamage{Range: base.Range{From: p, To: p}, cause: cause, storeTimestamp: a.storeTimestamp}
	fileEnd := a.log.Files.FileEnd(p)
	for d.To < limit && (d.To == p || !a.log.Intact(d.To)) && a.err() == nil {
		size, magic := a.log.SizeAndMagic(d.To)
		rest := fileEnd - d.To
		n := a.delimit(d.To)
		if n == 0 && limit == fileEnd && (magic == codec.MagicBlank || size == rest) ||
			rest < record.MinBytes+codec.BlankRecordBytes {
			d.add(fileEnd, record.Place{})
			d.records[len(d.records)-1].Blank = true
			break
		}
		// A file ends with a blank of at least 8 bytes.
		room := base.Range{From: d.To, To: max(d.To+record.MinBytes, min(limit, fileEnd-codec.BlankRecordBytes))}
		if n > 0 && n <= room.Len() {
			d.add(d.To+n, a.placeOf(base.Range{From: d.To, To: d.To + n}))
		} else if c, ok := a.claimAt(d.To); ok && c.To <= room.To {
			d.add(c.To, c.Place)
		} else {
			d.add(a.skipUnknown(d, room), record.Place{})
		}
	}
	_, d.vouched = a.claimAt(d.To)
	d.unreadable = a.log.Files.FailedIn(d.Range)
	return d
}

// delimit is the size of the damaged record at p as its own bytes prove it, 0 if they do not.
func (a *Audit) delimit(p int64) int64 {
	size, _ := a.log.SizeAndMagic(p)
	l := a.log.Layout(p)
	fileEnd := a.log.Files.FileEnd(p)
	ends := func(n int64) bool { return n >= record.MinBytes && p+n < fileEnd }
	if ends(size) && l.Size == size {
		return size
	}
	if c, ok := a.claimAt(p); ok && (c.Len() == size || c.Len() == l.Size) {
		return c.Len()
	}
	// The body is where the header says, so either the size or a length behind the body is wrong. The larger of two
	// possible ends is never inside the record.
	if ends(l.Size) && (l.Body.Len() > 0 || l.Placed) && a.checksum(l.Body) == l.BodyCRC && a.log.Intact(p+l.Size) {
		if size > l.Size && ends(size) && !a.leadsTo(p+l.Size, p+size) && a.log.Intact(p+size) {
			return size
		}
		if size > l.Size || p+size <= l.Body.To || !a.leadsTo(p+size, p+l.Size) {
			return l.Size
		}
	}
	if l.Placed && ends(size) && (l.Size == 0 || p+size > l.Body.To || a.checksum(l.Body) != l.BodyCRC) {
		return size
	}
	return 0
}

func (a *Audit) checksum(body base.Range) (sum uint32) {
	a.log.Each(body, func(_ int64, b []byte) bool {
		sum = crc32.Update(sum, crc32.IEEETable, b)
		return true
	})
	return sum & math.MaxInt32
}

// leadsTo tells whether intact records fill [p, end) exactly.
func (a *Audit) leadsTo(p, end int64) bool {
	for p < end {
		rec, err := a.log.Record(p)
		if err != nil {
			return false
		}
		p += int64(rec.TotalSize)
	}
	return p == end
}

// placeOf names the message of a damaged record: by its queue entry, else by its header if only the body is damaged.
func (a *Audit) placeOf(r base.Range) record.Place {
	if c, ok := a.claimAt(r.From); ok && c.To == r.To {
		return c.Place
	}
	if r.Len() > a.maxRecordBytes() {
		return record.Place{}
	}
	rec, err := codec.ParseRecord(a.log.Peek(r.From, r.Len()), false)
	var d record.Dispatch
	if d.From(&rec, codec.PhyOffset(r.From)); err != nil || rec.PhyOffset != d.PhyOffset || !d.Consumable() ||
		!base.IsTopicDirName(string(d.Topic)) {
		return record.Place{}
	}
	if codec.BodyCRC(rec.Body) == rec.BodyCRC && record.ClaimsChecksum(rec.Properties) {
		return record.Place{} // the damage may be in the header
	}
	return record.Place{QueueKey: base.QueueKey{Topic: string(d.Topic), QueueID: d.QueueID}, Offset: int64(d.QueueOffset),
		Count: int64(record.InnerCount(d.Properties))}
}

func (a *Audit) maxRecordBytes() int64 { return int64(a.o.Live().MaxMessageSize) + record.Overhead }

// claimsFrom returns the claims from p up to an offset that it chooses.
func (a *Audit) claimsFrom(p int64) (claims []record.Lost, to int64) {
	if p < a.claimed.From || p >= a.claimed.To {
		a.claimed = base.Range{From: p, To: min(p+claimSpanBytes, a.log.Files.FileEnd(p))}
		a.claims = a.queues.claims(a.claimed, func(base.QueueKey) bool { return true }, func(int64) bool { return true })
	}
	i := sort.Search(len(a.claims), func(i int) bool { return a.claims[i].From >= p })
	return a.claims[i:], a.claimed.To
}

func (a *Audit) claimAt(p int64) (record.Lost, bool) {
	if claims, _ := a.claimsFrom(p); len(claims) > 0 && claims[0].From == p {
		return claims[0], true
	}
	return record.Lost{}, false
}

// skipUnknown returns the first record boundary behind the start of room, where a record of unknown size stands.
func (a *Audit) skipUnknown(d *logDamage, room base.Range) int64 {
	anchor := a.anchor(room)
	if p, ok := a.search(room.From, anchor); ok {
		d.searched = true
		return p
	}
	return anchor
}

// anchor is the first boundary in room that queue entries prove: entries lead from it, without a gap, to an intact
// record or to the end of room. An entry that is itself damaged or stale leads nowhere.
func (a *Audit) anchor(room base.Range) int64 {
	for p := room.From + record.MinBytes; p < room.To; {
		claims, to := a.claimsFrom(p)
		run := base.Range{From: -1, To: -1}
		for _, c := range claims {
			if c.To > room.To {
				continue
			}
			if c.From != run.To {
				run.From = c.From
			}
			if run.To = c.To; a.log.Intact(c.From) || c.To == room.To || a.log.Intact(c.To) {
				return run.From
			}
		}
		p = to
	}
	return room.To
}

// magicPrefix is what MagicV1 and MagicV2 have in common.
var magicPrefix = binary.BigEndian.AppendUint32(nil, codec.MagicV1)[:3]

// search looks for the first record in (from, limit) that starts a run which cannot be the content of a message.
func (a *Audit) search(from, limit int64) (int64, bool) {
	dataEnd, err := a.log.Files.DataEnd(from)
	a.log.Err = cmp.Or(a.log.Err, err)
	for p := from + record.MinBytes; p+record.MinBytes <= limit && p < dataEnd && a.err() == nil; {
		b := a.log.Peek(p+4, min(vfs.PageSize, limit-p-4))
		i := bytes.Index(b, magicPrefix)
		if i < 0 {
			p += int64(len(b) - len(magicPrefix) + 1)
			continue
		}
		p += int64(i)
		broken, ok := a.outsideBodies(p, limit, dataEnd)
		if ok {
			return p, true
		}
		p = max(p+1, broken)
	}
	return 0, false
}

// outsideBodies follows the records from p on. Records inside a body must end before the topic and properties of the
// record around them, so the run is real if it reaches limit or the end of the data, or is longer than any record. Time
// and queue offsets must not go back in it, and its properties must not swallow the end of another record. If it is not
// real, no real run starts before broken.
func (a *Audit) outsideBodies(p, limit, dataEnd int64) (broken int64, ok bool) {
	type seen struct{ next, end int64 }
	last, timestamp := make(map[base.QueueKey]seen), a.storeTimestamp
	for start := p; p != limit && p-start <= a.maxRecordBytes(); {
		if p >= dataEnd {
			return p, a.tail != nil && p >= a.tail.durable
		}
		rec, err := a.log.Record(p)
		end, stored := p+int64(rec.TotalSize), cmp.Or(record.OwnTime(&rec), timestamp)
		switch {
		case err != nil:
			return p, false
		case rec.IsBlank():
			return p, p+codec.BlankRecordBytes >= dataEnd
		case end > limit || holdsTrailer(rec.Properties):
			return p + 1, false
		case stored < timestamp && timestamp-stored > maxClockStep.Milliseconds():
			return p, false
		}
		k, q := base.QueueKey{Topic: string(rec.Topic), QueueID: rec.QueueID}, int64(rec.QueueOffset)
		if before := last[k]; q > 0 && q < before.next {
			return before.end, false
		}
		last[k], timestamp, p = seen{q + 1, end}, stored, end
	}
	return p, true
}

// maxClockStep is how far store times may go back between two real records, as after a restart with a corrected clock.
const maxClockStep = 24 * time.Hour

// holdsTrailer tells whether properties end with the topic and the properties of another record.
func holdsTrailer(properties []byte) bool {
	for at := 2; at+2 <= len(properties); at++ {
		if int(binary.BigEndian.Uint16(properties[at:])) != len(properties)-at-2 {
			continue
		}
		for n := 1; n < at && n <= math.MaxUint8 && properties[at-n] > ' '; n++ {
			if int(properties[at-n-1]) == n {
				return true
			}
		}
	}
	return false
}
