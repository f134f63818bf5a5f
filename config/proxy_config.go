package config

// ProxyConfig holds the keys of Java's ProxyConfig (rmq-proxy.json) that have an effect.
type ProxyConfig struct {
	// ProxyMode: Chooses whether the proxy serves separate brokers (CLUSTER) or runs a broker in its own process (LOCAL).
	ProxyMode string `prop:"proxyMode" def:"CLUSTER" one:"CLUSTER|LOCAL"`
	// BrokerConfigPath: Names the broker's configuration file in local mode.
	BrokerConfigPath string `prop:"brokerConfigPath"`
	// NamesrvAddr: Lists the name servers, as "host:port;host:port".
	NamesrvAddr string `prop:"namesrvAddr"`
	// ProxyClusterName: Sets the label "cluster" of the proxy's metrics.
	ProxyClusterName string `prop:"proxyClusterName" def:"DefaultCluster"`
	// ProxyName: Sets the label "node_id" of the proxy's metrics. If it is empty, the host name is used.
	ProxyName string `prop:"proxyName"`
	// NamesrvDomain: Sets the host or host:port of an HTTP address server, whose list of name servers replaces
	// namesrvAddr.
	NamesrvDomain string `prop:"namesrvDomain"`
	// NamesrvDomainSubgroup: Sets the part of the address server's URL that follows /rocketmq/. If it is empty, nsaddr is
	// used.
	NamesrvDomainSubgroup string `prop:"namesrvDomainSubgroup"`
	// RocketMQClusterName: Names the cluster from whose brokers the proxy reads users, policies and consumer groups.
	RocketMQClusterName string `prop:"rocketMQClusterName" def:"DefaultCluster"`

	// GrpcServerPort: Sets the port for gRPC clients. With 0, the proxy picks a free port.
	GrpcServerPort int `prop:"grpcServerPort" def:"8081" is:"..65535" unit:"-"`
	// GrpcAccessAddr: Sets the "host" or "host:port" that gRPC routes contain. If it is empty, they contain the address
	// that the client dialled. RocketMQ does not have this key.
	GrpcAccessAddr string `prop:"grpcAccessAddr"`
	// UseEndpointPortFromRequest: If true, gRPC routes contain the port that the client dialled. Otherwise they contain
	// grpcServerPort. RocketMQ defaults to false.
	UseEndpointPortFromRequest bool `prop:"useEndpointPortFromRequest" def:"true"`
	// RemotingListenPort: Sets the port for remoting clients. With 0, the proxy picks a free port.
	RemotingListenPort int `prop:"remotingListenPort" def:"8080" is:"..65535" unit:"-"`
	// RemotingAccessAddr: Sets the "host" or "host:port" that remoting routes contain. If it is empty, they contain the
	// address on which the connection arrived.
	RemotingAccessAddr string `prop:"remotingAccessAddr"`
	// ProxyPeerAddrs: Lists the remoting addresses of the proxies, or of their load balancer, separated by semicolons. A
	// proxy that is stopping sends its remoting clients there.
	ProxyPeerAddrs string `prop:"proxyPeerAddrs"`
	// GrpcShutdownTimeSeconds: Sets how long a proxy that is stopping waits for requests in progress.
	GrpcShutdownTimeSeconds int64 `prop:"grpcShutdownTimeSeconds" def:"30" is:"..86400" unit:"s"`

	// TlsTestModeEnable: If true, the proxy uses a self-signed certificate and ignores tlsCertPath and tlsKeyPath.
	TlsTestModeEnable bool `prop:"tlsTestModeEnable" def:"true"`
	// TlsKeyPath: Names the PEM file with the private key for tlsCertPath.
	TlsKeyPath string `prop:"tlsKeyPath"`
	// TlsKeyPassword: Gives the password that decrypts the key in tlsKeyPath.
	TlsKeyPassword string `prop:"tlsKeyPassword" is:"secret"`
	// TlsCertPath: Names the PEM file with the proxy's certificate chain.
	TlsCertPath string `prop:"tlsCertPath"`
	// EnableACL: If true, the proxy checks requests against the accounts in plain_acl.yml (ACL 1.0).
	EnableACL bool `prop:"enableACL"`
	// EnableAclRpcHookForClusterMode: If true, the proxy signs its requests to brokers with the account in conf/tools.yml.
	EnableAclRpcHookForClusterMode bool `prop:"enableAclRpcHookForClusterMode"`

	// GrpcMaxInboundMessageSize: Limits the size of one gRPC request.
	GrpcMaxInboundMessageSize int `prop:"grpcMaxInboundMessageSize" def:"136314880" is:"1.." unit:"bytes"`
	// MaxMessageSize: Limits the size of a message body. A value of 0 means no limit.
	MaxMessageSize int `prop:"maxMessageSize" def:"4194304" unit:"bytes"`
	// EnableMessageBodyEmptyCheck: If true, the proxy refuses messages with an empty body.
	EnableMessageBodyEmptyCheck bool `prop:"enableMessageBodyEmptyCheck" def:"true"`
	// MaxUserPropertySize: Limits the total size of a message's user properties.
	MaxUserPropertySize int `prop:"maxUserPropertySize" def:"16384" unit:"bytes"`
	// UserPropertyMaxNum: Limits the number of user properties of a message.
	UserPropertyMaxNum int `prop:"userPropertyMaxNum" def:"128" unit:"count"`
	// GrpcMaxConcurrentCallsPerConnection: calls at a time on one connection.
	GrpcMaxConcurrentCallsPerConnection int `prop:"grpcMaxConcurrentCallsPerConnection" def:"2147483647"`
	// GrpcServerPermitKeepAliveTimeMillis: least ms between a client's pings.
	GrpcServerPermitKeepAliveTimeMillis int64 `prop:"grpcServerPermitKeepAliveTimeMillis" def:"30000"`
	// GrpcServerPermitKeepAliveWithoutCalls: allow pings on a connection without calls.
	GrpcServerPermitKeepAliveWithoutCalls bool `prop:"grpcServerPermitKeepAliveWithoutCalls" def:"true"`
	// ReturnHandleGroupThreadPoolNums: threads that give back the messages of clients that left.
	ReturnHandleGroupThreadPoolNums int `prop:"returnHandleGroupThreadPoolNums" def:"2" unit:"count"`
	// MaxLiteRenewNumPerChannel: unacknowledged lite messages of one client.
	MaxLiteRenewNumPerChannel int `prop:"maxLiteRenewNumPerChannel" def:"100"`
	// MaxSyncLiteSubscriptionRate: changes of lite subscriptions per second.
	MaxSyncLiteSubscriptionRate int `prop:"maxSyncLiteSubscriptionRate" def:"5000"`
	// MaxLiteTopicSize: Limits the length of a lite topic's name.
	MaxLiteTopicSize int `prop:"maxLiteTopicSize" def:"64" is:"1.." unit:"bytes"`
	// MaxMessageGroupSize: Limits the length of a FIFO message's message group. A value of 0 means no limit.
	MaxMessageGroupSize int `prop:"maxMessageGroupSize" def:"64" unit:"bytes"`
	// DefaultInvisibleTimeMills: Sets the invisible time of messages that the proxy renews automatically.
	DefaultInvisibleTimeMills int64 `prop:"defaultInvisibleTimeMills" def:"60000" is:"1.." unit:"ms"`
	// MinInvisibleTimeMillsForRecv: Sets the shortest invisible time that a consumer may request when it receives
	// messages.
	MinInvisibleTimeMillsForRecv int64 `prop:"minInvisibleTimeMillsForRecv" def:"10000" unit:"ms"`
	// MaxInvisibleTimeMills: Limits the invisible time that a consumer may request. A value of 0 means no limit.
	MaxInvisibleTimeMills int64 `prop:"maxInvisibleTimeMills" def:"43200000" unit:"ms"`
	// MaxDelayTimeMills: Limits the delay of a message. A value of 0 means no limit.
	MaxDelayTimeMills int64 `prop:"maxDelayTimeMills" def:"86400000" unit:"ms"`
	// MaxTransactionRecoverySecond: Limits the delay that a transactional message may request for its first check.
	MaxTransactionRecoverySecond int64 `prop:"maxTransactionRecoverySecond" def:"3600" unit:"s"`
	// EnableTopicMessageTypeCheck: If true, the proxy refuses a message whose type differs from the type of its topic.
	EnableTopicMessageTypeCheck bool `prop:"enableTopicMessageTypeCheck" def:"true"`
	// UseDelayLevel: If true, the proxy rounds delivery times to the levels in messageDelayLevel instead of using the
	// brokers' timer.
	UseDelayLevel bool `prop:"useDelayLevel"`
	// MessageDelayLevel: Tells the proxy which delay levels the brokers have.
	MessageDelayLevel string `prop:"messageDelayLevel"`

	// GrpcClientProducerMaxAttempts: Sets how many attempts gRPC producers are told to make for each send.
	GrpcClientProducerMaxAttempts int `prop:"grpcClientProducerMaxAttempts" def:"3" is:"1.." unit:"count"`
	// GrpcClientProducerBackoffInitialMillis: Sets the pause before a gRPC producer's first retry.
	GrpcClientProducerBackoffInitialMillis int64 `prop:"grpcClientProducerBackoffInitialMillis" def:"10" unit:"ms"`
	// GrpcClientProducerBackoffMaxMillis: Limits the pause between a gRPC producer's retries.
	GrpcClientProducerBackoffMaxMillis int64 `prop:"grpcClientProducerBackoffMaxMillis" def:"1000" unit:"ms"`
	// GrpcClientProducerBackoffMultiplier: Sets the factor by which the pause between a gRPC producer's retries grows.
	GrpcClientProducerBackoffMultiplier int `prop:"grpcClientProducerBackoffMultiplier" def:"2" unit:"-"`
	// GrpcClientConsumerMinLongPollingTimeoutMillis: Sets the minimum duration of a gRPC consumer's long poll.
	GrpcClientConsumerMinLongPollingTimeoutMillis int64 `prop:"grpcClientConsumerMinLongPollingTimeoutMillis" def:"5000" unit:"ms"`
	// GrpcClientConsumerMaxLongPollingTimeoutMillis: Sets the maximum duration of a gRPC consumer's long poll.
	GrpcClientConsumerMaxLongPollingTimeoutMillis int64 `prop:"grpcClientConsumerMaxLongPollingTimeoutMillis" def:"20000" unit:"ms"`
	// GrpcClientConsumerLongPollingBatchSize: Sets how many messages gRPC push consumers are told to request at a time.
	GrpcClientConsumerLongPollingBatchSize int `prop:"grpcClientConsumerLongPollingBatchSize" def:"32" is:"1.." unit:"count"`
	// LongPollingReserveTimeInMillis: Sets how long before the client's deadline a long poll ends.
	LongPollingReserveTimeInMillis int64 `prop:"longPollingReserveTimeInMillis" def:"100" unit:"ms"`
	// GrpcClientIdleTimeMills: Sets how long a gRPC connection may go without calls before it is closed.
	GrpcClientIdleTimeMills int64 `prop:"grpcClientIdleTimeMills" def:"120000" is:"1.." unit:"ms"`
	// ChannelExpiredTimeout: Sets how long a client may go without a heartbeat before it is dropped.
	ChannelExpiredTimeout int64 `prop:"channelExpiredTimeout" def:"120000" is:"1.." unit:"ms"`
	// GrpcProxyRelayRequestTimeoutInSeconds: Sets how long a client may take to answer a diagnostic request.
	GrpcProxyRelayRequestTimeoutInSeconds int64 `prop:"grpcProxyRelayRequestTimeoutInSeconds" def:"5" is:"1..86400" unit:"s"`

	// EnableProxyAutoRenew: If true, the proxy extends the invisible time of messages that push consumers are still
	// processing.
	EnableProxyAutoRenew bool `prop:"enableProxyAutoRenew" def:"true"`
	// MaxRenewRetryTimes: Sets after how many failures the proxy stops renewing a message's invisible time.
	MaxRenewRetryTimes int `prop:"maxRenewRetryTimes" def:"3" unit:"count"`
	// RenewAheadTimeMillis: Sets how long before the end of a message's invisible time the proxy renews it.
	RenewAheadTimeMillis int64 `prop:"renewAheadTimeMillis" def:"10000" unit:"ms"`
	// RenewMaxTimeMillis: Limits how long the proxy keeps renewing a message's invisible time.
	RenewMaxTimeMillis int64 `prop:"renewMaxTimeMillis" def:"10800000" unit:"ms"`
	// RenewSchedulePeriodMillis: Sets the interval between checks for messages whose invisible time needs renewing.
	RenewSchedulePeriodMillis int64 `prop:"renewSchedulePeriodMillis" def:"5000" is:"1.." unit:"ms"`
	// InvisibleTimeMillisWhenClear: Sets how long a consumer's unacknowledged messages stay invisible after the consumer
	// has left.
	InvisibleTimeMillisWhenClear int64 `prop:"invisibleTimeMillisWhenClear" def:"1000" unit:"ms"`

	// TopicRouteServiceCacheRefreshSeconds: Sets the age at which the proxy refreshes a cached route.
	TopicRouteServiceCacheRefreshSeconds int `prop:"topicRouteServiceCacheRefreshSeconds" def:"20" is:"1.." unit:"s"`
	// TopicRouteServiceCacheExpiredSeconds: Sets the age at which the proxy stops using a cached route.
	TopicRouteServiceCacheExpiredSeconds int `prop:"topicRouteServiceCacheExpiredSeconds" def:"300" is:"1.." unit:"s"`
	// TopicRouteServiceCacheMaxNum: Limits the number of entries in the proxy's route cache.
	TopicRouteServiceCacheMaxNum int `prop:"topicRouteServiceCacheMaxNum" def:"20000" is:"1.." unit:"count"`
	// TopicConfigCacheRefreshSeconds: Sets the age at which the proxy refreshes a cached topic type.
	TopicConfigCacheRefreshSeconds int `prop:"topicConfigCacheRefreshSeconds" def:"20" is:"1.." unit:"s"`
	// TopicConfigCacheExpiredSeconds: Sets the age at which the proxy stops using a cached topic type.
	TopicConfigCacheExpiredSeconds int `prop:"topicConfigCacheExpiredSeconds" def:"300" is:"1.." unit:"s"`
	// TopicConfigCacheMaxNum: Limits the number of entries in the proxy's topic type cache.
	TopicConfigCacheMaxNum int `prop:"topicConfigCacheMaxNum" def:"20000" is:"1.." unit:"count"`
	// SubscriptionGroupConfigCacheRefreshSeconds: Sets the age at which the proxy refreshes a cached consumer group.
	SubscriptionGroupConfigCacheRefreshSeconds int `prop:"subscriptionGroupConfigCacheRefreshSeconds" def:"20" is:"1.." unit:"s"`
	// SubscriptionGroupConfigCacheExpiredSeconds: Sets the age at which the proxy stops using a cached consumer group.
	SubscriptionGroupConfigCacheExpiredSeconds int `prop:"subscriptionGroupConfigCacheExpiredSeconds" def:"300" is:"1.." unit:"s"`
	// SubscriptionGroupConfigCacheMaxNum: Limits the number of entries in the proxy's consumer group cache.
	SubscriptionGroupConfigCacheMaxNum int `prop:"subscriptionGroupConfigCacheMaxNum" def:"20000" is:"1.." unit:"count"`
	// UserCacheRefreshSeconds: Sets the age at which the proxy refreshes a cached user.
	UserCacheRefreshSeconds int `prop:"userCacheRefreshSeconds" def:"20" is:"1.." unit:"s"`
	// UserCacheExpiredSeconds: Sets the age at which the proxy stops using a cached user.
	UserCacheExpiredSeconds int `prop:"userCacheExpiredSeconds" def:"300" is:"1.." unit:"s"`
	// UserCacheMaxNum: Limits the number of entries in the proxy's user cache.
	UserCacheMaxNum int `prop:"userCacheMaxNum" def:"20000" is:"1.." unit:"count"`
	// AclCacheRefreshSeconds: Sets the age at which the proxy refreshes a cached access policy.
	AclCacheRefreshSeconds int `prop:"aclCacheRefreshSeconds" def:"20" is:"1.." unit:"s"`
	// AclCacheExpiredSeconds: Sets the age at which the proxy stops using a cached access policy.
	AclCacheExpiredSeconds int `prop:"aclCacheExpiredSeconds" def:"300" is:"1.." unit:"s"`
	// AclCacheMaxNum: Limits the number of entries in the proxy's access policy cache.
	AclCacheMaxNum int `prop:"aclCacheMaxNum" def:"20000" is:"1.." unit:"count"`
}

