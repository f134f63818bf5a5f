package queuefile

import (
	"errors"
	"fmt"
	"path"

	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
)

// mark is the state of the queue at one moment: the entries below MaxOffset are in the mapping.
func (cq *Queue) mark() checkpoint.QueueMark {
	m := checkpoint.QueueMark{MinOffset: cq.MinOffset.Load(), MaxOffset: cq.MaxOffset.Load(), MinPhy: -1, MaxPhy: -1}
	if e, ok := cq.Entry(m.MinOffset); ok && m.MinOffset < m.MaxOffset && !e.IsBlank() {
		m.MinPhy = e.PhyOffset
	}
	if e, ok := cq.Entry(m.MaxOffset - 1); ok && !e.IsBlank() {
		m.MaxPhy = min(e.End(), cq.MaxPhy.Load()) // the entry may be damaged
	}
	if cq.batch != nil {
		m.Batch, m.Next = true, cq.batch.max.Load()
	}
	return m
}

// flush makes all entries durable. newFiles tells that a file was made since the last flush: its name in the directory of
// the queue and its length have to be made durable, too; the directories above are the table's.
func (cq *Queue) flush(newFiles bool) error {
	m := cq.mark()
	if cq.namesDirty.Swap(false) { // a file was made since the table looked, for an entry below the mark
		newFiles = true
		if err := errors.Join(syncParents(cq.Files), cq.Ext.syncParents()); err != nil {
			cq.namesDirty.Store(true)
			return err
		}
	}
	if err := cq.Ext.flush(); err != nil {
		cq.namesDirty.Store(true)
		return err
	}
	if newFiles {
		if err := syncQueueNames(cq.Files); err != nil {
			cq.namesDirty.Store(true)
			return err
		}
	}
	if cq.Files.FlushedWhere.Load() < cq.Files.MaxOffset() {
		if err := cq.Files.Flush(0); err != nil {
			return err
		}
	}
	if saved := cq.saved.Load(); saved == nil || *saved != m {
		cq.saved.Store(&m)
	}
	return nil
}

// syncQueueNames makes names and the last length durable. Where a file has just been deleted there is nothing to do.
func syncQueueNames(q *mapped.FileQueue) error {
	fs := q.FS
	if mf := q.Last(); mf != nil {
		f, err := fs.Open(mf.Path)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if base.IgnoreNotExist(err) != nil {
			return fmt.Errorf("store: %w", err)
		}
	}
	return mapped.SyncDirs(fs, q.Dir)
}

// syncParents makes the names of a queue's directory and of those above durable.
func syncParents(q *mapped.FileQueue) error {
	topic := path.Dir(q.Dir)
	return mapped.SyncDirs(q.FS, path.Dir(path.Dir(topic)), path.Dir(topic), topic)
}

// FlushPages flushes the files of every queue that have so many dirty pages.
func (t *Table) FlushPages(leastPages int) error {
	var first error
	t.Each(func(cq *Queue) {
		err := cq.Files.Flush(leastPages)
		if cq.Ext != nil {
			err = errors.Join(err, cq.Ext.Files.Flush(leastPages))
		}
		if err != nil && first == nil {
			first = err
		}
	})
	return first
}

// flush makes every queue durable. It goes from the root down, and each directory is synced once however many queues
// were made in it. While the store runs one worker does it, to leave the disk to the CommitLog; at the end many, since the
// disk makes one journal commit of what comes at the same time.
func (t *Table) flush(workers int) error {
	newFiles := make(map[*Queue]bool)
	topics := make(map[string]base.QueueKind)
	t.Each(func(cq *Queue) {
		if cq.namesDirty.Swap(false) {
			newFiles[cq] = true
			topics[cq.Topic] = cq.Kind
		}
	})
	err := t.syncTopics(topics)
	if err == nil {
		return t.forEach(t.All(), workers, func(cq *Queue) error { return cq.flush(newFiles[cq]) })
	}
	for cq := range newFiles {
		cq.namesDirty.Store(true)
	}
	return err
}

func (t *Table) syncTopics(topics map[string]base.QueueKind) error {
	if len(topics) == 0 {
		return nil
	}
	if err := mapped.SyncDirs(t.fs, t.o.RootDir, t.dir, Dir(t.o, base.BatchKind)); err != nil {
		return err
	}
	for topic, kind := range topics {
		if err := mapped.SyncDirs(t.fs, path.Join(Dir(t.o, kind), topic)); err != nil {
			return err
		}
		if !t.o.EnableConsumeQueueExt {
			continue
		}
		if err := mapped.SyncDirs(t.fs, path.Join(t.o.RootDir, ExtDirName), extDir(t.o.RootDir, topic)); err != nil {
			return err
		}
	}
	return nil
}

// SaveMarks writes the queue checkpoint: what the last flush of each queue made durable.
func (t *Table) SaveMarks() error {
	return t.mark.Save(func() checkpoint.QueueMarks {
		m := checkpoint.QueueMarks{LogEnd: t.cl.MaxOffset(), Dispatched: t.flushedTo.Load(),
			Queues: make(map[base.QueueKey]checkpoint.QueueMark)}
		t.writeMu.Lock()
		m.Deleted = t.deleted.all()
		t.Each(func(cq *Queue) {
			if saved := cq.saved.Load(); saved != nil && (saved.MaxOffset > 0 || saved.Next > 0) {
				m.Queues[base.QueueKey{Topic: cq.Topic, QueueID: cq.QueueID}] = *saved
			}
		})
		t.writeMu.Unlock()
		m.Index, m.IndexedTo = t.indexMarks()
		return m
	})
}

func (t *Table) FlushAll(dispatchedMillis int64, urgent bool) error {
	workers := 1
	if urgent {
		workers = manyWorkers()
	}
	if err := t.flush(workers); err != nil {
		return err
	}
	t.flushedTo.Store(max(dispatchedMillis, t.flushedTo.Load()))
	return nil
}
