package broker

import (
	"path"
	"slices"

	"skylark/broker/internal/cluster"
	"skylark/broker/internal/delivery"
	"skylark/broker/topic"
	"skylark/config"
	"skylark/internal/nextstart"
	"skylark/internal/shared/storeconf"
	"skylark/internal/wording"
	"skylark/store"
)

// checkChange refuses the body of an UPDATE_BROKER_CONFIG that would stop the next start. Obstacles that exist without it
// do not count. An invalid body passes, for update.Settings to explain.
func (b *Broker) checkChange(text string) error {
	restarted := func(set *config.Set) *config.Set { return nextstart.Settings(set).(*config.Set) }
	f, err := config.Parse(text, "body")
	if err != nil {
		return nil
	}
	trial := restarted(b.o.Config)
	changes, _ := trial.Apply(f.Map(), config.BlackList(b.o.Config.Broker().ConfigBlackList))
	readFiles := slices.ContainsFunc(changes, func(c config.Change) bool { return !c.Live })
	for _, err := range b.obstacles(restarted(trial), readFiles) {
		same := func(known error) bool { return known != nil && known.Error() == err.Error() }
		if err != nil && !slices.ContainsFunc(b.obstacles(restarted(b.o.Config), readFiles), same) {
			return wording.Errorf("nothing was changed, because the broker would not start again: %w", err)
		}
	}
	return nil
}

// obstacles returns the results of checking a start with next; some are nil. Unlike CheckFiles, it does not open the queues
// a second time.
func (b *Broker) obstacles(next *config.Set, readFiles bool) []error {
	o := storeconf.Options(next.Store())
	o.FS, o.Clock, o.Log = b.o.FS, b.o.Clock, b.log
	if o.EnsureDefaults(); !readFiles {
		return []error{o.Validate()}
	}
	return append(b.layoutObstacles(next.Store(), o), o.Validate(), next.Check(b.o.FS), cluster.CheckFiles(next, b.o.FS),
		delivery.CheckTimer(delivery.Options{Config: next, FS: b.o.FS, Clock: b.o.Clock, Log: b.log, BaseLog: b.log,
			TimerWheelSlots: b.o.TimerWheelSlots}))
}

// layoutObstacles compares the keys that shape stored data with those in force. Data that is not in its files yet counts.
func (b *Broker) layoutObstacles(next *config.MessageStoreConfig, o store.Options) (found []error) {
	c := b.o.Config.Store()
	now := storeconf.Options(c)
	now.EnsureDefaults()
	has := func(dir string) bool {
		names, _ := b.o.FS.List(path.Join(o.RootDir, dir))
		return len(names) > 0
	}
	keep := func(key string, old, value any, inUse bool) {
		if inUse && old != value {
			found = append(found, wording.Errorf("the store has data that needs %s=%v, not %v", key, old, value))
		}
	}
	probe := o
	probe.KeyValueQueues = now.KeyValueQueues
	probe, _ = store.DetectOptions(probe) // a store that cannot be read is no reason to refuse a change
	written := b.store.MaxPhyOffset() > 0
	inFiles := written && !probe.KeyValueQueues
	keep("storeType", c.StoreType, next.StoreType, written && probe.KeyValueQueues && !o.KeyValueQueues)
	keep("mappedFileSizeCommitLog", now.MappedFileSizeCommitLog, o.MappedFileSizeCommitLog, written)
	keep("mappedFileSizeConsumeQueue", now.MappedFileSizeConsumeQueue, o.MappedFileSizeConsumeQueue, inFiles)
	keep("mapperFileSizeBatchConsumeQueue", now.MappedFileSizeBatchConsumeQueue, o.MappedFileSizeBatchConsumeQueue,
		has("batchconsumequeue") || inFiles && slices.ContainsFunc(b.topics.All(), func(t *topic.Topic) bool { return t.BatchCQ }))
	keep("mappedFileSizeConsumeQueueExt", now.MappedFileSizeConsumeQueueExt, o.MappedFileSizeConsumeQueueExt,
		o.EnableConsumeQueueExt && (has("consumequeue_ext") || inFiles && now.EnableConsumeQueueExt))
	if t := b.Timer(); t != nil && next.TimerWheelEnable {
		st := t.Status()
		waiting := st.Waiting > 0 || st.OffsetBehind > 0 && !c.TimerStopEnqueue
		keep("timerPrecisionMs", c.TimerPrecisionMs, next.TimerPrecisionMs, waiting)
		keep("mappedFileSizeTimerLog", c.MappedFileSizeTimerLog, next.MappedFileSizeTimerLog, waiting || has("timerlog"))
	}
	return found
}
