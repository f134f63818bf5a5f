package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

func liteCommands() []command {
	const parent, group = "p:parentTopic! ", "p:parentTopic! g:group! "
	return []command{
		{"getBrokerLiteInfo", "Count a broker's lite topics and subscriptions.",
			"b:brokerAddr/addr c:cluster/cluster d:showDetail/switch", brokerLiteInfo},
		{"getParentTopicInfo", "Show a parent of lite topics.", parent, parentTopicInfo},
		{"getLiteTopicInfo", "Show a lite topic.", parent + "l:liteTopic! s:showClientId/switch", liteTopicInfo},
		{"getLiteClientInfo", "Show a client's lite topics.", group + "c:clientId! s:showDetail/switch", liteClientInfo},
		{"getLiteGroupInfo", "Show a group's lag in lite topics.", group + "l:liteTopic k:topK/int=20", liteGroupInfo},
		{"triggerLiteDispatch", "Offer waiting lite messages to a group again.",
			group + "c:clientId b:brokerName/broker", triggerLiteDispatch},
	}
}

// maxLiteTopicsListed bounds the lite topics that are shown of one client.
const maxLiteTopicsListed = 1000

// askParent asks the brokers of the parent topic. Unlike show, it reports one that does not know the group.
func askParent[T any](c *call, code int, print func(ops.Broker, T)) error {
	h := &codec.LiteInfoRequestHeader{ParentTopic: c.text("parentTopic"), LiteTopic: c.text("liteTopic"),
		Group: c.text("group"), ClientID: c.text("clientId"), MaxCount: maxLiteTopicsListed, TopK: c.number("topK")}
	req := ops.Request(code, h)
	if code == codec.ReqGetParentTopicInfo {
		req = ops.Request(code, &codec.TopicRequestHeader{Topic: h.ParentTopic})
	}
	holders, failed := c.TopicConfigs(c.ctx, c.Readers, h.ParentTopic)
	for _, r := range holders {
		v, err := ops.Decode[T](c.Call(c.ctx, r.Broker, req))
		if failed = errors.Join(failed, err); err == nil {
			print(r.Broker, v)
		}
	}
	return failed
}

func dateOr(millis int64, none string) string { return cmp.Or(date(time.UnixMilli(millis)), none) }

func brackets(items []string) string { return "[" + strings.Join(items, ", ") + "]" }

func brokerLiteInfo(c *call) error {
	if c.Direct+c.Cluster == "" {
		return errNoSelection
	}
	row := c.table("Broker:29,Store Type:16,Max LMQ:9,Current LMQ:13,SubscriptionCount:19,OrderInfoCount:16,CQTableSize:14," +
		"OffsetTableSize:17,eventMapSize")
	return show(c, c.Masters, ops.Request(codec.ReqGetBrokerLiteInfo, nil), func(b ops.Broker, info object) {
		f := fieldsOf(info)
		row(b.Addr, f["storeType"], f["maxLmqNum"], f["currentLmqNum"], f["liteSubscriptionCount"],
			cmp.Or(f["orderInfoCount"], "0"), f["cqTableSize"], cmp.Or(f["offsetTableSize"], "0"), f["eventMapSize"])
		if c.on("showDetail") {
			c.say("Topic Meta: %s", f["topicMeta"])
			c.say("Group Meta: %s", f["groupMeta"])
		}
	})
}

func parentTopicInfo(c *call) error {
	type info struct {
		ExpiryMinutes int      `json:"ttl"`
		LiteTopics    int      `json:"liteTopicCount"`
		BrokerQueues  int      `json:"lmqNum"`
		Groups        []string `json:"groups"`
	}
	c.say("Parent Topic Info: [%s]", c.text("parentTopic"))
	row := c.table("Broker Name:49,TTL:7,Lite Count:13,LMQ NUM:13,GROUPS")
	return askParent(c, codec.ReqGetParentTopicInfo, func(b ops.Broker, p info) {
		row(b.Name, p.ExpiryMinutes, p.LiteTopics, p.BrokerQueues, brackets(p.Groups))
	})
}

func liteTopicInfo(c *call) error {
	type info struct {
		Subscribers []map[string]string `json:"subscriber"`
		Offsets     body.TopicOffset    `json:"topicOffset"`
		Here        bool                `json:"shardingToBroker"`
	}
	parent, name := c.text("parentTopic"), c.text("liteTopic")
	c.say("Lite Topic Info: [%s] [%s] [%s]", parent, name, codec.LiteQueue(parent, name))
	row := c.table("Broker Name:49,MinOffset:13,MaxOffset:13,LastUpdate:29,Sharding:11,SubClientCount")
	return askParent(c, codec.ReqGetLiteTopicInfo, func(b ops.Broker, t info) {
		o := t.Offsets
		row(b.Name, o.MinOffset, o.MaxOffset, dateOr(o.LastUpdateTimestamp, "-"), t.Here, len(t.Subscribers))
		if c.on("showClientId") {
			var clients []string
			for _, s := range t.Subscribers {
				clients = append(clients, s["clientId"]+"@"+s["group"])
			}
			c.say("%s", brackets(clients))
		}
	})
}

