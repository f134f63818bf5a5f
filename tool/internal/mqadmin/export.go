package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/ops"
)

// object is a JSON object.
type object = map[string]any

func exportCommands() []command {
	const dir = "f:filePath=/tmp/rocketmq/export "
	return []command{
		{"exportMetadata", "Write the topics and groups to a JSON file.",
			brokerOrCluster + dir + "t:topic/switch g:subscriptionGroup/switch s:specialTopic/switch", exportMetadata},
		{"exportConfigs", "Write the brokers' main settings to a JSON file.", dir + "c:clusterName/cluster!", exportConfigs},
		{"exportMetrics", "Write the brokers' load to a JSON file.", dir + "c:clusterName/cluster!", exportMetrics},
	}
}

// writeTemp writes a new file that only this user can read, and returns its name.
func writeTemp(dir, pattern string, data []byte) (string, error) {
	file, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return "", err
	}
	_, err = file.Write(data)
	if err = cmp.Or(err, file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(file.Name()))
	}
	return file.Name(), nil
}

// export has each master add to the content. An earlier file stays unless all of them answer.
func (c *call) export(name string, content object, add func(ops.Broker) error) error {
	if err := c.each(c.Masters, add); err != nil {
		return err
	}
	if _, partial := c.Warnings(); partial {
		return errors.New("nothing was written, because a master is missing")
	}
	dir := c.text("filePath")
	data, err := fastjson.MarshalPretty(content)
	if err = cmp.Or(err, os.MkdirAll(dir, 0o755)); err != nil {
		return fmt.Errorf("-f: %w", err)
	}
	temp, err := writeTemp(dir, name+".*", data)
	if err != nil {
		return err
	}
	defer os.Remove(temp)
	name = filepath.Join(dir, name)
	return c.then(os.Rename(temp, name), "export %s success", name)
}

func (c *call) userTopics(b ops.Broker) (body.TopicConfigSerializeWrapper, error) {
	all, err := ops.Decode[body.TopicConfigSerializeWrapper](c.Call(c.ctx, b, ops.Request(codec.ReqGetAllTopicConfig, nil)))
	own, ownErr := ops.Decode[body.TopicList](c.Call(c.ctx, b, ops.Request(codec.ReqGetSystemTopicListFromBroker, nil)))
	maps.DeleteFunc(all.TopicConfigTable, func(name string, _ *body.TopicConfig) bool {
		return codec.IsSystemTopic(name) || slices.Contains(own.TopicList, name) || isGroupTopic(name) && !c.on("specialTopic")
	})
	return all, cmp.Or(err, ownErr)
}

func (c *call) userGroups(b ops.Broker) (body.SubscriptionGroupWrapper, error) {
	req := ops.Request(codec.ReqGetAllSubscriptionGroupConfig, nil)
	all, err := ops.Decode[body.SubscriptionGroupWrapper](c.Call(c.ctx, b, req))
	maps.DeleteFunc(all.SubscriptionGroupTable, func(name string, _ *body.SubscriptionGroupConfig) bool {
		return codec.IsSystemGroup(name) || codec.IsPredefinedGroup(name)
	})
	return all, err
}

// exportMetadata adds up the queues of a cluster's brokers, as Java's tool does.
func exportMetadata(c *call) error {
	topics, groups := map[string]*body.TopicConfig{}, map[string]*body.SubscriptionGroupConfig{}
	file, content := "metadata.json", object{"topicConfigTable": topics, "subscriptionGroupTable": groups}
	if c.on("topic") {
		file, content = "topic.json", object{"topicConfigTable": topics}
	} else if c.on("subscriptionGroup") {
		file, content = "subscriptionGroup.json", object{"subscriptionGroupTable": groups}
	}
	content["exportTime"] = time.Now().UnixMilli()
	return c.export(file, content, func(b ops.Broker) error {
		itsTopics, topicErr := c.userTopics(b)
		for name, t := range itsTopics.TopicConfigTable {
			if sum := topics[name]; sum != nil {
				t.ReadQueueNums, t.WriteQueueNums = t.ReadQueueNums+sum.ReadQueueNums, t.WriteQueueNums+sum.WriteQueueNums
			}
			topics[name] = t
		}
		itsGroups, groupErr := c.userGroups(b)
		for name, g := range itsGroups.SubscriptionGroupTable {
			if sum := groups[name]; sum != nil {
				g.RetryQueueNums += sum.RetryQueueNums
			}
			groups[name] = g
		}
		if c.Direct != "" && c.on("topic") {
			content["dataVersion"] = itsTopics.DataVersion
		} else if c.Direct != "" && c.on("subscriptionGroup") {
			content["dataVersion"], content["forbiddenTable"] = itsGroups.DataVersion, itsGroups.ForbiddenTable
		}
		return cmp.Or(topicErr, groupErr)
	})
}

