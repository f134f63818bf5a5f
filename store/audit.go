package store

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"skylark/codec"
)

// audit walks a part of the log and compares it with the queues. It reads files and writes nothing. Recovery, the
// scrubber and the offline tools all find damage through it.
type audit struct {
	o      *settings
	files  []int64 // where the log files start, in order
	log    *logReader
	probe  *logReader // for records away from the walk
	queues queueReaders

	deleted map[string]PhyOffset
	// entriesTo is the offset below which every record should have its queue entry.
	entriesTo int64
	// tail is set when the walk has to find the end of the log.
	tail *tailRule
	// collect has the right entries gathered in patches.
	collect bool
	// visit, unless nil, gets every intact record; false ends the walk.
	visit func(rec *codec.Record, d *dispatchRecord) bool

	end            int64 // where the walk ended
	torn           error // what stands there, if the log ends with bytes that are no record
	records        int64
	storeTimestamp int64 // of the last intact record
	damage         []*logDamage
	lost           []lostRecord   // tombstones
	stale          []*queueReader // queues with wrong entries
	patches        []entryPatch

	suspects map[int64]seenRecord
	claimed  offsetRange
	claims   []lostRecord // what the queues say of claimed
}

func newAudit(o *settings, files []int64, deleted map[string]PhyOffset, checkCRC bool) *audit {
	return &audit{o: o, files: files, deleted: deleted, log: newLogReader(o, checkCRC), probe: newLogReader(o, false),
		queues: queueReaders{o: o}, suspects: make(map[int64]seenRecord)}
}

func (a *audit) err() error { return cmp.Or(a.log.err, a.probe.err, a.queues.err) }

// skipHole is p, or the start of the next file if none holds p; false behind the last file.
func (a *audit) skipHole(p int64) (int64, bool) {
	i := sort.Search(len(a.files), func(i int) bool { return a.files[i]+a.log.files.fileSize > p })
	if i == len(a.files) {
		return p, false
	}
	return max(p, a.files[i]), true
}

// run walks from one record boundary to another; to is MaxInt64 with a tail rule. After an error nothing that it found
// can be trusted.
func (a *audit) run(from, to int64) error {
	defer a.log.files.close()
	defer a.probe.files.close()
	a.end = from
	for more := true; more && a.end < to && a.err() == nil; {
		if a.end, more = a.skipHole(a.end); more {
			more = a.walkFile(min(to, a.log.files.fileEnd(a.end)))
		}
	}
	a.judgeSuspects()
	slices.SortFunc(a.damage, func(x, y *logDamage) int { return cmp.Compare(x.from, y.from) })
	return a.err()
}

// walkFile walks up to limit; false ends the whole walk.
func (a *audit) walkFile(limit int64) bool {
	var d dispatchRecord
	var rec codec.Record
	for a.end < limit && a.log.err == nil {
		var err error
		if rec, err = a.log.record(a.end); err == nil && a.zeroedProperties(&rec, limit) {
			err = fmt.Errorf("%w: its properties end in zeros", codec.ErrCorrupt)
		}
		if err != nil {
			if !a.skipDamage(limit, err) {
				return false
			}
			continue
		}
		a.end += int64(rec.TotalSize)
		if rec.IsBlank() {
			continue
		}
		d.from(&rec, rec.PhyOffset)
		a.checkEntries(&d)
		if a.storeTimestamp = rec.StoreTimestamp; isTombstone(&rec) {
			a.noteTombstone(&d)
		} else {
			a.records++
		}
		if a.visit != nil && !a.visit(&rec, &d) {
			return false
		}
	}
	return true
}

func (a *audit) noteTombstone(d *dispatchRecord) {
	l := lostRecord{offsetRange: offsetRange{int64(d.phyOffset), a.end}}
	if d.lost {
		l.place = queuePlace{queueKey{string(d.topic), d.queueID}, int64(d.queueOffset), int64(innerCount(d.properties))}
	} else if n := len(a.lost) - 1; n >= 0 && a.lost[n].to == l.from && !a.lost[n].place.known() {
		a.lost[n].to = l.to // the boundaries between these are not those of the lost records
		return
	}
	a.lost = append(a.lost, l)
}