func liteClientInfo(c *call) error {
	type info struct {
		Count    int      `json:"liteTopicCount"`
		Polled   int64    `json:"lastAccessTime"`
		Consumed int64    `json:"lastConsumeTime"`
		Topics   []string `json:"liteTopicSet"`
	}
	c.say("Lite Client Info: [%s] [%s] [%s]", c.text("parentTopic"), c.text("group"), c.text("clientId"))
	row := c.table("Broker:29,LiteTopicCount:19,LastAccessTime:29,LastConsumeTime")
	return askParent(c, codec.ReqGetLiteClientInfo, func(b ops.Broker, m info) {
		count := "N/A"
		if m.Count >= 0 {
			count = strconv.Itoa(m.Count)
		}
		row(b.Name, count, dateOr(m.Polled, "N/A"), dateOr(m.Consumed, "N/A"))
		if c.on("showDetail") && len(m.Topics) > 0 {
			c.say("Lite Topics: %s", brackets(m.Topics))
		}
	})
}

type liteLag struct {
	Topic  string `json:"liteTopic"`
	Count  int64  `json:"lagCount"`
	Oldest int64  `json:"earliestUnconsumedTimestamp"`
}

type liteGroup struct {
	Total   int64               `json:"totalLagCount"`
	Offsets *body.OffsetWrapper `json:"liteTopicOffsetWrapper"`
	ByCount []liteLag           `json:"lagCountTopK"`
	ByAge   []liteLag           `json:"lagTimestampTopK"`
}

func liteGroupInfo(c *call) error {
	c.say("Lite Group Info: [%s] [%s]", c.text("group"), c.text("parentTopic"))
	if c.text("liteTopic") != "" {
		return liteTopicLag(c)
	}
	var all liteGroup
	err := askParent(c, codec.ReqGetLiteGroupInfo, func(_ ops.Broker, g liteGroup) {
		all.Total += max(g.Total, 0)
		all.ByCount, all.ByAge = append(all.ByCount, g.ByCount...), append(all.ByAge, g.ByAge...)
	})
	if err != nil {
		return err
	}
	list := func(lags []liteLag) {
		const format = "%-6v %-40s %-12v %s"
		c.say(format, "NO", "Lite Topic", "Lag Count", "UnconsumedTimestamp")
		for i, lag := range lags {
			c.say(format, i+1, lag.Topic, lag.Count, dateOr(lag.Oldest, "-"))
		}
	}
	slices.SortStableFunc(all.ByCount, func(a, b liteLag) int { return cmp.Compare(b.Count, a.Count) })
	slices.SortStableFunc(all.ByAge, func(a, b liteLag) int { return cmp.Compare(a.Oldest, b.Oldest) })
	fmt.Fprintf(c.out, "------TopK by lag count-----\nTotal Lag Count: %d\n", all.Total)
	list(all.ByCount)
	fmt.Fprint(c.out, "\n------TopK by lag time------\n")
	if len(all.ByAge) == 0 {
		c.say("Min Unconsumed Timestamp: -1")
	} else {
		oldest := all.ByAge[0].Oldest
		c.say("Min Unconsumed Timestamp: %d (%.0f s ago)", oldest, time.Since(time.UnixMilli(oldest)).Seconds())
	}
	list(all.ByAge)
	return nil
}

func liteTopicLag(c *call) error {
	row, total := c.table("Broker Name:49,BrokerOffset:15,ConsumeOffset:15,LagCount:15,LastUpdate"), int64(0)
	err := askParent(c, codec.ReqGetLiteGroupInfo, func(b ops.Broker, g liteGroup) {
		total += max(g.Total, 0)
		if o := g.Offsets; o != nil {
			row(b.Name, o.BrokerOffset, o.ConsumerOffset, o.BrokerOffset-o.ConsumerOffset, dateOr(o.LastTimestamp, "-"))
		} else {
			row(b.Name, "-", "-", "-", "-")
		}
	})
	return c.then(err, "Total Lag Count: %d", total)
}

func triggerLiteDispatch(c *call) error {
	c.say("Group And Topic Info: [%s] [%s]", c.text("group"), c.text("parentTopic"))
	c.say("")
	return askParent(c, codec.ReqTriggerLiteDispatch, func(b ops.Broker, _ struct{}) { c.say("%-30s dispatched", b.Name) })
}

// checkParent serves the options that name the parent of a light queue, which -c may do too. Java's tool needs the parent's
// route. Here every broker is asked, so the parent only has to exist.
func (c *call) checkParent() error {
	parent := cmp.Or(c.text("lmqParentTopic"), c.text("routeTopic"))
	if name := c.text("cluster"); name != "" && codec.IsLMQ(cmp.Or(c.text("topic"), c.text("topicName"))) {
		if _, err := ops.NewSession(c.Target).Brokers(c.ctx); ops.KindOf(err) == ops.NotFound {
			parent, c.Cluster = name, ""
		}
	}
	if parent == "" {
		return nil
	}
	_, err := c.route(parent)
	return err
}
