package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Step is one item of the plan of a recovery: what was found and what is done about it.
type Step struct {
	Findings []Finding
	apply    func() error // nil if there is only something to report
}

// Plan turns an inspection into the steps that leave a log of intact, durable records with only zeros behind them. Each
// step can be repeated after a crash. end is where the log ends afterwards.
func (in *Inspection) Plan() (steps []Step, end int64, err error) {
	a, w := in.Audit, newLogWriter(in.o)
	defer a.log.Files.Close()
	steps = in.planStaleDatabase()
	for i, f := range in.logFiles {
		if i > 0 && a.files[i-1]+w.FileSize < f.From {
			hole := base.Range{From: a.files[i-1] + w.FileSize, To: f.From}
			in.noteLostEnds(hole)
			found := logFinding(&w.FileSet, LostMessages, hole, missingFile, "")
			if !a.beginsAnew(f.From) {
				if in.holes = append(in.holes, hole); in.o.Offline {
					found.Advice = "copy the missing files from a replica or a backup"
				}
			}
			steps = append(steps, Step{Findings: []Finding{found}})
		}
		if f.Size != w.FileSize {
			found := logFinding(&w.FileSet, WrongLength, base.Range{From: f.From, To: f.From + f.Size},
				fmt.Sprintf("it has %d bytes", f.Size),
				fmt.Sprintf("resize it to %d bytes; only zeros are added or removed", w.FileSize))
			steps = append(steps, Step{[]Finding{found}, func() error { return w.cut(f.From, min(f.Size, w.FileSize)) }})
		}
	}
	tail, err := in.planTail(w)
	if err != nil {
		return nil, 0, err
	}
	// The tail comes before the damage, because a spare file makes room for the copies.
	steps = slices.Concat(steps, in.planUnreadable(w), tail)
	if err := a.err(); err != nil {
		return nil, 0, err
	}
	for _, d := range a.damage {
		steps = append(steps, Step{damageFindings(&w.FileSet, d), func() error { return w.markLost(d) }})
	}
	if unconfirmed := (base.Range{From: a.tail.durable, To: a.end}); !in.Clean && len(a.files) > 0 {
		steps = append(steps, Step{apply: func() error { return w.writeAgain(unconfirmed) }})
	}
	if in.missingTo == 0 {
		return steps, a.end, nil
	}
	next := w.FileEnd(in.missingTo - 1)
	in.noteLostEnds(base.Range{From: a.end, To: next})
	found := logFinding(&w.FileSet, MissingLog, base.Range{From: min(a.end, w.FileStart(in.missingTo-1)), To: in.missingTo},
		"the end of the commit log is missing",
		fmt.Sprintf("give up its messages and go on at offset %d; queue offsets go on where they were", next))
	return append(steps, Step{[]Finding{found}, func() error { return w.beginAt(next) }}), next + record.MinBytes, nil
}

// beginsAnew reports whether logWriter.beginAt has made the file at from, so that what is missing before it was given up.
func (a *Audit) beginsAnew(from int64) bool {
	rec, err := a.log.Record(from)
	return err == nil && record.IsLoss(&rec) && int64(rec.TotalSize) == record.MinBytes
}

// noteLostEnds keeps the offsets of the messages in missing files from being given again.
func (in *Inspection) noteLostEnds(missing base.Range) {
	if in.Clean || missing.To <= in.From {
		return // their entries stay
	}
	for q := range in.Audit.queues.all {
		q.each(missing, func(i int64, e queue.Entry) {
			in.lostEnds[q.QueueKey] = checkpoint.QueueMark{MaxOffset: i + 1, MinPhy: -1, MaxPhy: e.End(), Batch: q.batch,
				Next: e.Next()}
		})
	}
}

const missingFile = "commit log file is missing"

// planTail removes what stands behind the end of the log, the last file first, so that a crash leaves no hole.
func (in *Inspection) planTail(w *logWriter) (steps []Step, err error) {
	a := in.Audit
	for _, from := range slices.Backward(a.files) {
		if from+w.FileSize <= a.end {
			break
		}
		tail := base.Range{From: max(from, a.end), To: max(from, a.end)}
		if from <= a.end && in.Clean && in.Mark != nil && mapped.LastNonZero(a.log.Peek(a.end, 2*vfs.PageSize)) == 0 {
			continue
		}
		if tail.To, err = a.log.Files.DataEnd(tail.From); err != nil {
			return nil, err
		}
		s := Step{apply: func() error { return w.removeTail(tail, from > a.end) }}
		if tail.Len() > 0 {
			s.Findings = []Finding{logFinding(&w.FileSet, TornTail, tail, cmp.Or(a.torn, commitlog.ErrNoRecord).Error(),
				"move these bytes, which were never confirmed as flushed, to "+DirName+"/")}
		} else if in.Clean && from <= a.end {
			continue
		}
		steps = append(steps, s)
	}
	return steps, a.err()
}
