package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/nearest"
	"skylark/internal/ops"
	"skylark/tool/internal/cli"
)

func topicCommands() []command {
	return []command{
		{"updateTopic", "Create or change a topic.", brokerOrCluster + "t:topic! r:readQueueNums/int=8 w:writeQueueNums/int=8 " +
			"p:perm/int=6 o:order/bool u:unit/bool s:hasUnitSub/bool a:attributes", updateTopic},
		{"updateTopicList", "Create or change the topics of a JSON file.", brokerOrCluster + "f:filename!", updateTopicList},
		{"updateTopicPerm", "Change a topic's permission.", brokerOrCluster + "t:topic! p:perm/int!", updateTopicPerm},
		{"deleteTopic", "Delete a topic.", "t:topic! c:clusterName/cluster!", deleteTopic},
		{"topicList", "List all topics.", "c:clusterModel/switch", topicList},
		{"topicRoute", "Show a topic's route.", "t:topic! l:list/switch", topicRoute},
		{"topicStatus", "Show a topic's offsets.", "t:topic! c:cluster/cluster", topicStatus},
		{"topicClusterList", "List the clusters that have a topic.", "t:topic!", topicClusterList},
		{"updateOrderConf", "Get, put or delete a topic's order.", "t:topic! m:method! v:orderConf", updateOrderConf},
		{"allocateMQ", "Show how clients would share a topic's queues.", "t:topic! i:ipList!", allocateMQ},
	}
}

func updateTopic(c *call) error {
	h := ops.TopicHeader(c.text("topic"), &body.TopicConfig{ReadQueueNums: c.number("readQueueNums"),
		WriteQueueNums: c.number("writeQueueNums"), Perm: c.number("perm"), Order: c.on("order")})
	h.Attributes = c.text("attributes")
	for option, bit := range map[string]int32{"unit": codec.TopicFlagUnit, "hasUnitSub": codec.TopicFlagUnitSub} {
		if c.on(option) {
			*h.TopicSysFlag |= bit
		}
	}
	err := c.change(c.Masters, ops.Request(codec.ReqUpdateAndCreateTopic, &h), "create topic to ADDR success.")
	if err == nil && h.Order {
		err = addToOrderConf(c, h.WriteQueueNums)
	}
	return c.then(err, "TopicConfig [topicName=%s, readQueueNums=%d, writeQueueNums=%d, perm=%s, topicFilterType=%s, "+
		"topicSysFlag=%d, order=%t, attributes={%s}]", h.Topic, h.ReadQueueNums, h.WriteQueueNums, codec.PermString(int(h.Perm)),
		h.TopicFilterType, *h.TopicSysFlag, h.Order, h.Attributes)
}

func orderRequest(c *call, code int, value string) *codec.Command {
	return kvRequest(code, codec.OrderTopicConfNamespace, c.text("topic"), value)
}

// addToOrderConf keeps the entries of other brokers if a single one is selected.
func addToOrderConf(c *call, queues int32) error {
	var entries []string
	if resp, err := c.AskNameServers(c.ctx, orderRequest(c, codec.ReqGetKVConfig, "")); err == nil && c.Direct != "" {
		entries = strings.Split(resp.Get("value"), ";")
	}
	masters, _ := c.Masters(c.ctx) // they have just taken the topic
	for _, b := range masters {
		entries = slices.DeleteFunc(entries, func(e string) bool { return e == "" || strings.HasPrefix(e, b.Name+":") })
		entries = append(entries, fmt.Sprintf("%s:%d", b.Name, queues))
	}
	slices.Sort(entries)
	return c.eachNameServer(orderRequest(c, codec.ReqPutKVConfig, strings.Join(entries, ";")), nil)
}

func updateOrderConf(c *call) error {
	topic, value := c.text("topic"), c.text("orderConf")
	switch method := c.text("method"); {
	case method == "get":
		resp, err := c.AskNameServers(c.ctx, orderRequest(c, codec.ReqGetKVConfig, ""))
		if err == nil {
			c.say("get orderConf success. topic=[%s], orderConf=[%s]", topic, resp.Get("value"))
		}
		return err
	case method == "put" && value != "":
		err := c.eachNameServer(orderRequest(c, codec.ReqPutKVConfig, value), nil)
		return c.then(err, "update orderConf success. topic=[%s], orderConf=[%s]", topic, value)
	case method == "delete":
		err := c.eachNameServer(orderRequest(c, codec.ReqDeleteKVConfig, ""), nil)
		return c.then(err, "delete orderConf success. topic=[%s]", topic)
	}
	return ops.Invalidf("-m is get, delete, or put with -v")
}

func updateTopicList(c *call) error {
	list, err := readList[body.TopicConfig](c)
	if err != nil {
		return err
	}
	req := ops.BodyRequest(codec.ReqUpdateAndCreateTopicList, nil, &body.CreateTopicListRequestBody{TopicConfigList: list})
	return c.change(c.Masters, req, "submit batch of topic config to ADDR success, please check the result later.")
}

