// Package storeconf translates a broker's configuration keys into the options of its store.
package storeconf

import (
	"math"
	"time"

	"skylark/config"
	"skylark/store"
)

// KeyValueStoreType is the storeType that keeps the queues in Pebble.
const KeyValueStoreType = "defaultRocksDB"

// Options returns the options that follow from the store's keys alone.
func Options(c *config.MessageStoreConfig) store.Options {
	flush := store.AsyncFlush
	if c.FlushDiskType == config.SyncFlush {
		flush = store.SyncFlush
	}
	return store.Options{
		RootDir: c.StorePathRootDir, CommitLogDir: c.StorePathCommitLog, ReadOnlyCommitLogDirs: c.ReadOnlyCommitLogStorePaths,
		MappedFileSizeCommitLog: int64(c.MappedFileSizeCommitLog), MappedFileSizeConsumeQueue: int64(c.MappedFileSizeConsumeQueue),
		MaxHashSlotNum: c.MaxHashSlotNum, MaxIndexNum: c.MaxIndexNum,
		MessageIndexEnable: c.MessageIndexEnable, MessageIndexSafe: c.MessageIndexSafe,
		FlushDiskType: flush, FlushIntervalCommitLog: millis(c.FlushIntervalCommitLog),
		FlushCommitLogLeastPages:        keepZero(c.FlushCommitLogLeastPages),
		FlushCommitLogThoroughInterval:  millis(c.FlushCommitLogThoroughInterval),
		FlushIntervalConsumeQueue:       millis(c.FlushIntervalConsumeQueue),
		FlushConsumeQueueLeastPages:     keepZero(c.FlushConsumeQueueLeastPages),
		FlushConsumeQueueThoroughPeriod: millis(c.FlushConsumeQueueThoroughInterval),
		SyncFlushTimeout:                millis(c.SyncFlushTimeout),
		MaxMessageSize:                  c.MaxMessageSize, MaxTopicLength: c.MaxTopicLength,
		TopicQueueLockNum: c.TopicQueueLockNum, CheckCRCOnRecover: c.CheckCRCOnRecover,
		EnabledAppendPropCRC: c.EnabledAppendPropCRC, ForceVerifyPropCRC: c.ForceVerifyPropCRC,
		MaxMsgsNumBatch: c.MaxMsgsNumBatch, DefaultQueryMaxNum: c.DefaultQueryMaxNum,
		MaxTransferBytesInMemory:      c.MaxTransferBytesOnMessageInMemory,
		MaxTransferCountInMemory:      c.MaxTransferCountOnMessageInMemory,
		MaxTransferBytesOnDisk:        c.MaxTransferBytesOnMessageInDisk,
		MaxTransferCountOnDisk:        c.MaxTransferCountOnMessageInDisk,
		AccessMessageInMemoryMaxRatio: keepZero(c.AccessMessageInMemoryMaxRatio),
		AccessMessageInMemoryHotRatio: keepZero(c.AccessMessageInMemoryHotRatio),
		ColdDataFlowControlEnable:     c.ColdDataFlowControlEnable,
		ColdDataScanEnable:            c.ColdDataScanEnable,
		ColdDataCheckInterval:         millis(c.TimerColdDataCheckIntervalMs),
		DataReadAheadDisable:          !c.DataReadAheadEnable,
		MaxFilterMessageSize:          c.MaxFilterMessageSize,
		DeleteWhen:                    c.DeleteWhen, FileReservedTime: Hours(int64(c.FileReservedTime)),
		DiskMaxUsedSpaceRatio:        c.DiskMaxUsedSpaceRatio,
		DiskSpaceCleanForciblyRatio:  c.DiskSpaceCleanForciblyRatio,
		DiskSpaceWarningLevelRatio:   c.DiskSpaceWarningLevelRatio,
		CleanFileForciblyEnable:      c.CleanFileForciblyEnable,
		CleanResourceInterval:        millis(c.CleanResourceInterval),
		DeleteCommitLogFilesInterval: keepZero(millis(c.DeleteCommitLogFilesInterval)),
		DestroyMappedFileForcibly:    keepZero(millis(c.DestroyMapedFileIntervalForcibly)),
		DeleteFileBatchMax:           c.DeleteFileBatchMax,
		OSPageCacheBusyTimeout:       millis(c.OsPageCacheBusyTimeOutMills),
		WarmMapedFileEnable:          c.WarmMapedFileEnable,

		FlushLeastPagesWhenWarmMapedFile: c.FlushLeastPagesWhenWarmMapedFile,
		TransientStorePoolEnable:         c.TransientStorePoolEnable,
		TransientStorePoolSize:           c.TransientStorePoolSize,
		FastFailIfNoBufferInStorePool:    c.FastFailIfNoBufferInStorePool,
		WakeCommitWhenPutMessage:         c.WakeCommitWhenPutMessage,
		CommitIntervalCommitLog:          millis(c.CommitIntervalCommitLog),
		CommitCommitLogLeastPages:        c.CommitCommitLogLeastPages,
		CommitCommitLogThoroughInterval:  millis(c.CommitCommitLogThoroughInterval),

		MappedFileSizeBatchConsumeQueue: int64(c.MapperFileSizeBatchConsumeQueue),
		KeyValueQueues:                  c.StoreType == KeyValueStoreType,
		EnableLmq:                       c.EnableLmq,
		EnableMultiDispatch:             c.EnableMultiDispatch,
		EnableConsumeQueueExt:           c.EnableConsumeQueueExt,
		MappedFileSizeConsumeQueueExt:   int64(c.MappedFileSizeConsumeQueueExt),
		BitMapLengthConsumeQueueExt:     c.BitMapLengthConsumeQueueExt,
	}
}

func millis[T int | int64](n T) time.Duration { return time.Duration(n) * time.Millisecond }

// keepZero is for a key that may be 0. The store's options take 0 for the default, and a negative value for 0.
func keepZero[T int | time.Duration](v T) T {
	if v == 0 {
		return -1
	}
	return v
}

// Hours converts a retention. It saturates, since an overflow would make everything expire.
func Hours(n int64) time.Duration {
	return time.Duration(min(n, int64(math.MaxInt64/time.Hour))) * time.Hour
}

// UsesPool tells whether the transient store pool is in effect (Java 5 DefaultMessageStore.isTransientStorePoolEnable):
// on a master, with either kind of flush, and in controller mode, where the role changes.
func UsesPool(c *config.Snapshot) bool {
	return c.Store.TransientStorePoolEnable && (c.Broker.EnableControllerMode || c.Store.BrokerRole != config.Slave)
}
