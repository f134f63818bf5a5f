package sdk

import (
	"fmt"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

func TestLiteTopics(t *testing.T) {
	s, got := begin(t, "lite"), make(chan string, 100)
	join := func(name string) {
		c, err := rmq.NewLitePushConsumer(s.config, rmq.NewLitePushConsumerConfig(s.topic, 30*time.Second),
			rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
				if string(m.GetBody()) == bumpy && m.GetDeliveryAttempt() < 2 {
					return rmq.FAILURE
				}
				got <- fmt.Sprint(name, " ", m.GetLiteTopic(), " ", string(m.GetBody()))
				return rmq.SUCCESS
			}}))
		s.must(err)
		s.must(c.Start())
		s.must(c.SubscribeLite("chat"))
	}
	exchange := func(receiver string, texts ...string) {
		s.send("unwanted", func(m *rmq.Message) { m.SetLiteTopic("other") })
		for _, text := range texts {
			s.send(text, func(m *rmq.Message) { m.SetLiteTopic("chat") })
		}
		for _, text := range texts {
			select {
			case line := <-got:
				if want := receiver + " chat " + text; line != want {
					t.Fatalf("got %q, want %q", line, want)
				}
			case <-time.After(waitLimit):
				t.Fatal("nobody got", text)
			}
		}
	}
	join("first")
	exchange("first", "1")
	exchange("first", bumpy, bumpy, "later") // the last two wait together while the first is retried
	exchange("first", "2")
	join("second") // the group is exclusive
	exchange("second", "3")
}

func TestPriority(t *testing.T) {
	s := begin(t, "priority")
	for _, priority := range []int32{1, 3, 2, 0} { // the last one may become visible late
		s.send(fmt.Sprint(priority), func(m *rmq.Message) { m.SetPriority(priority) })
	}
	c, err := rmq.NewSimpleConsumer(s.config, rmq.WithSimpleAwaitDuration(10*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{s.topic: rmq.SUB_ALL}))
	s.must(err)
	s.must(c.Start())
	for want := int32(3); want >= 0; want-- {
		messages, err := c.Receive(s.Context(), 1, time.Hour)
		if s.must(err); string(messages[0].GetBody()) != fmt.Sprint(want) {
			t.Fatalf("got %s, want %d", messages[0].GetBody(), want)
		}
	}
}
