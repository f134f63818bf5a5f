package console

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type handler func(*primitive.MessageExt) consumer.ConsumeResult

func accept(*primitive.MessageExt) consumer.ConsumeResult { return consumer.ConsumeSuccess }
func reject(*primitive.MessageExt) consumer.ConsumeResult { return consumer.ConsumeRetryLater }

// consume starts a member. Its instance name, and so its client id, ends in the tag.
func (c *site) consume(group, topic, tag string, handle handler, options ...consumer.Option) {
	member, err := rocketmq.NewPushConsumer(append([]consumer.Option{consumer.WithNameServer([]string{c.Namesrv}),
		consumer.WithGroupName(group), consumer.WithInstance(group + "-" + tag),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)}, options...)...)
	require.NoError(c, err)
	require.NoError(c, member.Subscribe(topic, consumer.MessageSelector{Type: consumer.TAG, Expression: tag},
		func(_ context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return handle(batch[0]), nil
		}))
	require.NoError(c, member.Start())
	c.Cleanup(func() { _ = member.Shutdown() })
}

// produce sends one message to a topic and returns its id. It then sends 50 a second to another until the test ends.
func (c *site) produce(once, steadily string) (id string) {
	p, err := rocketmq.NewProducer(producer.WithNameServer([]string{c.Namesrv}), producer.WithGroupName("shop"),
		producer.WithSendMsgTimeout(waitLimit))
	require.NoError(c, err)
	require.NoError(c, p.Start())
	send := func(topic string) (*primitive.SendResult, error) {
		return p.SendSync(context.Background(), primitive.NewMessage(topic, []byte(`{"order":17}`)).WithTag("paid"))
	}
	first, err := send(once)
	require.NoError(c, err)
	go func() {
		defer p.Shutdown()
		for tick := time.Tick(20 * time.Millisecond); c.Context().Err() == nil; <-tick {
			_, _ = send(steadily) // the diagnoses fail without them
		}
	}()
	return first.MsgID
}

func firstQueueOnly(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
	return all[:1]
}

func TestDiagnosis(t *testing.T) {
	rlog.SetLogLevel("fatal")
	c := newSite(t, os.Getenv("NAMESRV"))
	if c.Namesrv == "" {
		c = standalone(t)
	}
	c.separateConsole("--timeout", "1m")
	c.Admin("group create archive")
	for _, topic := range []string{"orders", "refunds"} {
		c.Admin("topic create -q 2 " + topic)
		c.Admin("group reset archive --to earliest -y " + topic)
		eventually(t, func(t *assert.CollectT) {
			require.NoError(t, skylark("mqadmin", "topicRoute", "-n", c.Namesrv, "-t", topic).Run())
		})
	}
	id, pace := c.produce("refunds", "orders"), time.Tick(100*time.Millisecond)
	var repaired, resent atomic.Bool

	c.consume("billing", "orders", "paid", accept)
	c.consume("mailer", "orders", "paid", accept)
	c.consume("mailer", "orders", "sent", accept)
	c.consume("search", "orders", "paid", accept, consumer.WithStrategy(firstQueueOnly))
	c.consume("fraud", "orders", "paid", reject)
	c.consume("reports", "orders", "paid", func(m *primitive.MessageExt) consumer.ConsumeResult {
		<-pace
		return accept(m)
	}, consumer.WithConsumeGoroutineNums(1))
	c.consume("ledger", "refunds", "paid", func(*primitive.MessageExt) consumer.ConsumeResult {
		return consumer.SuspendCurrentQueueAMoment
	}, consumer.WithConsumerOrder(true), consumer.WithMaxReconsumeTimes(1<<30))
	c.consume("notify", "refunds", "paid", accept)
	c.consume("shipping", "refunds", "sent", accept)
	c.consume("stock", "refunds", "paid", reject)
	c.consume("tax", "refunds", "paid", func(m *primitive.MessageExt) consumer.ConsumeResult {
		if !repaired.Load() {
			return reject(m)
		}
		resent.Store(m.Topic == "refunds")
		return accept(m)
	}, consumer.WithMaxReconsumeTimes(0))

	b := browse(t, c.url)
	for group, cause := range map[string]string{"archive": "no-consumer", "billing": "healthy",
		"mailer": "unequal-subscriptions",
		"search": "unowned-queue", "ledger": "stuck-ordered-message", "fraud": "retry-storm", "reports": "slow-consumers"} {
		c.AwaitAdmin("group diagnose --window 1s "+group, "cause: +"+cause)
	}
	states := `(?s)archive +waiting.*ledger +in-flight.*notify +consumed.*shipping +filtered-out.*stock +retried.*tax +dead`
	c.AwaitAdmin("message track "+id, states)
	b.picture("cluster")
	b.open("message?id=" + id)
	b.see(states)
	b.picture("message")
	b.open("group?group=ledger")
	b.see("An ordered message blocks its queue", `refunds \S+ \d 0 1 .*@ledger-paid ordered`)
	b.picture("group")
	if c.process != nil {
		b.click("Skip this message")
		b.see("and 1 skipped")
		b.click("Confirm")
		b.see("The group keeps up")
	} else {
		require.NotContains(t, b.eval(`return root.innerText`), "Skip this message", "Java's broker gives no evidence")
	}
	checkActivity(b)
	b.click("Clients")
	b.see("consumer billing", "producer shop")

	repaired.Store(true)
	b.open("dead")
	b.see("tax 1 online")
	b.open("dead?group=tax")
	b.enter("pick", "")
	b.picture("dead")
	b.click("Resend selected")
	b.see("resend " + id)
	b.click("Cancel")
	b.click("Resend all new")
	b.click("Confirm")
	b.see("refunds resent")
	eventually(t, func(t *assert.CollectT) { require.True(t, resent.Load()) })
}
