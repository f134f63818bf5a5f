package console

import (
	"os"
	"regexp"
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestStoryAndClients uses the Go client's trace, on a topic of its own.
func TestStoryAndClients(t *testing.T) {
	rlog.SetLogLevel("fatal")
	c := newSite(t, os.Getenv("NAMESRV"))
	if c.Namesrv == "" {
		c = standalone(t, "messageDelayLevel=1s 1s 1s 1h")
	}
	c.separateConsole("--timeout", "1m")
	for _, topic := range []string{"parcels", "traces", "%RETRY%customs"} {
		c.Admin("topic create -q 1 " + topic)
		eventually(t, func(t *assert.CollectT) {
			require.NoError(t, skylark("mqadmin", "topicRoute", "-n", c.Namesrv, "-t", topic).Run())
		})
	}
	trace := &primitive.TraceConfig{TraceTopic: "traces", Access: primitive.Local, NamesrvAddrs: []string{c.Namesrv}}
	p, err := rocketmq.NewProducer(producer.WithNameServer([]string{c.Namesrv}), producer.WithGroupName("depot"),
		producer.WithInstanceName("depot"), producer.WithSendMsgTimeout(waitLimit), producer.WithTrace(trace))
	require.NoError(t, err)
	require.NoError(t, p.Start())
	t.Cleanup(func() { _ = p.Shutdown() })
	send := func(property, value string) string {
		m := primitive.NewMessage("parcels", []byte(`{"parcel":17}`)).WithTag("new")
		m.WithProperty(property, value)
		m.WithProperty("PGROUP", "nobody")
		sent, err := p.SendSync(t.Context(), m)
		require.NoError(t, err)
		return sent.MsgID
	}
	id := send("DELAY", "1")
	c.consume("courier", "parcels", "new", accept, consumer.WithTrace(trace))
	c.consume("customs", "parcels", "new", reject, consumer.WithTrace(trace), consumer.WithMaxReconsumeTimes(1))
	b := browse(t, c.url)
	c.AwaitAdmin("message track "+id, `(?s)courier +consumed.* sent .* due .* failed +customs +1 .* retried +customs +2 .* dead +customs`)
	c.AwaitAdmin("message track --trace-topic traces "+id, `(?s) sent [^\n]* trace.* due .* delivered +customs +1 .* failed +customs +1 `+
		`.* retried .* delivered +customs +2 .* failed +customs +2 .* dead +customs`)
	c.AwaitAdmin("message track --trace-topic traces "+id, `consumed +courier +1 `)
	c.AwaitAdmin("message track --trace-topic tracez "+id, `"tracez" does not exist`)
	for _, waits := range [][3]string{{"TIMER_DELAY_SEC", "600", " due .*not due yet"}, {"DELAY", "18", " due .*not due yet"},
		{"TRAN_MSG", "true", ""}} {
		c.AwaitAdmin("message track "+send(waits[0], waits[1]), `(?s)courier +waiting.*customs +waiting.* sent .*`+waits[2])
	}

	b.open("message?id=" + id)
	b.see("Story .* Sent .* Delay ends .* Dead letter customs There is no trace")
	b.eval(`root.querySelector('[name=traceTopic]').closest('details').open = true`)
	b.enter("traceTopic", "traces")
	b.click("Read the trace")
	b.see("Delivered to a client customs attempt 2", "Consumption succeeded courier")
	b.picture("story")

	c.Admin("dlq resend customs -y")
	c.AwaitAdmin("message track "+id, `dead +customs.*\n.* resent +customs.*\n.* retried +customs.*\n.* dead +customs`)

	member := regexp.MustCompile(`\S*@courier-new`).FindString(c.Admin("client list")) // no IP on a loopback-only host
	c.AwaitAdmin("client get --threads courier "+member, `(?s)library: +\S+.*parcels +new.*\nthreads:\ngoroutine \d+`)
	c.AwaitAdmin("client get courier gone", `has no connected client "gone"`)
	b.open("clients")
	b.click(member)
	b.see("Language GO Library version", "parcels new")
	b.click("Thread dump")
	b.see(`goroutine \d+`)
	b.picture("client")
	checkNarrowNames(b)
	c.AwaitAdmin("client list", "producer +depot")
	b.open("clients?search=depot")
	b.eval(`root.querySelector('td a').click()`)
	b.see("Producers give no running information")
	checkSettings(c, b)
	checkPending(b)
}

func checkNarrowNames(b *browser) {
	require.NoError(b.t, chromedp.Do(b.ctx, chromedp.EmulateViewport(390, 800)))
	assert.Empty(b.t, b.eval(`return [...root.querySelectorAll('dt')].filter(e => e.innerText.startsWith('PROP_') &&
		e.offsetHeight > 30).map(e => e.innerText)`), "names that take two lines")
	require.NoError(b.t, chromedp.Do(b.ctx, chromedp.EmulateViewport(1360, 800)))
}

// checkPending expects a timer and a transaction, which Java's brokers cannot list.
func checkPending(b *browser) {
	for _, page := range []string{"timers", "transactions"} {
		b.open(page)
		b.see("parcels|cannot list its " + page)
		assert.NotRegexp(b.t, "No delayed message|No transaction", b.eval(`return root.innerText`))
	}
}

// checkSettings asks for no more than Java's brokers tell.
func checkSettings(c *site, b *browser) {
	require.NotRegexp(c, "transferMsgByHeap|batchDelete|haMaxTime|enableLmqQuota|bitMapLength",
		c.Admin("config list --changed"))
	c.AwaitAdmin("config set fileReservedTime 3d", "want a whole number")
	c.AwaitAdmin("config set autoCreateTopicEnable maybe", "want true or false")
	c.Admin("config set fileReservedTime 96")
	c.AwaitAdmin("config list -s retention", "fileReservedTime +96 +changed +h +72 ")
	b.open("settings?search=retention")
	b.see("fileReservedTime changed Sets the retention time.* 96 h 72 h")
	b.enter("search", "Sets the retention time")
	b.click("Edit")
	b.enter("value", "120")
	b.click("Save")
	b.see("fileReservedTime changed .* 120 h 72 h")
	broker := regexp.MustCompile(`(\S+:\d+) +120 +changed`).FindStringSubmatch(c.Admin("config get fileReservedTime"))
	require.NotNil(c, broker)
	out, _ := skylark("admin", "topic", "list", "--timeout", "1m", "-n", broker[1]).CombinedOutput()
	require.Contains(c, string(out), "is no name server; -n takes")
}
