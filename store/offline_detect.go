package store

import (
	"cmp"
	"fmt"
	"slices"

	"skylark/codec"
)

// storeLayout is what the files of a store say of its settings.
type storeLayout struct {
	sizes                         fileSizes // 0 where there is no such file
	units, lightQueues, indexFits bool
}

// detectLayout reads the layout of the store in o.RootDir.
func detectLayout(o *settings) (found storeLayout, err error) {
	names, err := o.FS.List(o.RootDir)
	if err != nil {
		return found, fmt.Errorf("store: %w", err)
	}
	logFiles, err := listOffsetFiles(o.FS, o.CommitLogDir)
	if err != nil {
		return found, err
	}
	if len(logFiles) == 0 && !slices.ContainsFunc(names, func(name string) bool {
		return name == checkpointFileName || name == consumeQueueDirName || name == "commitlog"
	}) {
		return found, fmt.Errorf("store: %s is no store: it has no commitlog, consumequeue or checkpoint", o.RootDir)
	}
	sizes := fileSizes{log: logFileSize(logFiles)}
	for dir, size := range map[string]*int64{consumeQueueDirName: &sizes.queue, batchQueuesDirName: &sizes.batchQueue,
		extDirName: &sizes.ext} {
		f, err := typicalQueueFile(o, dir)
		if *size = f.size; err != nil {
			return found, err
		}
	}
	found.units = sizes.ext > 0
	in := inspection{o: o, checkpoint: newStoreCheckpoint(o.FS, o.RootDir)}
	if err := in.readCheckpoints(); err != nil {
		return found, err
	}
	if in.mark != nil {
		sizes = in.mark.sizes
	}
	topics, err := o.FS.List(queuesDir(o, simpleKind))
	for k := range in.marks.queues {
		topics = append(topics, k.topic)
	}
	found.sizes, found.lightQueues = sizes, slices.ContainsFunc(topics, codec.IsLMQ)
	var indexErr error
	found.indexFits, indexErr = indexFits(o)
	return found, cmp.Or(ignoreNotExist(err), indexErr)
}

// logFileSize is the most common length of the files, but no more than the distance between two names.
func logFileSize(files []foundFile) int64 {
	size := typicalFile(files).size
	for i := 1; i < len(files); i++ {
		size = min(size, files[i].from-files[i-1].from)
	}
	return size
}
