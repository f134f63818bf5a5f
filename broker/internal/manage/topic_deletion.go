package manage

import (
	"crypto/rand"
	"errors"
	"path"
	"slices"
	"strings"

	"skylark/broker/internal/history"
	"skylark/broker/internal/lite"
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// DeleteTopic removes a topic with its POP retry topics, offsets, statistics and queues.
//
// Of several topics it deletes none if one name is refused.
func (svc *Service) DeleteTopic(names ...string) error {
	if len(names) == 0 || slices.ContainsFunc(names, isBlank) {
		return refusal.New(codec.RespInvalidParameter, "The specified topic is blank.")
	}
	var all []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if svc.o.Config.Broker().ValidateSystemTopicWhenUpdateTopic && svc.o.Topics.IsSystem(name) ||
			codec.IsReplicationTopic(name) {
			return refusal.Newf(codec.RespInvalidParameter, "The topic[%s] is conflict with system topic.", name)
		}
		if strings.HasPrefix(name, withdrawnPrefix) { // its deletion would be read as another entry of the shared table
			return refusal.Newf(codec.RespInvalidParameter, "%q is not the name of a topic", name)
		}
		all = append(all, svc.withRetryTopics(name)...)
	}
	if err := svc.deleteTopics(all); err != nil {
		return refusal.Newf(codec.RespSystemError, "%v", err)
	}
	return nil
}

// withRetryTopics returns the name of a topic and those of its lite queues and POP retry topics.
func (svc *Service) withRetryTopics(name string) []string {
	names := append([]string{name}, lite.Queues(svc.o.Store, name)...)
	if !svc.o.Config.Broker().ClearRetryTopicWhenDeleteTopic {
		return names
	}
	for _, g := range svc.o.Offsets.GroupsOf(name) {
		for _, retry := range []string{codec.PopRetryTopicV1(name, g), codec.PopRetryTopicV2(name, g)} {
			if svc.o.Topics.Get(retry) != nil && !svc.o.Retries.Shared(retry, g) {
				names = append(names, retry)
			}
		}
	}
	return names
}

// deleteTopics removes topics with all that belongs to them, here and on the connected slaves.
func (svc *Service) deleteTopics(names []string) error {
	// A master that may have been replaced must keep the queues: its deletion would be taken back.
	if svc.o.Config.Broker().EnableControllerMode {
		svc.setWithdrawn(names, true)
		if err := svc.withdrawTopics(names); err != nil {
			if !svc.o.Self.IsSlave() { // a slave's entries are the master's
				svc.setWithdrawn(names, false)
			}
			return err
		}
		if svc.o.Deleting != nil { // the replicas learn where the consumers stand before any of them drops the offsets
			svc.o.Deleting(names)
			_ = svc.o.Cluster.Commit() // the withdrawal is confirmed, so the deletion goes on
		}
	}
	intent := path.Join(svc.intentDir(), intentPrefix+rand.Text()+intentSuffix)
	if err := vfs.WriteFileAtomic(svc.o.FS, intent, []byte(strings.Join(names, "\n")), false); err != nil {
		return err
	}
	defer svc.NoteDeletions()
	defer svc.setWithdrawn(names, false)
	return svc.carryOutDeletion(intent, names)
}

// InheritDeletions notes the topics that an earlier master has withdrawn. finish removes them, and is called once the
// withdrawals are confirmed.
func (svc *Service) InheritDeletions() (finish func() error) {
	var withdrawn []string
	for key := range svc.withdrawn.Range {
		if name := key.(string); svc.o.Topics.Get(name) == nil {
			withdrawn = append(withdrawn, name)
		} else { // it has not left the table, or is a light queue
			svc.setWithdrawn([]string{name}, false)
		}
	}
	end := svc.o.Store.MaxPhyOffset()
	return func() error {
		if len(withdrawn) == 0 {
			return nil
		}
		if svc.o.Deleting != nil {
			svc.o.Deleting(withdrawn)
		}
		deletions := map[string]store.PhyOffset{} // up to end only: a tool may have made the topic again
		for _, name := range withdrawn {
			for _, queue := range append(lite.Queues(svc.o.Store, name), name) {
				deletions[queue] = end
			}
		}
		if _, err := svc.deleteBefore(deletions); err != nil {
			return err
		}
		svc.setWithdrawn(withdrawn, false)
		svc.NoteDeletions()
		return nil
	}
}

