package recovery

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Audit walks a part of the log and compares it with the queues. It reads files and writes nothing. Recovery, the
// scrubber and the offline tools all find damage through it.
type Audit struct {
	o      *base.Settings
	files  []int64 // where the log files start, in order
	log    *commitlog.Reader
	probe  *commitlog.Reader // for records away from the walk
	queues *queueReaders
	// live, unless nil, are the queues of the running store.
	live queue.Finder
	// withoutEntries leaves the entries of intact records unread.
	withoutEntries bool

	deleted map[string]codec.PhyOffset
	// trustsDeletions takes every record that names a topic in deleted at its word, which spares a search of all queues.
	trustsDeletions bool
	// entriesTo is the offset below which every record should have its queue entry.
	entriesTo int64
	// tail is set when the walk has to find the end of the log.
	tail *tailRule
	// collect has the right entries gathered in patches.
	collect bool
	// restarts, unless nil, has the log searched for the first record of a queue whose first entry does not tell it, up to
	// dispatched.
	restarts   *restarts
	dispatched int64
	// visit, unless nil, gets every intact record; false ends the walk.
	visit func(rec *codec.Record, d *record.Dispatch) bool

	end            int64 // where the walk ended
	torn           error // what stands there, if the log ends with bytes that are no record
	records        int64
	storeTimestamp int64 // of the last intact record that is no copy
	damage         []*logDamage
	lost           []record.Lost  // tombstones
	stale          []*queueReader // queues with wrong entries
	patches        []queue.Patch

	suspects map[int64]seenRecord
	orphans  map[uint64]queueEnd // by queueHash, see checkOrphan
	claimed  base.Range
	claims   []record.Lost // what the queues say of claimed
}

func newAudit(o *base.Settings, files []int64, queues queue.Reader, deleted map[string]codec.PhyOffset) *Audit {
	return &Audit{o: o, files: files, deleted: deleted, log: commitlog.NewReader(o, record.CheckOf(o)),
		probe: commitlog.NewReader(o, record.CheckLengths), queues: &queueReaders{source: queues},
		suspects: make(map[int64]seenRecord), orphans: make(map[uint64]queueEnd)}
}

func (a *Audit) err() error { return cmp.Or(a.log.Err, a.probe.Err, a.queues.err) }

// skipHole is p, or the start of the next file if none holds p; false behind the last file.
func (a *Audit) skipHole(p int64) (int64, bool) {
	i := sort.Search(len(a.files), func(i int) bool { return a.files[i]+a.log.Files.FileSize > p })
	if i == len(a.files) {
		return p, false
	}
	return max(p, a.files[i]), true
}

// run walks from one record boundary to another; to is MaxInt64 with a tail rule. After an error nothing that it found
// can be trusted.
func (a *Audit) run(from, to int64) error { return cmp.Or(a.walk(from, to), a.judge()) }

func (a *Audit) walk(from, to int64) error {
	defer a.log.Files.Close()
	defer a.probe.Files.Close()
	a.end = from
	for more := true; more && a.end < to && a.err() == nil; {
		if a.end, more = a.skipHole(a.end); more {
			more = a.walkFile(min(to, a.log.Files.FileEnd(a.end)))
		}
	}
	return a.err()
}

// judge follows a walk.
func (a *Audit) judge() error {
	defer a.probe.Files.Close()
	a.judgeSuspects()
	slices.SortFunc(a.damage, func(x, y *logDamage) int { return cmp.Compare(x.From, y.From) })
	return a.err()
}