// zeroedProperties tells that sectors of a record's properties were lost, which no checksum covers. Zero bytes alone
// are no proof, for a client may send them: they must reach into the place of the next record, or be unconfirmed.
func (a *audit) zeroedProperties(rec *codec.Record, limit int64) bool {
	props, end := rec.Properties, a.end+int64(rec.TotalSize)
	unconfirmed := a.tail != nil && a.end >= a.tail.durable
	if unconfirmed && a.tail.exact && len(props) >= sectorBytes && bytes.Contains(props, zeroBytes[:sectorBytes]) {
		return true
	}
	zeros := int64(len(props) - lastNonZero(props))
	if zeros == 0 {
		return false
	}
	if end < limit && a.probe.intact(end) {
		return false
	}
	return unconfirmed && !a.tail.clean || zeros > max(1, (end-1-a.log.files.fileStart(a.end))%sectorBytes)
}

// skipDamage handles bytes at a.end that are no record; false: the log ends here.
func (a *audit) skipDamage(limit int64, cause error) bool {
	var d *logDamage
	switch {
	case a.tail == nil:
		d = a.measure(a.end, limit, cause)
	case a.end < a.tail.durable:
		d = a.measure(a.end, min(limit, a.tail.durable), cause)
	default:
		if d = a.measureUnconfirmed(limit, cause); d == nil {
			a.torn = cause
			return false
		}
	}
	a.damage, a.end = append(a.damage, d), d.to
	for i := range d.records {
		a.followLost(&d.records[i])
	}
	return a.err() == nil
}

// tailRule tells a torn tail, which nobody was promised, from damage in what was once durable.
type tailRule struct {
	// durable is a record boundary below which the log is known to have been on the disk.
	durable int64
	// exact tells that durable is from the logCheckpoint. Without one the evidence below has to do.
	exact bool
	// clean tells that the last stop flushed everything.
	clean bool
	// flushedMillis is the store time up to which Java's checkpoint says that the log was flushed.
	flushedMillis int64
}

// measureUnconfirmed is measure behind what is known to have been durable; nil if the log ends here. A crash leaves
// sectors as they were before the write, that is, ending in zeros. So bad bytes are damage if an intact record follows
// and either no such sector explains them or that record is known to have been flushed.
func (a *audit) measureUnconfirmed(limit int64, cause error) *logDamage {
	p, t := a.end, a.tail
	if t.exact && t.clean || !a.dataFollows(p) {
		return nil
	}
	d := a.measure(p, limit, cause)
	at, ok := a.skipHole(d.to)
	if !ok {
		return nil
	}
	next, err := a.log.record(at)
	if err == nil && next.IsBlank() {
		if at, ok = a.skipHole(at + int64(next.TotalSize)); ok {
			next, err = a.log.record(at)
		}
	}
	if err != nil || !ok {
		return nil
	}
	// With SYNC_FLUSH only flushed records get queue entries.
	flushed := t.clean || !t.exact && next.StoreTimestamp < t.flushedMillis || d.vouched && a.o.syncFlush
	if flushed || !a.looksTorn(d.offsetRange) {
		return d
	}
	return nil
}

// dataFollows tells whether anything but zeros stands at p or behind it.
func (a *audit) dataFollows(p int64) bool {
	for p, ok := a.skipHole(p); ok; p, ok = a.skipHole(a.log.files.fileEnd(p)) {
		end, err := a.log.files.dataEnd(p)
		if a.log.err = cmp.Or(a.log.err, err); end > p {
			return true
		}
	}
	return false
}

// looksTorn tells whether a sector of a range ends with a zero.
func (a *audit) looksTorn(r offsetRange) bool {
	start, end := a.log.files.fileStart(r.from), a.log.files.fileEnd(r.from)
	for sector := r.from - (r.from-start)%sectorBytes; sector < r.to; sector += sectorBytes {
		if a.log.peek(min(sector+sectorBytes, end)-1, 1)[0] == 0 {
			return true
		}
	}
	return false
}

// toEndOfLog is the limit of a walk that has a tail rule.
const toEndOfLog = math.MaxInt64
