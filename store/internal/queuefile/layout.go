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
	"skylark/store/internal/mapped"
)

// RemoveQueueFiles does that for every queue of a store.
func RemoveQueueFiles(o *base.Settings) (err error) {
	for _, name := range []string{DirName, BatchQueuesDirName, ExtDirName} {
		root := path.Join(o.RootDir, name)
		keys, listErr := ListQueues(o.FS, root)
		for _, k := range keys {
			topic := path.Join(root, k.Topic)
			err = errors.Join(err, mapped.RemoveOffsetFiles(o.FS, k.Dir(root)), mapped.RemoveOffsetFiles(o.FS, topic),
				mapped.SyncDirs(o.FS, k.Dir(root), topic))
		}
		err = errors.Join(err, listErr, mapped.SyncDirs(o.FS, root))
	}
	return err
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
