package console

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSearch(t *testing.T) {
	rlog.SetLogLevel("fatal")
	c, file := newSite(t, os.Getenv("NAMESRV")), t.TempDir()+"/sales.jsonl"
	if c.Namesrv == "" {
		c = standalone(t)
	}
	c.separateConsole("--timeout", "1m")
	c.Admin("topic create -q 2 sales")
	c.Admin("topic create -q 2 copies")
	lines := []byte(`{"body":"/wBoaQ==","encoding":"base64"}` + "\n")
	for i := range 120 {
		lines = fmt.Appendf(lines, `{"queue":%d,"tag":"paid","compressed":%t,"body":"{\"order\":\"SO-%d\",\"total\":%d}"}`+"\n",
			i%2, i%3 == 2, 4700+i, i)
	}
	require.NoError(t, os.WriteFile(file, lines, 0o600))
	c.Admin("message import sales " + file)
	eventually(t, func(t *assert.CollectT) {
		require.NoError(t, skylark("mqadmin", "topicRoute", "-n", c.Namesrv, "-t", "sales").Run())
	})
	b := browse(t, c.url)
	delivered := fromAnOrderNumberToAResend(c, b)
	pageStopAndFollow(c, b)
	exportAndSendAgain(c, b)

	for _, flags := range []string{"--delay 10m", "-p DELAY=18"} {
		id := strings.Fields(c.Admin("message send sales later " + flags))[1]
		c.AwaitAdmin("message get "+id, "due:")
		b.open("message?id=" + id)
		b.see("A delayed message for sales, due at 2", "Topic sales State delayed", "invoices waiting")
	}
	b.picture("search-delayed")
	b.open("messages?contains=later")
	b.see("Delayed messages that still wait .* Timers")
	b.picture("search-nothing")

	b.open("messages?topic=sales")
	require.Equal(t, "true", b.eval(`const id = root.querySelector('td code.id'), end = new Range();
		id.firstChild.textContent = 'F'.repeat(44) + '0123456789AB';
		end.setStart(id.firstChild.firstChild, 44);
		end.setEnd(id.firstChild.firstChild, 56);
		const [box, text] = [id, end].map(e => e.getBoundingClientRect());
		return text.left > box.left && text.right < box.right + 1 && box.right < id.closest('td').getBoundingClientRect().right`),
		"the end of a long id is visible")
	b.picture("search-list")
	// This comes last, because the client may take half a minute to find its retry topic.
	eventually(t, func(t *assert.CollectT) { require.True(t, delivered.Load()) })
}

func TestAnExportOutlastsItsMaster(t *testing.T) {
	const total = 2500 // several pages
	c, file := standalone(t), t.TempDir()+"/sales.jsonl"
	master := c.addBroker("brokerName=broker-b")
	c.Admin("topic create -q 2 sales -b broker-b")
	var lines []byte
	for i := range total {
		lines = fmt.Appendf(lines, `{"queue":%d,"body":"SO-%d"}`+"\n", i%2, i)
	}
	require.NoError(t, os.WriteFile(file, lines, 0o600))
	c.Admin("message import sales " + file)
	c.addBroker("brokerName=broker-b", "brokerId=1", "brokerRole=SLAVE")
	c.AwaitAdmin("cluster list", "broker-b +1 ")
	slave := regexp.MustCompile(`broker-b +1 +(\S+)`).FindStringSubmatch(c.Admin("cluster list"))[1]
	c.AwaitAdmin("topic get sales -b "+slave, fmt.Sprint("messages: +", total))

	export := skylark("admin", "-n", c.Namesrv, "--timeout", "1m", "message", "list", "sales", "--export")
	out, err := export.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, export.Start())
	n := 0
	for read := bufio.NewScanner(out); read.Scan(); n++ {
		if n == 0 { // the export waits in its first page, which is larger than the pipe
			require.NoError(t, master.Kill())
		}
		require.Contains(t, read.Text(), fmt.Sprintf(`"SO-%d"`, n))
	}
	require.NoError(t, export.Wait())
	require.Equal(t, total, n)
}

