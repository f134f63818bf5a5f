// This program sends one message with RocketMQ's gRPC SDK and receives it. ENDPOINT replaces 127.0.0.1:8081.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func main() {
	ctx := context.Background()
	config := &rmq.Config{Endpoint: cmp.Or(os.Getenv("ENDPOINT"), "127.0.0.1:8081"), ConsumerGroup: "Readers",
		Credentials: &credentials.SessionCredentials{}}

	producer, err := rmq.NewProducer(config, rmq.WithTopics("Greetings"))
	check(err)
	check(producer.Start())
	defer producer.GracefulStop()
	_, err = producer.Send(ctx, &rmq.Message{Topic: "Greetings", Body: []byte("hello")})
	check(err)

	consumer, err := rmq.NewSimpleConsumer(config, rmq.WithSimpleAwaitDuration(10*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{"Greetings": rmq.SUB_ALL}))
	check(err)
	check(consumer.Start())
	defer consumer.GracefulStop()
	messages, err := consumer.Receive(ctx, 16, 30*time.Second)
	check(err)
	for _, m := range messages {
		fmt.Printf("received %s\n", m.GetBody())
		check(consumer.Ack(ctx, m))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
