package config

// MessageStoreConfig is Java's org.apache.rocketmq.store.config.MessageStoreConfig: files, flushing,
// cleaning, replication. The broker turns it into the options of its store. Java 5.3.3's defaults; keys of
// later versions are at the end. For the tags see the package comment.
type MessageStoreConfig struct {
	// Directories.

	// StorePathRootDir: Names the directory in which the broker stores its data.
	StorePathRootDir string `prop:"storePathRootDir" is:"fixed"`
	// StorePathCommitLog: Names the directory of the commit log, or several separated by commas. If it is empty,
	// storePathRootDir/commitlog is used.
	StorePathCommitLog string `prop:"storePathCommitLog" is:"fixed"`
	// StorePathDLedgerCommitLog: Names the directory of RocketMQ's DLedger log. If it holds files, the broker refuses to
	// start until they are imported.
	StorePathDLedgerCommitLog string `prop:"storePathDLedgerCommitLog" is:"fixed"`
	// StorePathEpochFile: Names the file that records the master epochs. If it is empty,
	// storePathRootDir/epochFileCheckpoint is used.
	StorePathEpochFile string `prop:"storePathEpochFile" is:"fixed"`
	// StorePathBrokerIdentity: Names the file that holds the broker id assigned by the controllers. If it is empty,
	// storePathRootDir/brokerIdentity is used.
	StorePathBrokerIdentity string `prop:"storePathBrokerIdentity" is:"fixed"`
	// ReadOnlyCommitLogStorePaths: Lists the directories of storePathCommitLog that get no new files, separated by commas.
	ReadOnlyCommitLogStorePaths string `prop:"readOnlyCommitLogStorePaths" is:"fixed"`
	// MappedFileSizeCommitLog: Sets the size of one commit log file, which is 1 GiB by default. It must match the files
	// that the store already has.
	MappedFileSizeCommitLog int `prop:"mappedFileSizeCommitLog" def:"1073741824" is:"4096.." unit:"bytes"`

	// Compacted topics.

	// CompactionMappedFileSize: Sets the size of one segment file of a compacted topic. Values above 8 MiB are treated as
	// 8 MiB.
	CompactionMappedFileSize int `prop:"compactionMappedFileSize" def:"104857600" is:"4096.." unit:"bytes"`
	// CompactionCqMappedFileSize: bytes of one file of a compacted ConsumeQueue.
	CompactionCqMappedFileSize int `prop:"compactionCqMappedFileSize" def:"10485760" is:"400.."`
	// CompactionScheduleInternal: Sets the interval between compactions.
	CompactionScheduleInternal int `prop:"compactionScheduleInternal" def:"900000" is:"1.." unit:"ms"`
	// MaxOffsetMapSize: Limits the memory that one compaction uses for its table of keys.
	MaxOffsetMapSize int `prop:"maxOffsetMapSize" def:"104857600" is:"1.." unit:"bytes"`
	// CompactionThreadNum: compactions at a time.
	CompactionThreadNum int `prop:"compactionThreadNum" def:"6" is:"1.."`
	// EnableCompaction: If true, the broker compacts the topics that have cleanup.policy=COMPACTION.
	EnableCompaction bool `prop:"enableCompaction" def:"true"`

	// Timer messages.

	// MappedFileSizeTimerLog: Sets the size of one timer log file.
	MappedFileSizeTimerLog int `prop:"mappedFileSizeTimerLog" def:"104857600" is:"4096.." unit:"bytes"`
	// TimerPrecisionMs: Sets the precision of timer messages, which is the length of one slot of the timer wheel. It
	// cannot change while messages wait.
	TimerPrecisionMs int `prop:"timerPrecisionMs" def:"1000" is:"100..1000" unit:"ms"`
	// TimerRollWindowSlot: Sets how many slots ahead the timer schedules a message. A message that is due later is stored
	// again and rescheduled. The default is 2 days of one-second slots.
	TimerRollWindowSlot int `prop:"timerRollWindowSlot" def:"172800" is:"2.." unit:"count"`
	// TimerFlushIntervalMs: Sets the interval between flushes of the timer's files.
	TimerFlushIntervalMs int `prop:"timerFlushIntervalMs" def:"1000" is:"1.. live" unit:"ms"`
	// TimerGetMessageThreadNum: workers that read due messages.
	TimerGetMessageThreadNum int `prop:"timerGetMessageThreadNum" def:"3" is:"1.."`
	// TimerPutMessageThreadNum: workers that store due messages.
	TimerPutMessageThreadNum int `prop:"timerPutMessageThreadNum" def:"3" is:"1.."`
	// TimerEnableDisruptor: Java's choice of queue; has no effect.
	TimerEnableDisruptor bool `prop:"timerEnableDisruptor"`
	// TimerEnableCheckMetrics: recount the timer metrics at timerCheckMetricsWhen.
	TimerEnableCheckMetrics bool `prop:"timerEnableCheckMetrics" def:"true"`
	// TimerInterceptDelayLevel: deliver delay levels by the timer wheel.
	TimerInterceptDelayLevel bool `prop:"timerInterceptDelayLevel" is:"live"`
	// TimerMaxDelaySec: Limits the delay of a timer message, to 3 days by default. A message with a longer delay is
	// refused.
	TimerMaxDelaySec int `prop:"timerMaxDelaySec" def:"259200" is:"1.. live" unit:"s"`
	// TimerWheelEnable: If true, the broker accepts timer messages, which are delivered at a time that the producer
	// chooses.
	TimerWheelEnable bool `prop:"timerWheelEnable" def:"true"`
	// DisappearTimeAfterStart: milliseconds after start during which the broker does not register and
	// delivers no timer messages; -1 none.
	DisappearTimeAfterStart int `prop:"disappearTimeAfterStart" def:"-1" is:"-1.."`
	// TimerStopEnqueue: If true, new timer messages are stored, but are not scheduled until this key is false again.
	TimerStopEnqueue bool `prop:"timerStopEnqueue" is:"live"`
	// TimerCheckMetricsWhen: hours of day, ';' between, for timerEnableCheckMetrics.
	TimerCheckMetricsWhen string `prop:"timerCheckMetricsWhen" def:"05" is:"live"`
	// TimerSkipUnknownError: If true, the timer drops messages that it cannot read or store.
	TimerSkipUnknownError bool `prop:"timerSkipUnknownError" is:"live"`
	// TimerWarmEnable: If true, the timer prefetches the messages of the next three slots.
	TimerWarmEnable bool `prop:"timerWarmEnable"`
	// TimerStopDequeue: If true, the timer stops delivering messages that are due.
	TimerStopDequeue bool `prop:"timerStopDequeue" is:"live"`
	// TimerEnableRetryUntilSuccess: try a due message again for ever.
	TimerEnableRetryUntilSuccess bool `prop:"timerEnableRetryUntilSuccess" is:"live"`
	// TimerCongestNumEachSlot: Sets how many timer messages may be due in one slot of the timer wheel before the broker
	// starts to refuse a random share of new ones.
	TimerCongestNumEachSlot int `prop:"timerCongestNumEachSlot" def:"2147483647" is:"1.. live" unit:"count"`
	// TimerMetricSmallThreshold: distance metrics below it are not broken down.
	TimerMetricSmallThreshold int `prop:"timerMetricSmallThreshold" def:"1000000" is:"live"`
	// TimerProgressLogIntervalMs: Sets the interval between log lines that report the timer's progress.
	TimerProgressLogIntervalMs int `prop:"timerProgressLogIntervalMs" def:"10000" is:"1.. live" unit:"ms"`

	// Queues and indexes.

	// StoreType: Chooses where the consume queues are kept. The value default uses files in RocketMQ's format, and
	// defaultRocksDB uses a key-value store (Pebble). The value combine acts like default and logs a warning.
	StoreType string `prop:"storeType" def:"default" one:"default|defaultRocksDB|combine"`
	// MappedFileSizeConsumeQueue: Sets the size of one consume queue file, rounded up to a multiple of 20 bytes. The
	// default holds 300,000 entries.
	MappedFileSizeConsumeQueue int `prop:"mappedFileSizeConsumeQueue" def:"6000000" is:"20.." unit:"bytes"`
	// EnableConsumeQueueExt: If true, the broker keeps filter bitmaps in files beside the consume queues. Turning this off
	// needs no restart.
	EnableConsumeQueueExt bool `prop:"enableConsumeQueueExt"`
	// MappedFileSizeConsumeQueueExt: Sets the size of one file of filter bitmaps.
	MappedFileSizeConsumeQueueExt int `prop:"mappedFileSizeConsumeQueueExt" def:"50331648" is:"1024.." unit:"bytes"`
	// MapperFileSizeBatchConsumeQueue: Sets the size of one batch consume queue file, rounded up to a multiple of 46
	// bytes.
	MapperFileSizeBatchConsumeQueue int `prop:"mapperFileSizeBatchConsumeQueue" def:"13800000" is:"46.." unit:"bytes"`
	// BitMapLengthConsumeQueueExt: Gives the length of each message's filter bitmap. The broker computes it from
	// expectConsumerNumUseFilter and maxErrorRateOfBloomFilter.
	BitMapLengthConsumeQueueExt int `prop:"bitMapLengthConsumeQueueExt" def:"64" is:"8.." unit:"bits"`

	// Flushing.

	// FlushIntervalCommitLog: Sets the interval between flushes of the commit log with ASYNC_FLUSH.
	FlushIntervalCommitLog int `prop:"flushIntervalCommitLog" def:"500" is:"1.. live" unit:"ms"`
	// CommitIntervalCommitLog: Sets the interval between writes from the buffer of transientStorePoolEnable to the log
	// file.
	CommitIntervalCommitLog int `prop:"commitIntervalCommitLog" def:"200" is:"1.. live" unit:"ms"`
	// MaxRecoveryCommitlogFiles: files looked at on recovery of the RocksDB ConsumeQueue.
	MaxRecoveryCommitlogFiles int `prop:"maxRecoveryCommitlogFiles" def:"30" is:"1.."`
	// DiskSpaceWarningLevelRatio: Sets the disk usage above which the broker refuses new messages. The value is clamped to
	// the range 35 to 90.
	DiskSpaceWarningLevelRatio int `prop:"diskSpaceWarningLevelRatio" def:"90" is:"1..100 live" unit:"%"`
	// DiskSpaceCleanForciblyRatio: Sets the disk usage above which cleanFileForciblyEnable deletes the oldest log files
	// before they expire. The value is clamped to the range 30 to 85.
	DiskSpaceCleanForciblyRatio int `prop:"diskSpaceCleanForciblyRatio" def:"85" is:"1..100 live" unit:"%"`
	// UseReentrantLockWhenPutMessage: put lock that parks (true) or spins (false) in Java.
	UseReentrantLockWhenPutMessage bool `prop:"useReentrantLockWhenPutMessage" def:"true"`
	// FlushCommitLogTimed: flush at fixed times instead of on wake-up.
	FlushCommitLogTimed bool `prop:"flushCommitLogTimed" def:"true" is:"live"`
	// FlushIntervalConsumeQueue: Sets the interval between flushes of the consume queues.
	FlushIntervalConsumeQueue int `prop:"flushIntervalConsumeQueue" def:"1000" is:"1.. live" unit:"ms"`

	// Cleaning.

	// CleanResourceInterval: Sets the interval between checks for expired files and low disk space.
	CleanResourceInterval int `prop:"cleanResourceInterval" def:"10000" is:"1.. live" unit:"ms"`
	// DeleteCommitLogFilesInterval: Sets the pause between the deletions of two commit log files.
	DeleteCommitLogFilesInterval int `prop:"deleteCommitLogFilesInterval" def:"100" is:"live" unit:"ms"`
	// DeleteConsumeQueueFilesInterval: milliseconds between two deletions of ConsumeQueue files.
	DeleteConsumeQueueFilesInterval int `prop:"deleteConsumeQueueFilesInterval" def:"100" is:"live"`
	// DestroyMapedFileIntervalForcibly: milliseconds after which a file still in use is unmapped all the
	// same.
	DestroyMapedFileIntervalForcibly int `prop:"destroyMapedFileIntervalForcibly" def:"120000" is:"live"`
	// RedeleteHangedFileInterval: milliseconds between new tries for files that would not go.
	RedeleteHangedFileInterval int `prop:"redeleteHangedFileInterval" def:"120000" is:"1.. live"`
	// DeleteWhen: Lists the hours of the day in which expired log files are deleted, such as "04" or "04;16".
	DeleteWhen string `prop:"deleteWhen" def:"04" is:"live"`
	// DiskMaxUsedSpaceRatio: Sets the disk usage above which expired log files are deleted at any hour. The value is
	// clamped to the range 10 to 95.
	DiskMaxUsedSpaceRatio int `prop:"diskMaxUsedSpaceRatio" def:"75" is:"1..100 live" unit:"%"`
	// FileReservedTime: Sets the retention time, which is how many hours a log file is kept after its last write.
	FileReservedTime int `prop:"fileReservedTime" def:"72" is:"1.. live" unit:"h"`
	// DeleteFileBatchMax: Limits the number of log files that one cleanup deletes.
	DeleteFileBatchMax int `prop:"deleteFileBatchMax" def:"10" is:"1.. live" unit:"count"`
	// PutMsgIndexHightWater: unused.
	PutMsgIndexHightWater int `prop:"putMsgIndexHightWater" def:"600000"`

	// Limits and recovery.

	// MaxMessageSize: Limits the size of a message body. The default is 4 MiB.
	MaxMessageSize int `prop:"maxMessageSize" def:"4194304" is:"1.. live" unit:"bytes"`
	// MaxFilterMessageSize: Limits how much of a consume queue one filtered pull scans. Each entry takes 20 bytes.
	MaxFilterMessageSize int `prop:"maxFilterMessageSize" def:"16000" is:"20.. live" unit:"bytes"`
	// CheckCRCOnRecover: If true, recovery at startup verifies the checksums of message bodies.
	CheckCRCOnRecover bool `prop:"checkCRCOnRecover" def:"true"`
	// FlushCommitLogLeastPages: Sets how many 4 KiB pages of new data the commit log must have before a periodic flush
	// writes them to disk.
	FlushCommitLogLeastPages int `prop:"flushCommitLogLeastPages" def:"4" is:"live" unit:"pages"`
	// CommitCommitLogLeastPages: Sets how many 4 KiB pages must collect in the write buffer of transientStorePoolEnable
	// before they are written to the log file.
	CommitCommitLogLeastPages int `prop:"commitCommitLogLeastPages" def:"4" is:"live" unit:"pages"`
	// FlushLeastPagesWhenWarmMapedFile: Sets how many pages are written between flushes while warmMapedFileEnable prepares
	// a new log file.
	FlushLeastPagesWhenWarmMapedFile int `prop:"flushLeastPagesWhenWarmMapedFile" def:"4096" is:"1.. live" unit:"pages"`
	// FlushConsumeQueueLeastPages: Sets how many pages of new entries a consume queue must have before a periodic flush
	// writes them to disk.
	FlushConsumeQueueLeastPages int `prop:"flushConsumeQueueLeastPages" def:"2" is:"live" unit:"pages"`
	// FlushCommitLogThoroughInterval: Sets the time after which the commit log is flushed, however little new data it has.
	FlushCommitLogThoroughInterval int `prop:"flushCommitLogThoroughInterval" def:"10000" is:"1.. live" unit:"ms"`
	// CommitCommitLogThoroughInterval: Sets the time after which the write buffer of transientStorePoolEnable is written
	// to the log file, however little it holds.
	CommitCommitLogThoroughInterval int `prop:"commitCommitLogThoroughInterval" def:"200" is:"1.. live" unit:"ms"`
	// FlushConsumeQueueThoroughInterval: Sets the time after which the consume queues are flushed, however few new entries
	// they have.
	FlushConsumeQueueThoroughInterval int `prop:"flushConsumeQueueThoroughInterval" def:"60000" is:"1.. live" unit:"ms"`

	// Reading.

	// MaxTransferBytesOnMessageInMemory: Limits how much data one pull returns when it reads from memory.
	MaxTransferBytesOnMessageInMemory int `prop:"maxTransferBytesOnMessageInMemory" def:"262144" is:"1.. live" unit:"bytes"`
	// MaxTransferCountOnMessageInMemory: Limits the number of messages that one pull returns when it reads from memory.
	MaxTransferCountOnMessageInMemory int `prop:"maxTransferCountOnMessageInMemory" def:"32" is:"1.. live" unit:"count"`
	// MaxTransferBytesOnMessageInDisk: Limits how much data one pull returns when it reads from disk.
	MaxTransferBytesOnMessageInDisk int `prop:"maxTransferBytesOnMessageInDisk" def:"65536" is:"1.. live" unit:"bytes"`
	// MaxTransferCountOnMessageInDisk: Limits the number of messages that one pull returns when it reads from disk.
	MaxTransferCountOnMessageInDisk int `prop:"maxTransferCountOnMessageInDisk" def:"8" is:"1.. live" unit:"count"`
	// AccessMessageInMemoryMaxRatio: Sets how much of the newest log is assumed to be in memory, as a percentage of RAM. A
	// slave subtracts 10 from this value.
	AccessMessageInMemoryMaxRatio int `prop:"accessMessageInMemoryMaxRatio" def:"40" is:"..100 live" unit:"%"`
	// MessageIndexEnable: If true, the broker indexes messages, so that they can be found by key.
	MessageIndexEnable bool `prop:"messageIndexEnable" def:"true" is:"live"`
	// MaxHashSlotNum: Sets the number of hash slots in one index file.
	MaxHashSlotNum int `prop:"maxHashSlotNum" def:"5000000" is:"1.." unit:"count"`
	// MaxIndexNum: Sets the number of entries in one index file.
	MaxIndexNum int `prop:"maxIndexNum" def:"20000000" is:"1.." unit:"count"`
	// MaxMsgsNumBatch: Limits the number of messages that a query by key returns.
	MaxMsgsNumBatch int `prop:"maxMsgsNumBatch" def:"64" is:"1.. live" unit:"count"`
	// MessageIndexSafe: If true, crash recovery starts no later than the point up to which the index was flushed.
	MessageIndexSafe bool `prop:"messageIndexSafe"`

	// Replication.

	// HaListenPort: Sets the port that slaves connect to for replication. A value of 0 means listenPort + 1.
	HaListenPort int `prop:"haListenPort" def:"10912" is:"-1..65535" unit:"-"`
	// HaSendHeartbeatInterval: Sets the interval between heartbeats on an idle replication connection.
	HaSendHeartbeatInterval int `prop:"haSendHeartbeatInterval" def:"5000" is:"1.. live" unit:"ms"`
	// HaHousekeepingInterval: Sets how long a replication connection may be silent before it is closed.
	HaHousekeepingInterval int `prop:"haHousekeepingInterval" def:"20000" is:"1.. live" unit:"ms"`
	// HaTransferBatchSize: Limits how much of the log one replication frame carries.
	HaTransferBatchSize int `prop:"haTransferBatchSize" def:"32768" is:"1..4194304 live" unit:"bytes"`
	// HaMasterAddress: Gives a slave the "host:port" of its master's replication port. If it is empty, the slave gets the
	// address from the name servers.
	HaMasterAddress string `prop:"haMasterAddress" is:"live"`
	// HaMaxGapNotInSync: Sets how far a slave may lag and still count as in sync. RocketMQ 4.9 calls this key
	// haSlaveFallbehindMax.
	HaMaxGapNotInSync int `prop:"haMaxGapNotInSync" def:"268435456" old:"haSlaveFallbehindMax" is:"1.. live" unit:"bytes"`
	// BrokerRole: Makes the broker a master that does not wait for its slaves, a master that waits for them, or a slave. A
	// change between the two master roles needs no restart. Controller mode ignores this key.
	BrokerRole BrokerRole `prop:"brokerRole" def:"ASYNC_MASTER"`
	// FlushDiskType: Chooses whether a send waits until its message is on disk, or is acknowledged first and flushed in
	// the background.
	FlushDiskType FlushDiskType `prop:"flushDiskType" def:"ASYNC_FLUSH"`
	// SyncFlushTimeout: Sets how long a send waits for the disk with SYNC_FLUSH.
	SyncFlushTimeout int `prop:"syncFlushTimeout" def:"5000" is:"1.. live" unit:"ms"`
	// PutMessageTimeout: milliseconds a send waits for disk and slaves together.
	PutMessageTimeout int `prop:"putMessageTimeout" def:"8000" is:"1.. live"`
	// SlaveTimeout: Sets how long a send waits for slaves to confirm its message.
	SlaveTimeout int `prop:"slaveTimeout" def:"3000" is:"1.. live" unit:"ms"`

	// Delay levels.

	// MessageDelayLevel: Lists the delay of each level, starting with level 1. Separate the delays with spaces, and use
	// the units s, m, h and d.
	MessageDelayLevel string `prop:"messageDelayLevel"`
	// FlushDelayOffsetInterval: Sets the interval between saves of the delay levels' progress to delayOffset.json.
	FlushDelayOffsetInterval int64 `prop:"flushDelayOffsetInterval" def:"10000" is:"1.." unit:"ms"`

	// Odds and ends.

	// CleanFileForciblyEnable: If true, the broker deletes log files before they expire when disk usage exceeds
	// diskSpaceCleanForciblyRatio. Unread messages can be lost.
	CleanFileForciblyEnable bool `prop:"cleanFileForciblyEnable" def:"true" is:"live"`
	// WarmMapedFileEnable: If true, the broker touches every page of a new commit log file before it uses the file.
	WarmMapedFileEnable bool `prop:"warmMapedFileEnable" is:"live"`
	// OffsetCheckInSlave: If true, a slave corrects a pull whose offset is outside the queue, as a master does. Otherwise
	// it leaves that to the master.
	OffsetCheckInSlave bool `prop:"offsetCheckInSlave" is:"live"`
	// DebugLockEnable: log long waits for the put lock.
	DebugLockEnable bool `prop:"debugLockEnable"`
	// DuplicationEnable: re-dispatch from a confirmed offset; unused.
	DuplicationEnable bool `prop:"duplicationEnable"`
	// DiskFallRecorded: record how far consumers are behind.
	DiskFallRecorded bool `prop:"diskFallRecorded" def:"true" is:"live"`
	// OsPageCacheBusyTimeOutMills: Sets how long one write to the commit log may take before the broker counts as busy and
	// refuses sends.
	OsPageCacheBusyTimeOutMills int64 `prop:"osPageCacheBusyTimeOutMills" def:"1000" is:"1.. live" unit:"ms"`
	// DefaultQueryMaxNum: Limits the number of messages that a query by message id (the unique key) returns.
	DefaultQueryMaxNum int `prop:"defaultQueryMaxNum" def:"32" is:"1.. live" unit:"count"`
	// TransientStorePoolEnable: If true, messages go to a write buffer in memory first and to the log file later, so a
	// crash can lose more of them. It applies only to masters and in controller mode.
	TransientStorePoolEnable bool `prop:"transientStorePoolEnable"`
	// TransientStorePoolSize: Sets the number of write buffers for transientStorePoolEnable. Each takes
	// mappedFileSizeCommitLog bytes.
	TransientStorePoolSize int `prop:"transientStorePoolSize" def:"5" is:"1..256" unit:"count"`
	// FastFailIfNoBufferInStorePool: If true, sends are refused while transientStorePoolEnable has no free write buffer.
	FastFailIfNoBufferInStorePool bool `prop:"fastFailIfNoBufferInStorePool" is:"live"`

	// DLedger.

	// EnableDLegerCommitLog: If true, the broker joins the quorum that dLegerPeers lists, and runs one of its controllers
	// in the same process.
	EnableDLegerCommitLog bool `prop:"enableDLegerCommitLog" is:"fixed"`
	// DLegerGroup: Names the DLedger group that the broker belongs to when enableDLegerCommitLog is true.
	DLegerGroup string `prop:"dLegerGroup" is:"fixed"`
	// DLegerPeers: Lists the members of the DLedger group, as "n0-host:port;n1-host:port".
	DLegerPeers string `prop:"dLegerPeers" is:"fixed"`
	// DLegerSelfId: Gives this broker's id in dLegerPeers, such as n0.
	DLegerSelfId string `prop:"dLegerSelfId" is:"fixed"`
	// PreferredLeaderId: Names the member of dLegerPeers that should be master when it is available.
	PreferredLeaderId string `prop:"preferredLeaderId" is:"live"`
	// EnableBatchPush: DLedger sends entries in batches.
	EnableBatchPush bool `prop:"enableBatchPush" old:"isEnableBatchPush"`

	// Schedule, light queues.

	// EnableScheduleMessageStats: If true, the broker's statistics include messages with a delay level.
	EnableScheduleMessageStats bool `prop:"enableScheduleMessageStats" def:"true" is:"live"`
	// EnableLmq: If true, the broker supports light message queues (LMQ), whose names begin with %LMQ%.
	EnableLmq bool `prop:"enableLmq"`
	// EnableMultiDispatch: If true, a message also appears in each light message queue that it names. This needs
	// enableLmq.
	EnableMultiDispatch bool `prop:"enableMultiDispatch" is:"live"`
	// MaxLmqConsumeQueueNum: Limits the number of light message queues when enableLmqQuota is true.
	MaxLmqConsumeQueueNum int `prop:"maxLmqConsumeQueueNum" def:"20000" is:"1.. live" unit:"count"`
	// EnableScheduleAsyncDeliver: deliver due messages without waiting for each.
	EnableScheduleAsyncDeliver bool `prop:"enableScheduleAsyncDeliver"`
	// ScheduleAsyncDeliverMaxPendingLimit: deliveries under way per level.
	ScheduleAsyncDeliverMaxPendingLimit int `prop:"scheduleAsyncDeliverMaxPendingLimit" def:"2000" is:"1.. live"`
	// ScheduleAsyncDeliverMaxResendNum2Blocked: failed tries after which a level waits.
	ScheduleAsyncDeliverMaxResendNum2Blocked int `prop:"scheduleAsyncDeliverMaxResendNum2Blocked" is:"live"`
	// MaxBatchDeleteFilesNum: files of deleted topics removed at a time.
	MaxBatchDeleteFilesNum int `prop:"maxBatchDeleteFilesNum" def:"50" is:"1.. live"`

	// Dispatch.

	// DispatchCqThreads: unused in the default store.
	DispatchCqThreads int `prop:"dispatchCqThreads" def:"10" is:"1.."`
	// DispatchCqCacheNum: unused in the default store.
	DispatchCqCacheNum int `prop:"dispatchCqCacheNum" def:"4096" is:"1.."`
	// EnableAsyncReput: unused in the default store.
	EnableAsyncReput bool `prop:"enableAsyncReput" def:"true"`
	// RecheckReputOffsetFromCq: start dispatching at the smallest end of the ConsumeQueues.
	RecheckReputOffsetFromCq bool `prop:"recheckReputOffsetFromCq"`
	// MaxTopicLength: Limits the length of a topic name in the store. The names of retry topics may be longer.
	MaxTopicLength int `prop:"maxTopicLength" def:"127" is:"1..32767" unit:"bytes"`
	// AutoMessageVersionOnTopicLen: use record version 2 for topics beyond 127 bytes.
	AutoMessageVersionOnTopicLen bool `prop:"autoMessageVersionOnTopicLen" def:"true" is:"live"`
	// EnabledAppendPropCRC: If true, each new record ends with a checksum of all its bytes, in addition to the checksum of
	// its body.
	EnabledAppendPropCRC bool `prop:"enabledAppendPropCRC"`
	// ForceVerifyPropCRC: If true, the broker writes a checksum of each whole record, as with enabledAppendPropCRC, and
	// verifies it wherever it verifies the body's checksum.
	ForceVerifyPropCRC bool `prop:"forceVerifyPropCRC"`
	// TravelCqFileNumWhenGetMessage: ConsumeQueue files a pull passes over when entries are gone from the
	// CommitLog.
	TravelCqFileNumWhenGetMessage int `prop:"travelCqFileNumWhenGetMessage" def:"1" is:"1.. live"`
	// CorrectLogicMinOffsetSleepInterval: milliseconds between two corrections of a queue's smallest offset.
	CorrectLogicMinOffsetSleepInterval int `prop:"correctLogicMinOffsetSleepInterval" def:"1" is:"live"`
	// CorrectLogicMinOffsetForceInterval: milliseconds after which that offset is corrected anyway.
	CorrectLogicMinOffsetForceInterval int `prop:"correctLogicMinOffsetForceInterval" def:"300000" is:"1.. live"`

	// Giving memory back.

	// MappedFileSwapEnable: map old files anew to give page tables back.
	MappedFileSwapEnable bool `prop:"mappedFileSwapEnable" def:"true"`
	// CommitLogForceSwapMapInterval: milliseconds after which an old CommitLog file is mapped anew anyway.
	CommitLogForceSwapMapInterval int64 `prop:"commitLogForceSwapMapInterval" def:"43200000" is:"1.."`
	// CommitLogSwapMapInterval: milliseconds after which an unused one is.
	CommitLogSwapMapInterval int64 `prop:"commitLogSwapMapInterval" def:"3600000" is:"1.."`
	// CommitLogSwapMapReserveFileNum: newest CommitLog files left alone.
	CommitLogSwapMapReserveFileNum int `prop:"commitLogSwapMapReserveFileNum" def:"100"`
	// LogicQueueForceSwapMapInterval: as commitLogForceSwapMapInterval, for ConsumeQueues.
	LogicQueueForceSwapMapInterval int64 `prop:"logicQueueForceSwapMapInterval" def:"43200000" is:"1.."`
	// LogicQueueSwapMapInterval: as commitLogSwapMapInterval, for ConsumeQueues.
	LogicQueueSwapMapInterval int64 `prop:"logicQueueSwapMapInterval" def:"3600000" is:"1.."`
	// CleanSwapedMapInterval: milliseconds before the old mapping goes.
	CleanSwapedMapInterval int64 `prop:"cleanSwapedMapInterval" def:"300000" is:"1.."`
	// LogicQueueSwapMapReserveFileNum: newest ConsumeQueue files left alone.
	LogicQueueSwapMapReserveFileNum int `prop:"logicQueueSwapMapReserveFileNum" def:"20"`
	// SearchBcqByCacheEnable: find batches by the cache of file bounds.
	SearchBcqByCacheEnable bool `prop:"searchBcqByCacheEnable" def:"true"`
	// DispatchFromSenderThread: unused in the default store.
	DispatchFromSenderThread bool `prop:"dispatchFromSenderThread"`
	// WakeCommitWhenPutMessage: If true, each send wakes the task that writes the buffer of transientStorePoolEnable to
	// the log file.
	WakeCommitWhenPutMessage bool `prop:"wakeCommitWhenPutMessage" def:"true" is:"live"`
	// WakeFlushWhenPutMessage: wake the flusher on each send.
	WakeFlushWhenPutMessage bool `prop:"wakeFlushWhenPutMessage" is:"live"`
	// EnableCleanExpiredOffset: delete queue offsets of topics that are gone.
	EnableCleanExpiredOffset bool `prop:"enableCleanExpiredOffset"`
	// MaxAsyncPutMessageRequests: sends under way that wait for flush or slaves.
	MaxAsyncPutMessageRequests int `prop:"maxAsyncPutMessageRequests" def:"5000" is:"1.."`
	// PullBatchMaxMessageCount: messages one pull of a batch topic gets.
	PullBatchMaxMessageCount int `prop:"pullBatchMaxMessageCount" def:"160" is:"1.. live"`

	// Replicas.

	// TotalReplicas: Gives the number of brokers in the replica group, including the master.
	TotalReplicas int `prop:"totalReplicas" def:"1" is:"1..64 live" unit:"count"`
	// InSyncReplicas: Sets how many replicas, including the master, must have a message before it is acknowledged. See
	// haAckRule for the meaning of 1.
	InSyncReplicas int `prop:"inSyncReplicas" def:"1" is:"1..64 live" unit:"count"`
	// MinInSyncReplicas: Sets how many replicas must be in sync for the master to accept sends. It applies in controller
	// mode or with enableAutoInSyncReplicas.
	MinInSyncReplicas int `prop:"minInSyncReplicas" def:"1" is:"1..64 live" unit:"count"`
	// AllAckInSyncStateSet: If true, a send in controller mode waits for every in-sync replica (the SyncStateSet).
	AllAckInSyncStateSet bool `prop:"allAckInSyncStateSet" is:"live"`
	// EnableAutoInSyncReplicas: If true, a send waits for fewer than inSyncReplicas replicas when fewer are in sync, down
	// to minInSyncReplicas.
	EnableAutoInSyncReplicas bool `prop:"enableAutoInSyncReplicas" is:"live"`
	// HaFlowControlEnable: If true, replication is limited to the rate in maxHaTransferByteInSecond.
	HaFlowControlEnable bool `prop:"haFlowControlEnable" is:"live"`
	// MaxHaTransferByteInSecond: Limits the rate of replication to each slave when haFlowControlEnable is true.
	MaxHaTransferByteInSecond int64 `prop:"maxHaTransferByteInSecond" def:"104857600" is:"1.. live" unit:"bytes/s"`
	// HaMaxTimeSlaveNotCatchup: Sets how long a slave may lag before it is removed from the in-sync replicas (the
	// SyncStateSet). RocketMQ defaults to 15000.
	HaMaxTimeSlaveNotCatchup int64 `prop:"haMaxTimeSlaveNotCatchup" def:"2000" is:"1.. live" unit:"ms"`
	// SyncMasterFlushOffsetWhenStartup: If true, a slave that has just started records the flushed offset that its master
	// announces. Skylark only reports this offset in the replication status.
	SyncMasterFlushOffsetWhenStartup bool `prop:"syncMasterFlushOffsetWhenStartup" is:"live"`
	// MaxChecksumRange: bytes compared between master and slave in acting-master groups.
	MaxChecksumRange int64 `prop:"maxChecksumRange" def:"1073741824" is:"1.."`
	// ReplicasPerDiskPartition: stores that share a disk.
	ReplicasPerDiskPartition int `prop:"replicasPerDiskPartition" def:"1" is:"1.."`
	// LogicalDiskSpaceCleanForciblyThreshold: share of the disk used from which shared disks are cleaned.
	LogicalDiskSpaceCleanForciblyThreshold float64 `prop:"logicalDiskSpaceCleanForciblyThreshold" is:"..1 live"`
	// MaxSlaveResendLength: bytes a slave may have more than the master's confirmed offset.
	MaxSlaveResendLength int64 `prop:"maxSlaveResendLength" def:"268435456" is:"1.. live"`
	// SyncFromLastFile: If true, an empty slave starts copying at the master's last commit log file. It then lacks
	// the older messages if it becomes master.
	SyncFromLastFile bool `prop:"syncFromLastFile" is:"live"`
	// AsyncLearner: If true, this replica copies the log but never joins the in-sync replicas (the SyncStateSet).
	AsyncLearner bool `prop:"asyncLearner" is:"live"`

	// Estimates, cold data.

	// MaxConsumeQueueScan: entries scanned before a lag is estimated.
	MaxConsumeQueueScan int `prop:"maxConsumeQueueScan" def:"20000" is:"1.. live"`
	// SampleCountThreshold: matches found before a lag is estimated.
	SampleCountThreshold int `prop:"sampleCountThreshold" def:"5000" is:"1.. live"`
	// ColdDataFlowControlEnable: If true, the broker throttles consumers that read cold data, which is the log outside
	// accessMessageInMemoryHotRatio.
	ColdDataFlowControlEnable bool `prop:"coldDataFlowControlEnable" is:"live"`
	// ColdDataScanEnable: If true, only data that had to be read from disk counts as cold. Otherwise all data outside
	// accessMessageInMemoryHotRatio does.
	ColdDataScanEnable bool `prop:"coldDataScanEnable" is:"live"`
	// DataReadAheadEnable: If true, the broker prefetches the log from disk for consumers that read old messages.
	DataReadAheadEnable bool `prop:"dataReadAheadEnable" def:"true" is:"live"`
	// TimerColdDataCheckIntervalMs: Sets how long data counts as cold after it was read from disk, when coldDataScanEnable
	// is true.
	TimerColdDataCheckIntervalMs int `prop:"timerColdDataCheckIntervalMs" def:"60000" is:"1.. live" unit:"ms"`
	// SampleSteps: samples per estimate.
	SampleSteps int `prop:"sampleSteps" def:"32" is:"1.. live"`
	// AccessMessageInMemoryHotRatio: Sets how much of the newest log counts as hot data, as a percentage of RAM. Reads of
	// older data count as cold reads.
	AccessMessageInMemoryHotRatio int `prop:"accessMessageInMemoryHotRatio" def:"26" is:"..100 live" unit:"%"`
	// EnableBuildConsumeQueueConcurrently: dispatch with several workers.
	EnableBuildConsumeQueueConcurrently bool `prop:"enableBuildConsumeQueueConcurrently"`
	// BatchDispatchRequestThreadPoolNums: workers for that.
	BatchDispatchRequestThreadPoolNums int `prop:"batchDispatchRequestThreadPoolNums" def:"16" is:"1.."`

	// RocksDB.

	// CleanRocksDBDirtyCQIntervalMin: minutes between clean-ups of RocksDB queues.
	CleanRocksDBDirtyCQIntervalMin int64 `prop:"cleanRocksDBDirtyCQIntervalMin" def:"60" is:"1.."`
	// StatRocksDBCQIntervalSec: seconds between their statistics.
	StatRocksDBCQIntervalSec int64 `prop:"statRocksDBCQIntervalSec" def:"10" is:"1.."`
	// MemTableFlushIntervalMs: milliseconds between flushes of their memory tables.
	MemTableFlushIntervalMs int64 `prop:"memTableFlushIntervalMs" def:"3600000" is:"1.."`
	// RealTimePersistRocksDBConfig: write configuration to RocksDB at once.
	RealTimePersistRocksDBConfig bool `prop:"realTimePersistRocksDBConfig" def:"true"`
	// EnableRocksDBLog: RocksDB's own log.
	EnableRocksDBLog bool `prop:"enableRocksDBLog"`
	// TopicQueueLockNum: locks the queues share.
	TopicQueueLockNum int `prop:"topicQueueLockNum" def:"32" is:"1..65536"`
	// ReadUnCommitted: dispatch beyond the confirmed offset.
	ReadUnCommitted bool `prop:"readUnCommitted"`
	// PutConsumeQueueDataByFileChannel: write ConsumeQueue entries by write(2) instead of the mapping.
	PutConsumeQueueDataByFileChannel bool `prop:"putConsumeQueueDataByFileChannel" def:"true"`
	// RocksdbCQDoubleWriteEnable: keep ConsumeQueues in files and RocksDB.
	RocksdbCQDoubleWriteEnable bool `prop:"rocksdbCQDoubleWriteEnable"`
	// BottomMostCompressionTypeForConsumeQueueStore: RocksDB compression of the lowest level.
	BottomMostCompressionTypeForConsumeQueueStore string `prop:"bottomMostCompressionTypeForConsumeQueueStore"`
	// RocksdbCompressionType: RocksDB compression of the other levels.
	RocksdbCompressionType string `prop:"rocksdbCompressionType" def:"lz4"`
	// RocksdbFlushWalFrequency: writes between flushes of RocksDB's log.
	RocksdbFlushWalFrequency int `prop:"rocksdbFlushWalFrequency" def:"1024" is:"1.."`
	// RocksdbWalFileRollingThreshold: bytes of one RocksDB log file.
	RocksdbWalFileRollingThreshold int64 `prop:"rocksdbWalFileRollingThreshold" def:"1073741824" is:"1.."`
	// SpinLockCollisionRetreatOptimalDegree: spins of Java's adaptive put lock.
	SpinLockCollisionRetreatOptimalDegree int `prop:"spinLockCollisionRetreatOptimalDegree" def:"1000" is:"live"`
	// UseABSLock: Java's adaptive put lock.
	UseABSLock bool `prop:"useABSLock"`

	// After 5.3.3.

	// WriteWithoutMmap: write the CommitLog by write(2). After 5.3.3, as the rest.
	WriteWithoutMmap bool `prop:"writeWithoutMmap"`
	// EnableRunningFlagsInFlush: stop writing when a flush fails.
	EnableRunningFlagsInFlush bool `prop:"enableRunningFlagsInFlush"`
	// CombineCQLoadingCQTypes: ConsumeQueue stores loaded by storeType combine.
	CombineCQLoadingCQTypes string `prop:"combineCQLoadingCQTypes" def:"default;defaultRocksDB"`
	// CombineCQPreferCQType: the one that is read.
	CombineCQPreferCQType string `prop:"combineCQPreferCQType" def:"default"`
	// CombineAssignOffsetCQType: the one that assigns offsets.
	CombineAssignOffsetCQType string `prop:"combineAssignOffsetCQType" def:"default"`
	// CombineCQEnableCheckSelf: compare them.
	CombineCQEnableCheckSelf bool `prop:"combineCQEnableCheckSelf"`
	// CombineCQMaxExtraSearchCommitLogFiles: files searched when they differ.
	CombineCQMaxExtraSearchCommitLogFiles int `prop:"combineCQMaxExtraSearchCommitLogFiles" def:"3"`
	// TimerRocksDBEnable: Java 5.5 keeps timer messages in RocksDB.
	TimerRocksDBEnable bool `prop:"timerRocksDBEnable"`
	// TransRocksDBEnable: and open transactions.
	TransRocksDBEnable bool `prop:"transRocksDBEnable"`
	// IndexRocksDBEnable: and the index of keys.
	IndexRocksDBEnable bool `prop:"indexRocksDBEnable"`
	// TimerWheelSnapshotFlush: Java 5.5 saves the timer wheel as snapshots.
	TimerWheelSnapshotFlush bool `prop:"timerWheelSnapshotFlush"`
	// EnableLmqQuota: If true, the broker enforces maxLmqConsumeQueueNum, as RocketMQ 5.3 does. RocketMQ 5.5 defaults to
	// false.
	EnableLmqQuota bool `prop:"enableLmqQuota" def:"true" is:"live"`
	// AppendTopicForTimerDeleteKey: If true, a stored recall names the topic as well as the message id, as in RocketMQ
	// 5.3. RocketMQ 5.5 defaults to false. Skylark reads both forms.
	AppendTopicForTimerDeleteKey bool `prop:"appendTopicForTimerDeleteKey" def:"true" is:"live"`
	// TimerWheelSnapshotIntervalMs: time between snapshots of the timer wheel.
	TimerWheelSnapshotIntervalMs int `prop:"timerWheelSnapshotIntervalMs" def:"10000"`
	// TimerRocksDBStopScan: put no new timers into RocksDB.
	TimerRocksDBStopScan bool `prop:"timerRocksDBStopScan"`
	// TimerRocksDBPrecisionMs: precision of timers in RocksDB.
	TimerRocksDBPrecisionMs int64 `prop:"timerRocksDBPrecisionMs" def:"1000"`
	// TimerRocksDBRollMaxTps: how many of them roll in a second.
	TimerRocksDBRollMaxTps string `prop:"timerRocksDBRollMaxTps" def:"8000.0"`
	// TimerRocksDBTimeExpiredMaxTps: how many are delivered in a second.
	TimerRocksDBTimeExpiredMaxTps string `prop:"timerRocksDBTimeExpiredMaxTps" def:"200000.0"`
	// TimerRocksDBRollIntervalHours: how often they roll.
	TimerRocksDBRollIntervalHours int `prop:"timerRocksDBRollIntervalHours" def:"1"`
	// TimerRocksDBRollRangeHours: how much rolls at once.
	TimerRocksDBRollRangeHours int `prop:"timerRocksDBRollRangeHours" def:"2"`
	// TimerRecallToTimeWheelEnable: pass recalls from RocksDB to the wheel.
	TimerRecallToTimeWheelEnable bool `prop:"timerRecallToTimeWheelEnable" def:"true"`
	// TimerRecallToTimelineEnable: and from the wheel to RocksDB.
	TimerRecallToTimelineEnable bool `prop:"timerRecallToTimelineEnable" def:"true"`
	// TimerReputServiceCorePoolSize: threads that deliver timers from RocksDB.
	TimerReputServiceCorePoolSize int `prop:"timerReputServiceCorePoolSize" def:"6"`
	// TimerReputServiceMaxPoolSize: their maximum.
	TimerReputServiceMaxPoolSize int `prop:"timerReputServiceMaxPoolSize" def:"6"`
	// TimerReputServiceQueueCapacity: their queue.
	TimerReputServiceQueueCapacity int `prop:"timerReputServiceQueueCapacity" def:"10000"`
	// TransWriteOriginTransHalfEnable: keep half messages in their usual topic with transRocksDBEnable.
	TransWriteOriginTransHalfEnable bool `prop:"transWriteOriginTransHalfEnable" def:"true"`
	// MaxRocksDBIndexQueryDays: reach of a query in RocksDB.
	MaxRocksDBIndexQueryDays int `prop:"maxRocksDBIndexQueryDays" def:"7"`
	// IndexFileWriteEnable: write index files beside RocksDB.
	IndexFileWriteEnable bool `prop:"indexFileWriteEnable" def:"true"`
	// IndexFileReadEnable: prefer them for queries.
	IndexFileReadEnable bool `prop:"indexFileReadEnable" def:"true"`
	// IteratorWhenUseRocksdbConsumeQueue: read queues in RocksDB with an iterator.
	IteratorWhenUseRocksdbConsumeQueue bool `prop:"iteratorWhenUseRocksdbConsumeQueue" def:"true"`
	// CombineCQUseRocksdbForLmq: keep only light queues in RocksDB.
	CombineCQUseRocksdbForLmq bool `prop:"combineCQUseRocksdbForLmq"`
	// UseSeparateStorePathForRocksdbCQ: keep that database in consumequeue_rocksdb.
	UseSeparateStorePathForRocksdbCQ bool `prop:"useSeparateStorePathForRocksdbCQ" is:"fixed"`
	// CommitLogRecoverMaxNum: log files that Java reads after a clean stop.
	CommitLogRecoverMaxNum int `prop:"commitLogRecoverMaxNum" def:"10"`
	// CheckCommitLogOffsetOnRecover: have Java compare each record's offset with its place.
	CheckCommitLogOffsetOnRecover bool `prop:"checkCommitLogOffsetOnRecover"`
	// SharedByteBufferNum: buffers of writeWithoutMmap.
	SharedByteBufferNum int `prop:"sharedByteBufferNum" def:"16"`
	// EnableAcceleratedRecovery: recover from RocksDB's own offset.
	EnableAcceleratedRecovery bool `prop:"enableAcceleratedRecovery"`
	// EnableLogConsumeQueueRepeatedlyBuildWhenRecover: log entries that recovery builds twice.
	EnableLogConsumeQueueRepeatedlyBuildWhenRecover bool `prop:"enableLogConsumeQueueRepeatedlyBuildWhenRecover"`
	// MaxCheckMessageReuseBufferSize: bytes of the buffer in which Java checks a record.
	MaxCheckMessageReuseBufferSize int `prop:"maxCheckMessageReuseBufferSize" def:"1048576"`
	// CorrectMinOffsetMadviseEnable: have Java search a queue's least offset without read-ahead.
	CorrectMinOffsetMadviseEnable bool `prop:"correctMinOffsetMadviseEnable"`
	// RocksdbCQSelectiveDoubleWriteEnable: rocksdbCQDoubleWriteEnable for some topics only.
	RocksdbCQSelectiveDoubleWriteEnable bool `prop:"rocksdbCQSelectiveDoubleWriteEnable"`
	// RocksdbMaxSizeAmplificationPercent: spare space that RocksDB may take.
	RocksdbMaxSizeAmplificationPercent int `prop:"rocksdbMaxSizeAmplificationPercent" def:"25"`
	// PopRocksdbBlockCacheSize: bytes of the cache for POP state in RocksDB.
	PopRocksdbBlockCacheSize int64 `prop:"popRocksdbBlockCacheSize" def:"268435456"`
	// PopRocksdbWriteBufferSize: bytes of its write buffer.
	PopRocksdbWriteBufferSize int64 `prop:"popRocksdbWriteBufferSize" def:"33554432"`
}
