package mqadmin

import (
	"fmt"
	"strings"

	"skylark/codec"
	"skylark/internal/tool/cli"
	"skylark/internal/tool/ops"
)

func sendCommands() []command {
	return []command{
		{"sendMessage", "Send a message.",
			"t:topic! p:body! k:key c:tags b:broker/broker i:qid/int m:msgTraceEnable/bool", sendMessage},
		{"checkMsgSendRT", "Time sends to a topic.", "t:topic! a:amount/int=100 s:size/int=128", checkSendTime},
		{"sendMsgStatus", "Time sends to a broker.", "b:brokerName/broker! s:messageSize/int=128 c:count/int=50", sendStatus},
		{"clusterRT", "Time sends to every master.",
			"a:amount/int=100 s:size/int=128 c:cluster/cluster i:interval/int=10", clusterSendTime},
	}
}

func sendMessage(c *call) error {
	if c.on("msgTraceEnable") {
		return ops.Invalidf("-m: traces are written only by RocketMQ's own clients")
	}
	_, noTemplate := c.route(codec.AutoCreateTopicKey) // Java's producer creates a topic if the brokers offer that
	plan, err := c.perform(c.SendMessage(c.ctx, &ops.SendArgs{TopicArgs: ops.TopicArgs{Topic: c.text("topic")},
		Body: c.text("body"), Keys: c.text("key"), Tag: c.text("tags"), Queue: optional[int32](c.options, "qid"),
		Create: noTemplate == nil}))
	if err == nil {
		c.table("Broker Name:32,QID:4,Send Result:22,MsgId")(plan.Sent.Broker, plan.Sent.Queue, "SEND_OK", plan.Sent.ID)
	}
	return err
}

// timeSends returns the mean time in milliseconds. It stops at the first error.
func (c *call) timeSends(topic string, count, size int32, sent func(*ops.Sent)) (mean float64, err error) {
	if size > codec.MaxFrameBytes {
		return 0, ops.Invalidf("%d bytes do not fit into a request", size)
	}
	a := &ops.SendArgs{TopicArgs: ops.TopicArgs{Topic: topic}, Body: strings.Repeat("a", int(size))}
	for range count {
		plan, err := c.perform(c.SendMessage(c.ctx, a))
		if err != nil {
			return 0, err
		}
		mean += plan.Sent.Millis / float64(count)
		sent(plan.Sent)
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
	row := c.table("Cluster Name:24,Broker Name:24,RT:8,successCount:16,failCount")
	return c.each(c.Masters, func(b ops.Broker) error {
		done, wanted := int32(0), c.number("amount")
		mean, err := c.timeSends(b.Name, wanted, c.number("size"), func(*ops.Sent) { done++ })
		row(b.Cluster, b.Name, fmt.Sprintf("%.2f", mean), done, wanted-done)
		return err
	})
}
