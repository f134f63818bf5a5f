package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/index"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/queuekv"
)

// StoreLayout is what the files of a store say of its settings.
type StoreLayout struct {
	Sizes                         checkpoint.FileSizes // 0 where there is no such file
	Units, LightQueues, IndexFits bool
	// KeyValueQueues is as configured if the store has no queues.
	KeyValueQueues bool
}

// DetectLayout reads the layout of the store in o.RootDir.
func DetectLayout(o *base.Settings) (found StoreLayout, err error) {
	names, err := o.FS.List(o.RootDir)
	if err != nil {
		return found, fmt.Errorf("store: %w", err)
	}
	logFiles, err := mapped.ListOffsetFiles(o.FS, o.CommitLogDir)
	if err != nil {
		return found, err
	}
	if len(logFiles) == 0 && !slices.ContainsFunc(names, func(name string) bool {
		return name == checkpoint.StoreFile || name == queuefile.DirName || name == "commitlog"
	}) {
		return found, fmt.Errorf("store: %s is no store: it has no commitlog, consumequeue or checkpoint", o.RootDir)
	}
	sizes := checkpoint.FileSizes{Log: logFileSize(logFiles)}
	for dir, size := range map[string]*int64{queuefile.DirName: &sizes.Queue, queuefile.BatchQueuesDirName: &sizes.BatchQueue,
		queuefile.ExtDirName: &sizes.Ext} {
		f, err := typicalQueueFile(o, dir)
		if *size = f.Size; err != nil {
			return found, err
		}
	}
	found.Units = sizes.Ext > 0
	in := Inspection{o: o, Checkpoint: checkpoint.NewStore(o.FS, o.RootDir)}
	if err := in.readCheckpoints(); err != nil {
		return found, err
	}
	if in.Mark != nil {
		sizes = in.Mark.Sizes
	}
	topics, err := o.FS.List(queuefile.Dir(o, base.SimpleKind))
	for k := range in.Marks.All {
		topics = append(topics, k.Topic)
	}
	found.Sizes, found.LightQueues = sizes, slices.ContainsFunc(topics, codec.IsLMQ)
	files, filesErr := queuefile.Exists(o)
	database, databaseErr := queuekv.Exists(o)
	found.KeyValueQueues = !files && (database || len(in.RocksDB) > 0 || o.KeyValueQueues)
	var indexErr error
	found.IndexFits, indexErr = index.Fits(o)
	return found, cmp.Or(base.IgnoreNotExist(err), filesErr, databaseErr, indexErr)
}

// logFileSize is the most common length of the files, but no more than the distance between two names.
func logFileSize(files []mapped.FoundFile) int64 {
	size := typicalFile(files).Size
	for i := 1; i < len(files); i++ {
		size = min(size, files[i].From-files[i-1].From)
	}
	return size
}
