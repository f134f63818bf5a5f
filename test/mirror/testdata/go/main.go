// This program uses the topic and the group "go" at the name server in its first argument. It sends the other arguments.
// Without any, it prints what it consumes until it is killed. It is built in the module examples/go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

func main() {
	namesrv, texts := os.Args[1:2], os.Args[2:]
	if len(texts) == 0 {
		consume(namesrv)
	}
	p, err := rocketmq.NewProducer(producer.WithNameServer(namesrv))
	check(err)
	check(p.Start())
	for _, text := range texts {
		_, err := p.SendSync(context.Background(), primitive.NewMessage("go", []byte(text)))
		check(err)
	}
}

func consume(namesrv []string) {
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName("go"))
	check(err)
	check(c.Subscribe("go", consumer.MessageSelector{},
		func(_ context.Context, list ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, m := range list {
				fmt.Printf("consumed %s\n", m.Body)
			}
			return consumer.ConsumeSuccess, nil
		}))
	check(c.Start())
	select {}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
