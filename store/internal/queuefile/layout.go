package queuefile

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"path"
	"strconv"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// The directories below the store's.
const (
	DirName            = "consumequeue"
	BatchQueuesDirName = "batchconsumequeue"
	ExtDirName         = "consumequeue_ext"
	// trashDirName takes the directories of deleted topics until their files are gone.
	trashDirName = "consumequeue_deleted"
)

var dirNames = [...]string{queue.Entries: DirName, queue.BatchEntries: BatchQueuesDirName, queue.Units: ExtDirName}

// Exists tells whether a store has queues in files.
func Exists(o *base.Settings) (bool, error) {
	for _, root := range []string{Dir(o, base.SimpleKind), Dir(o, base.BatchKind)} {
		topics, err := o.FS.List(root)
		if base.IgnoreNotExist(err) != nil {
			return false, fmt.Errorf("store: %w", err)
		}
		for _, topic := range topics {
			if ids, err := ListQueueIDs(o.FS, path.Join(root, topic)); err != nil || len(ids) > 0 {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// Dir is the directory of the queues of a kind.
func Dir(o *base.Settings, kind base.QueueKind) string {
	if kind == base.BatchKind {
		return path.Join(o.RootDir, BatchQueuesDirName)
	}
	return path.Join(o.RootDir, DirName)
}

// ListQueueIDs returns the queues in the directory of a topic. What is no such directory has none.
func ListQueueIDs(fs vfs.FS, dir string) ([]int32, error) {
	names, err := fs.List(dir)
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, iofs.ErrPermission) && path.Base(dir) == "lost+found" {
		return nil, nil
	}
	if base.IgnoreNotExist(err) != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	var ids []int32
	for _, name := range names {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil || strconv.Itoa(int(id)) != name {
			continue
		}
		info, err := fs.Stat(path.Join(dir, name))
		if base.IgnoreNotExist(err) != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		if err == nil && info.IsDir() {
			ids = append(ids, int32(id))
		}
	}
	return ids, nil
}

// ListQueues returns the queues below a directory of topics.
func ListQueues(fs vfs.FS, dir string) ([]base.QueueKey, error) {
	topics, err := fs.List(dir)
	if base.IgnoreNotExist(err) != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	var keys []base.QueueKey
	for _, topic := range topics {
		ids, err := ListQueueIDs(fs, path.Join(dir, topic))
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			keys = append(keys, base.QueueKey{Topic: topic, QueueID: id})
		}
	}
	return keys, nil
}
