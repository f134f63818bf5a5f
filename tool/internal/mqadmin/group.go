package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/cmdline"
	"skylark/internal/ops"
	"skylark/tool/internal/cli"
)

func groupCommands() []command {
	return []command{
		{"updateSubGroup", "Create or change a group.", brokerOrCluster + "g:groupName! s:consumeEnable/bool=true " +
			"m:consumeFromMinEnable/bool d:consumeBroadcastEnable/bool o:consumeMessageOrderly/bool q:retryQueueNums/int=1 " +
			"r:retryMaxTimes/int=16 p:groupRetryPolicy={} i:brokerId/long w:whichBrokerWhenConsumeSlowly/long=1 " +
			"a:notifyConsumerIdsChanged/bool=true :attributes", updateSubGroup},
		{"updateSubGroupList", "Create or change the groups of a JSON file.", brokerOrCluster + "f:filename!", updateGroupList},
		{"deleteSubGroup", "Delete a group.", brokerOrCluster + "g:groupName! r:removeOffset/bool", deleteSubGroup},
		{"getConsumerConfig", "Show a group's settings.", "g:groupName!", getConsumerConfig},
		{"setConsumeMode", "Let a group pull or pop a topic.",
			brokerOrCluster + "t:topicName! g:groupName! m:mode! q:popShareQueueNum/int", setConsumeMode},
		{"consumerConnection", "List a group's members.", "g:consumerGroup! b:brokerAddr/addr", consumerConnection},
		{"consumerStatus", "Show the state of a group's members.",
			"g:consumerGroup! i:clientId b:brokerAddr/addr s:jstack/switch", consumerStatus},
		{"producerConnection", "List the members of a producer group.", "g:producerGroup! t:topic!", producerConnection},
		{"producer", "List a broker's producers.", "b:broker/addr!", producers},
	}
}

func updateSubGroup(c *call) error {
	g := body.NewSubscriptionGroupConfig(c.text("groupName"))
	g.ConsumeEnable, g.ConsumeFromMinEnable = c.on("consumeEnable"), c.on("consumeFromMinEnable")
	g.ConsumeBroadcastEnable, g.ConsumeMessageOrderly = c.on("consumeBroadcastEnable"), c.on("consumeMessageOrderly")
	g.RetryQueueNums, g.RetryMaxTimes = c.number("retryQueueNums"), c.number("retryMaxTimes")
	g.BrokerID, g.WhichBrokerWhenConsumeSlowly = c.long("brokerId"), c.long("whichBrokerWhenConsumeSlowly")
	g.NotifyConsumerIDsChangedEnable, g.Attributes = c.on("notifyConsumerIdsChanged"), map[string]string{}
	for _, change := range ops.SplitList(c.text("attributes")) {
		key, value, _ := strings.Cut(change, "=")
		g.Attributes[key] = value
	}
	if err := body.Decode([]byte(c.text("groupRetryPolicy")), g.GroupRetryPolicy); err != nil {
		return ops.Invalidf("-p: %w", err)
	}
	req := ops.BodyRequest(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g)
	err := c.change(c.Masters, req, "create subscription group to ADDR success.")
	return c.then(err, "SubscriptionGroupConfig{%s}", cli.Pairs(fieldsOf(g)))
}

func updateGroupList(c *call) error {
	list, err := readList[body.SubscriptionGroupConfig](c)
	if err != nil {
		return err
	}
	req := ops.BodyRequest(codec.ReqUpdateAndCreateSubscriptionGroupList, nil,
		&body.SubscriptionGroupList{GroupConfigList: list})
	return c.change(c.Masters, req, "submit batch of group config to ADDR success, please check the result later.")
}

func deleteSubGroup(c *call) error {
	a := &ops.DeleteGroupArgs{KeepOffsets: !c.on("removeOffset"), KeepRetries: c.Direct != ""}
	a.Group = c.text("groupName")
	if _, err := c.perform(c.DeleteGroup(c.ctx, a)); err != nil && ops.KindOf(err) != ops.NotFound {
		return err
	}
	return c.each(c.Masters, func(b ops.Broker) error {
		if c.Direct != "" {
			c.say("delete subscription group [%s] from broker [%s] success.", a.Group, b.Addr)
		} else {
			c.say("delete subscription group [%s] from broker [%s] in cluster [%s] success.", a.Group, b.Addr, b.Cluster)
		}
		return nil
	})
}

func getConsumerConfig(c *call) error {
	configs, err := c.GroupConfigs(c.ctx, c.Readers, c.text("groupName"))
	for _, r := range configs {
		c.say("=============================%s:%s=============================", r.Broker.Cluster, r.Broker.Name)
		c.sayPairs("%-40s=  %s", fieldsOf(r.Value))
	}
	return err
}

