package mqadmin

import (
	"errors"
	"fmt"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
)

const (
	noContainer    = "Skylark has no broker container; start and stop each broker as a process of its own"
	noRocksDBFiles = "Skylark cannot read RocksDB's files; while the Java broker runs, use `skylark migrate export`"
	noMonitor      = "brokers publish the lag of every group as Prometheus metrics; scrape those, or use consumerProgress"
)

// javaOnlyCommands concern parts that Skylark lacks. Those that a migration needs work against Java's brokers.
func javaOnlyCommands() []command {
	refuse := func(name, options, why string) command {
		return command{name, "Not available: " + why + ".", options, func(*call) error { return errors.New(why) }}
	}
	return []command{
		refuse("addBroker", "c:brokerContainerAddr b:brokerConfigPath", noContainer),
		refuse("removeBroker", "c:brokerContainerAddr b:brokerIdentity", noContainer),
		refuse("startMonitoring", "", noMonitor),
		refuse("exportMetadataInRocksDB", "p:path t:configType j:jsonEnable", noRocksDBFiles),
		{"exportPopRecord", "Have Java brokers move their POP state from RocksDB to the log.",
			brokerOrCluster + "d:dryRun/bool", exportPopRecords},
		{"rocksDBConfigToJson", "Have Java brokers write their RocksDB tables as JSON.", "b:brokerAddr/addr c:cluster/cluster " +
			"t:configType=topics;subscriptionGroups;consumerOffsets p:configPath e:exportFile j:jsonEnable :nameserverAddr",
			exportRocksDBTables},
		{"checkRocksdbCqWriteProgress", "Have Java brokers compare their queues in RocksDB with those in files.",
			"c:cluster/cluster! t:topic cf:checkFrom/long :nameserverAddr", checkRocksDBQueues},
	}
}

func explainRocksDB(err error) error {
	if insight.IsUnsupported(err) {
		return fmt.Errorf("%w\nThe command is for Java brokers that use RocksDB; Skylark keeps nothing there", err)
	}
	return err
}

// exportPopRecords changes nothing with -d true. Java's tool reads the option the other way round.
func exportPopRecords(c *call) error {
	return c.each(c.Brokers, func(b ops.Broker) (err error) {
		if !c.on("dryRun") {
			_, err = c.Call(c.ctx, b, ops.Request(codec.ReqPopRollback, nil))
		}
		return c.then(explainRocksDB(err), "Export broker records, brokerName=%s, brokerAddr=%s, dryRun=%t", b.Name, b.Addr,
			c.on("dryRun"))
	})
}

func exportRocksDBTables(c *call) error {
	if c.Direct+c.Cluster == "" {
		return ops.Invalidf("give -b or -c. %s", noRocksDBFiles)
	}
	req := ops.Request(codec.ReqExportRocksDBConfigToJSON,
		&codec.ExportRocksDBConfigRequestHeader{ConfigType: c.text("configType")})
	return explainRocksDB(c.change(c.Masters, req, "broker export done. ADDR"))
}

func checkRocksDBQueues(c *call) error {
	const checkError = 3 // Java's CheckStatus.CHECK_ERROR
	h := &codec.CheckRocksDBCQWriteProgressRequestHeader{Topic: c.text("topic"), CheckStoreTime: c.long("checkFrom")}
	if !c.has("checkFrom") {
		h.CheckStoreTime = time.Now().AddDate(0, 0, -30).UnixMilli()
	}
	return c.each(c.Masters, func(b ops.Broker) error {
		req := ops.Request(codec.ReqCheckRocksDBCQWriteProgress, h)
		result, err := ops.Decode[body.CheckRocksDBCQWriteResult](c.Call(c.ctx, b, req))
		if result.CheckStatus == checkError {
			return fmt.Errorf("%v: %s", b, result.CheckResult)
		}
		return c.then(explainRocksDB(err), "%s check doing; the result will be in its log. %s", b.Name, result.CheckResult)
	})
}
