package mqadmin

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

func clusterCommands() []command {
	const anyBroker = "b:brokerAddr/addr c:cluster/cluster"
	clean := func(code int) func(*call) error {
		return func(c *call) error { return c.change(c.Brokers, ops.Request(code, nil), "success") }
	}
	return []command{
		{"clusterList", "List the brokers.", "m:moreStats/switch i:interval/int c:clusterName/cluster", clusterList},
		{"brokerStatus", "Show a broker's runtime figures.", brokerOrCluster, brokerStatus},
		{"haStatus", "Show the state of replication.", brokerOrCluster + "i:interval/int", haStatus},
		{"cleanExpiredCQ", "Delete queues whose messages have expired.", anyBroker, clean(codec.ReqCleanExpiredConsumeQueue)},
		{"cleanUnusedTopic", "Delete the queues of deleted topics.", anyBroker, clean(codec.ReqCleanUnusedTopic)},
		{"deleteExpiredCommitLog", "Delete expired log files now.", anyBroker, clean(codec.ReqDeleteExpiredCommitLog)},
		{"wipeWritePerm", "Lead producers away from a broker.", "b:brokerName!",
			writePerm("wipe", codec.ReqWipeWritePermOfBroker)},
		{"addWritePerm", "Lead producers back to a broker.", "b:brokerName!", writePerm("add", codec.ReqAddWritePermOfBroker)},
	}
}

func (c *call) showRuntime(print func(ops.Broker, ops.RuntimeInfo)) error {
	req := ops.Request(codec.ReqGetBrokerRuntimeInfo, nil)
	return show(c, c.Brokers, req, func(b ops.Broker, t body.KVTable) { print(b, t.Table) })
}

func clusterList(c *call) error {
	if c.on("moreStats") {
		row := c.table("Cluster Name:16,Broker Name:32,InTotalYest:14,OutTotalYest:14,InTotalToday:14,OutTotalToday")
		return c.showRuntime(func(b ops.Broker, r ops.RuntimeInfo) {
			between := func(total, from, to string) int64 { return int64(r.Number(total+to) - r.Number(total+from)) }
			const in, out, yesterday, today = "msgPutTotal", "msgGetTotal", "YesterdayMorning", "TodayMorning"
			row(b.Cluster, b.Name, between(in, yesterday, today), between(out, yesterday, today), between(in, today, "TodayNow"),
				between(out, today, "TodayNow"))
		})
	}
	row := c.table("Cluster Name:22,Broker Name:22,BID:4,Addr:22,Version:16,InTPS(LOAD):16,OutTPS(LOAD):22," +
		"Timer(Progress):22,PCWait(ms):11,Hour:12,SPACE:8,ACTIVATED")
	return c.showRuntime(func(b ops.Broker, r ops.RuntimeInfo) {
		load := func(pool string) string {
			return fmt.Sprintf("%.0f,%.0fms", r.Number(pool+"ThreadPoolQueueSize"), r.Number(pool+"ThreadPoolQueueHeadWaitTimeMills"))
		}
		hours := 0.0
		if first := int64(r.Number("earliestMessageTimeStamp")); first > 0 {
			hours = time.Since(time.UnixMilli(first)).Hours()
		}
		row(b.Cluster, b.Name, b.ID, b.Addr, r["brokerVersionDesc"], fmt.Sprintf("%.2f(%s)", r.Number("putTps"), load("send")),
			fmt.Sprintf("%.2f(%s|%s)", r.OutRate(), load("pull"), load("ack")),
			fmt.Sprintf("%.0f-%.0f(%.1fw, %.1f, %.1f)", r.Number("timerReadBehind"), r.Number("timerOffsetBehind"),
				r.Number("timerCongestNum")/1e4, r.Number("timerEnqueueTps"), r.Number("timerDequeueTps")),
			r["pageCacheLockTimeMills"], fmt.Sprintf("%.2f", hours), fmt.Sprintf("%.4f", r.Number("commitLogDiskRatio")),
			r["brokerActive"] == "true")
	})
}

func brokerStatus(c *call) error {
	return c.showRuntime(func(b ops.Broker, r ops.RuntimeInfo) {
		for _, key := range slices.Sorted(maps.Keys(r)) {
			if c.Direct != "" {
				c.say("%-32s: %s", key, r[key])
			} else {
				c.say("%-24s %-32s: %s", b.Addr, key, r[key])
			}
		}
	})
}

func haStatus(c *call) error {
	return show(c, c.Readers, ops.Request(codec.ReqGetBrokerHAStatus, nil), func(b ops.Broker, ha body.HARuntimeInfo) {
		if s := ha.HAClientRuntimeInfo; !ha.Master && s != nil {
			c.say("#MasterAddr\t%s", s.MasterAddr)
			fmt.Fprintf(c.out, "#CommitLogMaxOffset\t%d\n#TransferSpeed(KB/s)\t%d\n#LastReadTime\t%s\n#LastWriteTime\t%s\n"+
				"#MasterFlushOffset\t%d\n", s.MaxOffset, s.TransferredByteInSecond>>10, date(time.UnixMilli(s.LastReadTimestamp)),
				date(time.UnixMilli(s.LastWriteTimestamp)), s.MasterFlushOffset)
			return
		}
		c.say("#MasterAddr\t%s", b.Addr)
		fmt.Fprintf(c.out, "#MasterCommitLogMaxOffset\t%d\n#SlaveNum\t%d\n#InSyncSlaveNum\t%d\n", ha.MasterCommitLogMaxOffset,
			len(ha.HAConnectionInfo), ha.InSyncSlaveNums)
		row := c.table("SlaveAddr:32,SlaveAckOffset:16,Diff:16,TransferSpeed(KB/s):22,Status:16,TransferFromWhere")
		for _, s := range ha.HAConnectionInfo {
			status := map[bool]string{true: "OK", false: "Fall Behind"}[s.InSync]
			row(s.Addr, s.SlaveAckOffset, s.Diff, s.TransferredByteInSecond>>10, status, s.TransferFromWhere)
		}
	})
}

func writePerm(verb string, code int) func(*call) error {
	return func(c *call) error {
		h := &codec.BrokerNameRequestHeader{BrokerName: c.text("brokerName")}
		return c.eachNameServer(ops.Request(code, h), func(addr string, resp *codec.Command) {
			c.say("%s write perm of broker[%s] in name server[%s] OK, %s", verb, h.BrokerName, addr, resp.Get(verb+"TopicCount"))
		})
	}
}