func setConsumeMode(c *call) error {
	mode := &body.SetMessageRequestModeRequestBody{Topic: c.text("topicName"), ConsumerGroup: c.text("groupName"),
		Mode: body.MessageRequestMode(c.text("mode")), PopShareQueueNum: c.number("popShareQueueNum")}
	if mode.Mode != body.ModePull && mode.Mode != body.ModePop {
		return ops.Invalidf("-m is PULL or POP")
	}
	return c.change(c.Masters, ops.BodyRequest(codec.ReqSetMessageRequestMode, nil, mode), "set consume mode to ADDR success.")
}

// members returns the view of the first broker at which a group is online.
func (c *call) members(group string) (ops.Broker, body.ConsumerConnection, error) {
	answers, err := ops.Gather(c.ctx, c.Session, c.Readers, func(b ops.Broker) (body.ConsumerConnection, error) {
		return c.Connections(c.ctx, b, group)
	})
	for _, r := range answers {
		if len(r.Value.ConnectionSet) > 0 {
			return r.Broker, r.Value, nil
		}
	}
	return ops.Broker{}, body.ConsumerConnection{}, cmp.Or[error](err, &client.ResponseError{Code: codec.RespConsumerNotOnline,
		Request: codec.ReqGetConsumerConnectionList, Remark: "the consumer group[" + group + "] not online"})
}

func consumerConnection(c *call) error {
	_, g, err := c.members(c.text("consumerGroup"))
	if err != nil {
		return err
	}
	row := c.table("ClientId:36,ClientAddr:22,Language:10,Version")
	for _, m := range g.ConnectionSet {
		row(m.ClientID, m.ClientAddr, m.Language, codec.VersionName(int(m.Version)))
	}
	fmt.Fprint(c.out, "\nBelow is subscription:\n")
	row = c.table("Topic:20,SubExpression")
	for _, topic := range slices.Sorted(maps.Keys(g.SubscriptionTable)) {
		row(topic, g.SubscriptionTable[topic].SubString)
	}
	fmt.Fprintf(c.out, "\nConsumeType: %s\nMessageModel: %s\nConsumeFromWhere: %s\n", g.ConsumeType, g.MessageModel,
		g.ConsumeFromWhere)
	return nil
}

// consumerStatus prints the state of every member, which Java writes to files.
func consumerStatus(c *call) error {
	b, g, failed := c.members(c.text("consumerGroup"))
	if c.has("clientId") && failed == nil {
		g.ConnectionSet = []*body.Connection{{ClientID: c.text("clientId")}}
	}
	for _, m := range g.ConnectionSet {
		info, err := c.RunningInfo(c.ctx, b, &codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: c.text("consumerGroup"),
			ClientID: m.ClientID, JstackEnable: c.on("jstack")})
		if failed = errors.Join(failed, err); err != nil {
			continue
		}
		c.say("#Consumer Properties# %s", m.ClientID)
		c.sayPairs("%-40s: %s", info.Properties)
		c.say("#Consumer Subscription#")
		for _, s := range info.SubscriptionSet {
			c.say("%s", cli.Pairs(fieldsOf(s)))
		}
		c.say("#Consumer Offset#")
		row := c.table("Topic:64,Broker Name:32,QID:4,Consumer Offset:20,ProcessQueueInfo")
		for _, q := range sortedQueues(info.MQTable) {
			state := fieldsOf(info.MQTable[q])
			row(q.Topic, q.BrokerName, q.QueueID, state["commitOffset"], cli.Pairs(state))
		}
		c.say("#Consumer RT&TPS#")
		c.sayPairs("%-64s  %s", fieldsOf(info.StatusTable))
		if info.Jstack != "" {
			fmt.Fprintln(c.out, "#Consumer jstack#\n"+cmdline.Printable(info.Jstack, "\t\n"))
		}
	}
	return failed
}

func producerConnection(c *call) error {
	queues, err := c.Queues(c.ctx, c.text("topic"), nil)
	if err != nil {
		return err
	}
	h := &codec.ProducerGroupRequestHeader{ProducerGroup: c.text("producerGroup")}
	req := ops.Request(codec.ReqGetProducerConnectionList, h)
	g, err := ops.Decode[body.ProducerConnection](c.Call(c.ctx, queues[0].At, req))
	for i, m := range g.ConnectionSet {
		c.say("%04d  %-32s %-22s %-8s %s", i+1, m.ClientID, m.ClientAddr, m.Language, codec.VersionName(int(m.Version)))
	}
	return err
}

func producers(c *call) error {
	return show(c, c.Brokers, ops.Request(codec.ReqGetAllProducerInfo, nil), func(_ ops.Broker, all body.ProducerTableInfo) {
		for _, group := range slices.Sorted(maps.Keys(all.Data)) {
			for _, p := range all.Data[group] {
				c.say("producer group (%s) instance : %s", group, cli.Pairs(fieldsOf(p)))
			}
		}
	})
}
