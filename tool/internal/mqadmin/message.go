package mqadmin

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding/htmlindex"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/tool/internal/cli"
)

func messageCommands() []command {
	const byID = "i:msgId! t:topic g:consumerGroup d:clientId c:cluster/cluster "
	const span = "b:beginTimestamp/time e:endTimestamp/time "
	const printing = "t:topic! c:charsetName s:subExpression " + span
	return []command{
		{"queryMsgById", "Show messages by id.", byID + "s:sendMessage/bool u:unitName f:bodyFormat", queryByID},
		{"queryMsgByUniqueKey", "Show a message by its producer's id.",
			byID + "a:showAll/switch s:startTime/time e:endTime/time", queryByID},
		{"queryMsgByKey", "List messages by key (-p K) or tag (-p T).",
			span + "t:topic! k:msgKey! m:maxNum/int=64 c:cluster/cluster p:keyType=K l:lastKey", queryByKey},
		{"queryMsgByOffset", "Show the message at an offset.",
			"t:topic! b:brokerName/broker! i:queueId/int! o:offset/long! f:bodyFormat r:routeTopic", queryByOffset},
		{"queryMsgTraceById", "Show a message's trace.",
			span + "i:msgId! t:traceTopic=" + codec.TraceTopic + " c:maxNum/int=64", queryTrace},
		{"printMsg", "Print the messages of a topic.", printing + "d:printBody/bool=true l:lmqParentTopic", printMessages},
		{"printMsgByQueue", "Print the messages of a queue.", printing + "a:brokerName/broker! i:queueId/int! " +
			"p:printMsg/bool=false d:printBody/bool=false f:calculate/bool", printMessages},
		{"consumeMessage", "Print some messages, without moving an offset.", "t:topic! b:brokerName/broker i:queueId/int " +
			"o:offset/long g:consumerGroup s:beginTimestamp/time e:endTimestamp/time c:MessageNumber/int=128", printMessages},
		{"queryCq", "Show the entries of a ConsumeQueue.",
			"t:topic! q:queue/int! i:index/long! c:count/int=10 b:broker/addr g:consumer", queryConsumeQueue},
	}
}

func (c *call) span() (ops.Span, error) {
	return ops.ParseSpan(cmp.Or(c.text("beginTimestamp"), c.text("startTime")),
		cmp.Or(c.text("endTimestamp"), c.text("endTime")))
}

func (c *call) search(topic, key string, limit int32) ([]*ops.Message, error) {
	span, err := c.span()
	if err == nil {
		_, err = c.Queues(c.ctx, topic, nil)
	}
	if err != nil {
		return nil, err
	}
	if c.text("keyType") == codec.IndexTag {
		return c.searchTag(topic, key, span, limit)
	}
	return c.Search(c.ctx, c.Readers, ops.KeyQuery{Topic: topic, Key: key, Span: span, Limit: int(limit), Extent: ops.Whole})
}

// searchTag returns only the ids and positions of the messages.
func (c *call) searchTag(topic, tag string, span ops.Span, limit int32) (found []*ops.Message, err error) {
	req := ops.Request(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: topic, Key: tag, MaxNum: limit,
		BeginTimestamp: span.From, EndTimestamp: span.To, IndexType: codec.IndexTag})
	ask := func(b ops.Broker) (*codec.Command, error) { return c.Call(c.ctx, b, req) }
	answers, err := ops.Gather(c.ctx, c.Session, c.Readers, ask)
	for _, a := range answers {
		err = cmp.Or(err, client.EachRecord(a.Value.Body, func(r *codec.Record) error {
			if p := codec.ParseProperties(r.Properties); p[codec.PropTags] == tag { // the index knows only hashes
				found = append(found, &ops.Message{ID: p[codec.PropUniqKey], Queue: r.QueueID, Offset: r.QueueOffset})
			}
			return nil
		}))
	}
	return found, err
}

// findByID keeps to the times of -s and -e, if they are given.
func (c *call) findByID(id string) (*ops.Message, error) {
	m, err := c.GetMessage(c.ctx, &ops.IDArgs{ID: id, Topic: c.text("topic")})
	if err != nil || !c.has("startTime") && !c.has("endTime") {
		return m, err
	}
	found, err := c.search(m.Topic, m.ID, 64)
	if len(found) == 0 {
		return nil, cmp.Or(err, fmt.Errorf("message %s was stored at %s, outside the given times", id, date(m.Stored)))
	}
	return found[0], err
}

