package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"skylark/bench"
	"skylark/bench/internal/runner"
	"skylark/bench/suite"
	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/fanout"
	"skylark/internal/ops"
)

// The shape of the workload that compares the scopes of order.
const (
	orderTopic                             = "ordered"
	orderQueues, orderKeys, orderConsumers = 4, 10_000, 64
	handlerTime                            = 10 * time.Millisecond
	orderRound                             = 5 * time.Second
	// roundMessages is more than the consumers can handle in a round.
	roundMessages = int64(orderConsumers*orderRound/handlerTime) + 32*orderConsumers
)

// orderRow is a row of the table, with a figure for each round.
type orderRow struct {
	Title      string
	Rates, CPU []float64
}

// orderedGroup is a group of consumers that each receive up to 32 messages, and handle and acknowledge them one by one.
type orderedGroup struct {
	row    orderRow
	target suite.Target
	client *client.Client
	name   string
	scope  string // "" for no order
	// last is the offset of the last message of each key that was handled, plus one.
	last [orderKeys]atomic.Int64
}

// orderBacklog is how many messages the groups that order by key consume before they are measured.
func (s *settings) orderBacklog() int64 { return int64(2_000_000 * s.scale) }

// measureOrder adds the rows of the first target to the file of rows.
func (s *settings) measureOrder(ctx context.Context) error {
	t := s.targets[0]
	var o bench.Options
	s.production.apply(&o, t)
	c := client.New(client.Options{Credentials: o.Credentials, TLS: o.TLS, CallTimeout: time.Minute})
	defer c.Close()
	var groups []*orderedGroup
	add := func(title, name, scope string) {
		groups = append(groups, &orderedGroup{row: orderRow{Title: t.Name + title}, target: t, client: c,
			name: name, scope: scope})
	}
	count := int64(s.rounds+1) * roundMessages
	if t.Name != rocketMQ {
		add(", order by key", "by_key", "key")
		add(", order by key, one key blocked", "blocked", "key")
		add(", order by key, one key in each response", "push", "key")
		add(", order by key, one message in each response", "single", "key")
		add(", no order", "plain", "")
		add(", no order, one message in each response", "plain_single", "")
		count += s.orderBacklog() + roundMessages
	}
	add(", order by queue", "by_queue", "queue")
	if err := sendKeyed(ctx, c, t.Addr, count); err != nil {
		return err
	}
	err := runner.Rounds[*orderedGroup]{Count: s.rounds, Targets: groups,
		Warm:    func(g *orderedGroup) error { return g.prepare(ctx, s.orderBacklog()) },
		Measure: func(_ int, g *orderedGroup) error { return g.measure(ctx) },
		Failed:  func(g *orderedGroup, err error) error { return fmt.Errorf("%s: %w", g.row.Title, err) },
	}.Run()
	for i := 0; i < len(groups) && err == nil; i++ {
		err = appendResult(s.orderRows, groups[i].row)
	}
	return err
}

// writeOrderTable compares the first of the collected rows with the others.
func (s *settings) writeOrderTable() error {
	rows, err := readResults[orderRow](s.orderRows)
	if err != nil {
		return err
	}
	lines := [][]string{{"", "Messages a second", "CPU, µs a message"}}
	for i, r := range rows {
		rate, cpu := number(runner.Median(r.Rates)), number(runner.Median(r.CPU))
		if i > 0 {
			rate, cpu = rate+ratioText(rows[0].Rates, r.Rates), cpu+ratioText(rows[0].CPU, r.CPU)
		}
		lines = append(lines, []string{r.Title, rate, cpu})
	}
	text := runner.Table(1, lines) +
		fmt.Sprintf("\nMedians of %d rounds on %d cores. The key was blocked %d messages ago.\n",
			len(rows[0].Rates), runtime.NumCPU(), s.orderBacklog())
	fmt.Print(text)
	return replaceSection(s.docs, "order", text)
}

// keyAt is the key of a message.
func keyAt(queueID int32, at codec.QueueOffset) int {
	return (int(at)*orderQueues + int(queueID)) % orderKeys
}

func sendKeyed(ctx context.Context, c *client.Client, addr string, count int64) error {
	topic := &body.TopicConfig{}
	topic.SetDefaults()
	topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = orderTopic, orderQueues, orderQueues
	err := c.CreateTopic(ctx, addr, topic)
	const batch = 250
	var data []byte
	for i := int64(0); i*batch < count+orderQueues*batch && err == nil; i++ {
		id, first := int32(i%orderQueues), codec.QueueOffset(i/orderQueues*batch)
		data = data[:0]
		for at := first; at < first+batch; at++ {
			data, _ = codec.AppendBatchEntry(data, codec.BatchEntry{Body: make([]byte, 1024), // it fails only for long properties
				Properties: codec.AppendProperty(nil, codec.PropShardingKey, fmt.Sprint("key-", keyAt(id, at)))})
		}
		_, err = c.Send(ctx, addr, &codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte(orderTopic), QueueID: id,
			DefaultTopic: []byte(codec.AutoCreateTopicKey), Batch: true}, data)
	}
	return err
}

