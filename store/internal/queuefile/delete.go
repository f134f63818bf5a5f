package queuefile

import (
	"errors"
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"

	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

// DeleteTopic takes a topic away: its queues are gone for readers when it returns, its files too. A queue of the same
// name that is made meanwhile starts at 0. false: the topic had no queues.
//
// The records of the topic stay in the log until they expire. Those that are not dispatched yet, and all of them should
// the dispatch be repeated after a crash, are told from the records of a new topic of the same name by where they lie.
func (t *Table) DeleteTopic(topic string) (bool, error) {
	trash, err := t.detachTopic(topic)
	if err != nil {
		return false, err
	}
	return trash != "", t.finishDeletion(trash)
}

// finishDeletion makes a deletion durable and removes the files in trash, if there are any. The mark comes first, or a
// crash could leave a half-deleted topic that recovery completes again.
func (t *Table) finishDeletion(trash string) error {
	err := t.SaveMarks()
	if trash == "" {
		return err
	}
	return errors.Join(err, mapped.SyncDirs(t.fs, t.dir, Dir(t.o, base.BatchKind), path.Join(t.o.RootDir, ExtDirName)),
		t.fs.RemoveAll(trash))
}

// detachTopic is the part under writeMu. The deletion of a topic without queues is noted too: messages may be waiting
// for it in other topics.
func (t *Table) detachTopic(topic string) (trash string, err error) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	defer t.generation.Add(1)
	var tq *topicQueues
	t.stopPuts(func() {
		tq = t.forget(topic)
		t.deleted.set(strings.Clone(topic), t.cl.WroteEnd())
	})
	if tq == nil {
		return "", nil
	}
	return t.moveToTrash(tq)
}

// forget takes a topic out of the table and returns its queues. The caller has stopped puts.
func (t *Table) forget(topic string) *topicQueues {
	t.createMu.Lock()
	defer t.createMu.Unlock()
	tq := t.topic(topic)
	t.setTopic(topic, nil)
	return tq
}

// moveToTrash closes the queues of a forgotten topic and moves their files out of the way. If that fails, as on a full
// disk, they are removed in place. The caller holds writeMu.
func (t *Table) moveToTrash(tq *topicQueues) (trash string, err error) {
	for _, cq := range tq.list() {
		cq.close()
	}
	t.trashSeq++
	trash = path.Join(t.o.RootDir, deletedQueuesDirName, strconv.Itoa(t.trashSeq))
	queues, units := path.Join(Dir(t.o, tq.kind), tq.topic), extDir(t.o.RootDir, tq.topic)
	if t.moveAway(trash, queues, units) == nil {
		return trash, nil
	}
	if err := errors.Join(t.fs.RemoveAll(queues), t.fs.RemoveAll(units)); err != nil {
		return "", fmt.Errorf("store: delete topic %s: %w", tq.topic, err)
	}
	return trash, nil
}

// moveAway makes trash and moves directories, those that exist, below it.
func (t *Table) moveAway(trash string, dirs ...string) error {
	if err := t.fs.MkdirAll(trash); err != nil {
		return err
	}
	for i, dir := range dirs {
		if err := base.IgnoreNotExist(t.fs.Rename(dir, path.Join(trash, strconv.Itoa(i)))); err != nil {
			return err
		}
	}
	return nil
}

// CleanExpired deletes all files but the last of the queues whose records have all expired, except in topics to keep.
// It returns how many such queues there are.
func (t *Table) CleanExpired(keep func(topic string) bool) (expired int, err error) {
	minPhy := int64(t.cl.MinOffset())
	for _, cq := range t.All() {
		if maxPhy := cq.MaxPhy.Load(); keep(cq.Topic) || maxPhy < 0 || maxPhy > minPhy {
			continue
		}
		t.writeMu.Lock()
		_, deleteErr := cq.DeleteExpired(minPhy, math.MaxInt)
		t.writeMu.Unlock()
		expired, err = expired+1, errors.Join(err, deleteErr)
	}
	return expired, err
}

// maxQueueFilesRound bounds the files one queue loses in one round of the retention.
const maxQueueFilesRound = 10

func (t *Table) Expire() (deleted []string) {
	minPhy := int64(t.cl.MinOffset())
	for _, cq := range t.All() {
		t.writeMu.Lock()
		files, err := cq.DeleteExpired(minPhy, maxQueueFilesRound)
		t.writeMu.Unlock()
		if err != nil {
			t.log.Error("queue files not deleted", "topic", cq.Topic, "queueId", cq.QueueID, "err", err)
		}
		deleted = append(deleted, files...)
	}
	return deleted
}
