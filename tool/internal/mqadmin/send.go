package mqadmin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/internal/cmdline"
	"skylark/internal/ops"
	"skylark/internal/shared/msgtrace"
	"skylark/tool/internal/cli"
)

func sendCommands() []command {
	return []command{
		{"sendMessage", "Send a message.",
			"t:topic! p:body! k:key c:tags b:broker/broker i:qid/int m:msgTraceEnable/bool", sendMessage},
		{"checkMsgSendRT", "Time sends to a topic.", "t:topic! a:amount/int=100 s:size/int=128", checkSendTime},
		{"sendMsgStatus", "Time sends to a broker.", "b:brokerName/broker! s:messageSize/int=128 c:count/int=50", sendStatus},
		{"clusterRT", "Time sends to every master.",
			"a:amount/int=100 s:size/int=128 c:cluster/cluster i:interval/int=10 p:printLog/bool m:machineRoom=noname",
			clusterSendTime},
	}
}

func sendMessage(c *call) error {
	_, noTemplate := c.route(codec.AutoCreateTopicKey) // Java's producer creates a topic if the brokers offer that
	a := &ops.SendArgs{TopicArgs: ops.TopicArgs{Topic: c.text("topic")}, Body: c.text("body"), Keys: c.text("key"),
		Tag: c.text("tags"), Queue: optional[int32](c.options, "qid"), Create: noTemplate == nil}
	began := time.Now()
	sent, err := c.send(a)
	if err != nil {
		return err
	}
	c.table("Broker Name:32,QID:4,Send Result:22,MsgId")(sent.Broker, sent.Queue, "SEND_OK", sent.ID)
	if c.on("msgTraceEnable") {
		if err := c.sendTrace(a, sent, began); err != nil { // not a failure: a script would send the message again
			fmt.Fprintln(c.warnings, "warning: the message was sent, but its trace was not:", cmdline.Printable(err.Error(), ""))
		}
	}
	return nil
}

func (c *call) sendTrace(a *ops.SendArgs, sent *ops.Sent, began time.Time) error {
	record := msgtrace.Record{Kind: msgtrace.Pub, ID: sent.ID, OffsetID: sent.OffsetID, Topic: a.Topic, Tags: a.Tag,
		Keys: a.Keys, Group: "mqadmin", Region: "DefaultRegion", Millis: began.UnixMilli(), CostMillis: int64(sent.Millis),
		Size: int64(len(a.Body)), OK: true}
	masters, _ := c.Masters(c.ctx) // one has just taken the message
	if i := slices.IndexFunc(masters, func(b ops.Broker) bool { return b.Name == sent.Broker }); i >= 0 {
		record.Broker = masters[i].Addr
	}
	anywhere := c.Target
	anywhere.Broker = ""
	_, err := c.perform(ops.NewSession(anywhere).SendMessage(c.ctx, &ops.SendArgs{Body: string(record.AppendTo(nil)),
		TopicArgs: ops.TopicArgs{Topic: codec.TraceTopic}, Keys: strings.TrimSpace(sent.ID + codec.KeySeparator + a.Keys)}))
	return err
}

func (c *call) send(a *ops.SendArgs) (*ops.Sent, error) {
	plan, err := c.perform(c.SendMessage(c.ctx, a))
	if err != nil {
		return nil, err
	}
	return plan.Sent, nil
}

// timeSends returns the mean time in milliseconds. It stops at the first error.
func (c *call) timeSends(topic string, count, size int32, sent func(*ops.Sent)) (mean float64, err error) {
	if size > codec.MaxFrameBytes {
		return 0, ops.Invalidf("%d bytes do not fit into a request", size)
	}
	a := &ops.SendArgs{TopicArgs: ops.TopicArgs{Topic: topic}, Body: strings.Repeat("a", int(size))}
	for range count {
		s, err := c.send(a)
		if err != nil {
			return 0, err
		}
		mean += s.Millis / float64(count)
		sent(s)
	}
	return mean, nil
}

func checkSendTime(c *call) error {
	row := c.table("Broker Name:32,QID:4,Send Result:22,RT")
	mean, err := c.timeSends(c.text("topic"), c.number("amount"), c.number("size"), func(s *ops.Sent) {
		row(s.Broker, s.Queue, true, int(s.Millis))
	})
	return c.then(err, "Avg RT: %.2f", mean)
}

func sendStatus(c *call) error {
	_, err := c.timeSends(c.Broker, c.number("count"), c.number("messageSize"), func(s *ops.Sent) {
		c.say("rt=%dms, SendResult=SendResult [sendStatus=SEND_OK, %s]", int(s.Millis), cli.Pairs(fieldsOf(s)))
	})
	return err
}

func clusterSendTime(c *call) error {
	var row func(...any)
	if !c.on("printLog") {
		row = c.table("Cluster Name:24,Broker Name:24,RT:8,successCount:16,failCount")
	}
	return c.each(c.Masters, func(b ops.Broker) error {
		done, wanted := int32(0), c.number("amount")
		mean, err := c.timeSends(b.Name, wanted, c.number("size"), func(*ops.Sent) { done++ })
		if row != nil {
			row(b.Cluster, b.Name, fmt.Sprintf("%.2f", mean), done, wanted-done)
		} else if err == nil {
			c.say("%s|%s|%s|%s|%.0f", time.Now().Format(time.DateTime), c.text("machineRoom"), b.Cluster, b.Name, mean)
		}
		return err
	})
}
