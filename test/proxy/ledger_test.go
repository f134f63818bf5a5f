//go:build interop

package proxy

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/grpcclient"
)

const (
	producers = 8
	consumers = 3
	// stageMessages is how many messages of each topic are sent and received between two faults.
	stageMessages = 2000
)

type entry struct{ producer, sequence int }

// ledger records the load on one topic. Each producer is a message group, and repeats a message until it is acknowledged.
type ledger struct {
	*site
	topic string

	mu                  sync.Mutex
	acknowledged        []entry
	received            map[entry]bool
	repeats, outOfOrder int
	lastID              string
}

func TestKillAProxyAndThenTheMaster(t *testing.T) {
	c := newSite(t)
	var sending, receiving sync.WaitGroup
	c.Cleanup(sending.Wait)
	c.Cleanup(receiving.Wait)
	ctx, stopSending := context.WithCancel(t.Context())
	defer stopSending()
	var ledgers []*ledger
	for _, topic := range []string{"NORMAL", "FIFO"} {
		c.create(topic)
		ledgers = append(ledgers, &ledger{site: c, topic: topic, received: map[entry]bool{}})
	}
	for _, l := range ledgers {
		for i := range producers {
			clients := l.connect("")
			sending.Go(func() { l.produce(ctx, clients, i) })
		}
		for range consumers {
			clients := l.connect(l.topic)
			receiving.Go(func() { l.consume(t.Context(), clients) })
		}
	}
	progress := func(stage string) {
		start := time.Now()
		for _, l := range ledgers {
			sent, received, _ := l.count()
			require.Eventually(t, func() bool {
				sentNow, receivedNow, _ := l.count()
				return min(sentNow-sent, receivedNow-received) >= stageMessages
			}, waitLimit, tick, "%s: %s", stage, l.topic)
		}
		t.Logf("%s: %v", stage, time.Since(start))
	}
	probe := ledgers[0].connect("")[1]
	progress("healthy")
	require.NoError(t, c.processes[c.proxies[0]].Kill())
	progress("without a proxy")
	require.NoError(t, c.processes[c.master()].Kill())
	between := probe.NewMessage([]byte("0 0"))
	_, _ = probe.Send(ctx, between) // it is traced whether it fails or not
	progress("without the master")
	stopSending()
	sending.Wait()
	for _, l := range ledgers {
		assert.Eventually(t, func() bool { _, _, missing := l.count(); return missing == 0 }, waitLimit, tick)
		sent, _, missing := l.count()
		l.mu.Lock()
		t.Logf("%s: %d acknowledged, %d missing, %d repeated", l.topic, sent, missing, l.repeats)
		assert.Zero(t, l.outOfOrder, "messages that came before their predecessors")
		l.mu.Unlock()
		l.awaitStory()
	}
	c.AwaitAdmin("message list RMQ_SYS_TRACE_TOPIC -o json -k "+between.SystemProperties.MessageId, `"offsetId"`)
}

// awaitStory waits for the trace of the last message that was sent.
func (l *ledger) awaitStory() {
	l.mu.Lock()
	id := l.lastID
	l.mu.Unlock()
	l.AwaitAdmin("message track -t "+l.topic+" "+id, `(?s) sent [^\n]* trace.* delivered +`+l.topic+` .* consumed +`+l.topic)
}

// connect returns a client of each proxy.
func (l *ledger) connect(group string) (clients []*grpcclient.Client) {
	for _, addr := range l.proxies {
		c, err := grpcclient.New(grpcclient.Options{Addr: addr, Topic: l.topic, Group: group, Timeout: 10 * time.Second})
		require.NoError(l, err)
		l.Cleanup(c.Close)
		_, err = c.Announce(l.Context())
		require.NoError(l, err)
		clients = append(clients, c)
	}
	return clients
}

// retries limits how often all clients together try again.
var retries = time.Tick(time.Millisecond)

// tryEach calls f with each client, beginning with the one at first, until it succeeds. It pauses if none does.
func tryEach(clients []*grpcclient.Client, first int, f func(*grpcclient.Client) error) bool {
	for i := range clients {
		if f(clients[(first+i)%len(clients)]) == nil {
			return true
		}
	}
	<-retries
	return false
}

func (l *ledger) produce(ctx context.Context, clients []*grpcclient.Client, id int) {
	for sequence := 0; ctx.Err() == nil; {
		m := clients[0].NewMessage(fmt.Append(nil, id, sequence))
		if l.topic == "FIFO" {
			m.SystemProperties.MessageType, m.SystemProperties.MessageGroup = pb.MessageType_FIFO, new(fmt.Sprint(id))
		}
		if tryEach(clients, sequence, func(c *grpcclient.Client) error { _, err := c.Send(ctx, m); return err }) {
			l.mu.Lock()
			l.acknowledged = append(l.acknowledged, entry{id, sequence})
			l.lastID = m.SystemProperties.MessageId
			l.mu.Unlock()
			sequence++
		}
	}
}

// consume acknowledges through the other proxy while both run. It drops every 16th batch, as a consumer that crashes would.
func (l *ledger) consume(ctx context.Context, clients []*grpcclient.Client) {
	for round := 1; ctx.Err() == nil; round++ {
		var got []*pb.Message
		tryEach(clients, round, func(c *grpcclient.Client) (err error) {
			got, err = c.Receive(ctx, brokerName, 32, time.Second)
			return err
		})
		if round%16 == 0 {
			continue
		}
		var acks sync.WaitGroup
		for _, m := range got {
			l.record(m)
			acks.Go(func() { tryEach(clients, round+1, func(c *grpcclient.Client) error { return c.Ack(ctx, m) }) })
		}
		acks.Wait()
	}
}

func (l *ledger) record(m *pb.Message) {
	var e entry
	_, err := fmt.Sscan(string(m.Body), &e.producer, &e.sequence)
	assert.NoError(l, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.received[e] {
		l.repeats++
	}
	if l.topic == "FIFO" && e.sequence > 0 && !l.received[entry{e.producer, e.sequence - 1}] {
		l.outOfOrder++
	}
	l.received[e] = true
}

func (l *ledger) count() (acknowledged, received, missing int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.acknowledged {
		if !l.received[e] {
			missing++
		}
	}
	return len(l.acknowledged), len(l.received), missing
}