func queryByKey(c *call) error {
	if kind := c.text("keyType"); kind != codec.IndexKey && kind != codec.IndexTag {
		return ops.Invalidf("-p is K for a key, or T for a tag")
	}
	if c.text("lastKey") != "" {
		return ops.Invalidf("-l is a position in RocksDB's index, which Skylark does not have; page by time with -b and -e")
	}
	found, err := c.search(c.text("topic"), c.text("msgKey"), c.number("maxNum"))
	row := c.table("Message ID:50,QID:4,Offset")
	for _, m := range found {
		row(m.ID, m.Queue, m.Offset)
	}
	return err
}

func queryByID(c *call) error {
	for _, id := range ops.SplitList(c.text("msgId")) {
		m, err := c.findByID(id)
		switch {
		case err != nil:
		case c.has("consumerGroup") && c.has("clientId"):
			err = consumeDirectly(c, m)
		case c.on("sendMessage"):
			var sent *ops.Sent
			sent, err = c.Republish(c.ctx, m, m.Topic)
			err = c.then(err, "SendResult [sendStatus=SEND_OK, %s]", cli.Pairs(fieldsOf(sent)))
		case c.on("showAll"):
			var copies []*ops.Message
			copies, err = c.search(m.Topic, m.ID, 64)
			for _, m := range copies {
				err = cmp.Or(err, c.describe(m))
			}
		default:
			err = c.describe(m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func consumeDirectly(c *call, m *ops.Message) error {
	req := ops.Request(codec.ReqConsumeMessageDirectly, &codec.ConsumeMessageDirectlyRequestHeader{Topic: m.Topic,
		MsgID: m.OffsetID, ConsumerGroup: c.text("consumerGroup"), ClientID: c.text("clientId")})
	result, err := ops.Decode[body.ConsumeMessageDirectlyResult](c.Call(c.ctx, m.At, req))
	return c.then(err, "ConsumeMessageDirectlyResult [%s]", cli.Pairs(fieldsOf(result)))
}

func queryByOffset(c *call) error {
	queues, err := c.Queues(c.ctx, c.text("topic"), new(c.number("queueId")))
	if err != nil {
		return err
	}
	q, at := queues[0], codec.QueueOffset(c.long("offset"))
	if at < q.MinOffset || at >= q.MaxOffset {
		return ops.Invalidf("offset %d is not in [%d, %d)", at, q.MinOffset, q.MaxOffset)
	}
	q.MinOffset, q.MaxOffset = at, at+1
	return c.Read(c.ctx, q, ops.Whole, c.describe)
}

var trackTypes = map[ops.State]string{ops.Waiting: "NOT_CONSUME_YET", ops.InFlight: "NOT_CONSUME_YET",
	ops.Consumed:    "CONSUMED",
	ops.FilteredOut: "CONSUMED_BUT_FILTERED", ops.Retried: "CONSUMED", ops.Dead: "CONSUMED", ops.Unknown: "UNKNOWN",
	ops.PassedOver: "CONSUMED_BUT_FILTERED"}

// describe writes the body to a file, as Java does, but to one that only this user can read.
func (c *call) describe(m *ops.Message) error {
	file, err := writeTemp("", "msgbody-"+m.OffsetID+"-", m.Bytes())
	if err != nil {
		return err
	}
	for pair := range slices.Chunk([]any{"OffsetID:", m.OffsetID, "Topic:", m.Topic, "Tags:", "[" + m.Tag + "]",
		"Keys:", "[" + m.Keys + "]", "Queue ID:", m.Queue, "Queue Offset:", m.Offset, "CommitLog Offset:", m.Record.PhyOffset,
		"Reconsume Times:", m.Retries, "Born Timestamp:", date(m.Born), "Store Timestamp:", date(m.Stored),
		"Born Host:", m.Producer, "Store Host:", m.Record.StoreHost, "System Flag:", m.Record.SysFlag,
		"Properties:", "{" + cli.Pairs(m.Properties) + "}", "Message Body Path:", file}, 2) {
		c.say("%-20s %v", pair...)
	}
	if c.has("bodyFormat") {
		text, err := bodyText(m, c.text("bodyFormat"))
		if c.then(err, "%-20s %s", "Message Body:", text) != nil {
			return err
		}
	}
	groups, err := c.Deliveries(c.ctx, m)
	for _, d := range groups {
		c.say("MessageTrack [consumerGroup=%s, trackType=%s, exceptionDesc=%s]", d.Group, trackTypes[d.State],
			cmp.Or(d.Detail, "null"))
	}
	return err
}

func bodyText(m *ops.Message, charset string) ([]byte, error) {
	encoding, err := htmlindex.Get(cmp.Or(charset, "UTF-8"))
	if err != nil {
		return nil, ops.Invalidf("the charset %q is unknown", charset)
	}
	return encoding.NewDecoder().Bytes(m.Bytes())
}

func printMessages(c *call) error {
	span, err := c.span()
	queues, lookupErr := c.Queues(c.ctx, c.text("topic"), optional[int32](c.options, "queueId"))
	if err = cmp.Or(err, lookupErr); err != nil {
		return err
	}
	left, tags := codec.QueueOffset(cmp.Or(c.long("MessageNumber"), math.MaxInt64)), map[string]int{}
	for _, q := range queues {
		if q, err = c.Narrow(c.ctx, q, span); err != nil {
			return err
		}
		q.MinOffset = max(q.MinOffset, codec.QueueOffset(c.long("offset")))
		q.MaxOffset = q.MinOffset + min(q.MaxOffset-q.MinOffset, left)
		err = c.Read(c.ctx, q, ops.Whole, func(m *ops.Message) error {
			if left--; !ops.Matches(insight.Subscription{Expression: c.text("subExpression")}, m) {
				return nil
			}
			if c.on("calculate") {
				tags[m.Tag]++
			}
			return c.printMessage(m)
		})
		if err != nil {
			return err
		}
	}
	c.sayPairs("Tag: %-30s Count: %s", fieldsOf(tags))
	return nil
}

func (c *call) printMessage(m *ops.Message) error {
	if c.has("printMsg") && !c.on("printMsg") {
		return nil
	}
	text, err := bodyText(m, c.text("charsetName"))
	if c.has("printBody") && !c.on("printBody") {
		text = []byte("NOT PRINT BODY")
	}
	return c.then(err, "MSGID: %s MessageExt [brokerName=%s, queueId=%d, queueOffset=%d, bornTimestamp=%d, bornHost=/%s, "+
		"storeTimestamp=%d, msgId=%s, reconsumeTimes=%d, properties={%s}] BODY: %s", m.ID, m.Broker, m.Queue, m.Offset,
		m.Record.BornTimestamp, m.Producer, m.Record.StoreTimestamp, m.OffsetID, m.Retries, cli.Pairs(m.Properties), text)
}

// traceLayouts give the positions of the fields in the two kinds of trace record that are shown.
var traceLayouts = []struct {
	kind, label, columns         string
	id, group, at, cost, success int
}{
	{"Pub", "Pub", "Type:10,ProducerGroup:20,ClientHost:20,SendTime:24,CostTimes:10,Status", 5, 3, 1, 10, 13},
	{"SubAfter", "Sub", "Type:10,ConsumerGroup:20,ClientHost:20,ConsumerTime:24,CostTimes:10,Status", 2, 8, 7, 3, 4},
}

func queryTrace(c *call) error {
	found, err := c.search(c.text("traceTopic"), c.text("msgId"), c.number("maxNum"))
	for _, l := range traceLayouts {
		row := c.table(l.columns)
		for _, m := range found {
			for record := range strings.SplitSeq(string(m.Bytes()), "\x02") {
				f := append(strings.Split(record, "\x01"), make([]string, 14)...) // old clients write fewer fields
				millis, _ := strconv.ParseInt(f[l.at], 10, 64)
				status := map[bool]string{true: "failed", false: "success"}[f[l.success] == "false"]
				if f[0] == l.kind && f[l.id] == c.text("msgId") {
					row(l.label, f[l.group], m.Record.BornHost.Addr(), date(time.UnixMilli(millis)), f[l.cost]+"ms", status)
				}
			}
		}
	}
	return err
}

func queryConsumeQueue(c *call) error {
	h := &codec.QueryConsumeQueueRequestHeader{Topic: c.text("topic"), QueueID: c.number("queue"), Count: c.number("count"),
		Index: codec.QueueOffset(c.long("index")), ConsumerGroup: c.text("consumer")}
	queues, err := c.Queues(c.ctx, h.Topic, &h.QueueID)
	if err != nil {
		return err
	}
	req := ops.Request(codec.ReqQueryConsumeQueue, h)
	return show(c, ops.Only(queues[0].At), req, func(_ ops.Broker, q body.QueryConsumeQueueResponseBody) {
		if q.SubscriptionData != nil {
			c.say("Subscription data: %s", cli.Pairs(fieldsOf(q.SubscriptionData)))
		}
		c.say("Queue data: max: %d, min: %d", q.MaxQueueIndex, q.MinQueueIndex)
		for i, entry := range q.QueueData {
			c.say("idx: %d, data: ConsumeQueueData{%s}", int(h.Index)+i, cli.Pairs(fieldsOf(entry)))
		}
	})
}
