package store

import (
	"cmp"
	"fmt"
	"slices"

	"skylark/codec"
)

// DetectOptions returns o with the file sizes and the kinds of queues that the store in o.RootDir has. The shape of the
// index cannot be read from its files, so MessageIndexEnable is switched off if they do not fit o.
func DetectOptions(o Options) (Options, error) {
	o.EnsureDefaults()
	names, err := o.FS.List(o.RootDir)
	if err != nil {
		return o, fmt.Errorf("store: %w", err)
	}
	logFiles, err := listOffsetFiles(o.FS, o.CommitLogDir)
	if err != nil {
		return o, err
	}
	if len(logFiles) == 0 && !slices.ContainsFunc(names, func(name string) bool {
		return name == checkpointFileName || name == consumeQueueDirName || name == "commitlog"
	}) {
		return o, fmt.Errorf("store: %s is no store: it has no commitlog, consumequeue or checkpoint", o.RootDir)
	}
	sizes := fileSizes{log: logFileSize(logFiles)}
	for dir, size := range map[string]*int64{consumeQueueDirName: &sizes.queue, batchQueuesDirName: &sizes.batchQueue,
		extDirName: &sizes.ext} {
		f, err := typicalQueueFile(&o, dir)
		if *size = f.size; err != nil {
			return o, err
		}
	}
	o.EnableConsumeQueueExt = o.EnableConsumeQueueExt || sizes.ext > 0
	in := inspection{o: &o, checkpoint: newStoreCheckpoint(o.FS, o.RootDir)}
	if err := in.readCheckpoints(); err != nil {
		return o, err
	}
	if in.mark != nil {
		sizes = in.mark.sizes
	}
	o.MappedFileSizeCommitLog = cmp.Or(sizes.log, o.MappedFileSizeCommitLog)
	o.MappedFileSizeConsumeQueue = cmp.Or(sizes.queue, o.MappedFileSizeConsumeQueue)
	o.MappedFileSizeBatchConsumeQueue = cmp.Or(sizes.batchQueue, o.MappedFileSizeBatchConsumeQueue)
	o.MappedFileSizeConsumeQueueExt = cmp.Or(sizes.ext, o.MappedFileSizeConsumeQueueExt)
	topics, err := o.FS.List(queuesDir(&o, SimpleCQ))
	for k := range in.marks.queues {
		topics = append(topics, k.topic)
	}
	if slices.ContainsFunc(topics, codec.IsLMQ) {
		o.EnableLmq, o.EnableMultiDispatch = true, true
	}
	indexFiles, indexErr := listIndexFiles(&o)
	fits := func(name string) bool { return newIndexFile(&o, name).load() == nil }
	o.MessageIndexEnable = o.MessageIndexEnable && (len(indexFiles) == 0 || slices.ContainsFunc(indexFiles, fits))
	return o, cmp.Or(ignoreNotExist(err), indexErr)
}

// logFileSize is the most common length of the files, but no more than the distance between two names.
func logFileSize(files []foundFile) int64 {
	size := typicalFile(files).size
	for i := 1; i < len(files); i++ {
		size = min(size, files[i].from-files[i-1].from)
	}
	return size
}
