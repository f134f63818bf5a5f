package broker

import (
	"time"

	"skylark/broker/schedule"
	"skylark/config"
	"skylark/internal/storeconf"
	"skylark/store"
)

func millis[T int | int64](n T) time.Duration { return time.Duration(n) * time.Millisecond }

// storeOptions translates Java's keys.
func (b *Broker) storeOptions(levels schedule.Levels) store.Options {
	c := b.cfg.store
	o, own := storeconf.Options(c), b.o.Config.Own()
	o.TransientStorePoolEnable, o.ConfirmedOnly = b.transientStorePoolEnable(), b.cfg.broker.EnableControllerMode
	o.ScrubBytesPerSecond, o.ScrubInterval = own.ScrubBytesPerSecond, millis(own.ScrubIntervalMillis)
	o.DelayTagsCode = levels.DueMillis
	o.FS, o.Clock, o.Log = b.o.FS, b.clock, b.o.Log.With("part", "store")
	o.Listener = store.Listener{
		Arrived: b.arrived,
		Truncated: func(file string, pos, bytes int64, reason string) {
			b.log.Warn("recovery cut a file", "file", file, "position", pos, "bytes", bytes, "reason", reason)
		},
		FileDeleted: func(path string) { b.log.Info("file deleted", "file", path) },
		DiskFull:    b.diskFilling,
		WriteError:  b.writeFailed,
	}
	b.filterOptions(&o)
	b.queueOptions(&o)
	return o
}

// transientStorePoolEnable tells whether the pool is in effect (Java 5 DefaultMessageStore.isTransientStorePoolEnable): on
// a master, with either kind of flush, and in controller mode, where the role changes.
func (b *Broker) transientStorePoolEnable() bool {
	c := b.cfg.store
	return c.TransientStorePoolEnable && (b.cfg.broker.EnableControllerMode || c.BrokerRole != config.Slave)
}
