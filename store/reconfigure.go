package store

import (
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

// Reconfigure applies the options that can change while the store runs, all at once, and ignores the others. Those are:
// message size and read limits, the memory ratios and cold data options, flush and commit intervals, pages and timeouts,
// warming, FastFailIfNoBufferInStorePool, retention and disk marks, and the scrubber's rate and interval.
// MessageIndexEnable pauses the index, or resumes it where it stopped. EnableMultiDispatch applies to the next record,
// and so does EnableConsumeQueueExt if the store was opened with it.
func (s *MessageStore) Reconfigure(o Options) {
	o.EnsureDefaults()
	s.o.Tune(o.tuning())
	s.index.Reconfigured()
}

func (o *Options) tuning() base.Tuning {
	return base.Tuning{
		EnableMultiDispatch:           o.EnableMultiDispatch,
		PauseConsumeQueueExt:          !o.EnableConsumeQueueExt,
		MessageIndexEnable:            o.MessageIndexEnable,
		MaxMessageSize:                o.MaxMessageSize,
		MaxMsgsNumBatch:               o.MaxMsgsNumBatch,
		MaxFilterMessageSize:          o.MaxFilterMessageSize,
		MaxTransferBytesInMemory:      o.MaxTransferBytesInMemory,
		MaxTransferCountInMemory:      o.MaxTransferCountInMemory,
		MaxTransferBytesOnDisk:        o.MaxTransferBytesOnDisk,
		MaxTransferCountOnDisk:        o.MaxTransferCountOnDisk,
		AccessMessageInMemoryMaxRatio: max(o.AccessMessageInMemoryMaxRatio, 0),
		AccessMessageInMemoryHotRatio: max(o.AccessMessageInMemoryHotRatio, 0),
		ColdDataFlowControlEnable:     o.ColdDataFlowControlEnable,
		ColdDataScanEnable:            o.ColdDataScanEnable,
		ColdDataCheckInterval:         o.ColdDataCheckInterval,

		FlushIntervalCommitLog:           o.FlushIntervalCommitLog,
		FlushCommitLogLeastPages:         max(o.FlushCommitLogLeastPages, 0),
		FlushCommitLogThoroughInterval:   o.FlushCommitLogThoroughInterval,
		FlushIntervalConsumeQueue:        o.FlushIntervalConsumeQueue,
		FlushConsumeQueueLeastPages:      max(o.FlushConsumeQueueLeastPages, 0),
		FlushConsumeQueueThoroughPeriod:  o.FlushConsumeQueueThoroughPeriod,
		SyncFlushTimeout:                 o.SyncFlushTimeout,
		OSPageCacheBusyTimeout:           o.OSPageCacheBusyTimeout,
		FastFailIfNoBufferInStorePool:    o.FastFailIfNoBufferInStorePool,
		WakeCommitWhenPutMessage:         o.WakeCommitWhenPutMessage,
		CommitIntervalCommitLog:          o.CommitIntervalCommitLog,
		CommitCommitLogLeastPages:        o.CommitCommitLogLeastPages,
		CommitCommitLogThoroughInterval:  o.CommitCommitLogThoroughInterval,
		WarmMapedFileEnable:              o.WarmMapedFileEnable,
		FlushLeastPagesWhenWarmMapedFile: o.FlushLeastPagesWhenWarmMapedFile,

		DeleteWhen:                   o.DeleteWhen,
		DeleteAtAnyHour:              o.DeleteAtAnyHour,
		LogMaxBytes:                  o.LogMaxBytes,
		FileReservedTime:             o.FileReservedTime,
		DiskMaxUsedSpaceRatio:        o.DiskMaxUsedSpaceRatio,
		DiskSpaceCleanForciblyRatio:  o.DiskSpaceCleanForciblyRatio,
		DiskSpaceWarningLevelRatio:   o.DiskSpaceWarningLevelRatio,
		CleanFileForciblyEnable:      o.CleanFileForciblyEnable,
		CleanResourceInterval:        o.CleanResourceInterval,
		DeleteCommitLogFilesInterval: max(o.DeleteCommitLogFilesInterval, 0),
		DeleteFileBatchMax:           o.DeleteFileBatchMax,
		ScrubBytesPerSecond:          o.ScrubBytesPerSecond,
		ScrubInterval:                o.ScrubInterval,
		StopAtLoss:                   o.StopAtLoss,
	}
}

// settings translates options that have their defaults.
func (o *Options) settings() *base.Settings {
	queueType := o.QueueType
	s := &base.Settings{
		RootDir:                         o.RootDir,
		CommitLogDir:                    o.CommitLogDir,
		MappedFileSizeCommitLog:         o.MappedFileSizeCommitLog,
		MappedFileSizeConsumeQueue:      o.MappedFileSizeConsumeQueue,
		MappedFileSizeBatchConsumeQueue: o.MappedFileSizeBatchConsumeQueue,
		KeyValueQueues:                  o.KeyValueQueues,
		FewQueues:                       o.FewQueues,
		EnableLmq:                       o.EnableLmq,
		MaxLmqConsumeQueueNum:           o.MaxLmqConsumeQueueNum,
		EnableConsumeQueueExt:           o.EnableConsumeQueueExt,
		MappedFileSizeConsumeQueueExt:   o.MappedFileSizeConsumeQueueExt,
		BitMapLengthConsumeQueueExt:     o.BitMapLengthConsumeQueueExt,
		CalcFilterBitMap:                o.CalcFilterBitMap,
		MaxHashSlotNum:                  o.MaxHashSlotNum,
		MaxIndexNum:                     o.MaxIndexNum,
		MessageIndexSafe:                o.MessageIndexSafe,
		MaxTopicLength:                  o.MaxTopicLength,
		CheckCRCOnRecover:               o.CheckCRCOnRecover,
		AppendPropCRC:                   o.EnabledAppendPropCRC || o.ForceVerifyPropCRC,
		ForceVerifyPropCRC:              o.ForceVerifyPropCRC,
		MemoryBytes:                     o.MemoryBytes,
		PopulateAheadBytes:              o.PopulateAheadBytes,
		TransientStorePoolEnable:        o.TransientStorePoolEnable,
		TransientStorePoolSize:          o.TransientStorePoolSize,
		GroupCommitQueue:                o.GroupCommitQueue,
		ConfirmedOnly:                   o.ConfirmedOnly,
		DelayTagsCode:                   o.DelayTagsCode,
		Offline:                         o.offline,
		NoPrewrite:                      o.noPrewrite,
		ZeroRate:                        o.zeroRate,
		FS:                              o.FS,
		Clock:                           o.Clock,
		Log:                             o.Log,

		KeepDeletions: o.Tier != nil,
		SyncFlush:     o.FlushDiskType == SyncFlush,
		QueueType:     func(topic string) base.QueueKind { return base.QueueKind(queueType(topic)) },
		SystemTopic:   o.SystemTopic,
		Truncated:     o.Listener.Truncated,
		FileDeleted:   o.Listener.FileDeleted,
		DiskFull:      o.Listener.DiskFull,
		WriteError:    o.Listener.WriteError,
	}
	s.Tune(o.tuning())
	mapped.JoinLogDirs(s, o.ReadOnlyCommitLogDirs)
	return s
}
