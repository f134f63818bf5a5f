package config

// NamesrvConfig is Java's org.apache.rocketmq.common.namesrv.NamesrvConfig.
type NamesrvConfig struct {
	// RocketmqHome: installation directory, from $ROCKETMQ_HOME.
	RocketmqHome string `prop:"rocketmqHome" is:"fixed"`
	// KvConfigPath: Names the file that holds the name server's key-value configuration.
	KvConfigPath string `prop:"kvConfigPath" is:"fixed"`
	// ConfigStorePath: Names the file in which the server saves settings that are changed while it runs. The flag -c sets
	// it.
	ConfigStorePath string `prop:"configStorePath" is:"fixed"`
	// ProductEnvName: environment name of Java's cluster test mode.
	ProductEnvName string `prop:"productEnvName" def:"center"`
	// ClusterTest: Java's cluster test mode: ask another environment for unknown topics.
	ClusterTest bool `prop:"clusterTest"`
	// OrderMessageEnable: If true, a route includes the topic's entry in the key-value namespace ORDER_TOPIC_CONFIG.
	OrderMessageEnable bool `prop:"orderMessageEnable" is:"live"`
	// ReturnOrderTopicConfigToBroker: If true, a broker that registers receives the key-value namespace
	// ORDER_TOPIC_CONFIG.
	ReturnOrderTopicConfigToBroker bool `prop:"returnOrderTopicConfigToBroker" def:"true" is:"live"`
	// ClientRequestThreadPoolNums: Sets the number of workers that handle route queries.
	ClientRequestThreadPoolNums int `prop:"clientRequestThreadPoolNums" def:"8" is:"1.." unit:"count"`
	// DefaultThreadPoolNums: Sets the number of workers that handle requests other than route queries.
	DefaultThreadPoolNums int `prop:"defaultThreadPoolNums" def:"16" is:"1.." unit:"count"`
	// ClientRequestThreadPoolQueueCapacity: Limits how many route queries may wait for a worker.
	ClientRequestThreadPoolQueueCapacity int `prop:"clientRequestThreadPoolQueueCapacity" def:"50000" is:"1.." unit:"count"`
	// DefaultThreadPoolQueueCapacity: Limits how many requests other than route queries may wait for a worker.
	DefaultThreadPoolQueueCapacity int `prop:"defaultThreadPoolQueueCapacity" def:"10000" is:"1.." unit:"count"`
	// ScanNotActiveBrokerInterval: Sets the interval between checks for brokers whose heartbeats have stopped.
	ScanNotActiveBrokerInterval int64 `prop:"scanNotActiveBrokerInterval" def:"5000" is:"1.." unit:"ms"`
	// UnRegisterBrokerQueueCapacity: brokers waiting to be removed.
	UnRegisterBrokerQueueCapacity int `prop:"unRegisterBrokerQueueCapacity" def:"3000" is:"1.."`
	// SupportActingMaster: If true, routes show the slave with the smallest id as master while its replica group has no
	// master.
	SupportActingMaster bool `prop:"supportActingMaster" is:"live"`
	// EnableAllTopicList: If true, clients may request the list of all topics.
	EnableAllTopicList bool `prop:"enableAllTopicList" def:"true" is:"live"`
	// EnableTopicList: If true, clients may request lists of topics by cluster and by kind.
	EnableTopicList bool `prop:"enableTopicList" def:"true" is:"live"`
	// NotifyMinBrokerIdChanged: If true, the name server tells brokers when the smallest broker id in their replica group
	// changes.
	NotifyMinBrokerIdChanged bool `prop:"notifyMinBrokerIdChanged" is:"live"`
	// EnableControllerInNamesrv: If true, the name server also runs a controller.
	EnableControllerInNamesrv bool `prop:"enableControllerInNamesrv"`
	// NeedWaitForService: If true, the name server waits for waitSecondsForService after startup before it serves routes,
	// so that brokers can register.
	NeedWaitForService bool `prop:"needWaitForService" is:"live"`
	// WaitSecondsForService: Sets how long the name server waits after startup when needWaitForService is true.
	WaitSecondsForService int `prop:"waitSecondsForService" def:"45" is:"live" unit:"s"`
	// DeleteTopicWithBrokerRegistration: If true, the name server removes a broker from the routes of topics that its
	// registration no longer lists.
	DeleteTopicWithBrokerRegistration bool `prop:"deleteTopicWithBrokerRegistration" is:"live"`
	// ConfigBlackList: Lists keys that cannot be changed while the server runs, in addition to the fixed ones. Separate
	// them with semicolons.
	ConfigBlackList string `prop:"configBlackList" def:"configBlackList;configStorePath;kvConfigPath" is:"fixed"`
}

