package sdk

import (
	"flag"
	"os"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

// TestMain runs a consumer for each argument GROUP:TOPIC:TAG:HABIT of TestDiagnoses until it is killed, or else the tests.
func TestMain(m *testing.M) {
	if flag.Parse(); flag.NArg() == 0 {
		os.Exit(m.Run())
	}
	for _, arg := range flag.Args() {
		go func() {
			p := strings.Split(arg, ":")
			if err := startPatient(p[0], p[1], p[2], p[3]); err != nil {
				panic(err)
			}
		}()
	}
	select {}
}

func startPatient(group, topic, tag, habit string) error {
	pace := time.Tick(200 * time.Millisecond)
	handle := func(*rmq.MessageView) rmq.ConsumerResult {
		switch habit {
		case "slow":
			<-pace
		case "hang":
			select {}
		case "fail", "stuck":
			return rmq.FAILURE
		}
		return rmq.SUCCESS
	}
	config := &rmq.Config{Endpoint: os.Getenv("ENDPOINT"), ConsumerGroup: group, Credentials: &credentials.SessionCredentials{}}
	c, err := rmq.NewPushConsumer(config, rmq.WithPushAwaitDuration(10*time.Second),
		rmq.WithPushSubscriptionExpressions(map[string]*rmq.FilterExpression{topic: rmq.NewFilterExpression(tag)}),
		rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: handle}))
	if err != nil {
		return err
	}
	return c.Start()
}