// ForgetDeletedLightQueues completes the deletions that this broker made in an earlier term, and that its group never got.
// The offsets have come back with the group's tables, and would skip the first messages of the new queues. It reports
// whether it has changed a table.
func (svc *Service) ForgetDeletedLightQueues() bool {
	var names []string
	for name := range svc.o.Store.Deletions() {
		if codec.IsLMQ(name) && slices.ContainsFunc(svc.o.Offsets.GroupsOf(name), func(group string) bool {
			at, _ := svc.o.Offsets.Query(group, name, 0)
			return at > 0 && svc.o.Store.NextOffset(name, 0) == 0
		}) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return false
	}
	if err := svc.forgetTopics(names); err != nil {
		svc.o.Log.Error("the offsets of deleted light queues are not saved", "error", err)
	}
	return true
}

// withdrawTopics takes topics out of the table, and puts them back unless the replicas confirm that.
func (svc *Service) withdrawTopics(names []string) error {
	var before tablelog.Delta[tablelog.Topic]
	for _, name := range names {
		if t := svc.o.Topics.Get(name); t != nil && !t.Light {
			before.Put(name, &t.Config)
		}
	}
	if _, err := svc.o.Topics.Delete(names...); err != nil {
		return err
	}
	err := svc.o.Cluster.Commit()
	if err == nil || svc.o.Self.IsSlave() { // a deposed master goes back to its confirmed state
		return err
	}
	v := svc.o.Topics.DataVersion()
	before.DataVersion = v.Next(svc.o.Clock.Millis(), v.StateVersion)
	_, undoErr := svc.o.Topics.FollowChanges(&before, false)
	return errors.Join(err, undoErr)
}

// A deletion changes several files. Its intent file lists the topics until all of them are written.
const intentPrefix, intentSuffix = "deleting-", ".topics"

func (svc *Service) intentDir() string {
	return path.Join(svc.o.Config.Store().StorePathRootDir, "config")
}

func (svc *Service) carryOutDeletion(intent string, names []string) error {
	end, removed := svc.beginDeletions(names), false
	_, err := svc.o.Topics.DeleteThen(names, func() (err error) {
		removed = true
		svc.o.Produce.Drain()
		if svc.o.Deleting != nil {
			svc.o.Deleting(names)
		}
		for _, name := range names {
			svc.o.Produce.Duplicates().Forget(name)
			err = errors.Join(err, svc.o.Store.DeleteTopic(name))
		}
		return err
	})
	if removed {
		err = errors.Join(err, svc.forgetTopics(names))
	}
	if err = errors.Join(err, end()); err != nil {
		return err
	}
	return errors.Join(svc.o.FS.Remove(intent), svc.o.FS.SyncDir(svc.intentDir()))
}

// ResumeDeletions finishes, at the start, those that had already taken their topics out of the table.
func (svc *Service) ResumeDeletions() error {
	files, err := svc.o.FS.List(svc.intentDir())
	if err != nil {
		return err
	}
	for _, file := range files {
		if !strings.HasPrefix(file, intentPrefix) || !strings.HasSuffix(file, intentSuffix) {
			continue
		}
		intent := path.Join(svc.intentDir(), file)
		data, err := vfs.ReadFile(svc.o.FS, intent)
		if err != nil {
			return err
		}
		names := slices.DeleteFunc(strings.Split(string(data), "\n"),
			func(name string) bool { return svc.o.Topics.Get(name) != nil })
		if err := svc.carryOutDeletion(intent, names); err != nil {
			return err
		}
		svc.deleted.Raise()
	}
	return nil
}

