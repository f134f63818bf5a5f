package collect

import (
	"strconv"
	"strings"
	"time"

	"skylark/broker/conn"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/latency"
	"skylark/internal/metrics"
)

func (c *collector) requests() {
	c.Remoting(c.Latency)
	bounds := []float64{1e-5, 2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}
	total := c.Histogram("skylark_request_seconds", "Time from a request to its written response.", bounds, "class")
	stages := c.Histogram("skylark_request_stage_seconds", "Time in each stage, from a sample.", bounds, "class", "stage")
	slow := c.Counter("skylark_slow_requests_total", "Requests that took slowRequestMillis or longer.", "class")
	s := c.Latency.Snapshot()
	for class := range latency.NumClasses {
		total.AddDurations(&s.Total[class], time.Second, class.String())
		slow.Add(s.Slow[class], class.String())
		for stage := range latency.NumStages {
			if h := &s.Stages[class][stage]; h.Count() > 0 {
				stages.AddDurations(h, time.Second, class.String(), stage.String())
			}
		}
	}
}

func (c *collector) creations() {
	histogram := func(name string) *metrics.Family {
		return c.Histogram(name, "Milliseconds of a request that creates or changes some.", []float64{10, 100, 1000, 3000, 5000},
			"invocation_status").In("milliseconds")
	}
	topics := histogram("rocketmq_topic_create_execution_time")
	groups := histogram("rocketmq_consumer_group_create_execution_time")
	for o, h := range c.Latency.Outcomes() {
		status := "success"
		if o.Response > codec.RespSuccess {
			status = "failure"
		}
		switch o.Request {
		case codec.ReqUpdateAndCreateTopic, codec.ReqUpdateAndCreateTopicList:
			topics.AddDurations(h, time.Millisecond, status)
		case codec.ReqUpdateAndCreateSubscriptionGroup, codec.ReqUpdateAndCreateSubscriptionGroupList:
			groups.AddDurations(h, time.Millisecond, status)
		}
	}
}

func (c *collector) connections() {
	describe := func(cl *conn.Client, more ...string) []string {
		protocol := "remoting"
		if c.IsGRPC(cl.Conn) {
			protocol = "grpc"
		}
		return append(more, strings.ToLower(cl.Language.String()), strings.ToLower(codec.VersionName(cl.Version)), protocol)
	}
	producers := c.Gauge("rocketmq_producer_connections", "Members of producer groups.", "language", "version", "protocol_type")
	for _, name := range c.Producers.Groups() {
		for _, cl := range c.Producers.Clients(name) {
			producers.Add(1, describe(cl)...)
		}
	}
	consumers := c.Gauge("rocketmq_consumer_connections", "Members of consumer groups.",
		"consumer_group", "consume_mode", "is_system", "language", "version", "protocol_type")
	modes := map[body.ConsumeType]string{body.ConsumeActively: "pull", body.ConsumePassively: "push", body.ConsumePop: "pop"}
	for _, name := range c.Consumers.Groups() {
		if members := c.Consumers.Get(name); members != nil {
			mode, _ := members.Type()
			for _, cl := range members.Clients() {
				consumers.Add(1, describe(cl, name, modes[mode], strconv.FormatBool(codec.IsSystemGroup(name)))...)
			}
		}
	}
	c.fromInfo("subscriptionConflicts", c.Gauge("skylark_subscription_conflicts", "Groups with unequal subscriptions."))
}
