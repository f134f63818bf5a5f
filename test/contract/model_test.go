package contract

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

const (
	// invisibleTime outlasts a run, so a message comes again only after the consumer has given it back.
	invisibleTime = 30 * time.Minute
	pollTime      = 150 * time.Millisecond
	maxBodyBytes  = 4 << 20
)

// consumer is one protocol.
type consumer interface {
	// connect is called after each start of the servers.
	connect()
	send([]*message)
	receive(broker, attemptID string, most int) []delivery
}

// delivery is a received message. One of its functions must be called.
type delivery struct {
	body    []byte
	queue   string // within which an ordered group keeps the order
	attempt int
	ack     func()
	// fail reports whether the message stays in its queue.
	fail func() (stays bool)
	// skip gives a message of an ordered queue back unprocessed, after an earlier one has failed.
	skip func()
}

type message struct {
	id, key, size int
	// fails is how many attempts the consumer fails, and failed how many it has.
	fails, failed int
	// skipped is how often it was given back because an earlier message had failed.
	skipped     int
	held, acked bool
	unwanted    bool // by the filter of its time
}

func (m *message) tag() string { return fmt.Sprint("unwanted-", m.unwanted) }

func (m *message) name() string  { return fmt.Sprint("m", m.id) }
func (m *message) priority() int { return m.key % queues }
func (m *message) dead() bool    { return m.failed > maxRetries }
func (m *message) open() bool    { return !m.acked && !m.dead() && !m.unwanted }

func (m *message) body() []byte {
	head := fmt.Appendf(nil, "%d ", m.id)
	return append(head, bytes.Repeat([]byte{byte('a' + m.id%26)}, max(m.size-len(head), 0))...)
}

// cell is the model of one protocol on one kind of topic.
type cell struct {
	t            *testing.T
	sys          *system
	rand         *rand.Rand
	kind         kind
	pulls        bool
	topic, group string
	consumer     consumer
	newConsumer  func(*cell) consumer
	cut          int // the index of the change that a restart interrupts
	listeners    []*listener

	messages []*message
	held     [][]delivery // responses that are not worked on yet
	receives int

	filter        string
	byKey         bool
	hasPopped     bool // before it began to pull
	startsAtEnd   bool // where the group has no offset
	registered    bool // its pulls rely on the filter in its heartbeat
	removedQueues int
	recreated     bool
	mayBeMoved    bool // a pull may be told to go on at another offset
}

func (c *cell) do(broker string, code int, header, content any) *codec.Command {
	c.t.Helper()
	return c.sys.do(c.t, broker, code, header, content)
}

// retryDelay is the invisible time with which a consumer gives a failed message back. It comes again when that has run out.
func (c *cell) retryDelay() time.Duration {
	return time.Duration(c.rand.IntN(2)) * 200 * time.Millisecond
}

// sometimesAgain repeats a request as a client does whose response was lost. It may be refused, but must change nothing.
func (c *cell) sometimesAgain(request func() error) {
	c.t.Helper()
	if require.NoError(c.t, request()); c.rand.IntN(4) == 0 {
		_ = request()
	}
}

// send adds a message of each size, and returns when the broker shows them all.
func (c *cell) send(sizes []int, key func(i int) int) {
	first := len(c.messages)
	for i, size := range sizes {
		fails := []int{0, 0, 0, 0, 0, 1, maxRetries, maxRetries + 1}[c.rand.IntN(8)]
		if size > 1<<20 {
			fails = min(fails, 1) // each retry is another copy
		}
		c.messages = append(c.messages, &message{id: len(c.messages), key: key(i), size: size, fails: fails})
	}
	c.consumer.send(c.messages[first:])
}

func (c *cell) sendSome() {
	sizes := make([]int, 4+c.rand.IntN(20))
	for i := range sizes {
		sizes[i] = 8 << c.rand.IntN(12)
	}
	c.send(sizes, func(int) int { return c.rand.IntN(keys) })
}

func (c *cell) messageOf(data []byte) *message {
	text, _, _ := bytes.Cut(data, []byte(" "))
	id, err := strconv.Atoi(string(text))
	require.True(c.t, err == nil && id < len(c.messages) && bytes.Equal(data, c.messages[id].body()),
		"%.40q of %d bytes was never sent", data, len(data))
	return c.messages[id]
}

func (c *cell) ids(list []delivery) (ids []int) {
	for _, d := range list {
		ids = append(ids, c.messageOf(d.body).id)
	}
	return ids
}

// receive makes one request, which it may repeat as a client does whose response was lost, and checks the response.
func (c *cell) receive(most int) []delivery {
	c.receives++
	broker, attemptID := c.brokers()[c.receives%len(c.brokers())], fmt.Sprint("attempt-", c.receives)
	got := c.consumer.receive(broker, attemptID, most)
	if c.kind.ordered && !c.pulls && len(got) > 0 && c.rand.IntN(4) == 0 {
		again := c.consumer.receive(broker, attemptID, most)
		if c.kind.name == "keyed" { // its queues may come in another order
			byQueue := func(a, b delivery) int { return cmp.Compare(a.queue, b.queue) }
			slices.SortStableFunc(got, byQueue)
			slices.SortStableFunc(again, byQueue)
		}
		require.Equal(c.t, c.ids(got), c.ids(again), "the response to a repeated request")
		got = again
	}
	require.True(c.t, c.pulls || len(got) <= most, "%d messages for a request of %d", len(got), most)
	seen := map[*message]bool{}
	for _, d := range got {
		m := c.messageOf(d.body)
		require.True(c.t, m.open() && !m.held, "it comes again: %+v", *m)
		require.Equal(c.t, max(m.failed, min(m.failed+m.skipped, maxRetries-1))+1, d.attempt, "the attempt of %+v", *m)
		for _, earlier := range c.messages[:m.id] {
			require.False(c.t, c.kind.ordered && earlier.key == m.key && earlier.open() && !seen[earlier],
				"%+v in queue %s overtakes %+v", *m, d.queue, *earlier)
		}
		m.held, seen[m] = true, true
	}
	return got
}