// idleProxyConfig holds the other keys of Java's ProxyConfig. support.go says why each has no effect.
type idleProxyConfig struct {
	HeartbeatSyncerThreadPoolNums               int   `prop:"heartbeatSyncerThreadPoolNums" def:"4"`
	HeartbeatSyncerThreadPoolQueueCapacity      int   `prop:"heartbeatSyncerThreadPoolQueueCapacity" def:"100"`
	EnablePrintJstack                           bool  `prop:"enablePrintJstack" def:"true"`
	PrintJstackInMillis                         int64 `prop:"printJstackInMillis" def:"60000"`
	PrintThreadPoolStatusInMillis               int64 `prop:"printThreadPoolStatusInMillis" def:"3000"`
	GrpcBossLoopNum                             int   `prop:"grpcBossLoopNum" def:"1"`
	GrpcWorkerLoopNum                           int   `prop:"grpcWorkerLoopNum"`
	EnableGrpcEpoll                             bool  `prop:"enableGrpcEpoll"`
	GrpcThreadPoolNums                          int   `prop:"grpcThreadPoolNums"`
	GrpcThreadPoolQueueCapacity                 int   `prop:"grpcThreadPoolQueueCapacity" def:"100000"`
	RocketmqMQClientNum                         int   `prop:"rocketmqMQClientNum" def:"6"`
	GrpcProducerThreadPoolNums                  int   `prop:"grpcProducerThreadPoolNums"`
	GrpcProducerThreadQueueCapacity             int   `prop:"grpcProducerThreadQueueCapacity" def:"10000"`
	GrpcConsumerThreadPoolNums                  int   `prop:"grpcConsumerThreadPoolNums"`
	GrpcConsumerThreadQueueCapacity             int   `prop:"grpcConsumerThreadQueueCapacity" def:"10000"`
	GrpcRouteThreadPoolNums                     int   `prop:"grpcRouteThreadPoolNums"`
	GrpcRouteThreadQueueCapacity                int   `prop:"grpcRouteThreadQueueCapacity" def:"10000"`
	GrpcClientManagerThreadPoolNums             int   `prop:"grpcClientManagerThreadPoolNums"`
	GrpcClientManagerThreadQueueCapacity        int   `prop:"grpcClientManagerThreadQueueCapacity" def:"10000"`
	GrpcTransactionThreadPoolNums               int   `prop:"grpcTransactionThreadPoolNums"`
	GrpcTransactionThreadQueueCapacity          int   `prop:"grpcTransactionThreadQueueCapacity" def:"10000"`
	ProducerProcessorThreadPoolNums             int   `prop:"producerProcessorThreadPoolNums"`
	ProducerProcessorThreadPoolQueueCapacity    int   `prop:"producerProcessorThreadPoolQueueCapacity" def:"10000"`
	ConsumerProcessorThreadPoolNums             int   `prop:"consumerProcessorThreadPoolNums"`
	ConsumerProcessorThreadPoolQueueCapacity    int   `prop:"consumerProcessorThreadPoolQueueCapacity" def:"10000"`
	TopicRouteServiceThreadPoolNums             int   `prop:"topicRouteServiceThreadPoolNums"`
	TopicRouteServiceThreadPoolQueueCapacity    int   `prop:"topicRouteServiceThreadPoolQueueCapacity" def:"5000"`
	MetadataThreadPoolNums                      int   `prop:"metadataThreadPoolNums" def:"3"`
	MetadataThreadPoolQueueCapacity             int   `prop:"metadataThreadPoolQueueCapacity" def:"100000"`
	TransactionHeartbeatThreadPoolNums          int   `prop:"transactionHeartbeatThreadPoolNums" def:"20"`
	TransactionHeartbeatThreadPoolQueueCapacity int   `prop:"transactionHeartbeatThreadPoolQueueCapacity" def:"200"`
	RenewThreadPoolNums                         int   `prop:"renewThreadPoolNums" def:"2"`
	RenewMaxThreadPoolNums                      int   `prop:"renewMaxThreadPoolNums" def:"4"`
	RenewThreadPoolQueueCapacity                int   `prop:"renewThreadPoolQueueCapacity" def:"300"`
	LockTimeoutMsInHandleGroup                  int64 `prop:"lockTimeoutMsInHandleGroup" def:"3000"`
	RemotingHeartbeatThreadPoolNums             int   `prop:"remotingHeartbeatThreadPoolNums"`
	RemotingTopicRouteThreadPoolNums            int   `prop:"remotingTopicRouteThreadPoolNums"`
	RemotingSendMessageThreadPoolNums           int   `prop:"remotingSendMessageThreadPoolNums"`
	RemotingPullMessageThreadPoolNums           int   `prop:"remotingPullMessageThreadPoolNums"`
	RemotingUpdateOffsetThreadPoolNums          int   `prop:"remotingUpdateOffsetThreadPoolNums"`
	RemotingDefaultThreadPoolNums               int   `prop:"remotingDefaultThreadPoolNums"`
	RemotingHeartbeatThreadPoolQueueCapacity    int   `prop:"remotingHeartbeatThreadPoolQueueCapacity" def:"50000"`
	RemotingTopicRouteThreadPoolQueueCapacity   int   `prop:"remotingTopicRouteThreadPoolQueueCapacity" def:"50000"`
	RemotingSendThreadPoolQueueCapacity         int   `prop:"remotingSendThreadPoolQueueCapacity" def:"10000"`
	RemotingPullThreadPoolQueueCapacity         int   `prop:"remotingPullThreadPoolQueueCapacity" def:"50000"`
	RemotingUpdateOffsetThreadPoolQueueCapacity int   `prop:"remotingUpdateOffsetThreadPoolQueueCapacity" def:"10000"`
	RemotingDefaultThreadPoolQueueCapacity      int   `prop:"remotingDefaultThreadPoolQueueCapacity" def:"50000"`
	RemotingWaitTimeMillsInSendQueue            int64 `prop:"remotingWaitTimeMillsInSendQueue" def:"3000"`
	RemotingWaitTimeMillsInPullQueue            int64 `prop:"remotingWaitTimeMillsInPullQueue" def:"5000"`
	RemotingWaitTimeMillsInHeartbeatQueue       int64 `prop:"remotingWaitTimeMillsInHeartbeatQueue" def:"31000"`
	RemotingWaitTimeMillsInUpdateOffsetQueue    int64 `prop:"remotingWaitTimeMillsInUpdateOffsetQueue" def:"3000"`
	RemotingWaitTimeMillsInTopicRouteQueue      int64 `prop:"remotingWaitTimeMillsInTopicRouteQueue" def:"3000"`
	RemotingWaitTimeMillsInDefaultQueue         int64 `prop:"remotingWaitTimeMillsInDefaultQueue" def:"3000"`

	MetricCollectorMode    string `prop:"metricCollectorMode" def:"off"`
	MetricCollectorAddress string `prop:"metricCollectorAddress"`
	RegionId               string `prop:"regionId"`
	TraceOn                bool   `prop:"traceOn"`

	EnableRemotingLocalProxyGrpc bool `prop:"enableRemotingLocalProxyGrpc" def:"true"`
	LocalProxyConnectTimeoutMs   int  `prop:"localProxyConnectTimeoutMs" def:"3000"`

	SendLatencyEnable   bool `prop:"sendLatencyEnable"`
	StartDetectorEnable bool `prop:"startDetectorEnable"`
	DetectTimeout       int  `prop:"detectTimeout" def:"200"`
	DetectInterval      int  `prop:"detectInterval" def:"2000"`

	LocalServeAddr                        string `prop:"localServeAddr"`
	HeartbeatSyncerTopicClusterName       string `prop:"heartbeatSyncerTopicClusterName"`
	HeartbeatSyncerTopicName              string `prop:"heartbeatSyncerTopicName" def:"DefaultHeartBeatSyncerTopic"`
	ChannelExpiredInSeconds               int    `prop:"channelExpiredInSeconds" def:"60"`
	ContextExpiredInSeconds               int    `prop:"contextExpiredInSeconds" def:"30"`
	TransactionHeartbeatPeriodSecond      int    `prop:"transactionHeartbeatPeriodSecond" def:"20"`
	TransactionHeartbeatBatchNum          int    `prop:"transactionHeartbeatBatchNum" def:"100"`
	TransactionDataExpireScanPeriodMillis int64  `prop:"transactionDataExpireScanPeriodMillis" def:"10000"`
	TransactionDataMaxWaitClearMillis     int64  `prop:"transactionDataMaxWaitClearMillis" def:"30000"`
	TransactionDataExpireMillis           int64  `prop:"transactionDataExpireMillis" def:"30000"`
	TransactionDataMaxNum                 int    `prop:"transactionDataMaxNum" def:"15"`

	TlsCertWatchIntervalMs int  `prop:"tlsCertWatchIntervalMs" def:"3600000"`
	EnableBatchAck         bool `prop:"enableBatchAck"`
}
