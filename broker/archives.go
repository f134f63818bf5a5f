package broker

import (
	"cmp"
	"crypto/md5"
	"errors"
	"fmt"
	"math"
	"path"
	"time"

	"skylark/broker/internal/horizon"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/internal/objstore"
	"skylark/internal/shared/storeconf"
	"skylark/store"
)

// Segments are built in memory, so the settings for their size have limits.
const maxCompactedSegmentBytes, maxTieredSegmentBytes = 8 << 20, 64 << 20

// compactionOptions describe the local archive, of compacted topics and those that outlast the log.
func (b *Broker) compactionOptions() *store.ArchiveOptions {
	c := b.o.Config.Store()
	return &store.ArchiveOptions{
		Bucket:        objstore.Dir{FS: b.o.FS, Clock: b.o.Clock, Root: path.Join(c.StorePathRootDir, store.CompactedDir)},
		JavaDir:       path.Join(c.StorePathRootDir, "compaction", "compactionLog"),
		Wanted:        func() bool { return horizon.AnyArchived(b.o.Config, b.topics) },
		Policy:        b.horizons.LocalPolicy,
		StopAtLoss:    b.stopsAtLoss,
		SegmentBytes:  min(c.CompactionMappedFileSize, maxCompactedSegmentBytes),
		TidyInterval:  tasks.Millis(c.CompactionScheduleInternal),
		KeyTableBytes: max(c.MaxOffsetMapSize, 1),
	}
}

// tierOptions describe tiered storage; they are nil if it is off.
func (b *Broker) tierOptions() (_ *store.ArchiveOptions, err error) {
	c, bc := b.o.Config.Tiered(), b.o.Config.Broker()
	if c == nil {
		used := path.Join(b.o.Config.Store().StorePathRootDir, store.TierUsedFile)
		if _, err := b.o.FS.Stat(used); err == nil {
			b.log.Warn("tiered storage was in use and is off now: the messages that only it holds cannot be read", "file", used)
		}
		return nil, nil
	}
	remote := storeconf.Tier(c, bc)
	o := &store.ArchiveOptions{Policy: b.tierPolicy, StopAtLoss: b.stopsAtLoss, Wanted: func() bool { return true },
		SegmentBytes: min(c.TieredStoreGroupCommitSize, maxTieredSegmentBytes),
		TidyInterval: tasks.Millis(c.TieredStoreDeleteFileInterval)}
	if c.TieredStoreGroupCommit {
		o.UploadCount, o.UploadDelay = int64(c.TieredStoreGroupCommitCount), tasks.Millis(c.TieredStoreGroupCommitTimeout)
	}
	if c.TieredStoreFilePath != "" {
		sum := md5.Sum([]byte(bc.BrokerClusterName))
		o.JavaDir = path.Join(c.TieredStoreFilePath, fmt.Sprintf("%x_%s", sum[:4], bc.BrokerClusterName), bc.BrokerName)
	}
	switch {
	case c.ObjectStoreEndpoint == "":
		o.Bucket = objstore.Dir{FS: b.o.FS, Clock: b.o.Clock, Root: path.Join(c.TieredStoreFilePath, remote.Prefix)}
	case b.o.OpenBucket == nil:
		err = errors.New("broker: objectStoreEndpoint needs the skylark program; an embedded broker takes tieredStoreFilePath")
	default:
		o.Bucket, err = b.o.OpenBucket(remote)
	}
	return o, err
}

// tierPolicy leaves out system topics and light queues, as Java does, and compacted topics.
func (b *Broker) tierPolicy(name string) store.ArchivePolicy {
	c, t := b.o.Config.Tiered(), b.topics.Get(name)
	p := store.ArchivePolicy{Known: t != nil, Selected: !b.topics.IsSystem(name) && !codec.IsLMQ(name) &&
		!(t != nil && t.Compaction && b.o.Config.Store().EnableCompaction), Outlasts: t != nil && t.Compaction}
	if t != nil && c.TieredStoreDeleteFileEnable {
		hours := min(cmp.Or(t.ReserveHours(), int64(c.TieredStoreFileReservedTime)), int64(math.MaxInt64/time.Hour))
		p.Reserve = max(time.Duration(hours)*time.Hour, time.Millisecond)
		p.Dropped = b.horizons.Dropped(name)
	}
	return p
}

// stopsAtLoss reports whether only the operator may give up messages that a replica or a backup may still have.
func (b *Broker) stopsAtLoss() bool {
	own := b.o.Config.Own()
	return own.HaAckRule == "majority" && !own.SkipLostArchives
}
