// Command steady is test/ha/testdata/steady/Remoting.java for the Go client.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func main() {
	rlog.SetLogLevel("fatal")
	namesrv, name := os.Args[1:2], os.Args[2]
	c, err := consumer.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName(name))
	must(err)
	must(c.Subscribe(name, consumer.MessageSelector{}, receive))
	must(c.Start())
	p, err := producer.NewDefaultProducer(producer.WithNameServer(namesrv), producer.WithInstanceName("producer"))
	must(err)
	must(p.Start())
	for ; ; <-time.After(20 * time.Millisecond) {
		body := fmt.Sprint(time.Now().UnixMilli())
		go func() {
			r, err := p.SendSync(context.Background(), primitive.NewMessage(name, []byte(body)))
			if err == nil && r.Status == primitive.SendOK {
				fmt.Println("S", body)
			} else {
				fmt.Println("E", err)
			}
		}()
	}
}

func receive(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, m := range messages {
		fmt.Println("R", string(m.Body))
	}
	return consumer.ConsumeSuccess, nil
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
