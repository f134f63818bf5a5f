//go:build interop

package interop

// client is one program and how it is started.
type client struct {
	name string
	// version of the Java libraries, empty for the Go client.
	version string
	// mainClass and source directories below java/, for Java.
	mainClass string
	sources   []string
	// artifact brings the libraries; rocketmq-tools if empty.
	artifact string
	// group is its Maven group and Java package, if not that of Apache.
	group string
	// jvmFlags go before the class path.
	jvmFlags []string
	// sets the client belongs to.
	sets []string
	// only is what a set asks of it, if not what scenarioSets says.
	only map[string]string
}

var (
	sources53  = []string{"harness", "common", "client-5.3"}
	sources49  = []string{"harness", "common", "client-4.9"}
	sourcesOld = []string{"harness", "old"}

	everySet    = []string{"short", "core", "all"}
	everything  = map[string]string{"short": ".*", "core": ".*"}
	mqadminOnly = map[string]string{"short": mqadminShort, "core": mqadminCommands}
)

var clients = []client{
	{name: "java-5.5", version: "5.5.1", mainClass: "interop.Main", sources: sources53, sets: everySet},
	{name: "java-5.3", version: "5.3.3", mainClass: "interop.Main", sources: sources53, sets: []string{"core", "all"}},
	{name: "java-5.3-binary", version: "5.3.3", mainClass: "interop.Main", sources: sources53,
		jvmFlags: []string{"-Drocketmq.serialize.type=ROCKETMQ"}, sets: everySet},
	{name: "java-4.9", version: "4.9.8", mainClass: "interop.Main", sources: sources49, sets: everySet},
	{name: "java-4.0", version: "4.0.0-incubating", mainClass: "interop.Main", sources: sourcesOld,
		artifact: "rocketmq-client", sets: everySet, only: everything},
	{name: "java-3.5", version: "3.5.8", mainClass: "interop.Main", sources: sourcesOld,
		artifact: "rocketmq-client", group: "com.alibaba.rocketmq", sets: everySet, only: everything},
	{name: "go-remoting", sets: everySet},
	{name: "mqadmin-5.5", version: "5.5.1", mainClass: "interop.Mqadmin",
		sources: []string{"harness", "common", "client-5.3", "mqadmin"}, sets: everySet, only: mqadminOnly},
	{name: "mqadmin-5.3", version: "5.3.3", mainClass: "interop.Mqadmin",
		sources: []string{"harness", "common", "client-5.3", "mqadmin"}, sets: []string{"core", "all"}, only: mqadminOnly},
	{name: "mqadmin-4.9", version: "4.9.8", mainClass: "interop.Mqadmin",
		sources: []string{"harness", "common", "client-4.9", "mqadmin"}, sets: []string{"core", "all"}, only: mqadminOnly},
}

// scenarioSets are regular expressions of whole scenario names, good for Go and Java alike.
var scenarioSets = map[string]string{
	"short": `send-(sync|batch)|auto-create-topic|compress-zlib|push-clustering|pull|lite-pull-subscribe|` +
		`filter-tag|order-push|retry|offset-resume|query-key|admin-topic|tx-commit|tx-check|timer-exact|pop-push|pop-direct`,
	"core": `send-.*|auto-create-topic|unknown-topic|body-limit|empty-body|long-topic|unicode|properties|` +
		`namespace(-v2)?|compress-.*|auto-batch|batch-cq.*|throughput|push-.*|order-(push|lock-two|conf|hand-over-.*)|` +
		`two-topics|` +
		`batch-64-consume|subscription-change|suspend-resume|broker-rebalance|heartbeat-v2|filter-.*|` +
		`pull|pull-poll|lite-pull-.*|offset-resume|from-.*|search-offset|reset-offset.*|delay-level|timer-.*|` +
		`tx-.*|retry|retry-dlq|retry-refused|retry-order-max|trace.*|query-.*|view-offset-id|running-info|consume-directly|` +
		`consume-stats|group-.*|admin-.*|topic-attributes|update-topic-list|pop-.*|broadcast-begin|request-reply.*|` +
		`query-assignment`,
	"all": `.*`,
}

// mqadminShort are a few commands, with those that make their topics and groups.
const mqadminShort = `updateTopic-.*|topicRoute|topicStatus|clusterList|brokerStatus|sendMessage|queryMsgBy(Key|Id)|` +
	`updateSubGroup|consumerProgress-group|consumerConnection|resetOffsetByTime-.*|deleteSubGroup|deleteTopic.*`

// mqadminCommands are the commands that Skylark promises: what there is for topics, groups, offsets, messages, clients,
// statistics and the name server.
const mqadminCommands = `updateTopic.*|topic.*|clusterList.*|brokerStatus.*|sendMessage.*|sendMsgStatus|checkMsgSendRT|` +
	`queryMsg.*|printMsg.*|consumeMessage.*|updateSubGroup.*|getConsumerConfig|consumerProgress.*|consumerConnection|` +
	`producer.*|consumerStatus.*|statsAll.*|allocateMQ|resetOffsetByTime.*|skipAccumulatedMessage|` +
	`(get|update)(Broker|Namesrv)Config.*|updateKvConfig|deleteKvConfig|updateOrderConf.*|setConsumeMode|.*ColdData.*|` +
	`setCommitLogReadAheadMode|cloneGroupOffset|queryCq.*|brokerConsumeStats|haStatus|updateStaticTopic.*|exportPopRecord|` +
	`exportMetadata.*|exportConfigs|exportMetrics|deleteSubGroup|deleteTopic.*|` +
	`wipeWritePerm.*|addWritePerm.*|cleanExpiredCQ|cleanUnusedTopic|deleteExpiredCommitLog|switchTimerEngine|help`

// popScenarios cannot be said in binary headers: their request codes do not fit its 16 bits.
const popScenarios = `pop-.*|broker-rebalance-pop`
