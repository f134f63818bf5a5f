// Command consumer is the gRPC consumer of test/failover. It prints "received KEY" and "acked KEY", where KEY is the
// first word of a body. It receives again only when all acks are answered, so the lines are in their true order.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strings"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

const (
	batch    = 32
	longPoll = 5 * time.Second
	pause    = 20 * time.Millisecond // between two receives
)

var (
	endpoint  = flag.String("endpoint", "", "address of the proxy")
	topic     = flag.String("topic", "", "topic")
	group     = flag.String("group", "", "consumer group")
	user      = flag.String("user", "", "access key")
	password  = flag.String("password", "", "secret key")
	timeout   = flag.Duration("timeout", 3*time.Second, "of a request")
	invisible = flag.Duration("invisible", 30*time.Second, "invisible time")
	marker    = flag.String("marker", "marker-", "prefix of the keys whose first delivery is not acknowledged")
)

// strictAcks reports a refused ack as an error. The SDK takes any response for success.
type strictAcks struct{ rmq.RpcClient }

func (c strictAcks) AckMessage(ctx context.Context, req *v2.AckMessageRequest) (*v2.AckMessageResponse, error) {
	resp, err := c.RpcClient.AckMessage(ctx, req)
	if err == nil && resp.GetStatus().GetCode() != v2.Code_OK {
		err = fmt.Errorf("the ack is refused: %v", resp.GetStatus())
	}
	return resp, err
}

func start() (rmq.SimpleConsumer, error) {
	dial := rmq.NewRpcClient
	rmq.NewRpcClient = func(target string, opts ...rmq.RpcClientOption) (rmq.RpcClient, error) {
		c, err := dial(target, opts...)
		if err != nil {
			return nil, err
		}
		return strictAcks{c}, nil
	}
	c, err := rmq.NewSimpleConsumer(&rmq.Config{Endpoint: *endpoint, ConsumerGroup: *group,
		Credentials: &credentials.SessionCredentials{AccessKey: *user, AccessSecret: *password}},
		rmq.WithSimpleAwaitDuration(longPoll),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{*topic: rmq.SUB_ALL}))
	if err != nil {
		return nil, err
	}
	c.SetRequestTimeout(*timeout)
	return c, c.Start()
}

func main() {
	flag.Parse()
	c, err := start()
	if err != nil {
		log.Fatal(err)
	}
	ctx, marked := context.Background(), map[string]bool{}
	for range time.Tick(pause) {
		got, _ := c.Receive(ctx, batch, *invisible) // it fails while there is no master
		var acks []func()
		for _, m := range got {
			key, _, _ := strings.Cut(string(m.GetBody()), " ")
			fmt.Println("received", key)
			if strings.HasPrefix(key, *marker) && !marked[key] {
				marked[key] = true
				continue
			}
			acks = append(acks, func() {
				if c.Ack(ctx, m) == nil {
					fmt.Println("acked", key)
				}
			})
		}
		var wg sync.WaitGroup
		for _, ack := range acks {
			wg.Go(ack)
		}
		wg.Wait()
	}
}