var exportedSettings = strings.Fields(`autoCreateSubscriptionGroup autoCreateTopicEnable brokerClusterName brokerId brokerName
	brokerRole fileReservedTime filterServerNums flushDiskType maxMessageSize messageDelayLevel msgTraceTopicName
	slaveReadEnable traceOn traceTopicEnable useTLS`)

func exportConfigs(c *call) error {
	all, _ := c.Brokers(c.ctx) // export reports the error
	configs, scale := object{}, object{"namesrvSize": len(c.NameServers)}
	return c.export("configs.json", object{"brokerConfigs": configs, "clusterScale": scale}, func(b ops.Broker) error {
		settings, err := c.BrokerSettings(c.ctx, b)
		maps.DeleteFunc(settings, func(key, _ string) bool { return !slices.Contains(exportedSettings, key) })
		configs[b.Name] = settings
		scale["masterBrokerSize"], scale["slaveBrokerSize"] = len(configs), len(all)-len(configs)
		return err
	})
}

func exportMetrics(c *call) error {
	report, allRates, allCounts := object{}, map[string]float64{}, map[string]int64{}
	content := object{"evaluateReport": report, "totalData": object{"totalTps": allRates, "totalOneDayNum": allCounts}}
	return c.export("metrics.json", content, func(b ops.Broker) error {
		r, err := c.RuntimeInfo(c.ctx, b)
		settings, settingsErr := c.BrokerSettings(c.ctx, b)
		topics, topicErr := c.userTopics(b)
		groups, groupErr := c.userGroups(b)
		clients, clientErr := c.clientVersions(b, groups)
		rates, counts := c.traffic(b, r)
		for name, rate := range rates {
			allRates["total"+strings.ToUpper(name[:1])+name[1:]] += rate
		}
		for name, count := range counts {
			allCounts[name] += count
		}
		report[b.Name] = object{
			"runtimeEnv": object{"cpuNum": settings["clientCallbackExecutorThreads"], "totalMemKBytes": r["totalMemKBytes"]},
			"runtimeQuota": object{"tps": rates, "oneDayNum": counts, "messageAverageSize": r["putMessageAverageSize"],
				"topicSize": len(topics.TopicConfigTable), "groupSize": len(groups.SubscriptionGroupTable),
				"diskRatio": object{"commitLogDiskRatio": r["commitLogDiskRatio"],
					"consumeQueueDiskRatio": r["consumeQueueDiskRatio"]}},
			"runtimeVersion": object{"rocketmqVersion": r["brokerVersionDesc"], "clientInfo": clients}}
		return cmp.Or(err, settingsErr, topicErr, groupErr, clientErr)
	})
}

// traffic returns a broker's messages per second and per day.
func (c *call) traffic(b ops.Broker, r ops.RuntimeInfo) (rates map[string]float64, counts map[string]int64) {
	yesterday := func(total string) int64 {
		return int64(r.Number(total+"TodayMorning") - r.Number(total+"YesterdayMorning"))
	}
	rates = map[string]float64{"normalInTps": r.Number("putTps"), "normalOutTps": r.OutRate()}
	counts = map[string]int64{"normalOneDayInNum": yesterday("msgPutTotal"), "normalOneDayOutNum": yesterday("msgGetTotal")}
	for kind, topic := range map[string]string{"trans": codec.HalfTopic, "schedule": codec.ScheduleTopic} {
		minute, day := c.Statistic(c.ctx, b, "TOPIC_PUT_NUMS", topic)
		rates[kind+"InTps"], counts[kind+"OneDayInNum"] = minute.TPS, max(day.Sum, minute.Sum)
	}
	return rates, counts
}

func (c *call) clientVersions(b ops.Broker, groups body.SubscriptionGroupWrapper) ([]string, error) {
	versions := []string{}
	for name := range groups.SubscriptionGroupTable {
		g, err := c.Connections(c.ctx, b, name)
		if err != nil {
			return nil, err
		}
		for _, m := range g.ConnectionSet {
			versions = append(versions, fmt.Sprintf("%s%%%s", m.Language, codec.VersionName(int(m.Version))))
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions), nil
}
