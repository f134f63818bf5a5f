package sdk

import (
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

// TestOrderByKey holds one key of a single queue, while a push consumer fails a second and finishes a third.
func TestOrderByKey(t *testing.T) {
	s := begin(t, "keyed")
	send := func(text string) { s.send(text, func(m *rmq.Message) { m.SetMessageGroup(text[:1]) }) }
	send("a1")
	c := s.simple("*")
	var held []*rmq.MessageView
	for end := time.Now().Add(waitLimit); len(held) == 0; {
		var err error
		if held, err = c.Receive(t.Context(), 1, 2*waitLimit); time.Now().After(end) {
			t.Fatalf("a1 did not arrive; last error: %v", err)
		}
	}
	for _, text := range []string{"a2", poison, "b1", bumpy, "b2"} {
		send(text)
	}
	expect := s.push(1)
	expect("b1", bumpy, "b2")
	s.must(c.ChangeInvisibleDuration(held[0], time.Second))
	expect("a1", "a2")
}
