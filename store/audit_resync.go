package store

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
	offsetRange
	records []lostRecord // they fill the range
	cause   error
	// storeTimestamp is that of the record before, for the tombstones.
	storeTimestamp int64
	// vouched tells that a queue entry points to the record behind it; searched that only a search found that record.
	vouched, searched bool
	// unreadable tells that the disk answered with an error, so the bytes may well be intact.
	unreadable bool
}

// add appends the range up to end.
func (d *logDamage) add(end int64, place queuePlace) {
	d.records = append(d.records, lostRecord{offsetRange: offsetRange{d.to, end}, place: place})
	d.to = end
}

// measure finds the extent of the damage at p. limit is a record boundary in the same file, or the file's end.
func (a *audit) measure(p, limit int64, cause error) *logDamage {
	d := &logDamage{offsetRange: offsetRange{p, p}, cause: cause, storeTimestamp: a.storeTimestamp}
	fileEnd := a.log.files.fileEnd(p)
	for d.to < limit && (d.to == p || !a.log.intact(d.to)) && a.err() == nil {
		size, magic := a.log.sizeAndMagic(d.to)
		rest := fileEnd - d.to
		n := a.delimit(d.to)
		if n == 0 && limit == fileEnd && (magic == codec.MagicBlank || size == rest) ||
			rest < minStoredBytes+codec.BlankRecordBytes {
			d.add(fileEnd, queuePlace{})
			d.records[len(d.records)-1].blank = true
			break
		}
		// A file ends with a blank of at least 8 bytes.
		room := offsetRange{d.to, max(d.to+minStoredBytes, min(limit, fileEnd-codec.BlankRecordBytes))}
		if n > 0 && n <= room.len() {
			d.add(d.to+n, a.placeOf(offsetRange{d.to, d.to + n}))
		} else if c, ok := a.claimAt(d.to); ok && c.to <= room.to {
			d.add(c.to, c.place)
		} else {
			d.add(a.skipUnknown(d, room), queuePlace{})
		}
	}
	_, d.vouched = a.claimAt(d.to)
	d.unreadable = a.log.files.failedIn(d.offsetRange)
	return d
}

// delimit is the size of the damaged record at p as its own bytes prove it, 0 if they do not.
func (a *audit) delimit(p int64) int64 {
	size, _ := a.log.sizeAndMagic(p)
	l := a.log.layout(p)
	fileEnd := a.log.files.fileEnd(p)
	ends := func(n int64) bool { return n >= minStoredBytes && p+n < fileEnd }
	if ends(size) && l.size == size {
		return size
	}
	if c, ok := a.claimAt(p); ok && (c.len() == size || c.len() == l.size) {
		return c.len()
	}
	// The body is where the header says, so either the size or a length behind the body is wrong. The larger of two
	// possible ends is never inside the record.
	if ends(l.size) && (l.body.len() > 0 || l.placed) && a.checksum(l.body) == l.bodyCRC && a.log.intact(p+l.size) {
		if size > l.size && ends(size) && !a.leadsTo(p+l.size, p+size) && a.log.intact(p+size) {
			return size
		}
		if size > l.size || p+size <= l.body.to || !a.leadsTo(p+size, p+l.size) {
			return l.size
		}
	}
	if l.placed && ends(size) && (l.size == 0 || p+size > l.body.to || a.checksum(l.body) != l.bodyCRC) {
		return size
	}
	return 0
}

func (a *audit) checksum(body offsetRange) (sum uint32) {
	a.log.each(body, func(_ int64, b []byte) bool {
		sum = crc32.Update(sum, crc32.IEEETable, b)
		return true
	})
	return sum & math.MaxInt32
}

// leadsTo tells whether intact records fill [p, end) exactly.
func (a *audit) leadsTo(p, end int64) bool {
	for p < end {
		rec, err := a.log.record(p)
		if err != nil {
			return false
		}
		p += int64(rec.TotalSize)
	}
	return p == end
}

