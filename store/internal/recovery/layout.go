package recovery

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
)

// checkLayout refuses settings with which the files of the store cannot have been made.
func (in *Inspection) checkLayout() error {
	o := in.o
	if err := in.checkLogFiles(); err != nil {
		return err
	}
	var recorded checkpoint.FileSizes
	if in.Mark != nil {
		recorded = in.Mark.Sizes
	}
	for _, c := range []struct {
		dir, key             string
		want, recorded, unit int64
	}{
		{queuefile.DirName, "mappedFileSizeConsumeQueue", o.MappedFileSizeConsumeQueue, recorded.Queue, queue.RefBytes},
		{queuefile.BatchQueuesDirName, "mapperFileSizeBatchConsumeQueue", o.MappedFileSizeBatchConsumeQueue, recorded.BatchQueue,
			queue.EntryBytes},
		{queuefile.ExtDirName, "mappedFileSizeConsumeQueueExt", o.MappedFileSizeConsumeQueueExt, recorded.Ext, 1},
	} {
		if c.want == c.recorded || c.dir == queuefile.ExtDirName && !o.EnableConsumeQueueExt {
			continue // a file of another length is a damaged one, and is rebuilt
		}
		f, err := typicalQueueFile(o, c.dir)
		if err != nil {
			return err
		}
		if f.Size > 0 && f.Size != c.want && f.Size%c.unit == 0 {
			return wrongSize(f, c.key, c.want, ", or convert the queues with "+o.ToolCommand("rebuild -c FILE"))
		}
	}
	return in.checkQueueKinds()
}

func wrongSize(f mapped.FoundFile, key string, want int64, otherwise string) error {
	return &base.Refusal{Cause: &base.BadFileError{Path: f.Path, SizeBytes: f.Size,
		Reason: fmt.Sprintf("length is not the configured %d bytes", want)},
		Advice: fmt.Sprintf("Set %s=%d%s", key, f.Size, otherwise)}
}

// checkLogFiles lists the log. A file of the wrong length is damage if the setting is known to be right, from the
// checkpoint.Log or from the other files; it is resized then, unless that would remove data.
func (in *Inspection) checkLogFiles() (err error) {
	o, want := in.o, in.o.MappedFileSizeCommitLog
	if in.logFiles, err = mapped.ListOffsetFiles(o.FS, o.CommitLogDir); err != nil {
		return err
	}
	for n := len(in.logFiles); n > 0 && in.logFiles[n-1].Size == 0; n-- {
		in.logFiles = in.logFiles[:n-1] // a crash came before it got its length
	}
	settingIsRight := in.Mark == nil && o.Offline || in.Mark != nil && in.Mark.Sizes.Log == want ||
		slices.ContainsFunc(in.logFiles, func(f mapped.FoundFile) bool { return f.Size == want })
	verify := "; " + o.ToolCommand("verify") + " checks the store with the sizes that it has"
	for _, f := range in.logFiles {
		if f.Size == want || f.Size == 0 {
			continue
		}
		used, err := mapped.UsedBytes(o.FS, f)
		if err != nil {
			return err
		}
		if used > want || used > 0 && f.Size < want && !settingIsRight || f.From%want != 0 ||
			f.Size > want && !settingIsRight {
			return wrongSize(f, "mappedFileSizeCommitLog", want, verify)
		}
	}
	for _, f := range in.logFiles {
		if f.From%want != 0 {
			return &base.Refusal{Cause: &base.BadFileError{Path: f.Path, SizeBytes: f.Size,
				Reason: fmt.Sprintf("name is not a multiple of %d", want)},
				Advice: "Correct mappedFileSizeCommitLog or move the file away" + verify}
		}
	}
	return in.checkLogDirs()
}

// checkLogDirs refuses a log that has a hole or has lost its start while one of its directories is empty, as that of a
// volume that is not mounted is. Java deletes files without telling where the log starts.
func (in *Inspection) checkLogDirs() error {
	o, n := in.o, len(in.logFiles)
	if o.Offline || n == 0 || o.JoinedLogDirs == nil {
		return nil
	}
	start := in.logFiles[0].From
	text, _ := vfs.ReadFile(o.FS, path.Join(o.RootDir, mapped.LogStartFile)) // without it only holes are found
	if noted, err := strconv.ParseInt(string(text), 10, 64); err == nil && !in.Foreign {
		start = min(start, noted)
	}
	if in.logFiles[n-1].From-start == int64(n-1)*o.MappedFileSizeCommitLog {
		return nil
	}
	for _, dir := range o.JoinedLogDirs {
		if files, _ := mapped.ListOffsetFiles(o.FS, dir); len(files) == 0 {
			return &base.Refusal{Cause: fmt.Errorf("%w: commit log files are missing, and %s has none", base.ErrCorrupt, dir),
				Advice: "Mount its volume. To give up its messages, remove the directory from the settings"}
		}
	}
	return nil
}

// sampleQueues is how many queues are looked at for the length of their files.
const sampleQueues = 16

// typicalQueueFile is a file of the most common length below a directory of topics; its size is 0 without files.
func typicalQueueFile(o *base.Settings, dirName string) (mapped.FoundFile, error) {
	root := path.Join(o.RootDir, dirName)
	keys, err := queuefile.ListQueues(o.FS, root)
	var sample []mapped.FoundFile
	for i := 0; i < len(keys) && err == nil && (i < sampleQueues || len(sample) == 0); i++ {
		var files []mapped.FoundFile
		files, err = mapped.ListOffsetFiles(o.FS, keys[i].Dir(root))
		sample = append(sample, files...)
	}
	return typicalFile(sample), err
}

// typicalFile is a file of the most common length other than 0; of two such lengths, the larger.
func typicalFile(files []mapped.FoundFile) (typical mapped.FoundFile) {
	count := make(map[int64]int)
	for _, f := range files {
		if f.Size == 0 {
			continue
		}
		count[f.Size]++
		if cmp.Or(cmp.Compare(count[f.Size], count[typical.Size]), cmp.Compare(f.Size, typical.Size)) > 0 {
			typical = f
		}
	}
	return typical
}

// checkQueueKinds refuses queues of another kind than their topic, as Java does. Those of a deleted topic are left to
// queuetable.Table.loadQueue.
func (in *Inspection) checkQueueKinds() (err error) {
	checked := queue.Stream{}
	check := func(k base.QueueKey, kind base.QueueKind) {
		s := queue.Stream{QueueKey: k, Part: queue.PartOf(kind)}
		if s.Topic == checked.Topic && s.Part == checked.Part {
			return
		}
		want := in.o.QueueType(k.Topic)
		if _, deleted := in.Marks.Deleted[k.Topic]; !deleted && want != kind && want != base.UnknownKind {
			err = &base.Refusal{Cause: queue.KindError(in.queues.Location(s), k.Topic, want, kind),
				Advice: "Correct the topic's queue.type in config/topics.json, or run " + in.o.ToolCommand("rebuild")}
		}
		checked = s
	}
	if in.Marks.Complete && !in.Foreign {
		for k, mark := range in.Marks.All {
			check(k, mark.Kind())
		}
		if err == nil {
			return nil
		}
		checked, err = queue.Stream{}, nil // a rebuild may have removed those queues
	}
	for _, kind := range []base.QueueKind{base.SimpleKind, base.BatchKind} {
		keys, listErr := in.queues.List(queue.PartOf(kind))
		for _, k := range keys {
			check(k, kind)
		}
		err = cmp.Or(err, listErr)
	}
	return err
}
