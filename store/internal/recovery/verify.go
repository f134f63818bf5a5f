package recovery

import (
	"cmp"
	"errors"
	"maps"
	"path"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/index"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// ProgressFunc is store.Offline.Progress.
type ProgressFunc func(stage string, done, total int64)

// progress returns the function that a walk calls for each record.
func (in *Inspection) progress(report ProgressFunc) func() {
	a := in.Audit
	if report == nil || len(a.files) == 0 {
		return func() {}
	}
	const step = 4 << 20
	first, end, next := a.files[0], a.tail.durable, int64(0)
	if end <= first {
		end = a.log.Files.FileEnd(in.From)
	}
	return func() {
		if a.end >= next {
			report("reading the log", a.end-first, max(end, a.end)-first)
			next = a.end + step
		}
	}
}

// InspectAll is the inspection of a start, over the whole store.
func InspectAll(o *base.Settings, queues queue.Backend, onProgress ProgressFunc) (*Inspection, *Report, error) {
	in, err := inspectFiles(o, queues)
	if err != nil {
		return nil, nil, err
	}
	a, progress := in.Audit, in.progress(onProgress)
	a.entriesTo = in.entriesTo()
	keys, err := index.AuditFiles(o, in.Clean)
	if err != nil {
		return nil, nil, err
	}
	defer keys.Close()
	if in.Clean && in.Marks.Present && !in.Foreign && o.Live().MessageIndexEnable {
		keys.To = in.Marks.IndexedTo
	}
	a.visit = func(_ *codec.Record, d *record.Dispatch) bool {
		progress()
		keys.Check(d)
		return true
	}
	if err := in.walk(0); err != nil {
		return nil, nil, err
	}
	keys.Finish()
	report, err := in.report(keys)
	return in, report, errors.Join(err, keys.Err, a.err())
}

// DumpLog is store.Offline.Dump.
func DumpLog(o *base.Settings, from codec.PhyOffset, onProgress ProgressFunc, visit func(rec *codec.Record, lost bool) bool,
) (damage []Finding, err error) {
	queues, err := ChooseBackend(o)
	if err != nil {
		return nil, err
	}
	defer queues.Close()
	in, err := inspectFiles(o, queues)
	if err != nil {
		return nil, err
	}
	a, progress := in.Audit, in.progress(onProgress)
	a.visit = func(rec *codec.Record, _ *record.Dispatch) bool {
		progress()
		return rec.PhyOffset < from || visit(rec, record.IsLoss(rec))
	}
	if err := in.walk(a.log.Files.FileStart(int64(from))); err != nil {
		return nil, err
	}
	for _, d := range a.damage {
		if d.To > int64(from) {
			damage = append(damage, damageFindings(a.log.Files, d)...)
		}
	}
	return damage, nil
}

// entriesTo is the offset below which the queues should be complete.
func (in *Inspection) entriesTo() int64 {
	switch {
	case len(in.RocksDB) > 0:
		return 0
	case in.Mark != nil:
		return in.Mark.Dispatched
	case !in.Clean:
		return in.From
	case in.o.ConfirmedOnly:
		return in.Checkpoint.Confirmed()
	}
	return toEndOfLog
}

func (in *Inspection) report(keys *index.Audit) (*Report, error) {
	a := in.Audit
	r := &Report{CleanStop: in.Clean, MaxPhyOffset: codec.PhyOffset(a.end), Records: a.records, Queues: len(a.queues.list()),
		Findings: append([]Finding{}, in.Ignored...)}
	if len(a.files) > 0 {
		r.MinPhyOffset = codec.PhyOffset(a.files[0])
	}
	steps, _, err := in.Plan()
	for _, s := range steps {
		r.Findings = append(r.Findings, s.Findings...)
	}
	for _, l := range a.lost {
		r.Findings = append(r.Findings, logFinding(a.log.Files, LostMessages, l.Range, "marked as lost", "").at(l.Place))
	}
	for _, dir := range in.RocksDB {
		r.Findings = append(r.Findings, Finding{Kind: DamagedQueue, File: dir,
			Detail: "the queues are in Java's RocksDB, which cannot be read", Repair: "rebuild them from the log"})
	}
	marks := maps.Collect(in.Marks.All)
	for _, q := range a.stale {
		f := Finding{Kind: DamagedQueue, File: in.queues.Location(q.stream),
			Detail: "entries are missing or differ from the log", Repair: "rebuild them from the log"}
		_, marked := marks[q.QueueKey]
		if q.end == 0 && r.Queues > 0 && (!marked || in.Foreign) {
			f.Kind, f.Detail, f.Repair = NoQueue, "the queue does not exist; unless its topic was deleted, run rebuild", ""
		}
		if q.audit.wrong > 0 {
			r.Findings = append(r.Findings, f.at(record.Place{QueueKey: q.QueueKey, Offset: q.audit.firstWrong,
				Count: q.audit.wrong}))
		}
	}
	if keys.Cause != nil {
		r.Findings = append(r.Findings, Finding{Kind: DamagedIndex, Detail: keys.Cause.Error(),
			File: cmp.Or(keys.Damaged, path.Join(in.o.RootDir, index.DirName)), Repair: "rebuild it from the log"})
	}
	return r, err
}
