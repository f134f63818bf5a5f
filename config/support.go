package config

import "strings"

// effect is what a key does in a server.
type effect int

const (
	works       effect = iota
	irrelevant         // tunes the JVM or a mechanism that this design does not have
	unsupported        // asks for a missing feature: a value other than the default gets a warning

)

// servers is a set of kinds of server.
type servers int

const (
	inBroker servers = 1 << iota
	inNamesrv
	inController
	inProxy
	inAll = inBroker | inNamesrv | inController | inProxy
)

// declaration says why some keys have no effect in some servers.
type declaration struct {
	effect effect
	in     servers
	why    string
	keys   string // separated by white space
}

// declarations lists the keys that have no effect. Every other key works; TestDeclarationsMatchTheCode checks both.
var declarations = []declaration{
	{irrelevant, inAll, "Skylark computes lag from the offsets of all consumer groups and does not estimate it.",
		`estimateAccumulation maxConsumeQueueScan sampleCountThreshold
		enableNotifyBeforePopCalculateLag useStaticSubscription`},
	{irrelevant, inAll, "It tunes RocketMQ's event queues for lite topics.",
		`enableLiteEventMode liteEventCheckInterval maxClientEventCount liteEventFullDispatchDelayTime
		liteEventFullDispatchDelayTimeForWildcardGroup liteEventCapacityCacheTtlMs`},
	{unsupported, inAll, "Skylark does not keep these statistics, or does not let you tune them.",
		`commercialEnable commercialBaseCount commercialSizePerMsg commercialTimerCount commercialTransCount
		commercialBigCount accountStatsEnable accountStatsPrintZeroValues maxStatsIdleTimeInMinutes diskFallRecorded
		printChannelGroups printChannelGroupsMinNum timerEnableCheckMetrics timerCheckMetricsWhen timerMetricSmallThreshold
		enableLitePopLog liteLagLatencyCollectEnable liteLagLatencyMetricsEnable liteLagCountMetricsEnable liteLagLatencyTopK`},
	{unsupported, inAll,
		"Skylark does not use RocksDB. It keeps tables and POP state in files, and queues in files or in Pebble.",
		`configManagerVersion popConsumerFSServiceInit popConsumerKVServiceLog popConsumerKVServiceInit
		popConsumerKVServiceEnable popReviveMaxReturnSizePerRead popReviveMaxAttemptTimes cleanRocksDBDirtyCQIntervalMin
		statRocksDBCQIntervalSec memTableFlushIntervalMs realTimePersistRocksDBConfig enableRocksDBLog
		rocksdbCQDoubleWriteEnable bottomMostCompressionTypeForConsumeQueueStore rocksdbCompressionType
		rocksdbFlushWalFrequency rocksdbWalFileRollingThreshold combineCQLoadingCQTypes combineCQPreferCQType
		combineAssignOffsetCQType combineCQEnableCheckSelf combineCQMaxExtraSearchCommitLogFiles enableAcceleratedRecovery
		timerRocksDBEnable transRocksDBEnable indexRocksDBEnable
		timerRocksDBStopScan timerRocksDBPrecisionMs timerRocksDBRollMaxTps timerRocksDBTimeExpiredMaxTps
		timerRocksDBRollIntervalHours timerRocksDBRollRangeHours timerRecallToTimeWheelEnable
		timerRecallToTimelineEnable timerReputServiceCorePoolSize timerReputServiceMaxPoolSize
		timerReputServiceQueueCapacity transWriteOriginTransHalfEnable maxRocksDBIndexQueryDays indexFileWriteEnable
		indexFileReadEnable iteratorWhenUseRocksdbConsumeQueue combineCQUseRocksdbForLmq
		useSeparateStorePathForRocksdbCQ popReviveConcurrency popReviveSkipIfGroupAbsent
		transactionCheckRocksdbCoreThreads transactionCheckRocksdbMaxThreads transactionCheckRocksdbQueueCapacity
		useSingleRocksDBForAllConfigs persistConsumerOffsetIncrementally rocksdbCQSelectiveDoubleWriteEnable
		rocksdbMaxSizeAmplificationPercent popRocksdbBlockCacheSize popRocksdbWriteBufferSize`},
	{irrelevant, inAll, "Skylark saves the timer wheel in place and takes no snapshots of it.",
		`timerWheelSnapshotFlush timerWheelSnapshotIntervalMs`},
	{irrelevant, inAll, "It tunes RocketMQ's files, threads and cache for compaction and tiered storage.",
		`compactionCqMappedFileSize compactionThreadNum tieredMetadataServiceProvider recordGetMessageResult
		tieredStoreCommitLogMaxSize tieredStoreConsumeQueueMaxSize tieredStoreIndexFileMaxHashSlotNum
		tieredStoreIndexFileMaxIndexNum commitLogRollingInterval commitLogRollingMinimumSize
		tieredStoreMaxGroupCommitCount readAheadCacheEnable readAheadMessageCountThreshold readAheadMessageSizeThreshold
		readAheadCacheExpireDuration readAheadCacheSizeThresholdRate tieredStoreMaxPendingLimit
		tieredStoreCrcCheckEnable`},
	{irrelevant, inAll, "Replication always sends data in batches.", `enableBatchPush`},
	{unsupported, inNamesrv | inController | inProxy, "Only brokers use it. For a proxy, set namesrvDomain.",
		`rmqAddressServerDomain rmqAddressServerSubGroup`},
	{unsupported, inAll, "The format of registrations and table transfers cannot be changed.",
		`compressedRegister forceRegister enableSingleTopicRegister enableSplitRegistration splitRegistrationSize
		compatibleWithOldNameSrv enableSplitMetadata splitMetadataSize`},
	{unsupported, inAll, "A queue lock is granted by one broker, not by a majority of replicas.", `lockInStrictMode`},
	{unsupported, inAll, "Skylark does not connect through a SOCKS proxy.", `socksProxyConfig`},
	{unsupported, inAll, "Skylark runs one broker per process and has no broker container.",
		`isBrokerContainer isInBrokerContainer isolateLogEnable replicasPerDiskPartition
		logicalDiskSpaceCleanForciblyThreshold`},
	{unsupported, inAll, "Unknown topics are not looked up in another cluster.", `clusterTest productEnvName`},
	{unsupported, inAll, "Use outboundHighWatermark and outboundLowWatermark instead.",
		`writeBufferHighWaterMark writeBufferLowWaterMark enableNetWorkFlowControl`},
	{unsupported, inAll, "This behaviour cannot be changed.",
		`enableBroadcastOffsetStore enableSkipLongAwaitingAck enableNotifyAfterPopOrderLockRelease timerInterceptDelayLevel
		timerEnableRetryUntilSuccess disappearTimeAfterStart duplicationEnable readUnCommitted autoMessageVersionOnTopicLen
		enableCleanExpiredOffset flushCommitLogTimed wakeFlushWhenPutMessage writeWithoutMmap filterServerNums
		clientCloseSocketIfTimeout enableReconnectForGoAway metricsExportBatchSplitEnabled
		grpcServerPermitKeepAliveWithoutCalls`},
	{unsupported, inAll, "This interval or limit cannot be changed.",
		`broadcastOffsetExpireSecond broadcastOffsetExpireMaxSecond reviveAckWaitMs checkSyncStateSetPeriod
		loadBalancePollNameServerInterval delayOffsetUpdateVersionStep deleteConsumeQueueFilesInterval maxBatchDeleteFilesNum
		pullBatchMaxMessageCount putMessageTimeout maxDelayTime sampleSteps clientChannelMaxIdleTimeSeconds
		clientSocketSndBufSize clientSocketRcvBufSize maxReconnectIntervalTimeSeconds jRaftElectionTimeoutMs
		jRaftSnapshotIntervalSecs metricsExportBatchMaxDataPoints grpcMaxConcurrentCallsPerConnection
		maxLiteRenewNumPerChannel maxSyncLiteSubscriptionRate metricsExportBatchMaxConcurrent
		grpcServerPermitKeepAliveTimeMillis batchDeleteTopicMaxRate batchDeleteSubscriptionGroupMaxRate`},
	{unsupported, inBroker, "Only name servers, controllers and proxies use it.", `connectTimeoutMillis`},
	{unsupported, inBroker | inController | inProxy, "Only name servers use it.",
		`enableShutdownGracefully shutdownWaitTimeSeconds`},
	{unsupported, inBroker | inController | inProxy, "Only name servers use it.", `networkPorts`},
	{unsupported, inNamesrv | inController, "Only brokers and proxies use it.", `stopDrainMillis`},
	{unsupported, inController, "A controller listens on its port in the list of peers.", `listenPort`},
	{unsupported, inNamesrv | inController | inProxy, "Only brokers use it.",
		`advertiseAddr haAdvertiseAddr haAckRule controllerLeaseMillis handoverForwardMillis sendOnLoop pullOnLoop
		maxHeldMessages
		slowRequestMillis maxTopicNum maxQueueNum maxGroupNum userMaxSendRate userMaxSendBytes networkAddrs masterAddrs
		scrubBytesPerSecond scrubIntervalMillis maxMappedQueues duplicateSuppressionEnable duplicateSuppressionTopics
		duplicateWindowCount duplicateWindowMillis duplicateWindowMaxBytes rocketmq.broker.rebalance.lockMaxLiveTime
		queueLockReleaseOnClose commitLogMaxBytes archiveCopyBytesPerSecond skipLostArchives deleteAtAnyHour`},
	{unsupported, inNamesrv | inController, "Only brokers and proxies use it.",
		`rocketmq.acl.plain.file userMaxConnections`},

	{irrelevant, inAll, "RocketMQ sets it at startup to describe its installation.",
		`configName clusterName`},
	{irrelevant, inNamesrv | inController, "RocketMQ sets it at startup to describe its installation.", `rocketmqHome`},
	{irrelevant, inBroker, "A broker has all users and policies in memory.", `userCacheMaxNum aclCacheMaxNum`},
	{irrelevant, inAll, "All users and policies are in memory, and decisions are not cached.",
		`userCacheExpiredSecond userCacheRefreshSecond aclCacheExpiredSecond
		aclCacheRefreshSecond statefulAuthenticationCacheMaxNum statefulAuthenticationCacheExpiredSecond
		statefulAuthorizationCacheMaxNum statefulAuthorizationCacheExpiredSecond`},
	{irrelevant, inAll, "It tunes Netty, which Skylark does not use.",
		`serverWorkerThreads serverCallbackExecutorThreads serverSelectorThreads serverOnewaySemaphoreValue
		serverAsyncSemaphoreValue serverNettyWorkerGroupEnable serverPooledByteBufAllocatorEnable useEpollNativeSelector
		clientWorkerThreads clientCallbackExecutorThreads clientOnewaySemaphoreValue clientAsyncSemaphoreValue
		channelNotActiveInterval isScanAvailableNameSrv clientPooledByteBufAllocatorEnable disableCallbackExecutor
		disableNettyWorkerGroup enableFastChannelEventProcess`},
	{irrelevant, inAll, "It tunes RocketMQ's threads, their queues or their locks.",
		`recoverConcurrently recoverThreadPoolNums putMessageFutureThreadPoolNums putThreadPoolQueueCapacity asyncSendEnable
		appendAckAsync appendCkAsync unRegisterBrokerQueueCapacity timerGetMessageThreadNum timerPutMessageThreadNum
		timerEnableDisruptor useReentrantLockWhenPutMessage debugLockEnable useABSLock spinLockCollisionRetreatOptimalDegree
		enableScheduleAsyncDeliver scheduleAsyncDeliverMaxPendingLimit scheduleAsyncDeliverMaxResendNum2Blocked
		dispatchCqThreads dispatchCqCacheNum enableAsyncReput dispatchFromSenderThread maxAsyncPutMessageRequests
		enableBuildConsumeQueueConcurrently batchDispatchRequestThreadPoolNums topicQueueLockNum`},
	{irrelevant, inAll, "It tunes how RocketMQ maps and unmaps files.",
		`mappedFileSwapEnable commitLogForceSwapMapInterval commitLogSwapMapInterval commitLogSwapMapReserveFileNum
		logicQueueForceSwapMapInterval logicQueueSwapMapInterval cleanSwapedMapInterval logicQueueSwapMapReserveFileNum
		destroyMapedFileIntervalForcibly redeleteHangedFileInterval putConsumeQueueDataByFileChannel mappedFileSize
		correctMinOffsetMadviseEnable`},
	{irrelevant, inAll, "It tunes a cache, scan or retry that Skylark does not have.",
		`flushConsumerOffsetHistoryInterval highSpeedMode popPollingMapSize popPollingMapExpireTimeSeconds reviveMaxSlow
		reviveScanTime cleanOfflineBrokerInterval maxRecoveryCommitlogFiles putMsgIndexHightWater recheckReputOffsetFromCq
		travelCqFileNumWhenGetMessage correctLogicMinOffsetSleepInterval correctLogicMinOffsetForceInterval
		searchBcqByCacheEnable maxChecksumRange maxSlaveResendLength enableRunningFlagsInFlush
		enableLogConsumeQueueRepeatedlyBuildWhenRecover electMasterMaxRetryCount jRaftScanWaitTimeoutMs
		commitLogRecoverMaxNum checkCommitLogOffsetOnRecover sharedByteBufferNum maxCheckMessageReuseBufferSize
		metricsExportOtelMemoryMode popOrderLockTimerTickMs popOrderLockTimerTicksPerWheel`},
	{irrelevant, inAll, "The broker always resolves the host names in namesrvAddr.", `fetchNameSrvAddrByDnsLookup`},
	{irrelevant, inController, "A controller checks heartbeats every 100 ms.", `scanNotActiveBrokerInterval`},

	{irrelevant, inProxy, "It tunes the threads of RocketMQ's proxy.",
		`heartbeatSyncerThreadPoolNums heartbeatSyncerThreadPoolQueueCapacity enablePrintJstack printJstackInMillis
		printThreadPoolStatusInMillis grpcBossLoopNum grpcWorkerLoopNum enableGrpcEpoll grpcThreadPoolNums
		grpcThreadPoolQueueCapacity rocketmqMQClientNum grpcProducerThreadPoolNums grpcProducerThreadQueueCapacity
		grpcConsumerThreadPoolNums grpcConsumerThreadQueueCapacity grpcRouteThreadPoolNums grpcRouteThreadQueueCapacity
		grpcClientManagerThreadPoolNums grpcClientManagerThreadQueueCapacity grpcTransactionThreadPoolNums
		grpcTransactionThreadQueueCapacity producerProcessorThreadPoolNums producerProcessorThreadPoolQueueCapacity
		consumerProcessorThreadPoolNums consumerProcessorThreadPoolQueueCapacity topicRouteServiceThreadPoolNums
		topicRouteServiceThreadPoolQueueCapacity metadataThreadPoolNums metadataThreadPoolQueueCapacity
		transactionHeartbeatThreadPoolNums transactionHeartbeatThreadPoolQueueCapacity renewThreadPoolNums
		returnHandleGroupThreadPoolNums
		renewMaxThreadPoolNums renewThreadPoolQueueCapacity lockTimeoutMsInHandleGroup remotingHeartbeatThreadPoolNums
		remotingTopicRouteThreadPoolNums remotingSendMessageThreadPoolNums remotingPullMessageThreadPoolNums
		remotingUpdateOffsetThreadPoolNums remotingDefaultThreadPoolNums remotingHeartbeatThreadPoolQueueCapacity
		remotingTopicRouteThreadPoolQueueCapacity remotingSendThreadPoolQueueCapacity
		remotingPullThreadPoolQueueCapacity remotingUpdateOffsetThreadPoolQueueCapacity
		remotingDefaultThreadPoolQueueCapacity remotingWaitTimeMillsInSendQueue remotingWaitTimeMillsInPullQueue
		remotingWaitTimeMillsInHeartbeatQueue remotingWaitTimeMillsInUpdateOffsetQueue
		remotingWaitTimeMillsInTopicRouteQueue remotingWaitTimeMillsInDefaultQueue`},
	{unsupported, inProxy, "The proxy collects no metrics or traces of its clients.",
		`metricCollectorMode metricCollectorAddress regionId traceOn`},
	{unsupported, inProxy, "Each protocol has its own port.",
		`enableRemotingLocalProxyGrpc localProxyConnectTimeoutMs`},
	{unsupported, inProxy, "The proxy does not rank brokers by latency.",
		`sendLatencyEnable startDetectorEnable detectTimeout detectInterval`},
	{irrelevant, inProxy, "Proxies share no state, because the brokers track clients and transactions.",
		`localServeAddr heartbeatSyncerTopicClusterName heartbeatSyncerTopicName
		channelExpiredInSeconds contextExpiredInSeconds transactionHeartbeatPeriodSecond transactionHeartbeatBatchNum
		transactionDataExpireScanPeriodMillis transactionDataMaxWaitClearMillis transactionDataExpireMillis
		transactionDataMaxNum`},
	{irrelevant, inProxy, "The proxy notices new certificates and combines writes by itself.",
		`tlsCertWatchIntervalMs enableBatchAck`},
	{unsupported, inProxy, "A proxy listens on grpcServerPort and remotingListenPort.", `listenPort`},
	{unsupported, inProxy, "Users and policies are kept by the brokers.",
		`authConfigPath initAuthenticationUser migrateAuthFromV1Enabled`},
}

var declarationsByKey = func() map[string][]declaration {
	m := map[string][]declaration{}
	for _, d := range declarations {
		for key := range strings.FieldsSeq(d.keys) {
			m[key] = append(m[key], d)
		}
	}
	return m
}()

// declared returns the declaration of a key in one server. The zero value means that the key works.
func declared(key string, server servers) declaration {
	for _, d := range declarationsByKey[key] {
		if d.in&server != 0 {
			return d
		}
	}
	return declaration{}
}
