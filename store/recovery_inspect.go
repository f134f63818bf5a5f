package store

import (
	"fmt"
	"math"
	"path"
	"slices"
	"syscall"

	"skylark/internal/vfs"
)

// inspection is the first step of recovery: what the files of a store say, found without writing to any.
type inspection struct {
	o *settings

	clean      bool // the last run removed its `abort` file
	foreign    bool // Java's broker was the last one here
	checkpoint *storeCheckpoint
	marks      queueMarks
	mark       *logMark // nil if there is none, or another program has used the store since
	// ignored are the checkpoints that are damaged. Recovery reads more of the log instead.
	ignored []Finding

	// rebuild has every record dispatched, because the queues were removed.
	rebuild bool

	logFiles []foundFile
	// missingTo is where the log ended if its last files are gone, else 0.
	missingTo int64
	from      int64 // where the walk over the log began
	audit     *audit
	// lostEnds are the ends of the queues that have entries for missing files in the inspected part.
	lostEnds map[queueKey]queueMark
}

// refusal is the error for a store that must not be opened as it is. advice says how to go on.
type refusal struct {
	cause  error
	advice string
}

func (e *refusal) Error() string {
	return fmt.Sprintf("%v. Nothing was changed. %s", e.cause, e.advice)
}
func (e *refusal) Unwrap() error { return e.cause }

// inspectFiles reads the checkpoints and holds the directories against the settings.
func inspectFiles(o *settings) (*inspection, error) {
	in := &inspection{o: o, checkpoint: newStoreCheckpoint(o.FS, o.RootDir), lostEnds: make(map[queueKey]queueMark)}
	if err := in.readCheckpoints(); err != nil {
		return nil, err
	}
	if err := in.checkLayout(); err != nil {
		return nil, err
	}
	starts := make([]int64, len(in.logFiles))
	for i, f := range in.logFiles {
		starts[i] = f.from
	}
	in.audit = newAudit(o, starts, in.marks.deleted, o.CheckCRCOnRecover)
	in.audit.tail = &tailRule{durable: in.durable(), exact: in.mark != nil, clean: in.clean,
		flushedMillis: in.checkpoint.physicMsgTimestamp.Load()}
	defer in.audit.log.files.close()
	defer in.audit.probe.files.close()
	in.missingTo, in.from = in.findMissingEnd(), in.start()
	return in, in.audit.err()
}

func (in *inspection) readCheckpoints() error {
	fs, root := in.o.FS, in.o.RootDir
	aborted, err := newAbortFile(fs, root).exists()
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	in.clean = !aborted
	if in.foreign, err = usedByJava(fs, root); err != nil {
		return err
	}
	damaged, err := in.checkpoint.load(in.o.Clock.Millis())
	if in.ignore(checkpointFileName, damaged); err != nil {
		return err
	}
	in.marks, damaged, err = newQueueCheckpoint(fs, root).load()
	if in.ignore(queueCheckpointFileName, damaged); err != nil {
		return err
	}
	content, err := vfs.ReadFile(fs, path.Join(root, logCheckpointFileName))
	if err != nil {
		return ignoreNotExist(err)
	}
	switch mark := parseLogMark(content); {
	case mark == nil:
		in.ignore(logCheckpointFileName, ErrCorrupt)
	case in.foreign, in.clean && in.marks.present && int64(in.marks.logEnd) != max(mark.durable, 0):
		// The log has changed without it, or a slave has stopped inside a record.
	default:
		in.mark = mark
	}
	return nil
}

func (in *inspection) ignore(name string, damaged error) {
	if damaged != nil {
		in.ignored = append(in.ignored, Finding{Kind: DamagedCheckpoint, File: path.Join(in.o.RootDir, name),
			Detail: damaged.Error(), Repair: "write it anew"})
	}
}

// durable is tailRule.durable.
func (in *inspection) durable() int64 {
	switch {
	case in.mark != nil:
		return in.mark.durable
	case in.clean && !in.foreign:
		// Not marks.logEnd: a slave may have stopped inside a record.
		_, last := in.lastMarked()
		return max(last.maxPhy, 0)
	}
	return 0
}

// lastMarked is the queue whose mark reaches furthest into the log.
func (in *inspection) lastMarked() (key queueKey, last queueMark) {
	for k, m := range in.marks.queues {
		if m.maxPhy > last.maxPhy {
			key, last = k, m
		}
	}
	return key, last
}

