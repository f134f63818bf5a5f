package broker

import (
	"crypto/rand"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"skylark/internal/vfs"
	"skylark/store"
)

// sendDrainTimeout bounds how long a deletion waits for sends that have already looked up their topic.
const sendDrainTimeout = 200 * time.Millisecond

// deleteTopics removes topics with all that belongs to them, here and on the connected slaves.
func (b *Broker) deleteTopics(names []string) error {
	intent := path.Join(b.intentDir(), intentPrefix+rand.Text()+intentSuffix)
	if err := vfs.WriteFileAtomic(b.o.FS, intent, []byte(strings.Join(names, "\n")), false); err != nil {
		return err
	}
	defer b.pushTopics(true)
	return b.carryOutDeletion(intent, names)
}

// A deletion changes several files. Its intent file lists the topics until all of them are written.
const intentPrefix, intentSuffix = "deleting-", ".topics"

func (b *Broker) intentDir() string { return path.Join(b.cfg.store.StorePathRootDir, "config") }

func (b *Broker) carryOutDeletion(intent string, names []string) error {
	end, removed := b.beginDeletions(names), false
	_, err := b.topics.DeleteThen(names, func() (err error) {
		removed = true
		b.drainSends()
		for _, name := range names {
			b.duplicates.Forget(name)
			err = errors.Join(err, b.store.DeleteTopic(name))
		}
		return err
	})
	if removed {
		err = errors.Join(err, b.forgetTopics(names))
	}
	if err = errors.Join(err, end()); err != nil {
		return err
	}
	return errors.Join(b.o.FS.Remove(intent), b.o.FS.SyncDir(b.intentDir()))
}

// resumeDeletions finishes, at the start, those that had already taken their topics out of the table.
func (b *Broker) resumeDeletions() error {
	files, err := b.o.FS.List(b.intentDir())
	if err != nil {
		return err
	}
	for _, file := range files {
		if !strings.HasPrefix(file, intentPrefix) || !strings.HasSuffix(file, intentSuffix) {
			continue
		}
		intent := path.Join(b.intentDir(), file)
		data, err := vfs.ReadFile(b.o.FS, intent)
		if err != nil {
			return err
		}
		names := slices.DeleteFunc(strings.Split(string(data), "\n"), func(name string) bool { return b.topics.Get(name) != nil })
		if err := b.carryOutDeletion(intent, names); err != nil {
			return err
		}
	}
	return nil
}

func (b *Broker) beginDeletions(names []string) (end func() error) {
	var ends []func() error
	for _, name := range names {
		ends = append(ends, b.beginDeletion(name))
	}
	return func() (err error) {
		for _, end := range ends {
			err = errors.Join(err, end())
		}
		return err
	}
}

// drainSends waits for the send batches in progress. A message that one of them appended after the deletion would become the
// first of the next topic of that name.
func (b *Broker) drainSends() {
	deadline := time.Now().Add(sendDrainTimeout)
	for i := range b.handing.under {
		for b.handing.under[i].n.Load() > 0 && time.Now().Before(deadline) {
			time.Sleep(100 * time.Microsecond)
		}
	}
}

// forgetTopics drops what the broker keeps about deleted topics outside the store.
func (b *Broker) forgetTopics(names []string) (err error) {
	for _, name := range names {
		b.filters.DeleteTopic(name)
		err = errors.Join(err, b.statics.Set(name, nil))
		if b.svc().timer != nil {
			b.svc().timer.ForgetTopic(name)
		}
		b.pop.Forget(func(topic, _ string) bool { return topic == name })
		b.offsets.DeleteTopic(name) // after the pops, which commit offsets
		b.hold.WakeTopic(name)      // they are answered TOPIC_NOT_EXIST
		if b.cfg.broker.AutoDeleteUnusedStats {
			b.stats.DeleteTopic(name)
		}
	}
	return errors.Join(err, b.offsets.Persist()) // else a crash brings them back, for a topic made anew
}

// cleanUnusedTopics deletes the queues of topics that are not in the table, and returns how many topics that were.
func (b *Broker) cleanUnusedTopics() (deleted int) {
	if b.isSlave() {
		b.refreshTopics(b.registrar.ctx)
		b.adoptTopics()
	}
	// No topic is created between the look at the table and the deletion. Without names there is no error.
	_, _ = b.topics.DeleteThen(nil, func() error {
		deleted = b.store.CleanUnusedTopics(func(name string) bool { return b.topics.Get(name) != nil })
		return nil
	})
	b.pushTopics(true)
	return deleted
}

// followDeletions applies the master's deletions on a slave, and reports whether any was new.
func (b *Broker) followDeletions(deletions map[string]store.PhyOffset) (changed bool, err error) {
	for name, end := range b.store.Deletions() {
		if end > max(deletions[name], b.store.MaxPhyOffset()) { // it refers to a part of a log that was lost
			if err := b.store.LimitDeletions(); err != nil {
				return false, err
			}
			break
		}
	}
	var names []string
	for name, end := range deletions {
		if end > max(b.store.DeletedBefore(name), b.store.MinPhyOffset()) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return false, nil
	}
	end := b.beginDeletions(names)
	defer func() { err = errors.Join(err, end()) }()
	if err := b.forgetTopics(names); err != nil { // first: the store's mark says that all is done
		return true, err
	}
	for _, name := range names {
		err = errors.Join(err, b.store.DeleteTopicBefore(name, deletions[name]))
	}
	b.log.Info("topics deleted as on the master", "topics", len(names), "first", names[0])
	return true, err
}
