package config

// BrokerConfig is Java's org.apache.rocketmq.common.BrokerConfig with its parent BrokerIdentity: what the
// broker is and how its processors behave. Java 5.3.3's defaults; keys of later versions and of 4.9 are at
// the end. For the tags see the package comment.
type BrokerConfig struct {
	// Identity and addresses.

	// BrokerName: Names the replica group, so a master and its slaves must have the same value. If it is empty, the host
	// name is used, or DEFAULT_BROKER if that is unknown.
	BrokerName string `prop:"brokerName"`
	// BrokerClusterName: Names the cluster that the broker belongs to.
	BrokerClusterName string `prop:"brokerClusterName" def:"DefaultCluster"`
	// BrokerId: Identifies the broker within its replica group. The master has the id 0, and slaves have larger ids.
	// Controller mode ignores this key.
	BrokerId int64 `prop:"brokerId" is:"-1.." unit:"-"`
	// IsBrokerContainer: true inside a Java broker container; always false here, listed because Java lists
	// it.
	IsBrokerContainer bool `prop:"isBrokerContainer" is:"fixed"`
	// IsInBrokerContainer: as isBrokerContainer.
	IsInBrokerContainer bool `prop:"isInBrokerContainer" is:"fixed"`
	// BrokerConfigPath: Names the file in which the broker saves settings that are changed while it runs. The flag -c sets
	// it.
	BrokerConfigPath string `prop:"brokerConfigPath" is:"fixed"`
	// RocketmqHome: Names the installation directory, in which the broker looks for the files of ACL 1.0. The default
	// comes from $ROCKETMQ_HOME.
	RocketmqHome string `prop:"rocketmqHome" is:"fixed"`
	// NamesrvAddr: Lists the name servers, as "host:port;host:port". The default comes from $NAMESRV_ADDR. If it is empty,
	// the broker starts without a name server.
	NamesrvAddr string `prop:"namesrvAddr" is:"live"`
	// ListenPort: port of a broker inside a container. A standalone broker listens on
	// NettyServerConfig.ListenPort.
	ListenPort int `prop:"listenPort" def:"6888" is:"..65535" unit:"-"`
	// BrokerIP1: Sets the address that the broker registers for clients and records in each message as its store host. If
	// it is empty, the first local IPv4 address is used.
	BrokerIP1 string `prop:"brokerIP1"`
	// BrokerIP2: Sets the address at which slaves reach this broker's replication port. If it is empty, the first local
	// IPv4 address is used.
	BrokerIP2 string `prop:"brokerIP2"`
	// RecoverConcurrently: recover ConsumeQueues in parallel at start.
	RecoverConcurrently bool `prop:"recoverConcurrently"`

	// Topics, permissions, groups.

	// BrokerPermission: Sets what clients may do, as the sum of 4 (read), 2 (write) and 1 (inherit). Use 6 for normal
	// service, 4 for read-only and 2 for write-only.
	BrokerPermission int `prop:"brokerPermission" def:"6" is:"..7 live" unit:"-"`
	// DefaultTopicQueueNums: Sets the number of queues of the template topic TBW102, which is the most that an
	// automatically created topic gets.
	DefaultTopicQueueNums int `prop:"defaultTopicQueueNums" def:"8" is:"1.. live" unit:"count"`
	// AutoCreateTopicEnable: If true, the broker creates a topic when a producer first sends to it.
	AutoCreateTopicEnable bool `prop:"autoCreateTopicEnable" def:"true" is:"live"`
	// ClusterTopicEnable: If true, producers may send to the topic that has the cluster's name.
	ClusterTopicEnable bool `prop:"clusterTopicEnable" def:"true" is:"live"`
	// BrokerTopicEnable: If true, producers may send to the topic that has the broker's name.
	BrokerTopicEnable bool `prop:"brokerTopicEnable" def:"true" is:"live"`
	// AutoCreateSubscriptionGroup: If true, the broker creates a consumer group when a client first uses it.
	AutoCreateSubscriptionGroup bool `prop:"autoCreateSubscriptionGroup" def:"true" is:"live"`
	// MessageStorePlugIn: Turns tiered storage on when set to the full name of RocketMQ's class TieredMessageStore. No
	// other plug-in is supported.
	MessageStorePlugIn string `prop:"messageStorePlugIn" is:"fixed"`
	// MsgTraceTopicName: Names the topic that stores message traces.
	MsgTraceTopicName string `prop:"msgTraceTopicName" def:"RMQ_SYS_TRACE_TOPIC"`
	// TraceTopicEnable: If true, the broker creates the topic for message traces at startup.
	TraceTopicEnable bool `prop:"traceTopicEnable"`

	// Workers, one count per business pool.

	// SendMessageThreadPoolNums: Sets the number of workers that handle sends. The default is the number of CPUs, up to 4.
	SendMessageThreadPoolNums int `prop:"sendMessageThreadPoolNums" is:"1.." unit:"count"`
	// PutMessageFutureThreadPoolNums: workers that finish sends after flush and replication; min(cpu, 4).
	PutMessageFutureThreadPoolNums int `prop:"putMessageFutureThreadPoolNums" is:"1.."`
	// PullMessageThreadPoolNums: Sets the number of workers that handle pulls and POP requests. The default is 16 plus
	// twice the number of CPUs.
	PullMessageThreadPoolNums int `prop:"pullMessageThreadPoolNums" is:"1.." unit:"count"`
	// LitePullMessageThreadPoolNums: Sets the number of workers that handle lite pulls. The default is 16 plus twice the
	// number of CPUs.
	LitePullMessageThreadPoolNums int `prop:"litePullMessageThreadPoolNums" is:"1.." unit:"count"`
	// AckMessageThreadPoolNums: Sets the number of workers that handle POP acks and changes of invisible time.
	AckMessageThreadPoolNums int `prop:"ackMessageThreadPoolNums" def:"16" is:"1.." unit:"count"`
	// ProcessReplyMessageThreadPoolNums: Sets the number of workers that handle reply messages. The default is 16 plus
	// twice the number of CPUs.
	ProcessReplyMessageThreadPoolNums int `prop:"processReplyMessageThreadPoolNums" is:"1.." unit:"count"`
	// QueryMessageThreadPoolNums: Sets the number of workers that handle message queries by key or id. The default is 8
	// plus the number of CPUs.
	QueryMessageThreadPoolNums int `prop:"queryMessageThreadPoolNums" is:"1.." unit:"count"`
	// AdminBrokerThreadPoolNums: Sets the number of workers that handle admin requests.
	AdminBrokerThreadPoolNums int `prop:"adminBrokerThreadPoolNums" def:"16" is:"1.." unit:"count"`
	// ClientManageThreadPoolNums: Sets the number of workers that handle client registration requests.
	ClientManageThreadPoolNums int `prop:"clientManageThreadPoolNums" def:"32" is:"1.." unit:"count"`
	// ConsumerManageThreadPoolNums: Sets the number of workers that handle consumer offset requests.
	ConsumerManageThreadPoolNums int `prop:"consumerManageThreadPoolNums" def:"32" is:"1.." unit:"count"`
	// LoadBalanceProcessorThreadPoolNums: Sets the number of workers that handle queue assignment requests.
	LoadBalanceProcessorThreadPoolNums int `prop:"loadBalanceProcessorThreadPoolNums" def:"32" is:"1.." unit:"count"`
	// HeartbeatThreadPoolNums: Sets the number of workers that handle client heartbeats. The default is the number of
	// CPUs, up to 32.
	HeartbeatThreadPoolNums int `prop:"heartbeatThreadPoolNums" is:"1.." unit:"count"`
	// RecoverThreadPoolNums: workers for recoverConcurrently.
	RecoverThreadPoolNums int `prop:"recoverThreadPoolNums" def:"32" is:"1.."`
	// EndTransactionThreadPoolNums: Sets the number of workers that handle transaction commits and rollbacks. The default
	// is 8 plus twice the number of CPUs, or four times sendMessageThreadPoolNums if that is more.
	EndTransactionThreadPoolNums int `prop:"endTransactionThreadPoolNums" is:"1.." unit:"count"`
	// FlushConsumerOffsetInterval: Sets the interval between saves of the consumer offsets to consumerOffset.json.
	FlushConsumerOffsetInterval int `prop:"flushConsumerOffsetInterval" def:"5000" is:"1.." unit:"ms"`
	// FlushConsumerOffsetHistoryInterval: milliseconds; unused since 4.x.
	FlushConsumerOffsetHistoryInterval int `prop:"flushConsumerOffsetHistoryInterval" def:"60000" is:"1.."`
	// RejectTransactionMessage: If true, the broker refuses transactional messages.
	RejectTransactionMessage bool `prop:"rejectTransactionMessage" is:"live"`
	// FetchNameSrvAddrByDnsLookup: resolve namesrvAddr by DNS again and again, for names with several
	// addresses.
	FetchNameSrvAddrByDnsLookup bool `prop:"fetchNameSrvAddrByDnsLookup"`
	// FetchNamesrvAddrByAddressServer: If true, the broker gets its list of name servers from the HTTP server at
	// rmqAddressServerDomain, unless namesrvAddr is set.
	FetchNamesrvAddrByAddressServer bool `prop:"fetchNamesrvAddrByAddressServer"`

	// Queue capacities, in requests waiting per pool.

	// SendThreadPoolQueueCapacity: Limits the number of sends that may wait for a worker. Further sends are refused with
	// SYSTEM_BUSY.
	SendThreadPoolQueueCapacity int `prop:"sendThreadPoolQueueCapacity" def:"10000" is:"1.." unit:"count"`
	// PutThreadPoolQueueCapacity: sends waiting for flush and replication.
	PutThreadPoolQueueCapacity int `prop:"putThreadPoolQueueCapacity" def:"10000" is:"1.."`
	// PullThreadPoolQueueCapacity: Limits how many pulls and POP requests may wait for a worker.
	PullThreadPoolQueueCapacity int `prop:"pullThreadPoolQueueCapacity" def:"100000" is:"1.." unit:"count"`
	// LitePullThreadPoolQueueCapacity: Limits how many lite pulls may wait for a worker.
	LitePullThreadPoolQueueCapacity int `prop:"litePullThreadPoolQueueCapacity" def:"100000" is:"1.." unit:"count"`
	// AckThreadPoolQueueCapacity: Limits how many POP acks and changes of invisible time may wait for a worker.
	AckThreadPoolQueueCapacity int `prop:"ackThreadPoolQueueCapacity" def:"100000" is:"1.." unit:"count"`
	// ReplyThreadPoolQueueCapacity: Limits how many reply messages may wait for a worker.
	ReplyThreadPoolQueueCapacity int `prop:"replyThreadPoolQueueCapacity" def:"10000" is:"1.." unit:"count"`
	// QueryThreadPoolQueueCapacity: Limits how many message queries by key or id may wait for a worker.
	QueryThreadPoolQueueCapacity int `prop:"queryThreadPoolQueueCapacity" def:"20000" is:"1.." unit:"count"`
	// ClientManagerThreadPoolQueueCapacity: Limits how many client registration requests may wait for a worker.
	ClientManagerThreadPoolQueueCapacity int `prop:"clientManagerThreadPoolQueueCapacity" def:"1000000" is:"1.." unit:"count"`
	// ConsumerManagerThreadPoolQueueCapacity: Limits how many consumer offset requests may wait for a worker.
	ConsumerManagerThreadPoolQueueCapacity int `prop:"consumerManagerThreadPoolQueueCapacity" is:"1.." unit:"count"`
	// HeartbeatThreadPoolQueueCapacity: Limits how many client heartbeats may wait for a worker.
	HeartbeatThreadPoolQueueCapacity int `prop:"heartbeatThreadPoolQueueCapacity" def:"50000" is:"1.." unit:"count"`
	// EndTransactionPoolQueueCapacity: Limits how many transaction commits and rollbacks may wait for a worker.
	EndTransactionPoolQueueCapacity int `prop:"endTransactionPoolQueueCapacity" def:"100000" is:"1.." unit:"count"`
	// AdminBrokerThreadPoolQueueCapacity: Limits how many admin requests may wait for a worker.
	AdminBrokerThreadPoolQueueCapacity int `prop:"adminBrokerThreadPoolQueueCapacity" def:"10000" is:"1.." unit:"count"`
	// LoadBalanceThreadPoolQueueCapacity: Limits how many queue assignment requests may wait for a worker.
	LoadBalanceThreadPoolQueueCapacity int `prop:"loadBalanceThreadPoolQueueCapacity" def:"100000" is:"1.." unit:"count"`

	// Pulling, statistics.

	// LongPollingEnable: If true, a pull that finds no message waits for as long as the client asks. Otherwise it waits
	// for shortPollingTimeMills.
	LongPollingEnable bool `prop:"longPollingEnable" def:"true" is:"live"`
	// ShortPollingTimeMills: Sets how long a pull waits for messages when longPollingEnable is false.
	ShortPollingTimeMills int64 `prop:"shortPollingTimeMills" def:"1000" is:"live" unit:"ms"`
	// NotifyConsumerIdsChangedEnable: If true, the broker tells consumers to rebalance when a member joins or leaves their
	// group.
	NotifyConsumerIdsChangedEnable bool `prop:"notifyConsumerIdsChangedEnable" def:"true" is:"live"`
	// HighSpeedMode: unused in 5.x.
	HighSpeedMode bool `prop:"highSpeedMode"`
	// CommercialBaseCount: messages counted per unit in commercial statistics.
	CommercialBaseCount int `prop:"commercialBaseCount" def:"1" is:"1.."`
	// CommercialSizePerMsg: bytes counted as one message in commercial statistics.
	CommercialSizePerMsg int `prop:"commercialSizePerMsg" def:"4096" is:"1.."`
	// AccountStatsEnable: keep per-account statistics.
	AccountStatsEnable bool `prop:"accountStatsEnable" def:"true"`
	// AccountStatsPrintZeroValues: print account statistics that are zero.
	AccountStatsPrintZeroValues bool `prop:"accountStatsPrintZeroValues" def:"true"`
	// MaxStatsIdleTimeInMinutes: minutes until unused statistics go; -1 keeps them.
	MaxStatsIdleTimeInMinutes int `prop:"maxStatsIdleTimeInMinutes" def:"-1" is:"-1.."`
	// TransferMsgByHeap: If true, pulled messages are copied into a buffer before they are sent. Otherwise they are sent
	// straight from the files (zero copy). RocketMQ defaults to true.
	TransferMsgByHeap bool `prop:"transferMsgByHeap" def:"false" is:"live"`
	// RegionId: Names the region that appears in message traces.
	RegionId string `prop:"regionId" def:"DefaultRegion" is:"live"`
	// RegisterBrokerTimeoutMills: Sets the timeout for a registration with a name server. RocketMQ 4.9 defaults to 6000.
	RegisterBrokerTimeoutMills int `prop:"registerBrokerTimeoutMills" def:"24000" is:"1.. live" unit:"ms"`
	// SendHeartbeatTimeoutMillis: Sets the timeout for a heartbeat that the broker sends.
	SendHeartbeatTimeoutMillis int `prop:"sendHeartbeatTimeoutMillis" def:"1000" is:"1.. live" unit:"ms"`
	// SlaveReadEnable: If true, consumers that lag by more than accessMessageInMemoryMaxRatio allows are told to read from
	// a slave.
	SlaveReadEnable bool `prop:"slaveReadEnable" is:"live"`
	// DisableConsumeIfConsumerReadSlowly: If true, the broker disables a consumer group whose lag exceeds
	// consumerFallbehindThreshold.
	DisableConsumeIfConsumerReadSlowly bool `prop:"disableConsumeIfConsumerReadSlowly" is:"live"`
	// ConsumerFallbehindThreshold: Sets the lag above which disableConsumeIfConsumerReadSlowly disables a consumer group.
	// The default is 16 GiB.
	ConsumerFallbehindThreshold int64 `prop:"consumerFallbehindThreshold" def:"17179869184" is:"live" unit:"bytes"`

	// Fast failure: how long a request may wait in its queue before it is answered SYSTEM_BUSY.

	// BrokerFastFailureEnable: If true, a request that has waited too long for a worker is refused with SYSTEM_BUSY.
	BrokerFastFailureEnable bool `prop:"brokerFastFailureEnable" def:"true" is:"live"`
	// WaitTimeMillsInSendQueue: Sets how long a send may wait for a worker before it is refused with SYSTEM_BUSY.
	WaitTimeMillsInSendQueue int64 `prop:"waitTimeMillsInSendQueue" def:"200" is:"1.. live" unit:"ms"`
	// WaitTimeMillsInPullQueue: Sets how long a pull may wait for a worker before it is refused with SYSTEM_BUSY.
	WaitTimeMillsInPullQueue int64 `prop:"waitTimeMillsInPullQueue" def:"5000" is:"1.. live" unit:"ms"`
	// WaitTimeMillsInLitePullQueue: Sets how long a lite pull may wait for a worker before it is refused with SYSTEM_BUSY.
	WaitTimeMillsInLitePullQueue int64 `prop:"waitTimeMillsInLitePullQueue" def:"5000" is:"1.. live" unit:"ms"`
	// WaitTimeMillsInHeartbeatQueue: Sets how long a heartbeat may wait for a worker before it is refused with
	// SYSTEM_BUSY.
	WaitTimeMillsInHeartbeatQueue int64 `prop:"waitTimeMillsInHeartbeatQueue" def:"31000" is:"1.. live" unit:"ms"`
	// WaitTimeMillsInTransactionQueue: Sets how long a commit or rollback may wait for a worker before it is refused with
	// SYSTEM_BUSY.
	WaitTimeMillsInTransactionQueue int64 `prop:"waitTimeMillsInTransactionQueue" def:"3000" is:"1.. live" unit:"ms"`
	// WaitTimeMillsInAckQueue: Sets how long a POP ack may wait for a worker before it is refused with SYSTEM_BUSY.
	WaitTimeMillsInAckQueue int64 `prop:"waitTimeMillsInAckQueue" def:"3000" is:"1.. live" unit:"ms"`
	// WaitTimeMillsInAdminBrokerQueue: Sets how long an admin request may wait for a worker before it is refused with
	// SYSTEM_BUSY.
	WaitTimeMillsInAdminBrokerQueue int64 `prop:"waitTimeMillsInAdminBrokerQueue" def:"5000" is:"1.. live" unit:"ms"`
	// StartAcceptSendRequestTimeStamp: Sets a time before which the broker refuses sends. With 0, it accepts them at once.
	StartAcceptSendRequestTimeStamp int64 `prop:"startAcceptSendRequestTimeStamp" is:"live" unit:"Unix ms"`
	// TraceOn: If true, the response to a send tells the client that it may record a message trace.
	TraceOn bool `prop:"traceOn" def:"true" is:"live"`

	// Filters.

	// EnableCalcFilterBitMap: If true, the broker evaluates SQL92 filters when it stores a message, and saves the results
	// in a bitmap for later pulls. This needs enableConsumeQueueExt.
	EnableCalcFilterBitMap bool `prop:"enableCalcFilterBitMap" is:"live"`
	// RejectPullConsumerEnable: If true, the broker refuses pull consumers. Push consumers are still served.
	RejectPullConsumerEnable bool `prop:"rejectPullConsumerEnable" is:"live"`
	// ExpectConsumerNumUseFilter: Sets the number of consumer groups with SQL92 filters that the filter bitmaps are sized
	// for.
	ExpectConsumerNumUseFilter int `prop:"expectConsumerNumUseFilter" def:"32" is:"1.." unit:"count"`
	// MaxErrorRateOfBloomFilter: Sets the rate of false positives that the filter bitmaps are sized for.
	MaxErrorRateOfBloomFilter int `prop:"maxErrorRateOfBloomFilter" def:"20" is:"1..100" unit:"%"`
	// FilterDataCleanTimeSpan: Sets how long the broker keeps a consumer group's SQL92 filter after its consumers have
	// left.
	FilterDataCleanTimeSpan int64 `prop:"filterDataCleanTimeSpan" def:"86400000" is:"1.. live" unit:"ms"`
	// FilterSupportRetry: If true, an SQL92 subscription to a retry topic filters each message by the subscription to its
	// original topic.
	FilterSupportRetry bool `prop:"filterSupportRetry" is:"live"`
	// EnablePropertyFilter: If true, consumers may subscribe with SQL92 filters.
	EnablePropertyFilter bool `prop:"enablePropertyFilter" is:"live"`

	// Registration and liveness.

	// CompressedRegister: zlib-compress registrations.
	CompressedRegister bool `prop:"compressedRegister"`
	// ForceRegister: register each period even when nothing changed.
	ForceRegister bool `prop:"forceRegister" def:"true"`
	// RegisterNameServerPeriod: Sets the interval between registrations with the name servers. The value is clamped to the
	// range 10000 to 60000.
	RegisterNameServerPeriod int `prop:"registerNameServerPeriod" def:"30000" is:"1.." unit:"ms"`
	// UpdateNameServerAddrPeriod: Sets the interval between lookups of the name servers' addresses.
	UpdateNameServerAddrPeriod int `prop:"updateNameServerAddrPeriod" def:"120000" is:"1.." unit:"ms"`
	// BrokerHeartbeatInterval: Sets the interval between the broker's heartbeats in controller mode or with
	// enableSlaveActingMaster.
	BrokerHeartbeatInterval int `prop:"brokerHeartbeatInterval" def:"1000" is:"1.." unit:"ms"`
	// BrokerNotActiveTimeoutMillis: Sets how long a name server waits for a heartbeat before it drops this broker. It
	// applies with enableSlaveActingMaster; controllers use controllerHeartBeatTimeoutMills.
	BrokerNotActiveTimeoutMillis int64 `prop:"brokerNotActiveTimeoutMillis" def:"10000" is:"1.. live" unit:"ms"`
	// EnableNetWorkFlowControl: Java's netty back-pressure switch.
	EnableNetWorkFlowControl bool `prop:"enableNetWorkFlowControl"`
	// EnableBroadcastOffsetStore: keep offsets of broadcast consumers on the broker (proxy clients).
	EnableBroadcastOffsetStore bool `prop:"enableBroadcastOffsetStore" def:"true"`
	// BroadcastOffsetExpireSecond: seconds an idle broadcast offset is kept.
	BroadcastOffsetExpireSecond int64 `prop:"broadcastOffsetExpireSecond" def:"120" is:"1.."`
	// BroadcastOffsetExpireMaxSecond: seconds any broadcast offset is kept.
	BroadcastOffsetExpireMaxSecond int64 `prop:"broadcastOffsetExpireMaxSecond" def:"300" is:"1.."`

	// POP.

	// PopPollingSize: Limits the number of POP requests that may wait for messages, per topic, consumer group and queue.
	PopPollingSize int `prop:"popPollingSize" def:"1024" is:"1.. live" unit:"count"`
	// PopPollingMapSize: topic-group-queue combinations with held POP requests.
	PopPollingMapSize int `prop:"popPollingMapSize" def:"100000" is:"1.."`
	// MaxPopPollingSize: Limits the number of POP requests that may wait for messages on the whole broker.
	MaxPopPollingSize int64 `prop:"maxPopPollingSize" def:"100000" is:"1.. live" unit:"count"`
	// ReviveQueueNum: Sets the number of queues of the revive topic, which stores POP checkpoints and acks.
	ReviveQueueNum int `prop:"reviveQueueNum" def:"8" is:"1.." unit:"count"`
	// ReviveInterval: Sets the interval between checks for popped messages whose invisible time has ended without an ack.
	ReviveInterval int64 `prop:"reviveInterval" def:"1000" is:"1.. live" unit:"ms"`
	// ReviveMaxSlow: runs the revive service may fall behind before it logs.
	ReviveMaxSlow int64 `prop:"reviveMaxSlow" def:"3" is:"live"`
	// ReviveScanTime: milliseconds one revive scan may take.
	ReviveScanTime int64 `prop:"reviveScanTime" def:"10000" is:"1.. live"`
	// EnableSkipLongAwaitingAck: give up acks that wait for their checkpoint longer than reviveAckWaitMs.
	EnableSkipLongAwaitingAck bool `prop:"enableSkipLongAwaitingAck" is:"live"`
	// ReviveAckWaitMs: milliseconds for enableSkipLongAwaitingAck.
	ReviveAckWaitMs int64 `prop:"reviveAckWaitMs" def:"180000" is:"1.. live"`
	// EnablePopLog: If true, the broker logs each step of POP consumption.
	EnablePopLog bool `prop:"enablePopLog" is:"live"`
	// EnablePopBufferMerge: If true, POP checkpoints wait in memory for their acks, which saves writes. This has no effect
	// where sends wait for slaves.
	EnablePopBufferMerge bool `prop:"enablePopBufferMerge" is:"live"`
	// PopCkStayBufferTime: Limits how long enablePopBufferMerge keeps a POP checkpoint in memory.
	PopCkStayBufferTime int `prop:"popCkStayBufferTime" def:"10000" is:"1.. live" unit:"ms"`
	// PopCkStayBufferTimeOut: Sets how long before the end of its invisible time a buffered POP checkpoint is written to
	// the log.
	PopCkStayBufferTimeOut int `prop:"popCkStayBufferTimeOut" def:"3000" is:"1.. live" unit:"ms"`
	// PopCkMaxBufferSize: Limits the number of POP checkpoints that enablePopBufferMerge keeps in memory.
	PopCkMaxBufferSize int `prop:"popCkMaxBufferSize" def:"200000" is:"1.. live" unit:"count"`
	// PopCkOffsetMaxQueueSize: Limits the number of POP checkpoints per queue that may wait for their offset commit. At
	// the limit, POP pauses on that queue.
	PopCkOffsetMaxQueueSize int `prop:"popCkOffsetMaxQueueSize" def:"20000" is:"1.. live" unit:"count"`
	// EnablePopBatchAck: If true, buffered acks that belong to one POP checkpoint are stored as one record.
	EnablePopBatchAck bool `prop:"enablePopBatchAck" is:"live"`
	// PopLongPollingForceNotifyInterval: Sets after how many new messages a waiting POP request is woken, even if none
	// matches its filter.
	PopLongPollingForceNotifyInterval int64 `prop:"popLongPollingForceNotifyInterval" def:"800" is:"1.. live" unit:"count"`
	// EnableNotifyBeforePopCalculateLag: wake held POPs before the lag is computed.
	EnableNotifyBeforePopCalculateLag bool `prop:"enableNotifyBeforePopCalculateLag" def:"true" is:"live"`
	// EnableNotifyAfterPopOrderLockRelease: wake held POPs when an ordered queue is unlocked.
	EnableNotifyAfterPopOrderLockRelease bool `prop:"enableNotifyAfterPopOrderLockRelease" def:"true" is:"live"`
	// InitPopOffsetByCheckMsgInMem: If true, a new POP consumer group that would start at the end of a queue starts at
	// offset 0 instead, provided that this message is still in memory.
	InitPopOffsetByCheckMsgInMem bool `prop:"initPopOffsetByCheckMsgInMem" def:"true" is:"live"`
	// RetrieveMessageFromPopRetryTopicV1: Applies with enableRetryTopicV2. If true, about half of the POP requests try the
	// retry topic with the old name first. Otherwise it is read only when the new one yields nothing.
	RetrieveMessageFromPopRetryTopicV1 bool `prop:"retrieveMessageFromPopRetryTopicV1" def:"true" is:"live"`
	// EnableRetryTopicV2: If true, the names of POP retry topics have a plus sign between the consumer group and the
	// topic, in place of an underscore.
	EnableRetryTopicV2 bool `prop:"enableRetryTopicV2" is:"live"`
	// PriorityOrderAsc: If true, the queue with the highest id has the highest priority. Otherwise queue 0 has.
	PriorityOrderAsc bool `prop:"priorityOrderAsc" def:"true" is:"live"`
	// PopFromRetryProbabilityForPriority: Replaces popFromRetryProbability for POP requests that consume by priority.
	PopFromRetryProbabilityForPriority int `prop:"popFromRetryProbabilityForPriority" is:"..100 live" unit:"%"`
	// UseSeparateRetryQueue: If true, each queue has its own POP retry queue, so that retried messages keep their
	// priorities among each other.
	UseSeparateRetryQueue bool `prop:"useSeparateRetryQueue" is:"live"`
	// MaxLiteSubscriptionCount: Limits the number of subscriptions to lite topics, for all clients together.
	MaxLiteSubscriptionCount int64 `prop:"maxLiteSubscriptionCount" def:"100000" is:"live" unit:"count"`
	// LiteSubscriptionCheckInterval: Sets the interval between checks for expired subscriptions to lite topics.
	LiteSubscriptionCheckInterval int64 `prop:"liteSubscriptionCheckInterval" def:"120000" is:"1.. live" unit:"ms"`
	// LiteSubscriptionCheckTimeoutMills: Sets how long a subscription to a lite topic lasts unless the client renews it.
	LiteSubscriptionCheckTimeoutMills int64 `prop:"liteSubscriptionCheckTimeoutMills" def:"180000" is:"live" unit:"ms"`
	// LiteTtlCheckInterval: Sets the interval between checks for idle lite topics.
	LiteTtlCheckInterval int64 `prop:"liteTtlCheckInterval" def:"120000" is:"1.. live" unit:"ms"`
	// EnableLiteEventMode: tell lite consumers which topics have messages.
	EnableLiteEventMode bool `prop:"enableLiteEventMode" def:"true"`
	// LiteEventCheckInterval: ms between looks at such events.
	LiteEventCheckInterval int64 `prop:"liteEventCheckInterval" def:"10000"`
	// MaxClientEventCount: events kept for one client.
	MaxClientEventCount int `prop:"maxClientEventCount" def:"100"`
	// LiteEventCapacityCacheTtlMs: ms for which Java caches a group's own limit.
	LiteEventCapacityCacheTtlMs int64 `prop:"liteEventCapacityCacheTtlMs" def:"5000"`
	// LiteEventFullDispatchDelayTime: ms until the events of a client are made anew.
	LiteEventFullDispatchDelayTime int64 `prop:"liteEventFullDispatchDelayTime" def:"10000"`
	// LiteEventFullDispatchDelayTimeForWildcardGroup: the same for wildcard groups.
	LiteEventFullDispatchDelayTimeForWildcardGroup int64 `prop:"liteEventFullDispatchDelayTimeForWildcardGroup" def:"10000"`
	// EnableLitePopLog: log every POP of a lite topic.
	EnableLitePopLog bool `prop:"enableLitePopLog"`
	// LiteLagLatencyCollectEnable: keep the age of the backlog of lite topics.
	LiteLagLatencyCollectEnable bool `prop:"liteLagLatencyCollectEnable"`
	// LiteLagLatencyMetricsEnable: export that age.
	LiteLagLatencyMetricsEnable bool `prop:"liteLagLatencyMetricsEnable"`
	// LiteLagCountMetricsEnable: export the size of that backlog.
	LiteLagCountMetricsEnable bool `prop:"liteLagCountMetricsEnable"`
	// LiteLagLatencyTopK: lite topics for which the age is kept.
	LiteLagLatencyTopK int `prop:"liteLagLatencyTopK" def:"50"`
	// MinLiteTTl: Sets the minimum time for which an idle lite topic is kept.
	MinLiteTTl int64 `prop:"minLiteTTl" def:"900000" is:"live" unit:"ms"`
	// PopFromRetryProbability: Sets the share of POP requests that read the retry topic first.
	PopFromRetryProbability int `prop:"popFromRetryProbability" def:"20" is:"..100 live" unit:"%"`
	// PopConsumerFSServiceInit: start the file based POP service.
	PopConsumerFSServiceInit bool `prop:"popConsumerFSServiceInit" def:"true"`
	// PopConsumerKVServiceLog: log every step of the RocksDB based POP service.
	PopConsumerKVServiceLog bool `prop:"popConsumerKVServiceLog" is:"live"`
	// PopConsumerKVServiceInit: start the RocksDB based POP service.
	PopConsumerKVServiceInit bool `prop:"popConsumerKVServiceInit"`
	// PopConsumerKVServiceEnable: serve POP by the RocksDB based service.
	PopConsumerKVServiceEnable bool `prop:"popConsumerKVServiceEnable"`
	// PopReviveMaxReturnSizePerRead: records one read of the RocksDB based revive returns.
	PopReviveMaxReturnSizePerRead int `prop:"popReviveMaxReturnSizePerRead" def:"16384" is:"1.. live"`
	// PopReviveMaxAttemptTimes: tries to revive one record before it is dropped.
	PopReviveMaxAttemptTimes int `prop:"popReviveMaxAttemptTimes" def:"16" is:"1.. live"`

	// Load balance, requests.

	// RealTimeNotifyConsumerChange: If true, a consumer group is told at once when its members change. Otherwise such
	// notifications are collected and sent periodically.
	RealTimeNotifyConsumerChange bool `prop:"realTimeNotifyConsumerChange" def:"true" is:"live"`
	// LitePullMessageEnable: If true, the broker serves lite pull requests (LITE_PULL_MESSAGE).
	LitePullMessageEnable bool `prop:"litePullMessageEnable" def:"true" is:"live"`
	// SyncBrokerMemberGroupPeriod: Sets the interval between lookups of the other members of the replica group.
	SyncBrokerMemberGroupPeriod int `prop:"syncBrokerMemberGroupPeriod" def:"1000" is:"1.." unit:"ms"`
	// LoadBalancePollNameServerInterval: milliseconds between route look-ups for QUERY_ASSIGNMENT.
	LoadBalancePollNameServerInterval int64 `prop:"loadBalancePollNameServerInterval" def:"30000" is:"1.."`
	// CleanOfflineBrokerInterval: milliseconds between clean-ups of gone brokers.
	CleanOfflineBrokerInterval int `prop:"cleanOfflineBrokerInterval" def:"30000" is:"1.."`
	// ServerLoadBalancerEnable: If true, the broker divides the queues among the consumers that ask for an assignment
	// (QUERY_ASSIGNMENT).
	ServerLoadBalancerEnable bool `prop:"serverLoadBalancerEnable" def:"true" is:"live"`
	// DefaultMessageRequestMode: Chooses whether a consumer group pulls or pops when the broker assigns its queues, unless
	// the group has its own mode for the topic.
	DefaultMessageRequestMode MessageRequestMode `prop:"defaultMessageRequestMode" def:"PULL" is:"live"`
	// DefaultPopShareQueueNum: Lets each POP consumer also read the queues of this many other members of its consumer
	// group. With 0 or -1, every consumer reads all queues.
	DefaultPopShareQueueNum int `prop:"defaultPopShareQueueNum" def:"-1" is:"-1.. live" unit:"count"`

	// Transactions.

	// TransactionTimeOut: Sets how old an unresolved transaction must be before the broker first asks a producer about it.
	TransactionTimeOut int64 `prop:"transactionTimeOut" def:"6000" is:"1.. live" unit:"ms"`
	// TransactionCheckMax: Limits the number of checks of an unresolved transaction. After the last one, its message moves
	// to TRANS_CHECK_MAX_TIME_TOPIC.
	TransactionCheckMax int `prop:"transactionCheckMax" def:"15" is:"1.. live" unit:"count"`
	// TransactionCheckInterval: Sets how often the broker asks producers about unresolved transactions. RocketMQ 4.9
	// defaults to 60000.
	TransactionCheckInterval int64 `prop:"transactionCheckInterval" def:"30000" is:"1.. live" unit:"ms"`
	// TransactionMetricFlushInterval: Sets the interval between saves of the transaction counts to the file
	// transactionMetrics.
	TransactionMetricFlushInterval int64 `prop:"transactionMetricFlushInterval" def:"3000" is:"1.. live" unit:"ms"`
	// TransactionOpMsgMaxSize: Limits the size of an op message, which records finished transactions.
	TransactionOpMsgMaxSize int `prop:"transactionOpMsgMaxSize" def:"4096" is:"1.. live" unit:"bytes"`
	// TransactionOpBatchInterval: Sets how long the broker collects finished transactions before it records them in one op
	// message.
	TransactionOpBatchInterval int `prop:"transactionOpBatchInterval" def:"3000" is:"1.. live" unit:"ms"`
	// AclEnable: If true, the broker checks requests against the accounts in plain_acl.yml (ACL 1.0).
	AclEnable bool `prop:"aclEnable" is:"fixed"`
	// StoreReplyMessageEnable: If true, the broker also stores the replies of request-reply messaging.
	StoreReplyMessageEnable bool `prop:"storeReplyMessageEnable" def:"true" is:"live"`
	// EnableDetailStat: If true, the broker keeps statistics by topic, queue and consumer group.
	EnableDetailStat bool `prop:"enableDetailStat" def:"true"`
	// AutoDeleteUnusedStats: If true, the broker drops the statistics of deleted topics and consumer groups. RocketMQ 4.9
	// defaults to false.
	AutoDeleteUnusedStats bool `prop:"autoDeleteUnusedStats" def:"true" is:"live"`
	// IsolateLogEnable: log into a directory per broker name and id.
	IsolateLogEnable bool `prop:"isolateLogEnable"`
	// ForwardTimeout: Sets the timeout for a request about a static topic that is forwarded to another broker.
	ForwardTimeout int64 `prop:"forwardTimeout" def:"3000" is:"1.. live" unit:"ms"`

	// Acting master, controller.

	// EnableSlaveActingMaster: If true, the slave with the smallest id acts as a read-only master while the master is
	// down.
	EnableSlaveActingMaster bool `prop:"enableSlaveActingMaster"`
	// EnableRemoteEscape: If true, a slave that acts as master sends due delayed messages and POP retries to other replica
	// groups.
	EnableRemoteEscape bool `prop:"enableRemoteEscape" is:"live"`
	// SkipPreOnline: If true, a broker with enableSlaveActingMaster goes online at startup without waiting for the other
	// replicas.
	SkipPreOnline bool `prop:"skipPreOnline"`
	// AsyncSendEnable: serve sends without holding a worker until flush and replication are done.
	AsyncSendEnable bool `prop:"asyncSendEnable" def:"true" is:"live"`
	// UseServerSideResetOffset: If true, the broker itself applies a reset of consumer offsets. Otherwise it asks the
	// connected consumers to apply it.
	UseServerSideResetOffset bool `prop:"useServerSideResetOffset" def:"true" is:"live"`
	// ConsumerOffsetUpdateVersionStep: Sets after how many offset commits the table of consumer offsets gets a new version
	// number.
	ConsumerOffsetUpdateVersionStep int64 `prop:"consumerOffsetUpdateVersionStep" def:"500" is:"1.. live" unit:"count"`
	// DelayOffsetUpdateVersionStep: delay offset updates per new data version.
	DelayOffsetUpdateVersionStep int64 `prop:"delayOffsetUpdateVersionStep" def:"200" is:"1.."`
	// LockInStrictMode: queue locks need all replicas of a quorum, not one.
	LockInStrictMode bool `prop:"lockInStrictMode" is:"live"`
	// CompatibleWithOldNameSrv: also send what 4.x name servers understand.
	CompatibleWithOldNameSrv bool `prop:"compatibleWithOldNameSrv" def:"true"`
	// EnableControllerMode: If true, controllers elect the master of the replica group, and elect another when it fails.
	EnableControllerMode bool `prop:"enableControllerMode"`
	// ControllerAddr: Lists the controllers, as "host:port;host:port".
	ControllerAddr string `prop:"controllerAddr" is:"live"`
	// FetchControllerAddrByDnsLookup: If true, the broker finds the controllers by resolving controllerAddr in DNS
	// periodically.
	FetchControllerAddrByDnsLookup bool `prop:"fetchControllerAddrByDnsLookup" is:"live"`
	// SyncBrokerMetadataPeriod: Sets how often the broker asks the controllers for its role.
	SyncBrokerMetadataPeriod int64 `prop:"syncBrokerMetadataPeriod" def:"5000" is:"1.." unit:"ms"`
	// CheckSyncStateSetPeriod: milliseconds between checks of the SyncStateSet.
	CheckSyncStateSetPeriod int64 `prop:"checkSyncStateSetPeriod" def:"5000" is:"1.."`
	// SyncControllerMetadataPeriod: Sets how often the broker asks which controller is the leader.
	SyncControllerMetadataPeriod int64 `prop:"syncControllerMetadataPeriod" def:"10000" is:"1.." unit:"ms"`
	// ControllerHeartBeatTimeoutMills: Sets how long the controllers wait for a heartbeat before they consider this broker
	// dead. RocketMQ defaults to 10000.
	ControllerHeartBeatTimeoutMills int64 `prop:"controllerHeartBeatTimeoutMills" def:"2500" is:"1.. live" unit:"ms"`
	// ValidateSystemTopicWhenUpdateTopic: If true, the broker refuses requests to create or update a system topic.
	ValidateSystemTopicWhenUpdateTopic bool `prop:"validateSystemTopicWhenUpdateTopic" def:"true" is:"live"`
	// UseMessageFilterForNotification: If true, a POP notification waits for a message that matches the consumer's filter.
	UseMessageFilterForNotification bool `prop:"useMessageFilterForNotification" def:"true" is:"live"`
	// MaxMessageFilterNumForNotification: Sets the backlog of a queue above which a POP notification reports messages
	// without filtering them.
	MaxMessageFilterNumForNotification int `prop:"maxMessageFilterNumForNotification" def:"64" is:"0.. live" unit:"count"`
	// PopReviveConcurrency: messages that are revived from RocksDB at a time.
	PopReviveConcurrency int `prop:"popReviveConcurrency" def:"32"`
	// PopReviveSkipIfGroupAbsent: drop those of deleted groups.
	PopReviveSkipIfGroupAbsent bool `prop:"popReviveSkipIfGroupAbsent" def:"true"`
	// TransactionCheckRocksdbCoreThreads: threads that check transactions in RocksDB.
	TransactionCheckRocksdbCoreThreads int `prop:"transactionCheckRocksdbCoreThreads" def:"2"`
	// TransactionCheckRocksdbMaxThreads: their maximum.
	TransactionCheckRocksdbMaxThreads int `prop:"transactionCheckRocksdbMaxThreads" def:"5"`
	// TransactionCheckRocksdbQueueCapacity: their queue.
	TransactionCheckRocksdbQueueCapacity int `prop:"transactionCheckRocksdbQueueCapacity" def:"2000"`
	// UseSingleRocksDBForAllConfigs: one database for topics, groups and offsets.
	UseSingleRocksDBForAllConfigs bool `prop:"useSingleRocksDBForAllConfigs"`
	// PersistConsumerOffsetIncrementally: write only changed offsets to it.
	PersistConsumerOffsetIncrementally bool `prop:"persistConsumerOffsetIncrementally"`
	// BatchDeleteTopicMaxRate: topics of a list that Java deletes in a second.
	BatchDeleteTopicMaxRate float64 `prop:"batchDeleteTopicMaxRate" def:"10.0"`
	// BatchDeleteSubscriptionGroupMaxRate: the same for groups.
	BatchDeleteSubscriptionGroupMaxRate float64 `prop:"batchDeleteSubscriptionGroupMaxRate" def:"10.0"`
	// PopOrderLockTimerTickMs: ms of a step of Java's timer for ordered POP.
	PopOrderLockTimerTickMs int64 `prop:"popOrderLockTimerTickMs" def:"100"`
	// PopOrderLockTimerTicksPerWheel: its slots.
	PopOrderLockTimerTicksPerWheel int `prop:"popOrderLockTimerTicksPerWheel" def:"512"`
	// BrokerElectionPriority: Ranks this replica in the election of a master. Among equally suitable replicas, the one
	// with the smallest value wins.
	BrokerElectionPriority int `prop:"brokerElectionPriority" def:"2147483647" is:"live" unit:"-"`
	// UseStaticSubscription: take subscriptions from the group's configuration, not from heartbeats.
	UseStaticSubscription bool `prop:"useStaticSubscription" is:"live"`

	// Metrics.

	// MetricsExporterType: Chooses how metrics are exported. The numbers 0 to 3 are accepted in place of the names.
	MetricsExporterType MetricsExporterType `prop:"metricsExporterType" def:"DISABLE"`
	// MetricsOtelCardinalityLimit: Limits the number of label combinations per metric.
	MetricsOtelCardinalityLimit int `prop:"metricsOtelCardinalityLimit" def:"50000" is:"1.." unit:"count"`
	// MetricsGrpcExporterTarget: Sets the address of the OTLP collector.
	MetricsGrpcExporterTarget string `prop:"metricsGrpcExporterTarget"`
	// MetricsGrpcExporterHeader: Lists the headers that are sent to the OTLP collector, as "name:value,name:value".
	MetricsGrpcExporterHeader string `prop:"metricsGrpcExporterHeader" is:"secret"`
	// MetricGrpcExporterTimeOutInMills: Sets the timeout for one export of metrics over OTLP.
	MetricGrpcExporterTimeOutInMills int64 `prop:"metricGrpcExporterTimeOutInMills" def:"3000" is:"1.." unit:"ms"`
	// MetricGrpcExporterIntervalInMills: Sets the interval between exports of metrics over OTLP.
	MetricGrpcExporterIntervalInMills int64 `prop:"metricGrpcExporterIntervalInMills" def:"60000" is:"1.." unit:"ms"`
	// MetricLoggingExporterIntervalInMills: Sets how often metrics are logged when metricsExporterType is LOG.
	MetricLoggingExporterIntervalInMills int64 `prop:"metricLoggingExporterIntervalInMills" def:"10000" is:"1.." unit:"ms"`
	// MetricsPromExporterPort: Sets the port on which the Prometheus exporter listens.
	MetricsPromExporterPort int `prop:"metricsPromExporterPort" def:"5557" is:"..65535" unit:"-"`
	// MetricsPromExporterHost: Sets the address on which the Prometheus exporter listens. If it is empty, a broker uses
	// brokerIP1, and other servers use bindAddress.
	MetricsPromExporterHost string `prop:"metricsPromExporterHost"`
	// MetricsLabel: Lists labels that are added to every metric, as "name:value,name:value".
	MetricsLabel string `prop:"metricsLabel"`
	// MetricsExportBatchMaxDataPoints: data points in one export.
	MetricsExportBatchMaxDataPoints int `prop:"metricsExportBatchMaxDataPoints" def:"1000"`
	// MetricsExportBatchSplitEnabled: split an export that has more.
	MetricsExportBatchSplitEnabled bool `prop:"metricsExportBatchSplitEnabled" def:"true"`
	// MetricsExportBatchMaxConcurrent: parts of an export that are under way at once.
	MetricsExportBatchMaxConcurrent int `prop:"metricsExportBatchMaxConcurrent" def:"4"`
	// MetricsExportOtelMemoryMode: whether Java's exporter reuses its objects.
	MetricsExportOtelMemoryMode string `prop:"metricsExportOtelMemoryMode" def:"IMMUTABLE_DATA"`
	// MetricsInDelta: If true, each export reports the change since the previous one instead of the total.
	MetricsInDelta bool `prop:"metricsInDelta"`

	// Clients, cold reads, registration.

	// ChannelExpiredTimeout: Sets how long a client may go without a heartbeat before it is dropped.
	ChannelExpiredTimeout int64 `prop:"channelExpiredTimeout" def:"120000" is:"1.." unit:"ms"`
	// SubscriptionExpiredTimeout: Sets how long the broker remembers a subscription that came with a request, such as a
	// POP, and has not been used since.
	SubscriptionExpiredTimeout int64 `prop:"subscriptionExpiredTimeout" def:"600000" is:"1.. live" unit:"ms"`
	// EstimateAccumulation: estimate the lag of tag subscriptions instead of counting.
	EstimateAccumulation bool `prop:"estimateAccumulation" def:"true" is:"live"`
	// ColdCtrStrategyEnable: If true, the broker adjusts each consumer group's limit on cold reads to the total rate of
	// cold reads.
	ColdCtrStrategyEnable bool `prop:"coldCtrStrategyEnable" is:"live"`
	// UsePIDColdCtrStrategy: If true, coldCtrStrategyEnable adjusts the limits on cold reads with a PID controller.
	UsePIDColdCtrStrategy bool `prop:"usePIDColdCtrStrategy" def:"true"`
	// CgColdReadThreshold: Limits how fast one consumer group may read cold data when coldDataFlowControlEnable is true.
	CgColdReadThreshold int64 `prop:"cgColdReadThreshold" def:"3145728" is:"1.. live" unit:"bytes/s"`
	// GlobalColdReadThreshold: Limits how fast all consumer groups together may read cold data when
	// coldDataFlowControlEnable is true.
	GlobalColdReadThreshold int64 `prop:"globalColdReadThreshold" def:"104857600" is:"1.. live" unit:"bytes/s"`
	// FetchNamesrvAddrInterval: Sets the interval between requests to the address server for the list of name servers.
	FetchNamesrvAddrInterval int64 `prop:"fetchNamesrvAddrInterval" def:"10000" is:"1.." unit:"ms"`
	// PopResponseReturnActualRetryTopic: If true, a retried message in a POP response carries the name of the retry topic,
	// not that of its original topic.
	PopResponseReturnActualRetryTopic bool `prop:"popResponseReturnActualRetryTopic" is:"live"`
	// EnableSingleTopicRegister: register changed topics one by one.
	EnableSingleTopicRegister bool `prop:"enableSingleTopicRegister"`
	// EnableMixedMessageType: If true, a topic may be given message.type=MIXED, which allows several types of message in
	// it.
	EnableMixedMessageType bool `prop:"enableMixedMessageType" is:"live"`
	// EnableSplitRegistration: register in several requests.
	EnableSplitRegistration bool `prop:"enableSplitRegistration"`
	// PopInflightMessageThreshold: Limits the number of unacknowledged messages per consumer group and queue when
	// enablePopMessageThreshold is true. It does not apply to ordering by key.
	PopInflightMessageThreshold int64 `prop:"popInflightMessageThreshold" def:"10000" is:"1.. live" unit:"count"`
	// EnablePopMessageThreshold: If true, POP pauses on a queue that has more unacknowledged messages than
	// popInflightMessageThreshold.
	EnablePopMessageThreshold bool `prop:"enablePopMessageThreshold" is:"live"`
	// EnableFastChannelEventProcess: handle connection events of clients on their own worker.
	EnableFastChannelEventProcess bool `prop:"enableFastChannelEventProcess"`
	// PrintChannelGroups: log groups with many connections.
	PrintChannelGroups bool `prop:"printChannelGroups" is:"live"`
	// PrintChannelGroupsMinNum: connections from which printChannelGroups logs.
	PrintChannelGroupsMinNum int `prop:"printChannelGroupsMinNum" def:"5" is:"1.. live"`
	// SplitRegistrationSize: topics per request of enableSplitRegistration.
	SplitRegistrationSize int `prop:"splitRegistrationSize" def:"800" is:"1.."`
	// ConfigBlackList: Lists keys that cannot be changed while the server runs, in addition to the fixed ones. Separate
	// them with semicolons.
	ConfigBlackList string `prop:"configBlackList" def:"configBlackList;brokerConfigPath" is:"fixed"`
	// SkipWhenCKRePutReachMaxTimes: If true, the broker drops an unacknowledged POP message after repeated failures to
	// move it to the retry topic. Otherwise it keeps trying.
	SkipWhenCKRePutReachMaxTimes bool `prop:"skipWhenCKRePutReachMaxTimes" is:"live"`
	// AppendAckAsync: do not wait until an ack is stored.
	AppendAckAsync bool `prop:"appendAckAsync" is:"live"`
	// AppendCkAsync: do not wait until a checkpoint is stored.
	AppendCkAsync bool `prop:"appendCkAsync" is:"live"`
	// ClearRetryTopicWhenDeleteTopic: If true, deleting a topic also deletes its POP retry topics.
	ClearRetryTopicWhenDeleteTopic bool `prop:"clearRetryTopicWhenDeleteTopic" def:"true" is:"live"`
	// EnableLmqStats: If true, the broker keeps statistics for light message queues.
	EnableLmqStats bool `prop:"enableLmqStats" is:"live"`
	// ConfigManagerVersion: v1 keeps topics and groups in JSON files, v2 in RocksDB.
	ConfigManagerVersion string `prop:"configManagerVersion" def:"v1" one:"v1|v2"`
	// AllowRecallWhenBrokerNotWriteable: If true, producers can recall delayed messages even while the broker is not
	// writable.
	AllowRecallWhenBrokerNotWriteable bool `prop:"allowRecallWhenBrokerNotWriteable" def:"true" is:"live"`
	// RecallMessageEnable: If true, producers can recall a delayed message before it is delivered.
	RecallMessageEnable bool `prop:"recallMessageEnable" is:"live"`
	// EnableRegisterProducer: If true, the broker registers the producers that clients name in their heartbeats.
	EnableRegisterProducer bool `prop:"enableRegisterProducer" def:"true" is:"live"`
	// EnableCreateSysGroup: If true, consumer groups whose names begin with CID_RMQ_SYS_ are created on first use, even if
	// autoCreateSubscriptionGroup is false.
	EnableCreateSysGroup bool `prop:"enableCreateSysGroup" def:"true" is:"live"`

	// After 5.3.3.

	// PopPollingMapExpireTimeSeconds: seconds an idle combination of popPollingMapSize is kept. After 5.3.3.
	PopPollingMapExpireTimeSeconds int `prop:"popPollingMapExpireTimeSeconds" def:"600" is:"1.."`
	// EnableRemotingMetrics: If true, the broker exports metrics about the remoting protocol.
	EnableRemotingMetrics bool `prop:"enableRemotingMetrics" def:"true" is:"live"`
	// EnableMessageStoreMetrics: If true, the broker exports metrics about the message store.
	EnableMessageStoreMetrics bool `prop:"enableMessageStoreMetrics" def:"true" is:"live"`
	// EnablePopMetrics: If true, the broker exports metrics about POP consumption.
	EnablePopMetrics bool `prop:"enablePopMetrics" def:"true" is:"live"`
	// EnableConnectionMetrics: If true, the broker exports metrics about client connections.
	EnableConnectionMetrics bool `prop:"enableConnectionMetrics" def:"true" is:"live"`
	// EnableTransactionMetrics: If true, the broker exports metrics about transactions.
	EnableTransactionMetrics bool `prop:"enableTransactionMetrics" def:"true" is:"live"`
	// EnableStatsMetrics: If true, the broker exports metrics about sending and consumption.
	EnableStatsMetrics bool `prop:"enableStatsMetrics" def:"true" is:"live"`
	// EnableRequestMetrics: If true, the broker exports metrics about requests.
	EnableRequestMetrics bool `prop:"enableRequestMetrics" def:"true" is:"live"`
	// EnableLagAndDlqMetrics: If true, the broker exports metrics about consumer lag and dead letters.
	EnableLagAndDlqMetrics bool `prop:"enableLagAndDlqMetrics" def:"true" is:"live"`
	// EnableSplitMetadata: slaves fetch topics and groups in parts. After 5.3.3.
	EnableSplitMetadata bool `prop:"enableSplitMetadata" def:"true" is:"live"`
	// SplitMetadataSize: entries per part of enableSplitMetadata. After 5.3.3.
	SplitMetadataSize int `prop:"splitMetadataSize" def:"2000" is:"1.. live"`

	// 4.9 only, read so that old files load without warnings.

	// FilterServerNums: 4.9: filter servers to start; has no effect.
	FilterServerNums int `prop:"filterServerNums"`
	// CommercialEnable: 4.9: commercial statistics; has no effect.
	CommercialEnable bool `prop:"commercialEnable" def:"true"`
	// CommercialTimerCount: 4.9; has no effect.
	CommercialTimerCount int `prop:"commercialTimerCount" def:"1"`
	// CommercialTransCount: 4.9; has no effect.
	CommercialTransCount int `prop:"commercialTransCount" def:"1"`
	// CommercialBigCount: 4.9; has no effect.
	CommercialBigCount int `prop:"commercialBigCount" def:"1"`
	// MaxDelayTime: 4.9; has no effect.
	MaxDelayTime int `prop:"maxDelayTime" def:"40"`
}