// prepare makes the group and warms its server up.
func (g *orderedGroup) prepare(ctx context.Context, backlog int64) error {
	config := body.NewSubscriptionGroupConfig(g.name)
	if g.scope == "key" {
		config.Attributes = map[string]string{"+order.scope": "key"}
	}
	if g.scope != "key" || g.name == "push" || g.name == "single" {
		backlog = roundMessages / 2
	}
	err := g.client.CreateGroup(ctx, g.target.Addr, config)
	if err == nil && g.name == "blocked" {
		_, err = g.receive(ctx, 1)
	}
	if err == nil {
		_, err = g.consume(ctx, 0, func(done int64) bool { return done >= backlog })
	}
	return err
}

func (g *orderedGroup) measure(ctx context.Context) error {
	before, err := runner.CPU(processes(g.target)...)
	var inTime atomic.Int64
	end := time.Now().Add(orderRound)
	done, failure := g.consume(ctx, handlerTime, func(done int64) bool {
		over := time.Now().After(end)
		if !over {
			inTime.Store(done)
		}
		return over
	})
	after, unknown := runner.CPU(processes(g.target)...)
	g.row.Rates = append(g.row.Rates, float64(inTime.Load())/orderRound.Seconds())
	g.row.CPU = append(g.row.CPU, float64((after-before).Microseconds())/float64(done))
	return errors.Join(err, failure, unknown)
}

// consume runs the consumers until enough says so, and they have finished what they hold. It checks the order of each key.
func (g *orderedGroup) consume(ctx context.Context, handler time.Duration, enough func(done int64) bool) (int64, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var done atomic.Int64
	fanout.Range(orderConsumers, orderConsumers, func(int) {
		for ctx.Err() == nil && !enough(done.Load()) {
			receipts, err := g.receive(ctx, 32)
			for i := 0; i < len(receipts) && err == nil; i++ {
				if !enough(done.Load()) {
					time.Sleep(handler)
				}
				err = g.acknowledge(ctx, receipts[i])
				done.Add(1)
			}
			if err != nil {
				fail(err)
			}
		}
	})
	return done.Load(), context.Cause(ctx)
}

func (g *orderedGroup) receive(ctx context.Context, most int32) (receipts []pop.Receipt, err error) {
	asked := codec.PopMessageRequestHeader{ConsumerGroup: g.name, Topic: orderTopic,
		QueueID: -1, MaxMsgNums: most, InvisibleTime: time.Hour.Milliseconds(), PollTime: 1000,
		BornTime: time.Now().UnixMilli(), Order: g.scope != "", InitMode: codec.ConsumeInitModeMin}
	switch g.name {
	case "push", "single": // as a proxy asks for a gRPC push consumer of Java, or of Go
		asked.OneKey, asked.OnePerKey = new(true), new(g.name == "single")
	case "plain_single":
		asked.MaxMsgNums = 1
	}
	resp, err := g.client.Do(ctx, g.target.Addr, ops.Request(codec.ReqPopMessage, &asked))
	var h codec.PopMessageResponseHeader
	if client.IsResponse(err, codec.RespPollingTimeout) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	starts := map[int32]codec.QueueOffset{}
	err = errors.Join(codec.DecodeHeader(resp, &h), client.EachRecord(resp.Body, func(rec *codec.Record) error {
		if _, ok := starts[rec.QueueID]; !ok {
			starts[rec.QueueID] = rec.QueueOffset
		}
		receipts = append(receipts, pop.Receipt{StartOffset: starts[rec.QueueID], PopTime: h.PopTime, Invisible: h.InvisibleTime,
			ReviveQID: h.ReviveQID, Broker: g.target.Name, QueueID: rec.QueueID, Offset: rec.QueueOffset})
		return nil
	}))
	return receipts, err
}

func (g *orderedGroup) acknowledge(ctx context.Context, r pop.Receipt) error {
	const step = orderKeys / orderQueues
	at := int64(r.Offset)
	if last := g.last[keyAt(r.QueueID, r.Offset)].Swap(at + 1); g.scope != "" && last != max(at+1-step, 0) {
		return fmt.Errorf("offset %d of queue %d follows offset %d of its key", at, r.QueueID, last-1)
	}
	req := ops.Request(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: g.name, Topic: orderTopic,
		QueueID: r.QueueID, ExtraInfo: r.String(), Offset: r.Offset})
	_, err := g.client.Do(ctx, g.target.Addr, req)
	return err
}
