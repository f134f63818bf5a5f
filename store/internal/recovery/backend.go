package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"

	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/queuekv"
)

// ChooseBackend returns the backend that has the store's queues, or the configured one if there are none. Only a rebuild
// converts them. Files beside a database are the newer ones: another broker has made them.
func ChooseBackend(o *base.Settings) (queue.Backend, error) {
	files, filesErr := queuefile.Exists(o)
	database, err := queuekv.Exists(o)
	switch err = cmp.Or(filesErr, err); {
	case err != nil:
		return nil, err
	case files && o.KeyValueQueues:
		o.Log.Warn("storeType=defaultRocksDB is not in effect, because the queues are in files; to convert them, stop the " +
			"broker and run " + o.ToolCommand("rebuild --store-type defaultRocksDB"))
	case !files && database && !o.KeyValueQueues && !o.Offline:
		return nil, &base.Refusal{
			Cause:  fmt.Errorf("store: %s: the queues are in a key-value store", path.Join(o.RootDir, queuekv.DirName)),
			Advice: "Set storeType=defaultRocksDB, or convert them to files with " + o.ToolCommand("rebuild --store-type default")}
	case !files && (database || o.KeyValueQueues):
		return queuekv.New(o), nil
	}
	return queuefile.New(o), nil
}

// RemoveQueues removes those of both backends, neither of which may be open.
func RemoveQueues(o *base.Settings) error {
	return errors.Join(queuekv.New(o).RemoveAll(), queuefile.New(o).RemoveAll())
}

// planStaleDatabase removes a database that files have replaced.
func (in *Inspection) planStaleDatabase() []Step {
	if _, files := in.queues.(*queuefile.Files); !files {
		return nil
	}
	return []Step{{apply: queuekv.New(in.o).RemoveAll}}
}

// rocksDBMarker is a file that every RocksDB has.
const rocksDBMarker = "CURRENT"

// findRocksDB sets RocksDB. Java keeps it in the directory of the queue files, or in one of its own, which is merely
// left over if Skylark was here since.
func (in *Inspection) findRocksDB() {
	for _, name := range []string{queuefile.DirName, "consumequeue_rocksdb"} {
		dir := path.Join(in.o.RootDir, name)
		info, err := in.o.FS.Stat(path.Join(dir, rocksDBMarker))
		if err == nil && !info.IsDir() && (name == queuefile.DirName || in.Foreign || !in.Marks.Present) {
			in.RocksDB = append(in.RocksDB, dir)
		}
	}
}

// RetireRocksDB moves Java's database into a subdirectory, once the queues that replace it are durable. Java would
// otherwise go on with its outdated entries. The marker goes last, so that a crash leads back here.
func (in *Inspection) RetireRocksDB() error {
	fs := in.o.FS
	for _, dir := range in.RocksDB {
		aside := path.Join(dir, fmt.Sprintf("rocksdb.retired-%d", in.o.Clock.Millis()))
		names, err := fs.List(dir)
		if err = errors.Join(err, fs.MkdirAll(aside)); err != nil {
			return fmt.Errorf("store: %w", err)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !rocksDBFile.MatchString(name) })
		for _, name := range append(names, rocksDBMarker) {
			if info, err := fs.Stat(path.Join(dir, name)); err == nil && info.IsDir() {
				continue // a topic
			}
			if err := fs.Rename(path.Join(dir, name), path.Join(aside, name)); err != nil {
				return fmt.Errorf("store: %w", err)
			}
		}
		in.o.Log.Warn("Java's RocksDB queues were rebuilt from the commit log; the old files can be removed", "dir", aside)
		if err := mapped.SyncDirs(fs, aside, dir); err != nil {
			return err
		}
	}
	return nil
}

var rocksDBFile = regexp.MustCompile(`^(\d+\.(sst|log|blob)|(MANIFEST|OPTIONS)-\d+|IDENTITY|LOCK|LOG(\.old\.\d+)?)$`)