// walkFile walks up to limit; false ends the whole walk.
func (a *Audit) walkFile(limit int64) bool {
	var d record.Dispatch
	var rec codec.Record
	for a.end < limit && a.log.Err == nil {
		var err error
		if rec, err = a.log.Record(a.end); err == nil && a.zeroedProperties(&rec, limit) {
			err = fmt.Errorf("%w: its properties end in zeros", codec.ErrCorrupt)
		}
		if err != nil {
			if a.log.Err != nil || !a.skipDamage(limit, err) { // a read that was cancelled is no reason to ask every queue
				return false
			}
			continue
		}
		a.end += int64(rec.TotalSize)
		if rec.IsBlank() {
			if a.o.Offline { // planUnreadable needs to know of bad sectors in the padding
				a.log.Each(base.Range{From: a.end - int64(rec.TotalSize), To: a.end}, func(int64, []byte) bool { return true })
			}
			continue
		}
		d.From(&rec, rec.PhyOffset)
		a.storeTimestamp = cmp.Or(record.OwnTime(&rec), a.storeTimestamp)
		if a.checkEntries(&d); record.IsLoss(&rec) {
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

func (a *Audit) noteTombstone(d *record.Dispatch) {
	l := record.Lost{Range: base.Range{From: int64(d.PhyOffset), To: a.end}}
	if d.Lost {
		l.Place = record.Place{QueueKey: base.QueueKey{Topic: string(d.Topic), QueueID: d.QueueID},
			Offset: int64(d.QueueOffset), Count: int64(record.InnerCount(d.Properties))}
	} else if n := len(a.lost) - 1; n >= 0 && a.lost[n].To == l.From && !a.lost[n].Place.Known() {
		a.lost[n].To = l.To // the boundaries between these are not those of the lost records
		return
	}
	a.lost = append(a.lost, l)
}

// zeroedProperties tells that sectors of a record's properties were lost, which no checksum covers. Zero bytes alone
// are no proof, for a client may send them: they must reach into the place of the next record, or be unconfirmed.
func (a *Audit) zeroedProperties(rec *codec.Record, limit int64) bool {
	props, end := rec.Properties, a.end+int64(rec.TotalSize)
	unconfirmed := a.tail != nil && a.end >= a.tail.durable
	if unconfirmed && a.tail.exact && len(props) >= commitlog.SectorBytes &&
		bytes.Contains(props, mapped.ZeroBytes[:commitlog.SectorBytes]) {
		return true
	}
	zeros := int64(len(props) - mapped.LastNonZero(props))
	if zeros == 0 {
		return false
	}
	if end < limit && a.probe.Intact(end) {
		return false
	}
	return unconfirmed && !a.tail.clean || zeros > max(1, (end-1-a.log.Files.FileStart(a.end))%commitlog.SectorBytes)
}

// skipDamage handles bytes at a.end that are no record; false: the log ends here.
func (a *Audit) skipDamage(limit int64, cause error) bool {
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
	a.damage, a.end = append(a.damage, d), d.To
	for i := range d.records {
		a.followLost(&d.records[i])
	}
	return a.err() == nil
}

// tailRule tells a torn tail, which nobody was promised, from damage in what was once durable.
type tailRule struct {
	// durable is a record boundary below which the log is known to have been on the disk.
	durable int64
	// exact tells that durable is from the checkpoint.Log. Without one the evidence below has to do.
	exact bool
	// clean tells that the last stop flushed everything.
	clean bool
	// flushedMillis is the store time up to which Java's checkpoint says that the log was flushed.
	flushedMillis int64
}

// measureUnconfirmed is measure behind what is known to have been durable; nil if the log ends here. A crash leaves
// sectors as they were before the write, that is, ending in zeros. So bad bytes are damage if an intact record follows
// and either no such sector explains them or that record is known to have been flushed. The zeros that stand for
// an unreadable sector explain nothing.
func (a *Audit) measureUnconfirmed(limit int64, cause error) *logDamage {
	p, t := a.end, a.tail
	if t.exact && t.clean || !a.dataFollows(p) || a.lastInLog(p) {
		return nil
	}
	d := a.measure(p, limit, cause)
	at, ok := a.skipHole(d.To)
	if !ok {
		return nil
	}
	next, err := a.log.Record(at)
	if err == nil && next.IsBlank() {
		if at, ok = a.skipHole(at + int64(next.TotalSize)); ok {
			next, err = a.log.Record(at)
		}
	}
	if err != nil || !ok {
		return nil
	}
	older := !recmark.Of(&next).IsCopy() && next.StoreTimestamp < t.flushedMillis
	// With SYNC_FLUSH only flushed records get queue entries.
	flushed := t.clean || !t.exact && older || d.vouched && a.o.SyncFlush
	if flushed || d.unreadable || !a.looksTorn(d.Range) {
		return d
	}
	return nil
}

// lastInLog tells cheaply that no intact record can follow the bytes at p, as after a kill in the middle of a put.
func (a *Audit) lastInLog(p int64) bool {
	end, err := a.log.Files.DataEnd(p)
	return err == nil && end-p <= a.maxRecordBytes() && !a.dataFollows(a.log.Files.FileEnd(p)) &&
		(end-p <= record.MinBytes || !bytes.Contains(a.log.Peek(p+record.MinBytes, end-p-record.MinBytes), magicPrefix))
}

// dataFollows tells whether anything but zeros stands at p or behind it.
func (a *Audit) dataFollows(p int64) bool {
	for p, ok := a.skipHole(p); ok; p, ok = a.skipHole(a.log.Files.FileEnd(p)) {
		end, err := a.log.Files.DataEnd(p)
		if a.log.Err = cmp.Or(a.log.Err, err); end > p {
			return true
		}
	}
	return false
}

// looksTorn tells whether a sector of a range ends with a zero.
func (a *Audit) looksTorn(r base.Range) bool {
	start, end := a.log.Files.FileStart(r.From), a.log.Files.FileEnd(r.From)
	for sector := r.From - (r.From-start)%commitlog.SectorBytes; sector < r.To; sector += commitlog.SectorBytes {
		if a.log.Peek(min(sector+commitlog.SectorBytes, end)-1, 1)[0] == 0 {
			return true
		}
	}
	return false
}

// toEndOfLog is the limit of a walk that has a tail rule.
const toEndOfLog = math.MaxInt64