// findMissingEnd is missingTo. Going on without those files would number messages again, and they are usually not lost
// but on a volume that is not mounted.
func (in *inspection) findMissingEnd() int64 {
	a, end := in.audit, in.durable()
	if end == logDropped {
		return 0
	}
	if len(in.logFiles) == 0 {
		for _, q := range a.queues.all() {
			end = max(end, min(q.end, 1), q.entry(q.seek(toEndOfLog)-1).phyOffset+min(q.end, 1))
		}
		return end
	}
	if at, ok := a.skipHole(end - 1); end <= a.files[0] || ok && (at < end || a.dataFollows(at)) {
		return 0
	}
	return end
}

// start is where the walk begins. After a clean stop that is the last record, so such a start reads one record whatever
// the size of the log. After a crash it is the start of the newest file before which log and queues were flushed.
func (in *inspection) start() int64 {
	a := in.audit
	if len(a.files) == 0 {
		return 0
	}
	from := in.lastFileFlushedBy(math.MaxInt64)
	key, last := in.lastMarked()
	switch {
	case in.clean && !in.foreign && last.maxPhy > 0:
		q := a.queues.get([]byte(key.topic), key.queueID)
		from = a.log.files.fileStart(max(min(last.maxPhy, in.durable())-1, 0))
		e := q.entry(last.maxOffset - 1)
		if _, ok := a.recordOf(q, e); ok && e.end() == last.maxPhy {
			from = e.phyOffset
		}
	case in.clean:
	case in.mark != nil && in.marks.present:
		from = a.log.files.fileStart(max(min(in.mark.durable, in.mark.dispatched), 0))
	case in.mark != nil:
		from = 0
	case in.o.MessageIndexEnable && in.o.MessageIndexSafe:
		from = in.lastFileFlushedBy(in.checkpoint.minTimestampIndex())
	default:
		from = in.lastFileFlushedBy(in.checkpoint.minTimestamp())
	}
	if i := slices.IndexFunc(in.logFiles, func(f foundFile) bool { return f.size < a.log.files.fileSize }); i >= 0 {
		from = min(from, a.files[i])
	}
	if _, ok := a.skipHole(from); !ok {
		from = a.files[len(a.files)-1]
	}
	return max(from, a.files[0])
}

// lastFileFlushedBy is the start of the newest file whose first record was stored by a time, as Java finds it.
func (in *inspection) lastFileFlushedBy(millis int64) int64 {
	a := in.audit
	for _, from := range slices.Backward(a.files[1:]) {
		if rec, err := a.log.record(from); err == nil && rec.StoreTimestamp != 0 && rec.StoreTimestamp <= millis {
			return from
		}
	}
	return a.files[0]
}

// walk finds the end of the log and the damage from an offset on.
func (in *inspection) walk(from int64) error {
	a := in.audit
	if len(a.files) == 0 {
		return nil
	}
	a.tail.durable = max(a.tail.durable, in.from) // what lies before is never looked at for an end
	return a.run(from, toEndOfLog)
}

// refuseLoss is the error for losses that only an operator can accept.
func (in *inspection) refuseLoss() error {
	o, files := in.o, in.audit.log.files
	repair := o.toolCommand("repair")
	switch {
	case in.missingTo > 0 && len(in.logFiles) == 0:
		return &refusal{fmt.Errorf("%w: the commit log %s is empty, but queues or checkpoints in %s refer to it", ErrCorrupt,
			o.CommitLogDir, o.RootDir), "Mount its volume or correct storePathCommitLog. To reset the store and give up " +
			"its messages, run " + repair}
	case in.missingTo > 0:
		return &refusal{fmt.Errorf("%w: the commit log was flushed up to offset %d, but %s is missing", ErrCorrupt,
			in.missingTo, files.path(in.missingTo-1)), "Put the file back. To give up its messages, run " + repair}
	case len(files.unreadable) > 0:
		at := files.unreadable[0].from
		return &refusal{fmt.Errorf("store: read %s at offset %d: %w", files.path(at), at, syscall.EIO),
			"Check the disk. To give up what it cannot read, run " + repair}
	}
	return nil
}

// queueRecovery is what the queues need to know.
func (in *inspection) queueRecovery(repairLog func(from, to int64) error) queueRecovery {
	return queueRecovery{clean: in.clean, foreign: in.foreign, rebuild: in.rebuild, inspected: PhyOffset(in.from),
		lostEnds: in.lostEnds, repairLog: repairLog}
}

// inspect is the part of Open that can refuse. It writes nothing.
func inspect(o *settings) (*inspection, error) {
	in, err := inspectFiles(o)
	if err != nil {
		return nil, err
	}
	if err := in.walk(in.from); err != nil {
		return nil, err
	}
	return in, in.refuseLoss()
}
