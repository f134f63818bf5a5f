// This program uses the topic and the group "grpc" at the proxy in its first argument. It sends the other arguments.
// Without any, it prints what it consumes until it is killed. It is built in the module examples/grpc.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

func main() {
	config := &rmq.Config{Endpoint: os.Args[1], ConsumerGroup: "grpc", Credentials: &credentials.SessionCredentials{}}
	texts := os.Args[2:]
	if len(texts) == 0 {
		consume(config)
	}
	p, err := rmq.NewProducer(config, rmq.WithTopics("grpc"))
	check(err)
	check(p.Start())
	for _, text := range texts {
		_, err := p.Send(context.Background(), &rmq.Message{Topic: "grpc", Body: []byte(text)})
		check(err)
	}
}

func consume(config *rmq.Config) {
	c, err := rmq.NewSimpleConsumer(config, rmq.WithSimpleAwaitDuration(5*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{"grpc": rmq.SUB_ALL}))
	check(err)
	check(c.Start())
	for {
		list, err := c.Receive(context.Background(), 32, time.Hour)
		if status, ok := rmq.AsErrRpcStatus(err); !ok || status.GetCode() != int32(pb.Code_MESSAGE_NOT_FOUND) {
			check(err)
		}
		for _, m := range list {
			check(c.Ack(context.Background(), m))
			fmt.Printf("consumed %s\n", m.GetBody())
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