// work processes a response. After a failure in an ordered queue it leaves the rest of that key, and finishes those messages
// of other keys that need no retry.
func (c *cell) work(list []delivery) {
	stoppedQueues, stoppedKeys := map[string]bool{}, map[int]bool{}
	for _, d := range list {
		m := c.messageOf(d.body)
		switch m.held = false; {
		case stoppedKeys[m.key], stoppedQueues[d.queue] && (m.failed < m.fails || c.pulls || c.rand.IntN(3) == 0):
			if stoppedKeys[m.key] = true; !c.pulls {
				m.skipped++
			}
			d.skip()
		case m.failed < m.fails:
			m.failed++
			if d.fail() && c.kind.ordered {
				stoppedQueues[d.queue], stoppedKeys[m.key] = !c.byKey || c.pulls, true
			}
		default:
			m.acked = true
			d.ack()
		}
	}
}

func (c *cell) open() (list []message) {
	for _, m := range c.messages {
		if m.open() {
			list = append(list, *m)
		}
	}
	return list
}

// drain consumes until each message is acknowledged or a dead letter.
func (c *cell) drain() {
	for _, list := range c.held {
		c.work(list)
	}
	c.held = nil
	for progress := time.Now(); len(c.open()) > 0 || len(c.deadLetters()) < len(c.wantedDead()); {
		got := c.receive([]int{1, 3, 8, 32}[c.rand.IntN(4)])
		if c.work(got); len(got) > 0 {
			progress = time.Now()
		}
		require.Less(c.t, time.Since(progress), waitLimit, "undelivered: %+v; dead letters: %v of %v", c.open(), c.deadLetters(),
			c.wantedDead())
	}
	require.Empty(c.t, c.receive(32))
	require.Equal(c.t, c.wantedDead(), c.deadLetters(), "the dead letters")
	c.awaitLag()
}

func (c *cell) wantedDead() (ids []int) {
	for _, m := range c.messages {
		if m.dead() {
			ids = append(ids, m.id)
		}
	}
	return ids
}

func (c *cell) deadLetters() (ids []int) {
	for _, broker := range c.brokers() {
		for at, more := codec.QueueOffset(0), true; more; {
			res, err := c.sys.client.Pull(c.t.Context(), c.sys.addr(broker), client.PullRequest{Group: codec.ToolsConsumerGroup,
				Topic: codec.DLQTopic(c.group), QueueOffset: at})
			if client.IsResponse(err, codec.RespTopicNotExist) {
				break
			}
			require.NoError(c.t, err)
			require.NoError(c.t, client.EachRecord(res.Body, func(rec *codec.Record) error {
				ids = append(ids, c.messageOf(rec.Body).id)
				return nil
			}))
			at, more = res.NextBeginOffset, res.Code == codec.RespSuccess
		}
	}
	slices.Sort(ids)
	return ids
}

func (c *cell) lag() int { return c.sum(func(q insight.Queue) int64 { return q.Lag }) }

// invisible counts the messages that an unordered group has popped and that are not settled.
func (c *cell) invisible() int {
	return c.sum(func(q insight.Queue) int64 { return q.Lag - int64(q.End-q.Committed) })
}

func (c *cell) sum(of func(insight.Queue) int64) (n int) {
	for _, broker := range c.brokers() {
		for _, q := range c.progress(broker) {
			n += int(of(q))
		}
	}
	return n
}

func (c *cell) progress(broker string) []insight.Queue {
	var g insight.Group
	require.NoError(c.t, body.Decode(c.do(broker, codec.ReqInspectGroup, &insight.GroupHeader{Group: c.group}, nil).Body, &g))
	return g.Queues
}

// awaitLag waits because new messages and retries take a moment to reach their queues.
func (c *cell) awaitLag() { await(c.t, "the lag", len(c.open()), c.lag) }

// leaveBacklog leaves messages waiting, in retry and in flight.
func (c *cell) leaveBacklog() {
	c.sendSome()
	c.awaitLag()
	got := c.receive(32)
	if c.kind.name == "priority" && !c.pulls {
		require.True(c.t, slices.IsSortedFunc(got, func(a, b delivery) int {
			return c.messageOf(b.body).priority() - c.messageOf(a.body).priority()
		}), "not in the order of priority: %v", c.ids(got))
	}
	for _, d := range got {
		if m := c.messageOf(d.body); m.fails == 0 && c.rand.IntN(3) == 0 {
			m.fails = 1
		}
	}
	c.work(got)
	c.sendSome()
	c.awaitLag()
	for range len(c.brokers()) {
		c.held = append(c.held, c.receive(4))
	}
	if !c.pulls && !c.kind.ordered { // a message on its way to the retry queue counts in both places for a moment
		await(c.t, "the number of invisible messages", len(slices.Concat(c.held...)), c.invisible)
	}
	c.awaitLag()
}
