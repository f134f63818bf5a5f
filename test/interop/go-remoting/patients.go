package main

import (
	"context"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// runPatients runs a consumer for each argument GROUP:TOPIC:TAG:HABIT of TestDiagnoses, until it is killed.
func runPatients(args []string) {
	for _, arg := range args {
		p := strings.Split(arg, ":")
		startPatient(p[0], p[1], p[2], p[3])
	}
	select {}
}

func startPatient(group, topic, tag, habit string) {
	options := []consumer.Option{consumer.WithNameServer([]string{env("NAMESRV_ADDR", "")}), consumer.WithGroupName(group),
		consumer.WithInstance(group + tag), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithConsumeGoroutineNums(1)}
	switch habit {
	case "ordered", "stuck":
		options = append(options, consumer.WithConsumerOrder(true), consumer.WithMaxReconsumeTimes(1<<30))
	case "broadcast":
		options = append(options, consumer.WithConsumerModel(consumer.BroadCasting))
	case "partial":
		options = append(options, consumer.WithStrategy(
			func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue { return all[:1] }))
	}
	c, err := consumer.NewPushConsumer(options...)
	check(err == nil, "%v", err)
	pace := time.Tick(200 * time.Millisecond)
	err = c.Subscribe(topic, consumer.MessageSelector{Type: consumer.TAG, Expression: tag},
		func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			switch habit {
			case "slow":
				<-pace
			case "hang":
				select {}
			case "fail":
				return consumer.ConsumeRetryLater, nil
			case "stuck":
				return consumer.SuspendCurrentQueueAMoment, nil
			}
			return consumer.ConsumeSuccess, nil
		})
	check(err == nil, "%v", err)
	err = c.Start()
	check(err == nil, "%v", err)
}