func fromAnOrderNumberToAResend(c *site, b *browser) *atomic.Bool {
	var repaired, delivered atomic.Bool
	c.consume("invoices", "sales", "paid", func(m *primitive.MessageExt) consumer.ConsumeResult {
		if strings.Contains(string(m.Body), "SO-4711") {
			if !repaired.Load() {
				return reject(m)
			}
			delivered.Store(true)
		}
		return accept(m)
	}, consumer.WithMaxReconsumeTimes(0))
	c.AwaitAdmin("dlq list invoices", "SO-4711")
	repaired.Store(true)

	b.click("Messages")
	b.enter("contains", "SO-4711")
	b.click("Search")
	b.see("2 found in", "dead invoices .*SO-4711.* sales .*SO-4711")
	b.picture("search-found")
	b.eval(`root.querySelector('tbody tr:last-child a').click()`)
	b.see(`"order": "SO-4711"`, "The group invoices failed to consume this message")
	b.see("Story .* Sent .* Dead letter invoices", `given up at [\d-]+ [\d:]+ `)
	b.picture("search-message")
	b.click("Resend to invoices")
	b.click("Confirm")
	c.AwaitAdmin("message track "+b.eval(`return root.querySelector('dd code').innerText`), "invoices +retried")
	b.click("Refresh")
	b.see(`Story .* Sent .* Dead letter invoices [-\d :.]+ Resent invoices`)
	b.picture("search-resent")

	b.open("dead?group=invoices&contains=SO-4712")
	b.see("No message matches")
	b.enter("contains", "SO-4711")
	b.click("Search")
	b.see("1 found in 1 of 1", "sales resent singly")
	b.picture("search-dead")
	return &delivered
}

func pageStopAndFollow(c *site, b *browser) {
	b.open("messages?topic=sales")
	b.enter("where", "total > > 1")
	b.click("Search")
	b.see(`position 9 \(total > ▸> 1\)`)
	b.enter("where", "JSON_VALUE(BODY, '$.total') >= 10")
	b.click("Search")
	b.see("SO-4819.*SO-4770.* 1–50")
	b.eval(`for (const text of ['Next', 'Stop']) [...root.querySelectorAll('button')].find(e => e.innerText === text).click()`)
	b.see("The search has stopped")
	b.click("Search on")
	b.see("SO-4769.*SO-4720.* 51–100")
	b.click("Next")
	b.see("110 found in 121 of 121", "101–110")
	b.click("Previous")
	b.see("SO-4769.* 51–100")

	b.click("Live tail")
	b.see("Waiting for new messages")
	c.Admin(`message send sales {"total":1} -q 0`)
	c.Admin(`message send sales {"total":500} -q 0`)
	b.see(`"total":500`)
	require.Equal(c, "1", b.eval(`return root.querySelectorAll('tbody tr').length`))
}

func exportAndSendAgain(c *site, b *browser) {
	largest := skylark("admin", "-n", c.Namesrv, "--timeout", "1m", "message", "send", "sales", "-")
	largest.Stdin = strings.NewReader(strings.Repeat(`"`, 4<<20))
	require.NoError(c, largest.Run())
	c.AwaitAdmin("topic get sales", "messages: +124")
	b.open("messages?topic=sales")
	b.see("Messages: 124")
	b.eval(`URL.createObjectURL = blob => { window.saved = blob; return '#' };
		HTMLAnchorElement.prototype.click = function () { if (!this.download) HTMLElement.prototype.click.call(this) }`)
	b.click("Export")
	b.eval(`return saved.size`)
	b.click("Send a file")
	b.enter("topic", "copies")
	b.eval(`const picked = new DataTransfer();
		picked.items.add(new File([saved], 'sales.jsonl'));
		root.querySelector('[name=file]').files = picked.files`)
	b.click("Preview")
	b.see("Messages to send to copies: 124")
	b.picture("search-import")
	b.click("Confirm")
	c.AwaitAdmin("message list copies --limit 1 -o json", `"size": 4194304`)
	b.open("messages?topic=copies&contains=hi")
	b.eval(`root.querySelector('tbody tr:only-child a').click()`)
	b.see(`00000000 ff 00 68 69 \.\.hi`)
	b.picture("search-hex")
}
