package mqadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/nearest"
	"skylark/internal/ops"
)

func offsetCommands() []command {
	const reset = "g:group! t:topic! f:force/bool=true c:cluster/cluster "
	return []command{
		{"consumerProgress", "Show the lag of one group, or of all.",
			"g:groupName t:topicName s:showClientIP/bool c:cluster/cluster", consumerProgress},
		{"brokerConsumeStats", "Show the lag of all groups at a broker.",
			"b:brokerAddr/addr! t:timeoutMillis/int=50000 l:level/long o:order/bool", brokerConsumeStats},
		{"resetOffsetByTime", "Move a group to a time.",
			reset + "s:timestamp/time! b:broker/addr q:queue/int o:offset/long", resetOffset},
		{"skipAccumulatedMessage", "Move a group to the end.", reset, resetOffset},
		{"cloneGroupOffset", "Give a group the offsets of another.",
			"s:srcGroup! d:destGroup! t:topic! o:offline/bool", cloneGroupOffset},
		{"statsAll", "Show the rates of topics and groups.", "a:activeTopic/switch t:topic", statsAll},
	}
}

func (c *call) consumeStats(pick ops.Selector, group, topic string) ([]ops.Answer[body.ConsumeStats], error) {
	return ops.Gather(c.ctx, c.Session, pick, func(b ops.Broker) (body.ConsumeStats, error) {
		return c.ConsumeStats(c.ctx, b, group, topic)
	})
}

func lastTime(o *body.OffsetWrapper) string {
	text, _, _ := strings.Cut(date(time.UnixMilli(o.LastTimestamp)), ",")
	return cmp.Or(text, "N/A")
}

func consumerProgress(c *call) error {
	if !c.has("groupName") {
		return allProgress(c)
	}
	g, err := c.GetGroup(c.ctx, &ops.GroupArgs{Group: c.text("groupName")})
	if err != nil {
		return err
	}
	owners, ownerColumn := map[body.MessageQueue]string{}, ""
	if c.on("showClientIP") {
		ownerColumn = "Client IP:20,"
	}
	for _, q := range g.Queues {
		owners[body.MessageQueue{Topic: q.Topic, BrokerName: q.Broker, QueueID: q.Queue}], _, _ = strings.Cut(q.Owner, "@")
	}
	answers, err := c.consumeStats(c.Readers, g.Name, c.text("topicName"))
	row := c.table("Topic:64,Broker Name:32,QID:4,Broker Offset:20,Consumer Offset:20," + ownerColumn +
		"Diff:19,Inflight:19,LastTime")
	var lag, inFlight codec.QueueOffset
	var rate float64
	for _, r := range answers {
		rate += r.Value.ConsumeTPS
		for _, q := range sortedQueues(r.Value.OffsetTable) {
			o := r.Value.OffsetTable[q]
			behind, pulled := o.BrokerOffset-o.ConsumerOffset, max(o.PullOffset-o.ConsumerOffset, 0)
			cells := []any{q.Topic, q.BrokerName, q.QueueID, o.BrokerOffset, o.ConsumerOffset}
			if ownerColumn != "" {
				cells = append(cells, cmp.Or(owners[q], "N/A"))
			}
			row(append(cells, behind, pulled, lastTime(o))...)
			lag, inFlight = lag+behind, inFlight+pulled
		}
	}
	fmt.Fprintf(c.out, "\nConsume TPS: %.2f\nConsume Diff Total: %d\nConsume Inflight Total: %d\n", rate, lag, inFlight)
	return err
}

var consumeTypes = map[body.ConsumeType]string{body.ConsumeActively: "PULL", body.ConsumePassively: "PUSH",
	body.ConsumePop: "POP"}

func allProgress(c *call) error {
	page, err := c.ListGroups(c.ctx, &ops.GroupListArgs{})
	row := c.table("Group:64,Count:6,Version:23,Type:5,Model:14,TPS:7,Diff Total")
	for _, g := range page.Items {
		version, members := "OFFLINE", body.ConsumerConnection{}
		if g.Members > 0 {
			_, members, _ = c.members(g.Name) // they may have left since
		}
		if len(members.ConnectionSet) > 0 {
			version = codec.VersionName(int(members.ConnectionSet[0].Version))
		}
		row(g.Name, g.Members, version, consumeTypes[members.ConsumeType], members.MessageModel, int(g.OutRate), g.Lag)
	}
	return err
}

