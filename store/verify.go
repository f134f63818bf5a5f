package store

import (
	"cmp"
	"errors"
	"path"

	"skylark/codec"
)

// progressFunc is store.Offline.Progress.
type progressFunc func(stage string, done, total int64)

// progress returns the function that a walk calls for each record.
func (in *inspection) progress(report progressFunc) func() {
	a := in.audit
	if report == nil || len(a.files) == 0 {
		return func() {}
	}
	const step = 4 << 20
	first, end, next := a.files[0], a.tail.durable, int64(0)
	if end <= first {
		end = a.log.files.fileEnd(in.from)
	}
	return func() {
		if a.end >= next {
			report("reading the log", a.end-first, max(end, a.end)-first)
			next = a.end + step
		}
	}
}

// inspectAll is the inspection of a start, over the whole store.
func inspectAll(o *settings, onProgress progressFunc) (*inspection, *Report, error) {
	in, err := inspectFiles(o)
	if err != nil {
		return nil, nil, err
	}
	a, progress := in.audit, in.progress(onProgress)
	a.entriesTo = in.entriesTo()
	keys, err := auditIndexFiles(o, in.clean)
	if err != nil {
		return nil, nil, err
	}
	defer keys.close()
	if in.clean && in.marks.present && !in.foreign && o.MessageIndexEnable {
		keys.to = in.marks.indexedTo
	}
	a.visit = func(_ *codec.Record, d *dispatchRecord) bool {
		progress()
		keys.check(d)
		return true
	}
	if err := in.walk(0); err != nil {
		return nil, nil, err
	}
	keys.finish()
	report, err := in.report(keys)
	return in, report, errors.Join(err, keys.err, a.err())
}

// dumpLog is store.Offline.Dump.
func dumpLog(o *settings, from PhyOffset, onProgress progressFunc, visit func(rec *codec.Record, lost bool) bool,
) (damage []Finding, err error) {
	in, err := inspectFiles(o)
	if err != nil {
		return nil, err
	}
	a, progress := in.audit, in.progress(onProgress)
	a.visit = func(rec *codec.Record, _ *dispatchRecord) bool {
		progress()
		return rec.PhyOffset < from || visit(rec, isTombstone(rec))
	}
	if err := in.walk(a.log.files.fileStart(int64(from))); err != nil {
		return nil, err
	}
	for _, d := range a.damage {
		if d.to > int64(from) {
			damage = append(damage, damageFindings(a.log.files, d)...)
		}
	}
	return damage, nil
}

// entriesTo is the offset below which the queues should be complete.
func (in *inspection) entriesTo() int64 {
	switch {
	case in.mark != nil:
		return in.mark.dispatched
	case !in.clean:
		return in.from
	case in.o.ConfirmedOnly:
		return in.checkpoint.confirmPhyOffset.Load()
	}
	return toEndOfLog
}

func (in *inspection) report(keys *indexAudit) (*Report, error) {
	a := in.audit
	r := &Report{CleanStop: in.clean, MaxPhyOffset: PhyOffset(a.end), Records: a.records, Queues: len(a.queues.all()),
		Findings: append([]Finding{}, in.ignored...)}
	if len(a.files) > 0 {
		r.MinPhyOffset = PhyOffset(a.files[0])
	}
	steps, _, err := in.plan()
	for _, s := range steps {
		r.Findings = append(r.Findings, s.findings...)
	}
	for _, l := range a.lost {
		r.Findings = append(r.Findings, logFinding(a.log.files, LostMessages, l.offsetRange, "marked as lost", "").at(l.place))
	}
	for _, q := range a.stale {
		f := Finding{Kind: DamagedQueue, File: q.files.dir, Detail: "entries are missing or differ from the log",
			Repair: "rebuild them from the log"}
		_, marked := in.marks.queues[q.queueKey]
		if q.end == 0 && r.Queues > 0 && (!marked || in.foreign) {
			f.Kind, f.Detail, f.Repair = NoQueue, "the queue does not exist; unless its topic was deleted, run rebuild", ""
		}
		if q.audit.wrong > 0 {
			r.Findings = append(r.Findings, f.at(queuePlace{q.queueKey, q.audit.firstWrong, q.audit.wrong}))
		}
	}
	if keys.cause != nil {
		r.Findings = append(r.Findings, Finding{Kind: DamagedIndex, Detail: keys.cause.Error(),
			File: cmp.Or(keys.damaged, path.Join(in.o.RootDir, indexDirName)), Repair: "rebuild it from the log"})
	}
	return r, err
}
