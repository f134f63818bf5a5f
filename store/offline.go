package store

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"sync"

	"skylark/codec"
)

// Report is what Verify found in a store.
type Report struct {
	// CleanStop tells that the last broker flushed everything. Otherwise the newest queue and index entries are not
	// checked, because the next start writes them again.
	CleanStop    bool      `json:"cleanStop"`
	MinPhyOffset PhyOffset `json:"minPhyOffset"`
	MaxPhyOffset PhyOffset `json:"maxPhyOffset"`
	Records      int64     `json:"records"`
	Queues       int       `json:"queues"`
	Findings     []Finding `json:"findings"`
}

// NeedsRepair tells whether Repair would change anything.
func (r *Report) NeedsRepair() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Repair != "" })
}

// Offline works on the files of a store that no broker uses, Java's included.
type Offline struct {
	// Options are those of the store's broker, or what DetectOptions makes of its files.
	Options Options
	// Progress, unless nil, is told often how many bytes of the log a stage has done.
	Progress func(stage string, done, total int64)
}

// ErrNotConfirmed is the answer of Repair when its plan was declined.
var ErrNotConfirmed = errors.New("store: the plan was not confirmed, nothing was changed")

// Verify checks every record, queue entry and index entry. It writes nothing.
func (t *Offline) Verify() (*Report, error) {
	s, err := t.lock(t.Options)
	if err != nil {
		return nil, err
	}
	_, report, err := t.inspect(s)
	return report, errors.Join(err, s.release())
}

// Dump calls visit with the records from an offset on, until it returns false; lost tells a tombstone. It returns the
// damage that it has passed. It writes nothing and takes no lock.
func (t *Offline) Dump(from PhyOffset, visit func(rec *codec.Record, lost bool) bool) (damage []Finding, err error) {
	o := t.Options
	o.offline = true
	o.EnsureDefaults()
	in, err := inspectFiles(&o)
	if err != nil {
		return nil, err
	}
	a, progress := in.audit, t.progress(in)
	a.visit = func(rec *codec.Record, _ *dispatchRecord) bool {
		progress()
		return rec.PhyOffset < from || visit(rec, isTombstone(rec))
	}
	if err := in.walk(a.log.files.fileStart(int64(from))); err != nil {
		return nil, err
	}
	for _, d := range a.damage {
		if d.to > int64(from) {
			damage = append(damage, a.log.files.damageFindings(d)...)
		}
	}
	return damage, nil
}

func (t *Offline) lock(o Options) (*MessageStore, error) {
	o.offline, o.ScrubBytesPerSecond = true, 0
	return lockStore(o)
}

// progress returns the function that a walk calls for each record.
func (t *Offline) progress(in *inspection) func() {
	a := in.audit
	if t.Progress == nil || len(a.files) == 0 {
		return func() {}
	}
	const step = 4 << 20
	first, end, next := a.files[0], a.tail.durable, int64(0)
	if end <= first {
		end = a.log.files.fileEnd(in.from)
	}
	return func() {
		if a.end >= next {
			t.Progress("reading the log", a.end-first, max(end, a.end)-first)
			next = a.end + step
		}
	}
}

// inspect is the inspection of a start, over the whole store.
func (t *Offline) inspect(s *MessageStore) (*inspection, *Report, error) {
	in, err := inspectFiles(&s.o)
	if err != nil {
		return nil, nil, err
	}
	a, progress := in.audit, t.progress(in)
	a.entriesTo = in.entriesTo()
	index, err := in.indexAudit()
	if err != nil {
		return nil, nil, err
	}
	defer index.close()
	a.visit = func(_ *codec.Record, d *dispatchRecord) bool {
		progress()
		index.check(d)
		return true
	}
	if err := in.walk(0); err != nil {
		return nil, nil, err
	}
	index.finish()
	report, err := in.report(index)
	return in, report, errors.Join(err, index.err, a.err())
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

// indexAudit makes the audit of the index files that a start would trust.
func (in *inspection) indexAudit() (*indexAudit, error) {
	o, x := in.o, &indexAudit{writer: new(sync.Mutex)}
	names, err := listIndexFiles(o)
	if err != nil || !o.MessageIndexEnable {
		return x, err
	}
	if !in.clean && len(names) > 0 {
		names = names[:len(names)-1]
	}
	for _, name := range names {
		f := newIndexFile(o, name)
		if err := f.load(); IsCorrupt(err) {
			x.fail(name, "%w", err)
		} else if err != nil {
			return x, err
		}
		x.files, x.to = append(x.files, f), PhyOffset(f.header.endPhyOffset)
	}
	if in.clean && in.marks.present && !in.foreign {
		x.to = in.marks.indexedTo
	}
	return x, nil
}

func listIndexFiles(o *Options) (paths []string, err error) {
	dir := path.Join(o.RootDir, indexDirName)
	names, err := o.FS.List(dir)
	for _, name := range names {
		if isNumberName(name, indexFileNameDigits) {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths, ignoreNotExist(err)
}

func (in *inspection) report(index *indexAudit) (*Report, error) {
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
		r.Findings = append(r.Findings, a.log.files.finding(LostMessages, l.offsetRange, "marked as lost", "").at(l.place))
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
	if index.cause != nil {
		r.Findings = append(r.Findings, Finding{Kind: DamagedIndex, Detail: index.cause.Error(),
			File: cmp.Or(index.damaged, path.Join(in.o.RootDir, indexDirName)), Repair: "rebuild it from the log"})
	}
	return r, err
}
