package mqadmin

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/tool/internal/cli"
)

func storageCommands() []command {
	const group = brokerOrCluster + "g:consumerGroup! "
	return []command{
		{"getColdDataFlowCtrInfo", "Show the limits on cold reads, and their use.", brokerOrCluster, coldReads},
		{"updateColdDataFlowCtrGroupConfig", "Limit a group's cold reads.", group + "v:threshold/long!", limitColdReads},
		{"removeColdDataFlowCtrGroupConfig", "Remove a group's limit on cold reads.", group, removeColdLimit},
		{"setCommitLogReadAheadMode", "Turn the log's read-ahead on (0) or off (1).",
			brokerOrCluster + "m:commitLogReadAheadMode!", setReadAhead},
		{"switchTimerEngine", "Keep new timers in files (F), or in a Java broker's RocksDB (R).",
			brokerOrCluster + "e:engineType!", switchTimerEngine},
		{"dumpCompactionLog", "Print the records of a log file.", "f:file!", dumpLog},
	}
}

func coldReads(c *call) error {
	return c.each(c.Brokers, func(b ops.Broker) error {
		info, err := ops.Decode[body.ColdDataFlowCtrInfo](c.Call(c.ctx, b, ops.Request(codec.ReqGetColdDataFlowCtrInfo, nil)))
		if c.then(err, " ============%s============", b.Addr) != nil {
			return err
		}
		groups := object{}
		for name, g := range info.RuntimeTable {
			g = cmp.Or(g, &body.ColdDataRead{})
			groups[name] = object{"coldAcc": g.ColdAcc,
				"createTimeFormat":       time.UnixMilli(g.CreateTimeMillis).Format(time.DateTime),
				"lastColdReadTimeFormat": time.UnixMilli(g.LastColdReadTimeMillis).Format(time.DateTime)}
		}
		return c.sayJSON(object{"cgColdReadThreshold": info.CgColdReadThreshold, "configTable": info.ConfigTable,
			"globalAcc": info.GlobalAcc, "globalColdReadThreshold": info.GlobalColdReadThreshold, "runtimeTable": groups})
	})
}

func limitColdReads(c *call) error {
	req := ops.SettingRequest(codec.ReqUpdateColdDataFlowCtrConfig, c.text("consumerGroup"), c.text("threshold"))
	return c.change(c.Masters, req, "updateColdDataFlowCtrGroupConfig success, ADDR")
}

func removeColdLimit(c *call) error {
	req := ops.Request(codec.ReqRemoveColdDataFlowCtrConfig, nil)
	req.Body = []byte(c.text("consumerGroup"))
	return c.change(c.Masters, req, "remove broker cold read threshold success, ADDR")
}

func setReadAhead(c *call) error {
	mode, req := c.text("commitLogReadAheadMode"), ops.Request(codec.ReqSetCommitLogReadMode, nil)
	if mode != "0" && mode != "1" {
		return ops.Invalidf("-m is 0 to read ahead, or 1 for random reads")
	}
	req.Set("READ_AHEAD_MODE", mode)
	return c.change(c.Brokers, req, "============ADDR============")
}

func switchTimerEngine(c *call) error {
	h := &codec.SwitchTimerEngineRequestHeader{Engine: c.text("engineType")}
	name, ok := map[string]string{"F": "FILE_TIME_WHEEL", "R": "ROCKSDB_TIMELINE"}[h.Engine]
	if !ok {
		return ops.Invalidf("-e is F or R")
	}
	return c.change(c.Masters, ops.Request(codec.ReqSwitchTimerEngine, h), "switchTimerEngine to "+name+" success, ADDR")
}

// dumpLog ends at a blank, or at the zeros that follow the last record.
func dumpLog(c *call) error {
	data, err := os.ReadFile(c.text("file"))
	if err != nil {
		return ops.Invalidf("-f: %w", err)
	}
	for at := 0; slices.ContainsFunc(data[at:], func(b byte) bool { return b != 0 }); {
		r, err := codec.ParseRecord(data[at:], true)
		if err != nil {
			return fmt.Errorf("%s has no valid record at byte %d: %w", c.text("file"), at, err)
		}
		if r.IsBlank() {
			break
		}
		c.say("MessageExt [queueId=%d, storeSize=%d, queueOffset=%d, sysFlag=%d, bornTimestamp=%d, bornHost=/%s, "+
			"storeTimestamp=%d, storeHost=/%s, commitLogOffset=%d, reconsumeTimes=%d, topic='%s', properties={%s}]",
			r.QueueID, r.TotalSize, r.QueueOffset, r.SysFlag, r.BornTimestamp, r.BornHost, r.StoreTimestamp, r.StoreHost,
			r.PhyOffset, r.ReconsumeTimes, r.Topic, cli.Pairs(codec.ParseProperties(r.Properties)))
		at += r.TotalSize
	}
	return nil
}
