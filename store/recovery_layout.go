package store

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"skylark/internal/vfs"
)

// checkLayout refuses settings with which the files of the store cannot have been made.
func (in *inspection) checkLayout() error {
	o := in.o
	if err := in.checkRocksDB(); err != nil {
		return err
	}
	if err := in.checkLogFiles(); err != nil {
		return err
	}
	var recorded fileSizes
	if in.mark != nil {
		recorded = in.mark.sizes
	}
	for _, c := range []struct {
		dir, key             string
		want, recorded, unit int64
	}{
		{consumeQueueDirName, "mappedFileSizeConsumeQueue", o.MappedFileSizeConsumeQueue, recorded.queue, cqEntryBytes},
		{batchQueuesDirName, "mapperFileSizeBatchConsumeQueue", o.MappedFileSizeBatchConsumeQueue, recorded.batchQueue,
			batchEntryBytes},
		{extDirName, "mappedFileSizeConsumeQueueExt", o.MappedFileSizeConsumeQueueExt, recorded.ext, 1},
	} {
		if c.want == c.recorded || c.dir == extDirName && !o.EnableConsumeQueueExt {
			continue // a file of another length is a damaged one, and is rebuilt
		}
		f, err := typicalQueueFile(o, c.dir)
		if err != nil {
			return err
		}
		if f.size > 0 && f.size != c.want && f.size%c.unit == 0 {
			return wrongSize(f, c.key, c.want, ", or convert the queues with "+o.toolCommand("rebuild -c FILE"))
		}
	}
	return cmp.Or(in.checkQueueKind(simpleKind), in.checkQueueKind(batchKind))
}

func wrongSize(f foundFile, key string, want int64, otherwise string) error {
	return &refusal{&badFileError{f.path, f.size, fmt.Sprintf("length is not the configured %d bytes", want)},
		fmt.Sprintf("Set %s=%d%s", key, f.size, otherwise)}
}

// checkRocksDB refuses queues that this store would take for empty (storeType=defaultRocksDB).
func (in *inspection) checkRocksDB() error {
	name := path.Join(in.o.RootDir, consumeQueueDirName, "CURRENT")
	if info, err := in.o.FS.Stat(name); err != nil || info.IsDir() {
		return nil
	}
	return &refusal{fmt.Errorf("store: %s: the queues are kept in RocksDB, which is not supported", name),
		"Start the Java broker with storeType=default once, or move " + path.Dir(name) + " away and run " +
			in.o.toolCommand("rebuild")}
}

// checkLogFiles lists the log. A file of the wrong length is damage if the setting is known to be right, from the
// logCheckpoint or from the other files; it is resized then, unless that would remove data.
func (in *inspection) checkLogFiles() (err error) {
	o, want := in.o, in.o.MappedFileSizeCommitLog
	if in.logFiles, err = listOffsetFiles(o.FS, o.CommitLogDir); err != nil {
		return err
	}
	for n := len(in.logFiles); n > 0 && in.logFiles[n-1].size == 0; n-- {
		in.logFiles = in.logFiles[:n-1] // a crash came before it got its length
	}
	settingIsRight := in.mark == nil && o.offline || in.mark != nil && in.mark.sizes.log == want ||
		slices.ContainsFunc(in.logFiles, func(f foundFile) bool { return f.size == want })
	verify := "; " + o.toolCommand("verify") + " checks the store with the sizes that it has"
	for _, f := range in.logFiles {
		if f.size == want || f.size == 0 {
			continue
		}
		used, err := usedBytes(o.FS, f)
		if err != nil {
			return err
		}
		if used > want || used > 0 && f.size < want && !settingIsRight || f.from%want != 0 ||
			f.size > want && !settingIsRight {
			return wrongSize(f, "mappedFileSizeCommitLog", want, verify)
		}
	}
	for _, f := range in.logFiles {
		if f.from%want != 0 {
			return &refusal{&badFileError{f.path, f.size, fmt.Sprintf("name is not a multiple of %d", want)},
				"Correct mappedFileSizeCommitLog or move the file away" + verify}
		}
	}
	return nil
}

// usedBytes is the length of a file without its trailing zeros.
func usedBytes(fs vfs.FS, f foundFile) (int64, error) {
	file, err := fs.Open(f.path)
	if err != nil {
		return 0, fmt.Errorf("store: %w", err)
	}
	alone := fileSet{fileSize: f.size, open: file}
	defer alone.close()
	return alone.dataEnd(0)
}

// sampleQueues is how many queues are looked at for the length of their files.
const sampleQueues = 16

// typicalQueueFile is a file of the most common length below a directory of topics; its size is 0 without files.
func typicalQueueFile(o *settings, dirName string) (foundFile, error) {
	root := path.Join(o.RootDir, dirName)
	keys, err := listQueues(o.FS, root)
	var sample []foundFile
	for i := 0; i < len(keys) && err == nil && (i < sampleQueues || len(sample) == 0); i++ {
		var files []foundFile
		files, err = listOffsetFiles(o.FS, keys[i].dir(root))
		sample = append(sample, files...)
	}
	return typicalFile(sample), err
}

// typicalFile is a file of the most common length other than 0; of two such lengths, the larger.
func typicalFile(files []foundFile) (typical foundFile) {
	count := make(map[int64]int)
	for _, f := range files {
		if f.size == 0 {
			continue
		}
		count[f.size]++
		if cmp.Or(cmp.Compare(count[f.size], count[typical.size]), cmp.Compare(f.size, typical.size)) > 0 {
			typical = f
		}
	}
	return typical
}

// checkQueueKind refuses queues of another kind than their topic, as Java does. Those of a deleted topic are left to
// consumeQueueTable.loadQueue.
func (in *inspection) checkQueueKind(kind queueKind) error {
	o := in.o
	topics, err := o.FS.List(queuesDir(o, kind))
	if ignoreNotExist(err) != nil {
		return fmt.Errorf("store: %w", err)
	}
	for _, topic := range topics {
		want, dir := o.QueueType(topic), path.Join(queuesDir(o, kind), topic)
		if _, deleted := in.marks.deleted[topic]; deleted || want == kind || want == unknownKind {
			continue
		}
		if ids, err := listQueueIDs(o.FS, dir); err != nil || len(ids) > 0 {
			return cmp.Or[error](err, &refusal{queueKindError(dir, want, kind),
				"Correct the topic's queue.type in config/topics.json, or run " + o.toolCommand("rebuild")})
		}
	}
	return nil
}
