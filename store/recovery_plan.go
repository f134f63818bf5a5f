package store

import (
	"cmp"
	"fmt"
	"slices"

	"skylark/internal/vfs"
)

// step is one item of the plan of a recovery: what was found and what is done about it.
type step struct {
	findings []Finding
	apply    func() error // nil if there is only something to report
}

// plan turns an inspection into the steps that leave a log of intact, durable records with only zeros behind them. Each
// step can be repeated after a crash. end is where the log ends afterwards.
func (in *inspection) plan() (steps []step, end int64, err error) {
	a, w := in.audit, newLogWriter(in.o)
	defer a.log.files.close()
	for i, f := range in.logFiles {
		if i > 0 && a.files[i-1]+w.fileSize < f.from {
			hole := offsetRange{a.files[i-1] + w.fileSize, f.from}
			in.noteLostEnds(hole)
			steps = append(steps, step{findings: []Finding{logFinding(&w.fileSet, LostMessages, hole, missingFile, "")}})
		}
		if f.size != w.fileSize {
			found := logFinding(&w.fileSet, WrongLength, offsetRange{f.from, f.from + f.size}, fmt.Sprintf("it has %d bytes", f.size),
				fmt.Sprintf("resize it to %d bytes; only zeros are added or removed", w.fileSize))
			steps = append(steps, step{[]Finding{found}, func() error { return w.cut(f.from, min(f.size, w.fileSize)) }})
		}
	}
	tail, err := in.planTail(w)
	if err != nil {
		return nil, 0, err
	}
	steps = append(steps, tail...) // first, because a spare file makes room for the copies
	for _, d := range a.damage {
		steps = append(steps, step{damageFindings(&w.fileSet, d), func() error { return w.markLost(d) }})
	}
	if unconfirmed := (offsetRange{a.tail.durable, a.end}); !in.clean && len(a.files) > 0 {
		steps = append(steps, step{apply: func() error { return w.writeAgain(unconfirmed) }})
	}
	if in.missingTo == 0 {
		return steps, a.end, nil
	}
	next := w.fileEnd(in.missingTo - 1)
	in.noteLostEnds(offsetRange{a.end, next})
	found := logFinding(&w.fileSet, MissingLog, offsetRange{min(a.end, w.fileStart(in.missingTo-1)), in.missingTo},
		"the end of the commit log is missing",
		fmt.Sprintf("give up its messages and go on at offset %d; queue offsets go on where they were", next))
	return append(steps, step{[]Finding{found}, func() error { return w.beginAt(next) }}), next + minStoredBytes, nil
}

// noteLostEnds keeps the offsets of the messages in missing files from being given again.
func (in *inspection) noteLostEnds(missing offsetRange) {
	if in.clean || missing.to <= in.from {
		return // their entries stay
	}
	for _, q := range in.audit.queues.all() {
		q.each(missing, func(i int64, e batchEntry) {
			in.lostEnds[q.queueKey] = queueMark{maxOffset: i + 1, minPhy: -1, maxPhy: e.end(), batch: q.batch, next: e.next()}
		})
	}
}

const missingFile = "commit log file is missing"

// planTail removes what stands behind the end of the log, the last file first, so that a crash leaves no hole.
func (in *inspection) planTail(w *logWriter) (steps []step, err error) {
	a := in.audit
	for _, from := range slices.Backward(a.files) {
		if from+w.fileSize <= a.end {
			break
		}
		tail := offsetRange{max(from, a.end), max(from, a.end)}
		if from <= a.end && in.clean && in.mark != nil && lastNonZero(a.log.peek(a.end, 2*vfs.PageSize)) == 0 {
			continue
		}
		if tail.to, err = a.log.files.dataEnd(tail.from); err != nil {
			return nil, err
		}
		s := step{apply: func() error { return w.removeTail(tail, from > a.end) }}
		if tail.len() > 0 {
			s.findings = []Finding{logFinding(&w.fileSet, TornTail, tail, cmp.Or(a.torn, errNoRecord).Error(),
				"move these bytes, which were never confirmed as flushed, to "+recoveryDirName+"/")}
		} else if in.clean && from <= a.end {
			continue
		}
		steps = append(steps, s)
	}
	return steps, a.err()
}