func brokerConsumeStats(c *call) error {
	req := ops.Request(codec.ReqGetBrokerConsumeStats, &codec.GetBrokerConsumeStatsRequestHeader{IsOrder: c.on("order")})
	row := c.table("Topic:64,Group:64,Broker Name:32,QID:4,Broker Offset:20,Consumer Offset:20,Diff:20,LastTime")
	printTopic := func(group string, stats *body.ConsumeStats) {
		for _, q := range sortedQueues(stats.OffsetTable) {
			o := stats.OffsetTable[q]
			if lag := int64(o.BrokerOffset - o.ConsumerOffset); lag >= c.long("level") {
				row(q.Topic, group, q.BrokerName, q.QueueID, o.BrokerOffset, o.ConsumerOffset, lag, lastTime(o))
			}
		}
	}
	return show(c, c.Brokers, req, func(_ ops.Broker, all body.ConsumeStatsList) {
		for _, entry := range all.ConsumeStatsList {
			for group, topics := range entry {
				for _, stats := range topics {
					printTopic(group, stats)
				}
			}
		}
		fmt.Fprintf(c.out, "\nDiff Total: %d\n", all.TotalDiff)
	})
}

func resetOffset(c *call) error {
	a := &ops.ResetArgs{To: c.text("timestamp"), OnlyBack: !c.on("force"), Queue: optional[int32](c.options, "queue"),
		ToOffset: optional[codec.QueueOffset](c.options, "offset")}
	if a.Group, a.Topic = c.text("group"), c.text("topic"); a.ToOffset != nil {
		a.To = ""
	} else if a.To == "" || a.To == "-1" {
		a.To = "latest"
	}
	plan, err := c.perform(c.ResetOffsets(c.ctx, a))
	if err != nil {
		return err
	}
	row := c.table("brokerName:40,queueId:40,offset")
	for _, o := range plan.Offsets {
		row(o.Broker, o.Queue, o.To)
	}
	return nil
}

func cloneGroupOffset(c *call) error {
	from, to, topic := c.text("srcGroup"), c.text("destGroup"), c.text("topic")
	readers, err := c.GroupsOf(c.ctx, c.Masters, topic)
	if !slices.Contains(readers, from) { // its offsets would read as 0
		return cmp.Or(err, ops.Invalidf("group %q has no offsets in topic %q%s", from, topic, nearest.Hint(from, readers)))
	}
	answers, err := c.consumeStats(c.Masters, from, topic)
	for _, r := range answers {
		for q, o := range r.Value.OffsetTable {
			err = cmp.Or(err, c.Commit(c.ctx, r.Broker, to, q, o.ConsumerOffset))
		}
	}
	return c.then(err, "clone group offset success. srcGroup[%s], destGroup=[%s], topic[%s]", from, to, topic)
}

func statsAll(c *call) error {
	names, err := c.allTopics()
	brokers, lookupErr := c.Readers(c.ctx)
	sum := func(name, key string) (string, int64) {
		rate, total := 0.0, int64(0)
		for _, b := range brokers {
			minute, day := c.Statistic(c.ctx, b, name, key)
			rate, total = rate+minute.TPS, total+max(day.Sum, minute.Sum)
		}
		return fmt.Sprintf("%.2f", rate), total
	}
	row := c.table("Topic:64,Consumer Group:64,Accumulation:13,InTPS:11,OutTPS:11,InMsg24Hour:14,OutMsg24Hour")
	for _, topic := range names {
		if isGroupTopic(topic) || c.has("topic") && topic != c.text("topic") {
			continue
		}
		inRate, in := sum("TOPIC_PUT_NUMS", topic)
		groups, groupErr := c.GroupsOf(c.ctx, c.Readers, topic)
		if err = cmp.Or(err, groupErr); len(groups) == 0 && (in > 0 || !c.on("activeTopic")) {
			row(topic, "", 0, inRate, "", in, "NO_CONSUMER")
		}
		for _, group := range groups {
			if outRate, out := sum("GROUP_GET_NUMS", topic+codec.TopicGroupSeparator+group); in+out > 0 || !c.on("activeTopic") {
				answers, statsErr := c.consumeStats(c.Readers, group, topic)
				err = cmp.Or(err, statsErr)
				row(topic, group, totalLag(answers), inRate, outRate, in, out)
			}
		}
	}
	return cmp.Or(lookupErr, err)
}

func totalLag(answers []ops.Answer[body.ConsumeStats]) (lag codec.QueueOffset) {
	for _, r := range answers {
		for _, o := range r.Value.OffsetTable {
			lag += o.BrokerOffset - o.ConsumerOffset
		}
	}
	return lag
}
