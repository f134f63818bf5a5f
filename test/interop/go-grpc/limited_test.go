package sdk

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

// TestLimited is the scenario of TestRateLimits.
func TestLimited(t *testing.T) {
	s := begin(t, "limited")
	want, began := map[string]bool{}, time.Now()
	for refused := 0; len(want) < 50 || refused == 0; {
		var errs [40]error // the SDK backs off and tries again, so only a crowd gets to see an error
		var sending sync.WaitGroup
		first := len(want) + refused
		for i := range errs {
			sending.Go(func() { _, errs[i] = s.producer.Send(s.Context(), s.message(fmt.Sprint("m", first+i))) })
		}
		sending.Wait()
		for i, err := range errs {
			switch {
			case err == nil:
				want[fmt.Sprint("m", first+i)] = true
			case strings.Contains(err.Error(), os.Getenv("REFUSAL")) && strings.Contains(err.Error(), "[RATE_LIMITED]"):
				refused++
			default:
				t.Fatal(err)
			}
		}
	}
	acked, sent := len(want), time.Now()
	backlog, err := strconv.Atoi(os.Getenv("BACKLOG"))
	s.must(err)
	for i := range backlog {
		want[fmt.Sprint("b", i+1)] = true
	}
	c, err := rmq.NewSimpleConsumer(s.config, rmq.WithSimpleAwaitDuration(10*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{s.topic: rmq.SUB_ALL}))
	s.must(err)
	s.must(c.Start())
	started := time.Now()
	for len(want) > 0 {
		messages, err := c.Receive(s.Context(), 16, waitLimit)
		s.must(err)
		for _, m := range messages {
			if !want[string(m.GetBody())] {
				t.Fatalf("%q was refused, or came twice", m.GetBody())
			}
			delete(want, string(m.GetBody()))
			s.must(c.Ack(s.Context(), m))
		}
	}
	fmt.Printf("PASS %s limited acked=%d sending=%d receiving=%d flowing=%d\n", os.Getenv("CLIENT"), acked, sent.Sub(began),
		time.Since(sent), time.Since(started))
}

// TestLimitedUsers is the scenario of TestUserLimits.
func TestLimitedUsers(t *testing.T) {
	s := &scenario{T: t, topic: os.Getenv("PREFIX") + "_users"}
	var acked atomic.Int64
	login := func(user string) (send func(atOnce int) error) {
		p, err := rmq.NewProducer(&rmq.Config{Endpoint: os.Getenv("ENDPOINT"), Credentials: &credentials.SessionCredentials{
			AccessKey: user, AccessSecret: os.Getenv("SECRET_KEY")}}, rmq.WithTopics(s.topic))
		s.must(err)
		s.must(p.Start())
		return func(atOnce int) error {
			errs := make([]error, atOnce)
			var sending sync.WaitGroup
			for i := range errs {
				sending.Go(func() {
					if _, errs[i] = p.Send(s.Context(), s.message("m")); errs[i] == nil {
						acked.Add(1)
					}
				})
			}
			sending.Wait()
			return errors.Join(errs...)
		}
	}
	for entry := range strings.SplitSeq(os.Getenv("USERS"), ";") {
		user, text, _ := strings.Cut(entry, "=")
		send := login(user)
		s.must(send(1))
		err := send(40)
		if strings.Contains(text, " connection") {
			s.must(err)
			err = login(user)(1)
			s.must(send(1))
		}
		if why := fmt.Sprint(err); !strings.Contains(why, os.Getenv("REFUSAL")) || !strings.Contains(why, text) {
			t.Fatalf("got %s, want %s", why, text)
		}
	}
	fmt.Printf("PASS %s users acked=%d\n", os.Getenv("CLIENT"), acked.Load())
}
