package recovery

import (
	"fmt"
	"math"
	"path"
	"slices"
	"syscall"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// Inspection is the first step of recovery: what the files of a store say, found without writing to any.
type Inspection struct {
	o      *base.Settings
	queues queue.Backend

	Clean      bool // the last run removed its `abort` file
	Foreign    bool // Java's broker was the last one here
	Checkpoint *checkpoint.Store
	Marks      checkpoint.QueueMarks
	Mark       *checkpoint.LogMark // nil if there is none, or another program has used the store since
	// Ignored are the checkpoints that are damaged. Recovery reads more of the log instead.
	Ignored []Finding

	// Rebuild has every record dispatched, because the queues were removed.
	Rebuild bool
	// RocksDB are the directories in which Java keeps queues that cannot be read. The whole log is dispatched then.
	RocksDB []string

	// lastMarked is the queue whose mark reaches furthest into the log.
	lastMarked base.QueueKey
	lastMark   checkpoint.QueueMark

	logFiles []mapped.FoundFile
	// missingTo is where the log ended if its last files are gone, else 0.
	missingTo int64
	// holes are the missing files before that which nobody has given up. Plan finds them.
	holes []base.Range
	From  int64 // where the walk over the log began
	Audit *Audit
	// lostEnds are the ends of the queues that have entries for missing files in the inspected part.
	lostEnds map[base.QueueKey]checkpoint.QueueMark
}

// inspectFiles reads the checkpoints and holds the directories against the settings.
func inspectFiles(o *base.Settings, queues queue.Backend) (*Inspection, error) {
	in := &Inspection{o: o, queues: queues, Checkpoint: checkpoint.NewStore(o.FS, o.RootDir),
		lostEnds: make(map[base.QueueKey]checkpoint.QueueMark)}
	if err := in.readCheckpoints(); err != nil {
		return nil, err
	}
	if err := in.checkLayout(); err != nil {
		return nil, err
	}
	starts := make([]int64, len(in.logFiles))
	for i, f := range in.logFiles {
		starts[i] = f.From
	}
	in.Audit = newAudit(o, starts, queues, in.Marks.Deleted)
	in.Audit.tail = &tailRule{durable: in.durable(), exact: in.Mark != nil, clean: in.Clean,
		flushedMillis: in.Checkpoint.LogTime()}
	defer in.Audit.log.Files.Close()
	defer in.Audit.probe.Files.Close()
	in.missingTo, in.From = in.findMissingEnd(), in.start()
	return in, in.Audit.err()
}

func (in *Inspection) readCheckpoints() error {
	fs, root := in.o.FS, in.o.RootDir
	aborted, err := checkpoint.NewAbortFile(fs, root).Exists()
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	in.Clean = !aborted
	if in.Foreign, err = checkpoint.UsedByJava(fs, root); err != nil {
		return err
	}
	damaged, err := in.Checkpoint.Load(in.o.Clock.Millis())
	if in.ignore(checkpoint.StoreFile, damaged); err != nil {
		return err
	}
	in.Marks, damaged, err = checkpoint.NewQueues(fs, root).Load()
	if in.ignore(checkpoint.QueuesFile, damaged); err != nil {
		return err
	}
	in.findRocksDB()
	in.findLastMarked()
	content, err := vfs.ReadFile(fs, path.Join(root, checkpoint.LogFile))
	if err != nil {
		return base.IgnoreNotExist(err)
	}
	switch mark := checkpoint.ParseLogMark(content); {
	case mark == nil:
		in.ignore(checkpoint.LogFile, base.ErrCorrupt)
	case in.Foreign, in.Clean && in.Marks.Present && int64(in.Marks.LogEnd) != max(mark.Durable, 0):
		// The log has changed without it, or a slave has stopped inside a record.
	default:
		in.Mark = mark
	}
	return nil
}

func (in *Inspection) ignore(name string, damaged error) {
	if damaged != nil {
		in.Ignored = append(in.Ignored, Finding{Kind: DamagedCheckpoint, File: path.Join(in.o.RootDir, name),
			Detail: damaged.Error(), Repair: "write it anew"})
	}
}

// durable is tailRule.durable.
func (in *Inspection) durable() int64 {
	switch {
	case in.Mark != nil:
		return in.Mark.Durable
	case in.Clean && !in.Foreign:
		// Not marks.LogEnd: a slave may have stopped inside a record.
		return in.lastMark.MaxPhy
	}
	return 0
}

func (in *Inspection) findLastMarked() {
	for k, m := range in.Marks.All {
		if m.MaxPhy > in.lastMark.MaxPhy {
			in.lastMarked, in.lastMark = k, m
		}
	}
}

// findMissingEnd is missingTo. Going on without those files would number messages again, and they are usually not lost
// but on a volume that is not mounted.
func (in *Inspection) findMissingEnd() int64 {
	a, end := in.Audit, in.durable()
	if end == checkpoint.LogDropped {
		return 0
	}
	if len(in.logFiles) == 0 {
		for q := range a.queues.all {
			end = max(end, min(q.end, 1), q.entry(q.seek(toEndOfLog)-1).PhyOffset+min(q.end, 1))
		}
		return end
	}
	if at, ok := a.skipHole(end - 1); end <= a.files[0] || ok && (at < end || a.dataFollows(at)) {
		return 0
	}
	return end
}

// start is where the walk begins. After a clean stop that is the last record, so such a start reads one record whatever
// the size of the log. After a crash it is the start of the newest file before which log and queues were flushed; with
// many queues, where each record costs more, the very offset.
func (in *Inspection) start() int64 {
	a := in.Audit
	if len(a.files) == 0 {
		return 0
	}
	from := in.lastFileFlushedBy(math.MaxInt64)
	key, last := in.lastMarked, in.lastMark
	switch {
	case len(in.RocksDB) > 0:
		from = 0
	case in.Clean && !in.Foreign && last.MaxPhy > 0:
		q := a.queues.get([]byte(key.Topic), key.QueueID)
		from = a.log.Files.FileStart(max(min(last.MaxPhy, in.durable())-1, 0))
		e := q.entry(last.MaxOffset - 1)
		if _, ok := a.recordOf(q, e); ok && e.End() == last.MaxPhy {
			from = e.PhyOffset
		}
	case in.Clean:
	case in.Mark != nil && in.Marks.Present:
		if from = max(min(in.Mark.Durable, in.Mark.Dispatched), 0); !in.Marks.Complete {
			from = a.log.Files.FileStart(from)
		}
	case in.Mark != nil:
		from = 0
	case in.o.Live().MessageIndexEnable && in.o.MessageIndexSafe:
		from = in.lastFileFlushedBy(in.Checkpoint.MinTimestampIndex())
	default:
		from = in.lastFileFlushedBy(in.Checkpoint.MinTimestamp())
	}
	if i := slices.IndexFunc(in.logFiles, func(f mapped.FoundFile) bool { return f.Size < a.log.Files.FileSize }); i >= 0 {
		from = min(from, a.files[i])
	}
	if _, ok := a.skipHole(from); !ok {
		from = a.files[len(a.files)-1]
	}
	return max(from, a.files[0])
}

// lastFileFlushedBy is the start of the newest file whose first record was stored by a time, as Java finds it.
func (in *Inspection) lastFileFlushedBy(millis int64) int64 {
	a := in.Audit
	for _, from := range slices.Backward(a.files[1:]) {
		rec, err := a.log.Record(from)
		if recmark.Of(&rec).IsCopy() { // a copy may have come at any time
			rec.StoreTimestamp = math.MaxInt64
		}
		if err == nil && rec.StoreTimestamp != 0 && rec.StoreTimestamp <= millis {
			return from
		}
	}
	return a.files[0]
}

// walk finds the end of the log and the damage from an offset on.
func (in *Inspection) walk(from int64) error {
	a := in.Audit
	if len(a.files) == 0 {
		return nil
	}
	a.tail.durable = max(a.tail.durable, in.From) // what lies before is never looked at for an end
	switch {
	case a.visit != nil:
		return a.run(from, toEndOfLog)
	case in.Mark == nil || in.Clean: // the marks may be outdated, or are not worth indexing
		return a.runAtStart(from, toEndOfLog, &checkpoint.QueueMarks{})
	}
	return a.runAtStart(from, toEndOfLog, &in.Marks)
}

// refuseLoss is the error for losses that only an operator can accept.
func (in *Inspection) refuseLoss() error {
	o, files := in.o, in.Audit.log.Files
	repair := o.ToolCommand("repair")
	switch {
	case in.missingTo > 0 && len(in.logFiles) == 0:
		// The tool gives a whole log up only if it is named.
		repair = fmt.Sprintf("`skylark store repair --commitlog %s %s`", o.CommitLogDir, o.RootDir)
		return &base.Refusal{Cause: fmt.Errorf("%w: the commit log %s is empty, but queues or checkpoints in %s refer to it",
			base.ErrCorrupt,
			o.CommitLogDir, o.RootDir), Advice: "Mount its volume or correct storePathCommitLog. To reset the store and give up " +
			"its messages, run " + repair}
	case in.missingTo > 0:
		return &base.Refusal{Cause: fmt.Errorf("%w: the commit log was flushed up to offset %d, but %s is missing",
			base.ErrCorrupt,
			in.missingTo, files.Path(in.missingTo-1)), Advice: "Put the file back. To give up its messages, run " + repair}
	case len(files.Unreadable) > 0:
		at := files.Unreadable[0].From
		return &base.Refusal{Cause: fmt.Errorf("store: read %s at offset %d: %w", files.Path(at), at, syscall.EIO),
			Advice: "Check the disk. To give up what it cannot read, run " + repair}
	}
	return nil
}

// QueueRecovery is what the queues need to know.
func (in *Inspection) QueueRecovery(r *Repairer) queue.Recovery {
	return queue.Recovery{Marks: in.Marks, Clean: in.Clean && len(in.RocksDB) == 0, Foreign: in.Foreign, Rebuild: in.Rebuild,
		Inspected: codec.PhyOffset(in.From), LostEnds: in.lostEnds, RepairLog: r.RepairLog, LostBefore: r.LostBefore}
}

// Inspect is the part of Open that can refuse. It writes nothing.
func Inspect(o *base.Settings, queues queue.Backend) (*Inspection, error) {
	in, err := inspectFiles(o, queues)
	if err != nil {
		return nil, err
	}
	if err := in.walk(in.From); err != nil {
		return nil, err
	}
	return in, in.refuseLoss()
}