// placeOf names the message of a damaged record: by its queue entry, else by its header if only the body is damaged.
func (a *audit) placeOf(r offsetRange) queuePlace {
	if c, ok := a.claimAt(r.from); ok && c.to == r.to {
		return c.place
	}
	if r.len() > a.maxRecordBytes() {
		return queuePlace{}
	}
	rec, err := codec.ParseRecord(a.log.peek(r.from, r.len()), false)
	var d dispatchRecord
	if d.from(&rec, PhyOffset(r.from)); err != nil || rec.PhyOffset != d.phyOffset || !d.consumable() ||
		!isTopicDirName(string(d.topic)) {
		return queuePlace{}
	}
	return queuePlace{queueKey{string(d.topic), d.queueID}, int64(d.queueOffset), int64(innerCount(d.properties))}
}

func (a *audit) maxRecordBytes() int64 { return int64(a.o.live().MaxMessageSize) + recordOverhead }

// claimsFrom returns the claims from p up to an offset that it chooses.
func (a *audit) claimsFrom(p int64) (claims []lostRecord, to int64) {
	if p < a.claimed.from || p >= a.claimed.to {
		a.claimed = offsetRange{p, min(p+claimSpanBytes, a.log.files.fileEnd(p))}
		a.claims = a.queues.claims(a.claimed, func(int64) bool { return true })
	}
	i := sort.Search(len(a.claims), func(i int) bool { return a.claims[i].from >= p })
	return a.claims[i:], a.claimed.to
}

func (a *audit) claimAt(p int64) (lostRecord, bool) {
	if claims, _ := a.claimsFrom(p); len(claims) > 0 && claims[0].from == p {
		return claims[0], true
	}
	return lostRecord{}, false
}

// skipUnknown returns the first record boundary behind the start of room, where a record of unknown size stands.
func (a *audit) skipUnknown(d *logDamage, room offsetRange) int64 {
	anchor := a.anchor(room)
	if p, ok := a.search(room.from, anchor); ok {
		d.searched = true
		return p
	}
	return anchor
}

// anchor is the first boundary in room that queue entries prove: entries lead from it, without a gap, to an intact
// record or to the end of room. An entry that is itself damaged or stale leads nowhere.
func (a *audit) anchor(room offsetRange) int64 {
	for p := room.from + minStoredBytes; p < room.to; {
		claims, to := a.claimsFrom(p)
		run := offsetRange{-1, -1}
		for _, c := range claims {
			if c.to > room.to {
				continue
			}
			if c.from != run.to {
				run.from = c.from
			}
			if run.to = c.to; a.log.intact(c.from) || c.to == room.to || a.log.intact(c.to) {
				return run.from
			}
		}
		p = to
	}
	return room.to
}

// search looks for the first record in (from, limit) that starts a run which cannot be the content of a message.
func (a *audit) search(from, limit int64) (int64, bool) {
	magic := binary.BigEndian.AppendUint32(nil, codec.MagicV1)[:3] // MagicV2 differs in the last byte
	dataEnd, err := a.log.files.dataEnd(from)
	a.log.err = cmp.Or(a.log.err, err)
	for p := from + minStoredBytes; p+minStoredBytes <= limit && p < dataEnd && a.err() == nil; {
		b := a.log.peek(p+4, min(vfs.PageSize, limit-p-4))
		i := bytes.Index(b, magic)
		if i < 0 {
			p += int64(len(b) - len(magic) + 1)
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
func (a *audit) outsideBodies(p, limit, dataEnd int64) (broken int64, ok bool) {
	type seen struct{ next, end int64 }
	last, timestamp := make(map[queueKey]seen), a.storeTimestamp
	for start := p; p != limit && p-start <= a.maxRecordBytes(); {
		if p >= dataEnd {
			return p, a.tail != nil && p >= a.tail.durable
		}
		rec, err := a.log.record(p)
		end := p + int64(rec.TotalSize)
		switch {
		case err != nil:
			return p, false
		case rec.IsBlank():
			return p, p+codec.BlankRecordBytes >= dataEnd
		case end > limit || holdsTrailer(rec.Properties):
			return p + 1, false
		case rec.StoreTimestamp < timestamp && timestamp-rec.StoreTimestamp > maxClockStep.Milliseconds():
			return p, false
		}
		k, q := queueKey{string(rec.Topic), rec.QueueID}, int64(rec.QueueOffset)
		if before := last[k]; q > 0 && q < before.next {
			return before.end, false
		}
		last[k], timestamp, p = seen{q + 1, end}, rec.StoreTimestamp, end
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
