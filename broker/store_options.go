package broker

import (
	"errors"
	"fmt"
	"math"
	"path"

	"skylark/broker/internal/cluster"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/retention"
	"skylark/broker/internal/tablefile"
	"skylark/broker/internal/tasks"
	"skylark/broker/schedule"
	"skylark/internal/chans"
	"skylark/internal/shared/storeconf"
	"skylark/internal/vfs"
	"skylark/store"
)

// openStore loads the tables that recovery needs and opens the store. It writes nothing until the store has accepted the
// directory and the settings.
func (b *Broker) openStore(crashed bool) error {
	configDir := path.Join(b.o.Config.Store().StorePathRootDir, "config")
	levels, err := schedule.ParseLevels(b.o.Config.Store().MessageDelayLevel)
	if err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	if err := delivery.CheckTimer(delivery.Options{Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.log,
		BaseLog: b.o.Log, TimerWheelSlots: b.o.TimerWheelSlots}); err != nil {
		return err
	}
	if err := cluster.CheckFiles(b.o.Config, b.o.FS); err != nil {
		return err
	}
	held := tablefile.HoldWrites(b.o.FS)
	if err := b.loadTables(held, configDir, levels, crashed); err != nil {
		return err
	}
	b.horizons, err = horizon.Load(horizon.Options{Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.log,
		Topics: b.topics})
	if err != nil {
		return err
	}
	b.storeFailed = make(chan struct{}, 1)
	o := b.storeOptions()
	var slaves retention.Replicas
	o.Replicated = func() store.PhyOffset {
		switch {
		case !b.self.Ready.Load():
			return 0
		case b.self.IsSlave():
			return math.MaxInt64
		}
		return slaves.Confirmed(b.cluster.Slaves(), b.o.Clock.Now())
	}
	o.DelayTagsCode = levels.DueMillis
	o.Compaction = b.compactionOptions()
	if o.Tier, err = b.tierOptions(); err != nil {
		return err
	}
	if b.store, err = store.Open(o); err != nil {
		return err
	}
	if err := errors.Join(vfs.MkdirAllSync(b.o.FS, configDir), held.Release(), b.horizons.Attach(b.store)); err != nil {
		return errors.Join(err, b.store.Close())
	}
	return nil
}

// storeOptions translates Java's keys.
func (b *Broker) storeOptions() store.Options {
	c := b.o.Config.Store()
	o, own := storeconf.Options(c), b.o.Config.Own()
	o.TransientStorePoolEnable, o.ConfirmedOnly = storeconf.UsesPool(b.o.Config.Snapshot()),
		b.o.Config.Broker().EnableControllerMode
	o.FewQueues = own.MaxMappedQueues
	o.LogMaxBytes, o.DeleteAtAnyHour = own.CommitLogMaxBytes, own.DeleteAtAnyHour
	o.ScrubBytesPerSecond, o.ScrubInterval = own.ScrubBytesPerSecond, tasks.Millis(own.ScrubIntervalMillis)
	o.StopAtLoss = b.stopsAtLoss()
	o.FS, o.Clock, o.Log = b.o.FS, b.o.Clock, b.o.Log.With("part", "store")
	signalFailure := func() { chans.Notify(b.storeFailed) }
	o.Listener = store.Listener{
		Arrived: b.arrived,
		Cutting: b.horizons.Cut,
		Truncated: func(file string, pos, bytes int64, reason string) {
			b.log.Warn("recovery cut a file", "file", file, "position", pos, "bytes", bytes, "reason", reason)
		},
		FileDeleted: func(path string) { b.log.Info("file deleted", "file", path) },
		DiskFull: func(path string, used float64, refuse bool) {
			b.log.Error("disk is filling", "path", path, "usedRatio", used, "writesRefused", refuse)
			if refuse {
				signalFailure()
			}
		},
		WriteError: func(err error) {
			b.log.Error("store cannot write", "error", err)
			signalFailure()
		},
	}
	if c.EnableConsumeQueueExt {
		calc := b.filters.BitMaps()
		o.CalcFilterBitMap = func(dst, topic, properties []byte) []byte {
			if !b.o.Config.Snapshot().Broker.EnableCalcFilterBitMap {
				return dst
			}
			return calc(dst, topic, properties)
		}
	}
	o.QueueType, o.SystemTopic, o.Consumed = b.queueType, b.systemTopic, b.consumed
	o.MaxLmqConsumeQueueNum = func() int {
		if c := b.o.Config.Store(); c.EnableLmqQuota {
			return c.MaxLmqConsumeQueueNum
		}
		return math.MaxInt32
	}
	return o
}
