// Package sdk runs RocketMQ's Go SDK against ENDPOINT, as ACCESS_KEY and SECRET_KEY. The tests in the parent directory
// create the topics and groups, whose names begin with PREFIX. The clients are not stopped, because each stop would wait
// for a long poll.
package sdk

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const waitLimit = 2 * time.Minute

// scenario has a topic, a group and a producer of its own.
type scenario struct {
	*testing.T
	topic    string
	config   *rmq.Config
	producer rmq.Producer
}

func namesOf(name string) (topic, group string) {
	prefix := os.Getenv("PREFIX")
	return prefix + "_" + name, prefix + "_g_" + name
}

func begin(t *testing.T, name string) *scenario {
	t.Parallel()
	topic, group := namesOf(name)
	s := &scenario{T: t, topic: topic, config: &rmq.Config{Endpoint: os.Getenv("ENDPOINT"),
		ConsumerGroup: group, Credentials: &credentials.SessionCredentials{
			AccessKey: os.Getenv("ACCESS_KEY"), AccessSecret: os.Getenv("SECRET_KEY")}}}
	s.startProducer()
	return s
}

// startProducer gives the scenario a new producer, which has the present route.
func (s *scenario) startProducer() {
	checker := &rmq.TransactionChecker{Check: func(m *rmq.MessageView) rmq.TransactionResolution {
		if string(m.GetBody()) == "orphan" {
			return rmq.COMMIT
		}
		return rmq.UNKNOWN
	}}
	var err error
	s.producer, err = rmq.NewProducer(s.config, rmq.WithTopics(s.topic), rmq.WithTransactionChecker(checker))
	s.must(err)
	s.must(s.producer.Start())
}

func (s *scenario) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *scenario) message(text string) *rmq.Message {
	return &rmq.Message{Topic: s.topic, Body: []byte(text)}
}

func (s *scenario) send(text string, alter func(*rmq.Message)) {
	m := s.message(text)
	alter(m)
	_, err := s.producer.Send(s.Context(), m)
	s.must(err)
}

// sendTagged sends each body with its first letter as the tag.
func (s *scenario) sendTagged(bodies ...string) {
	for _, text := range bodies {
		s.send(text, func(m *rmq.Message) { m.SetTag(text[:1]) })
	}
}

func (s *scenario) simple(filter string) rmq.SimpleConsumer {
	c, err := rmq.NewSimpleConsumer(s.config, rmq.WithSimpleAwaitDuration(10*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{s.topic: rmq.NewFilterExpression(filter)}))
	s.must(err)
	s.must(c.Start())
	return c
}

// expect is expectAt for a new consumer.
func (s *scenario) expect(filter string, want ...string) { s.expectAt(s.simple(filter), want...) }

// expectAt receives and acknowledges the wanted bodies, in any order, and fails on any other.
func (s *scenario) expectAt(c rmq.SimpleConsumer, want ...string) {
	for seen, end := map[string]bool{}, time.Now().Add(waitLimit); len(seen) < len(want); {
		messages, err := c.Receive(s.Context(), 16, 30*time.Second)
		if time.Now().After(end) {
			s.Fatalf("got %v, want %v; last error: %v", seen, want, err)
		}
		for _, m := range messages {
			if seen[string(m.GetBody())] = true; !slices.Contains(want, string(m.GetBody())) {
				s.Fatalf("got %q, want %v", m.GetBody(), want)
			}
			s.must(c.Ack(s.Context(), m))
		}
	}
}

// Push consumers never accept the body poison, and accept bumpy only at its second attempt.
const poison, bumpy = "poison", "bumpy"

// listen starts a push consumer that refuses attempts before the given one, and returns the bodies that it accepts.
func (s *scenario) listen(attempt int32) <-chan string {
	accepted := make(chan string, 100)
	c, err := rmq.NewPushConsumer(s.config, rmq.WithPushAwaitDuration(10*time.Second),
		rmq.WithPushSubscriptionExpressions(map[string]*rmq.FilterExpression{s.topic: rmq.SUB_ALL}),
		rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
			if text, n := string(m.GetBody()), m.GetDeliveryAttempt(); n < attempt || text == poison || text == bumpy && n < 2 {
				return rmq.FAILURE
			}
			accepted <- string(m.GetBody())
			return rmq.SUCCESS
		}}))
	s.must(err)
	s.must(c.Start())
	return accepted
}

// push is listen with a function that checks the order of the bodies.
func (s *scenario) push(attempt int32) (expect func(want ...string)) {
	accepted := s.listen(attempt)
	return func(want ...string) {
		for _, text := range want {
			select {
			case got := <-accepted:
				if got != text {
					s.Fatalf("got %q, want %q", got, text)
				}
			case <-time.After(waitLimit):
				s.Fatalf("%q did not arrive", text)
			}
		}
	}
}

// TestDenied sends to a topic that the user may not write, and with a wrong password.
func TestDenied(t *testing.T) {
	t.Parallel()
	f := func(password, want string) {
		t.Helper()
		p, err := rmq.NewProducer(&rmq.Config{Endpoint: os.Getenv("ENDPOINT"),
			Credentials: &credentials.SessionCredentials{AccessKey: os.Getenv("ACCESS_KEY"), AccessSecret: password}},
			rmq.WithTopics(os.Getenv("PREFIX")+"_denied"))
		if err == nil {
			err = p.Start()
		}
		if err == nil {
			_, err = p.Send(t.Context(), &rmq.Message{Topic: os.Getenv("PREFIX") + "_forbidden", Body: []byte("m")})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	f(os.Getenv("SECRET_KEY"), "UNAUTHORIZED, MESSAGE: User:application has no permission")
	f("wrong", "UNAUTHORIZED")
}

func TestFilter(t *testing.T) {
	s := begin(t, "filter")
	s.sendTagged("a", "b", "c")
	s.expect("a || c", "a", "c")
}

func TestDelay(t *testing.T) {
	s := begin(t, "delay")
	due := time.Now().Add(4 * time.Second)
	s.send("later", func(m *rmq.Message) { m.SetDelayTimestamp(due) })
	if s.expect("*", "later"); time.Until(due) > 1500*time.Millisecond { // the timer's precision is a second
		t.Fatalf("%v too early", time.Until(due))
	}
}

func TestTransactions(t *testing.T) {
	s := begin(t, "transaction")
	open := func(text string) rmq.Transaction {
		tx := s.producer.BeginTransaction()
		_, err := s.producer.SendWithTransaction(t.Context(), s.message(text), tx)
		s.must(err)
		return tx
	}
	s.must(open("rolled back").RollBack())
	s.must(open("committed").Commit())
	open("orphan")
	s.expect("*", "committed", "orphan")
}

func TestFIFO(t *testing.T) {
	s, order := begin(t, "fifo"), []string{"1", bumpy, "3", "4", "5"}
	for _, text := range order {
		s.send(text, func(m *rmq.Message) { m.SetMessageGroup("one") })
	}
	s.push(1)(order...)
}

func TestRetry(t *testing.T) {
	s := begin(t, "push")
	s.send("again", func(*rmq.Message) {})
	s.push(2)("again")
}
