package config

// OwnConfig holds the keys that Java's configuration classes do not have: those of this server, and those
// that Java takes as system properties (-D…) or straight from the file. They stand in the same files as the
// rest.
type OwnConfig struct {
	// What is registered, when it is not what is listened on (NAT, containers).

	// AdvertiseAddr: Sets the "host:port" that the broker registers with the name servers, in place of
	// brokerIP1:listenPort.
	AdvertiseAddr string `prop:"advertiseAddr"`
	// HaAdvertiseAddr: Sets the "host:port" that slaves are told to replicate from, in place of brokerIP2:haListenPort.
	HaAdvertiseAddr string `prop:"haAdvertiseAddr"`
	// NetworkAddrs: Lists this broker's addresses in other networks, as "outside=host:port;vpn=host:port".
	NetworkAddrs string `prop:"networkAddrs" is:"live"`
	// MasterAddrs: Lists for each network an address that always leads to the current master, as
	// "default=host:port;outside=host:port".
	MasterAddrs string `prop:"masterAddrs" is:"live"`
	// NetworkPorts: Lists additional ports of the name server, as "outside=9877;vpn=9879". Routes from each port contain
	// the brokers' addresses in that network.
	NetworkPorts string `prop:"networkPorts"`

	// Replication.

	// HaAckRule: Chooses which replicas a synchronous master waits for before it acknowledges a send. With java4, it waits
	// for any one slave. With java5, it waits for inSyncReplicas replicas including itself, so the default of 1 waits for
	// no slave. With majority, which needs enableControllerMode, it waits for more than half of totalReplicas (at least
	// 3), as DLedger does. The value auto means java5 if inSyncReplicas is above 1 or if enableSlaveActingMaster or
	// enableControllerMode is true, and java4 otherwise.
	HaAckRule string `prop:"haAckRule" def:"auto" one:"auto|java4|java5|majority" is:"live"`

	// ControllerLeaseMillis: Sets how long a master keeps accepting messages while no controller answers it. After that,
	// it refuses them until a controller answers. A value of 0 means no limit, as in RocketMQ.
	ControllerLeaseMillis int64 `prop:"controllerLeaseMillis" is:"0.." unit:"ms"`

	// HandoverForwardMillis: Sets how long a former master forwards its clients' requests to the new master after a
	// handover. Clients refresh their routes every 30 seconds.
	HandoverForwardMillis int64 `prop:"handoverForwardMillis" def:"120000" is:"0..3600000 live" unit:"ms"`

	// StopDrainMillis: Limits how long a proxy, or a master in controller mode, keeps serving after SIGTERM while its
	// clients move to another server. With 0, it stops at once, and a master does not hand over its role.
	StopDrainMillis int64 `prop:"stopDrainMillis" def:"70000" is:"0..3600000 live" unit:"ms"`

	// Limits of a broker's tables.

	// MaxTopicNum: Limits the number of topics that can be created. System topics do not count, and retry and dead-letter
	// topics may exceed the limit by 100,000.
	MaxTopicNum int `prop:"maxTopicNum" def:"1200000" is:"1..2000000 live" unit:"count"`
	// MaxQueueNum: Limits the number of queues of all topics together. System topics do not count.
	MaxQueueNum int `prop:"maxQueueNum" def:"4000000" is:"1..1000000000 live" unit:"count"`
	// MaxHeldMessages: Limits the number of messages, per consumer group and queue, that may wait for an earlier message
	// with the same key when order.scope=key is set.
	MaxHeldMessages int `prop:"maxHeldMessages" def:"250000" is:"1..2000000 live" unit:"count"`
	// MaxGroupNum: Limits the number of consumer groups that can be created. System groups do not count.
	MaxGroupNum int `prop:"maxGroupNum" def:"500000" is:"1..1000000 live" unit:"count"`

	// Limits of each user who has none of their own, other than super users.

	// UserMaxSendRate: Limits the number of messages that one user may send to this broker per second. A value of 0 means
	// no limit.
	UserMaxSendRate int64 `prop:"userMaxSendRate" is:"0..1000000000 live" unit:"count"`
	// UserMaxSendBytes: Limits how many bytes of bodies and properties one user may send to this broker per second. A
	// value of 0 means no limit.
	UserMaxSendBytes int64 `prop:"userMaxSendBytes" is:"0..1000000000000 live" unit:"bytes"`
	// UserMaxConnections: Limits the number of connections that one user's producers and consumers may have to this broker
	// or proxy. A value of 0 means no limit.
	UserMaxConnections int64 `prop:"userMaxConnections" is:"0..1000000 live" unit:"count"`

	// Event loops.

	// Reactor: Chooses the I/O engine of the event loops. With auto, the server uses the first one that works on this
	// machine.
	Reactor string `prop:"reactor" def:"auto" one:"auto|io_uring|epoll|std"`
	// ReactorLoops: Sets the number of network event loops. A value of 0 means one per CPU.
	ReactorLoops int `prop:"reactorLoops" is:"..1024" unit:"count"`
	// MaxConnections: Limits the number of open connections. Further connections are closed at once.
	MaxConnections int `prop:"maxConnections" def:"65536" is:"1.." unit:"count"`
	// ProxyProtocolTrustedNetworks: Lists the load balancers that may name a client in a PROXY protocol header, as IP
	// addresses and CIDR networks separated by commas. Any other connection that sends such a header is closed.
	ProxyProtocolTrustedNetworks string `prop:"proxyProtocolTrustedNetworks" is:"live"`
	// SendOnLoop: If true, the event loop itself appends messages to the log. A send that would have to wait still goes to
	// a worker. A frozen file system blocks the loop, so requests then time out.
	SendOnLoop bool `prop:"sendOnLoop" def:"true"`
	// PullOnLoop: If true, the event loop itself answers a pull whose messages are in memory, without passing it to a
	// worker.
	PullOnLoop bool `prop:"pullOnLoop" def:"true"`
	// OutboundHighWatermark: Sets how much unsent output a connection may have before the server pauses serving it.
	OutboundHighWatermark int `prop:"outboundHighWatermark" def:"8388608" is:"1024.." unit:"bytes"`
	// OutboundLowWatermark: Sets the amount of unsent output below which a paused connection is served again. It must be
	// less than outboundHighWatermark.
	OutboundLowWatermark int `prop:"outboundLowWatermark" def:"2097152" unit:"bytes"`
	// ConnectionBufferMaxBytes: Limits the memory that the input and output buffers of all connections in the process use
	// together.
	ConnectionBufferMaxBytes int64 `prop:"connectionBufferMaxBytes" def:"201326592" is:"1048576.." unit:"bytes"`
	// SlowRequestMillis: Logs each request that takes at least this long from arrival to response, with the time that it
	// spent in each stage. A value of 0 turns this off.
	SlowRequestMillis int64 `prop:"slowRequestMillis" def:"500" is:"0.. live" unit:"ms"`

	// Retention of the log, beside fileReservedTime.

	// CommitLogMaxBytes: Limits the size of the commit log. Above it, the oldest files are deleted even if they hold
	// unread messages. A value of 0 means no limit.
	CommitLogMaxBytes int64 `prop:"commitLogMaxBytes" is:"0..1125899906842624 live" unit:"bytes"`
	// DeleteAtAnyHour: If true, each log file is deleted as soon as it expires. Otherwise expired files wait for the hours
	// in deleteWhen.
	DeleteAtAnyHour bool `prop:"deleteAtAnyHour" is:"live"`

	// ArchiveCopyBytesPerSecond: Limits how fast a replica copies archived messages from the other replicas. A value of 0
	// means no limit.
	ArchiveCopyBytesPerSecond int64 `prop:"archiveCopyBytesPerSecond" is:"0.. live" unit:"bytes/s"`
	// SkipLostArchives: If true, consumers may skip archived messages of which no intact copy is left, and damaged
	// records of the commit log that no running replica has. It applies with haAckRule=majority.
	SkipLostArchives bool `prop:"skipLostArchives" is:"live"`

	// The scrubber, which checks the log and the queues in the background.

	// ScrubBytesPerSecond: Limits how fast the scrubber reads stored data to find damage. A value of 0 turns the scrubber
	// off.
	ScrubBytesPerSecond int64 `prop:"scrubBytesPerSecond" def:"8388608" is:"live" unit:"bytes/s"`
	// ScrubIntervalMillis: Sets the time from the start of one pass of the scrubber to the start of the next.
	ScrubIntervalMillis int64 `prop:"scrubIntervalMillis" def:"3600000" is:"1..31536000000 live" unit:"ms"`

	// MaxMappedQueues: Sets up to how many queues the broker writes through memory mappings and checks at startup. Beyond
	// that number, it uses buffered writes.
	MaxMappedQueues int `prop:"maxMappedQueues" def:"1024" is:"1..8192" unit:"count"`

	// Duplicate suppression: a message that is sent again under its unique id is answered with the first result.

	// DuplicateSuppressionEnable: If true, the broker stores a message only once when its producer retries the send.
	DuplicateSuppressionEnable bool `prop:"duplicateSuppressionEnable"`
	// DuplicateSuppressionTopics: Lists the topics with duplicate suppression, separated by commas. If it is empty, all
	// topics have it except retry, dead-letter and system topics.
	DuplicateSuppressionTopics string `prop:"duplicateSuppressionTopics"`
	// DuplicateWindowCount: Limits the number of messages per topic that duplicate suppression remembers.
	DuplicateWindowCount int `prop:"duplicateWindowCount" def:"100000" is:"1..16777216" unit:"count"`
	// DuplicateWindowMillis: Limits how long duplicate suppression remembers a message.
	DuplicateWindowMillis int64 `prop:"duplicateWindowMillis" def:"60000" is:"1..86400000" unit:"ms"`
	// DuplicateWindowMaxBytes: Limits the memory that duplicate suppression uses for all topics together. Each message
	// takes 80 bytes.
	DuplicateWindowMaxBytes int64 `prop:"duplicateWindowMaxBytes" def:"67108864" is:"4096.." unit:"bytes"`

	// FrameMaxLength: Limits the size of one frame of the remoting protocol. A connection that sends a larger frame is
	// closed.
	FrameMaxLength int `prop:"com.rocketmq.remoting.frameMaxLength" def:"16777216" is:"1024..1073741824" unit:"bytes"`

	// The address server (fetchNamesrvAddrByAddressServer).

	// AddressServerDomain: Sets the host or host:port of the HTTP address server that lists the name servers. The default
	// is RocketMQ's, and Skylark never contacts it.
	AddressServerDomain string `prop:"rmqAddressServerDomain" def:"jmenv.tbsite.net"`
	// AddressServerSubGroup: Sets the part of the address server's URL that follows /rocketmq/.
	AddressServerSubGroup string `prop:"rmqAddressServerSubGroup" def:"nsaddr"`
	// LockMaxLiveTime: Sets how long an ordered consumer's queue lock lasts unless it is renewed.
	LockMaxLiveTime int64 `prop:"rocketmq.broker.rebalance.lockMaxLiveTime" def:"60000" is:"1.." unit:"ms"`
	// QueueLockReleaseOnClose: If true, a consumer's queue locks are released when its connection closes. Otherwise they
	// last until they expire, as in RocketMQ, so a running client that has only lost its connection keeps its queues.
	QueueLockReleaseOnClose bool `prop:"queueLockReleaseOnClose"`
	// PlainACLFile: Names the main file of ACL 1.0, relative to rocketmqHome. In RocketMQ, this is a system property.
	PlainACLFile string `prop:"rocketmq.acl.plain.file" def:"conf/plain_acl.yml" is:"fixed"`

	// TLS, system properties in Java.

	// TlsEnable: If true, connections to name servers and brokers use TLS. This is the same as useTLS.
	TlsEnable bool `prop:"tls.enable" is:"fixed"`
	// TlsServerMode: Chooses whether the server accepts only plain connections, both plain and TLS connections, or only
	// TLS connections.
	TlsServerMode string `prop:"tls.server.mode" def:"permissive" one:"disabled|permissive|enforcing" is:"fixed"`
	// TlsTestModeEnable: If true, the server creates a self-signed certificate at startup and trusts every peer. It
	// ignores the files in tls.server.* and tls.client.*.
	TlsTestModeEnable bool `prop:"tls.test.mode.enable" def:"true" is:"fixed"`
	// TlsServerKeyPath: Names the PEM file with the private key for tls.server.certPath.
	TlsServerKeyPath string `prop:"tls.server.keyPath" is:"fixed"`
	// TlsServerKeyPassword: Gives the password that decrypts the key in tls.server.keyPath.
	TlsServerKeyPassword string `prop:"tls.server.keyPassword" is:"fixed secret"`
	// TlsServerCertPath: Names the PEM file with the certificate chain that the server presents to clients.
	TlsServerCertPath string `prop:"tls.server.certPath" is:"fixed"`
	// TlsClientAuth: Chooses whether clients must present a certificate.
	TlsClientAuth string `prop:"tls.server.need.client.auth" def:"none" one:"none|optional|require" is:"fixed"`
	// TlsServerAuthClient: If true, the server verifies client certificates against tls.server.trustCertPath.
	TlsServerAuthClient bool `prop:"tls.server.authClient" is:"fixed"`
	// TlsServerTrustCertPath: Names the PEM file with the CA certificates that verify clients.
	TlsServerTrustCertPath string `prop:"tls.server.trustCertPath" is:"fixed"`
	// TlsClientKeyPath: Names the PEM file with the private key for tls.client.certPath.
	TlsClientKeyPath string `prop:"tls.client.keyPath" is:"fixed"`
	// TlsClientKeyPassword: Gives the password that decrypts the key in tls.client.keyPath.
	TlsClientKeyPassword string `prop:"tls.client.keyPassword" is:"fixed secret"`
	// TlsClientCertPath: Names the PEM file with the certificate chain for outgoing connections.
	TlsClientCertPath string `prop:"tls.client.certPath" is:"fixed"`
	// TlsClientAuthServer: If true, outgoing connections verify the other server's certificate against
	// tls.client.trustCertPath.
	TlsClientAuthServer bool `prop:"tls.client.authServer" is:"fixed"`
	// TlsClientTrustCertPath: Names the PEM file with the CA certificates that verify other servers on outgoing
	// connections.
	TlsClientTrustCertPath string `prop:"tls.client.trustCertPath" is:"fixed"`
	// TlsConfigFile: Names a file of TLS settings. If it exists, its tls keys override those in the main configuration.
	TlsConfigFile string `prop:"tls.config.file" def:"/etc/rocketmq/tls.properties" is:"fixed"`

	// Mutual TLS between servers.

	// TlsClusterMode: Controls mutual TLS between servers. With accept, this server accepts it. With connect, it also uses
	// it for outgoing connections. With require, it also demands it from other servers.
	TlsClusterMode string `prop:"tls.cluster.mode" def:"off" one:"off|accept|connect|require" is:"fixed"`
	// TlsClusterCertPath: Names the PEM file with the certificate chain that this server presents to the cluster's other
	// servers.
	TlsClusterCertPath string `prop:"tls.cluster.certPath" is:"fixed"`
	// TlsClusterKeyPath: Names the PEM file with the private key for tls.cluster.certPath.
	TlsClusterKeyPath string `prop:"tls.cluster.keyPath" is:"fixed"`
	// TlsClusterKeyPassword: Gives the password that decrypts the key in tls.cluster.keyPath.
	TlsClusterKeyPassword string `prop:"tls.cluster.keyPassword" is:"fixed secret"`
	// TlsClusterTrustCertPath: Names the PEM file with the CA certificates that verify the members of the cluster.
	TlsClusterTrustCertPath string `prop:"tls.cluster.trustCertPath" is:"fixed"`

	// The HTTP port.

	// HttpListenAddr: Sets the "host:port" or ":port" that serves /healthz, /readyz, /masterz, /metrics and the console.
	// If it is empty, this port is not opened.
	HttpListenAddr string `prop:"httpListenAddr" is:"fixed"`
	// ConsoleAllowRemote: If true, the console serves other hosts even if the brokers have no access control.
	ConsoleAllowRemote bool `prop:"consoleAllowRemote" is:"fixed"`
	// ConsoleAllowedHosts: Lists the DNS names under which the console may be opened, separated by commas. IP addresses
	// and localhost need no entry.
	ConsoleAllowedHosts string `prop:"consoleAllowedHosts" is:"fixed"`
	// TlsHttpCertPath: Names the PEM file with the certificate chain for httpListenAddr. If it is set, that port serves
	// HTTPS, and answers plain HTTP only for health probes.
	TlsHttpCertPath string `prop:"tls.http.certPath" is:"fixed"`
	// TlsHttpKeyPath: Names the PEM file with the private key for tls.http.certPath.
	TlsHttpKeyPath string `prop:"tls.http.keyPath" is:"fixed"`
	// TlsHttpKeyPassword: Gives the password that decrypts the key in tls.http.keyPath.
	TlsHttpKeyPassword string `prop:"tls.http.keyPassword" is:"fixed secret"`

	// MetricsGrpcExporterTrustCertPath: Names the PEM file with the CA certificates that verify the OTLP collector. If it
	// is empty, the system's certificates are used.
	MetricsGrpcExporterTrustCertPath string `prop:"metricsGrpcExporterTrustCertPath" is:"fixed"`
}