// ControllerConfig is Java's org.apache.rocketmq.common.ControllerConfig with its JraftConfig, whose keys
// stand in the same file.
type ControllerConfig struct {
	// RocketmqHome: installation directory, from $ROCKETMQ_HOME.
	RocketmqHome string `prop:"rocketmqHome" is:"fixed"`
	// ConfigStorePath: Names the file in which the server saves settings that are changed while it runs. The flag -c sets
	// it.
	ConfigStorePath string `prop:"configStorePath" is:"fixed"`
	// ControllerType: Chooses whether the controllerDLeger keys or the jRaft keys describe the controllers. Skylark uses
	// the same Raft implementation for both.
	ControllerType string `prop:"controllerType" def:"DLedger" one:"DLedger|jRaft"`
	// ScanNotActiveBrokerInterval: Sets the interval between checks for brokers whose heartbeats have stopped.
	ScanNotActiveBrokerInterval int64 `prop:"scanNotActiveBrokerInterval" def:"5000" is:"1.." unit:"ms"`
	// ControllerThreadPoolNums: Sets the number of workers that handle requests to the controller.
	ControllerThreadPoolNums int `prop:"controllerThreadPoolNums" def:"16" is:"1.." unit:"count"`
	// ControllerRequestThreadPoolQueueCapacity: Limits how many requests to the controller may wait for a worker.
	ControllerRequestThreadPoolQueueCapacity int `prop:"controllerRequestThreadPoolQueueCapacity" is:"1.." unit:"count"`
	// ControllerDLegerGroup: Names the controllers' Raft group.
	ControllerDLegerGroup string `prop:"controllerDLegerGroup" is:"fixed"`
	// ControllerDLegerPeers: Lists the controllers, as "n0-host:port;n1-host:port".
	ControllerDLegerPeers string `prop:"controllerDLegerPeers" is:"fixed"`
	// ControllerDLegerSelfId: Gives this controller's id in controllerDLegerPeers, such as n0.
	ControllerDLegerSelfId string `prop:"controllerDLegerSelfId" is:"fixed"`
	// MappedFileSize: bytes of one file of the controller's log.
	MappedFileSize int `prop:"mappedFileSize" def:"1073741824" is:"4096.."`
	// ControllerStorePath: Names the directory of the controller's log. If it is empty, $HOME/DledgerController is used.
	ControllerStorePath string `prop:"controllerStorePath" is:"fixed"`
	// ElectMasterMaxRetryCount: tries to elect a master on one occasion.
	ElectMasterMaxRetryCount int `prop:"electMasterMaxRetryCount" def:"3" is:"live"`
	// EnableElectUncleanMaster: If true, a replica that is not in sync may be elected master. This improves availability,
	// but acknowledged messages can be lost.
	EnableElectUncleanMaster bool `prop:"enableElectUncleanMaster" is:"live"`
	// IsProcessReadEvent: If true, a majority of the controllers must confirm the leader before it answers a read.
	IsProcessReadEvent bool `prop:"isProcessReadEvent" old:"processReadEvent"`
	// NotifyBrokerRoleChanged: If true, the controller tells brokers at once when their role changes.
	NotifyBrokerRoleChanged bool `prop:"notifyBrokerRoleChanged" def:"true" is:"live"`
	// ScanInactiveMasterInterval: Sets the interval between checks for replica groups that have no master.
	ScanInactiveMasterInterval int64 `prop:"scanInactiveMasterInterval" def:"5000" is:"1.." unit:"ms"`
	// MetricsExporterType: Chooses how metrics are exported. The numbers 0 to 3 are accepted in place of the names.
	MetricsExporterType MetricsExporterType `prop:"metricsExporterType" def:"DISABLE"`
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
	// MetricsInDelta: If true, each export reports the change since the previous one instead of the total.
	MetricsInDelta bool `prop:"metricsInDelta"`
	// ConfigBlackList: Lists keys that cannot be changed while the server runs, in addition to the fixed ones. Separate
	// them with semicolons.
	ConfigBlackList string `prop:"configBlackList" def:"configBlackList;configStorePath" is:"fixed"`
	// JRaftElectionTimeoutMs: milliseconds without leader until an election.
	JRaftElectionTimeoutMs int `prop:"jRaftElectionTimeoutMs" def:"1000" is:"1.."`
	// JRaftScanWaitTimeoutMs: milliseconds a scan waits for raft.
	JRaftScanWaitTimeoutMs int `prop:"jRaftScanWaitTimeoutMs" def:"1000" is:"1.."`
	// JRaftSnapshotIntervalSecs: seconds between snapshots.
	JRaftSnapshotIntervalSecs int `prop:"jRaftSnapshotIntervalSecs" def:"3600" is:"1.."`
	// JRaftGroupId: Names the controllers' Raft group when controllerType is jRaft.
	JRaftGroupId string `prop:"jRaftGroupId" def:"jRaft-Controller"`
	// JRaftServerId: Gives this controller's "host:port" in jRaftInitConf.
	JRaftServerId string `prop:"jRaftServerId" def:"localhost:9880"`
	// JRaftInitConf: Lists the controllers when controllerType is jRaft, as "host:port,host:port".
	JRaftInitConf string `prop:"jRaftInitConf" def:"localhost:9880,localhost:9881,localhost:9882"`
	// JRaftControllerRPCAddr: Lists the addresses at which brokers and tools reach the controllers, as
	// "host:port,host:port", in the order of jRaftInitConf.
	JRaftControllerRPCAddr string `prop:"jRaftControllerRPCAddr"`
}