func (svc *Service) beginDeletions(names []string) (end func() error) {
	var ends []func()
	for _, name := range names {
		ends = append(ends, svc.o.Delivery.BeginDeletion(name))
	}
	return func() (err error) {
		for i, end := range ends {
			svc.o.Produce.Duplicates().Forget(names[i])
			end()
			err = errors.Join(err, svc.o.Pop.SaveOrder())
		}
		return err
	}
}

// forgetTopics drops what the broker keeps about deleted topics outside the store.
func (svc *Service) forgetTopics(names []string) (err error) {
	deleted := map[string]bool{}
	for _, name := range names {
		deleted[name] = true
		svc.o.Filters.DeleteTopic(name)
		err = errors.Join(err, svc.o.Statics.Set(name, nil))
		if svc.o.Delivery.Engines().Timer != nil {
			svc.o.Delivery.Engines().Timer.ForgetTopic(name)
		}
		svc.o.Pop.Forget(func(topic, _ string) bool { return topic == name })
		svc.o.Offsets.DeleteTopic(name) // after the pops, which commit offsets
		svc.o.Hold.WakeTopic(name)      // they are answered TOPIC_NOT_EXIST
		if svc.o.Config.Broker().AutoDeleteUnusedStats {
			svc.o.Stats.DeleteTopic(name)
		}
		svc.history.Forget(history.Key{Topic: name})
	}
	svc.o.Roster.Forget(func(r insight.Reader) bool { return deleted[r.Topic] })
	return errors.Join(err, svc.o.Offsets.Save()) // else a crash brings them back, for a topic made anew
}

// CleanUnusedTopics deletes the queues of topics that are not in the table, and returns how many topics that were.
func (svc *Service) CleanUnusedTopics() (deleted int) {
	if svc.o.Self.IsSlave() {
		svc.o.Cluster.CatchUpTopics()
	}
	// No topic is created between the look at the table and the deletion. Without names there is no error.
	_, _ = svc.o.Topics.DeleteThen(nil, func() error {
		deleted = svc.o.Store.CleanUnusedTopics(func(name string) bool { return svc.o.Topics.Get(name) != nil })
		return nil
	})
	svc.NoteDeletions()
	return deleted
}

// FollowDeletions applies the master's deletions on a slave, and reports whether any was new.
func (svc *Service) FollowDeletions(deletions map[string]store.PhyOffset) (changed bool, err error) {
	for name, end := range svc.o.Store.Deletions() {
		if end > max(deletions[name], svc.o.Store.MaxPhyOffset()) { // it refers to a part of a log that was lost
			if err := svc.o.Store.LimitDeletions(); err != nil {
				return false, err
			}
			break
		}
	}
	return svc.deleteBefore(deletions)
}

// deleteBefore deletes what each topic had before a log offset, unless that was done.
func (svc *Service) deleteBefore(deletions map[string]store.PhyOffset) (changed bool, err error) {
	var names []string
	for name, end := range deletions {
		if end > max(svc.o.Store.DeletedBefore(name), svc.o.Store.MinPhyOffset()) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return false, nil
	}
	end := svc.beginDeletions(names)
	defer func() { err = errors.Join(err, end()) }()
	if err := svc.forgetTopics(names); err != nil { // first: the store's mark says that all is done
		return true, err
	}
	for _, name := range names {
		err = errors.Join(err, svc.o.Store.DeleteTopicBefore(name, deletions[name]))
	}
	svc.o.Log.Info("topics deleted as on the master", "topics", len(names), "first", names[0])
	return true, err
}

// Deletions returns the end of the log at each topic's last deletion.
func (svc *Service) Deletions() map[string]store.PhyOffset { return svc.o.Store.Deletions() }