func updateTopicPerm(c *call) error {
	configs, err := c.TopicConfigs(c.ctx, c.Masters, c.text("topic"))
	for _, r := range configs {
		h := ops.TopicHeader(c.text("topic"), r.Value)
		h.Perm = c.number("perm")
		line := fmt.Sprintf("update topic perm from %d to %d in ADDR success.", r.Value.Perm, h.Perm)
		err = errors.Join(err, c.change(ops.Only(r.Broker), ops.Request(codec.ReqUpdateAndCreateTopic, &h), line))
	}
	return err
}

// deleteTopic also succeeds for a topic that is gone, and so removes a route that was left behind.
func deleteTopic(c *call) error {
	h := &codec.DeleteTopicInNamesrvRequestHeader{Topic: c.text("topic"), ClusterName: c.Cluster}
	err := c.each(c.Masters, func(b ops.Broker) error {
		_, err := c.Call(c.ctx, b, ops.Request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: h.Topic}))
		return err
	})
	if c.then(err, "delete topic [%s] from cluster [%s] success.", h.Topic, c.Cluster) != nil {
		return err
	}
	err = c.eachNameServer(ops.Request(codec.ReqDeleteTopicInNamesrv, h), nil)
	return c.then(err, "delete topic [%s] from NameServer success.", h.Topic)
}

func (c *call) allTopics() ([]string, error) {
	list, err := ops.Decode[body.TopicList](c.AskNameServers(c.ctx, ops.Request(codec.ReqGetAllTopicListFromNameserver, nil)))
	slices.Sort(list.TopicList)
	return list.TopicList, err
}

func (c *call) route(topic string) (*body.TopicRouteData, error) {
	route, err := client.NewNameServers(c.Client, c.NameServers).Route(c.ctx, topic)
	if ops.KindOf(err) == ops.NotFound {
		known, _ := c.allTopics()
		err = fmt.Errorf("%w%s", err, nearest.Hint(topic, known))
	}
	return cmp.Or(route, &body.TopicRouteData{}), err
}

func topicList(c *call) error {
	names, err := c.allTopics()
	if !c.on("clusterModel") {
		for _, name := range names {
			c.say("%s", name)
		}
		return err
	}
	row := c.table("Cluster Name:20,Topic:64,Consumer Group")
	for _, name := range slices.DeleteFunc(names, isGroupTopic) {
		route, routeErr := c.route(name)
		groups, groupErr := c.GroupsOf(c.ctx, c.Readers, name)
		if err = cmp.Or(err, routeErr, groupErr); len(groups) == 0 {
			groups = []string{""}
		}
		for _, group := range groups {
			row(strings.Join(clustersOf(route), ","), name, group)
		}
	}
	return err
}

func isGroupTopic(name string) bool { return codec.IsRetryTopic(name) || codec.IsDLQTopic(name) }

func clustersOf(route *body.TopicRouteData) (names []string) {
	for _, b := range route.BrokerDatas {
		names = append(names, b.Cluster)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func topicClusterList(c *call) error {
	route, err := c.route(c.text("topic"))
	for _, name := range clustersOf(route) {
		c.say("%s", name)
	}
	return err
}

func topicRoute(c *call) error {
	route, err := c.route(c.text("topic"))
	if err != nil {
		return err
	}
	if !c.on("list") {
		return c.sayJSON(route)
	}
	row := c.table("ClusterName:45,BrokerName:32,BrokerAddrs:50,ReadQueue:10,WriteQueue:11,Perm")
	var read, write int32
	for _, b := range route.BrokerDatas {
		for _, q := range route.QueueDatas {
			if q.BrokerName == b.BrokerName {
				row(b.Cluster, b.BrokerName, "{"+cli.Pairs(fieldsOf(b.BrokerAddrs))+"}", q.ReadQueueNums, q.WriteQueueNums, q.Perm)
				read, write = read+q.ReadQueueNums, write+q.WriteQueueNums
			}
		}
	}
	row("Total:", len(route.QueueDatas), "", read, write, "")
	return nil
}

func topicStatus(c *call) error {
	t, err := c.GetTopic(c.ctx, &ops.TopicArgs{Topic: c.text("topic")})
	if err != nil {
		return err
	}
	row := c.table("Broker Name:32,QID:4,Min Offset:20,Max Offset:22,Last Updated")
	for _, q := range t.Queues {
		row(q.Broker, q.ID, q.MinOffset, q.MaxOffset, date(q.LastWrite))
	}
	c.say("")
	c.say("Topic Put TPS: %.2f", t.InRate)
	return nil
}

func allocateMQ(c *call) error {
	queues, err := c.Queues(c.ctx, c.text("topic"), nil)
	if err != nil {
		return err
	}
	clients, shares := ops.SplitList(c.text("ipList")), map[string][]body.MessageQueue{}
	for i, id := range clients {
		left := len(clients) - i
		share := (len(queues) + left - 1) / left
		for _, q := range queues[:share] {
			shares[id] = append(shares[id], body.MessageQueue{BrokerName: q.Broker, QueueID: q.ID, Topic: q.Topic})
		}
		queues = queues[share:]
	}
	return termjson.NewEncoder(c.out).Encode(map[string]any{"result": shares})
}
