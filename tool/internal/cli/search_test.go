package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/ops"
	"skylark/skylarktest"
)

func (s *shell) put(topic string, queue int, data []byte, compression int32) {
	h := &codec.SendMessageHeader{Topic: []byte(topic), QueueID: int32(queue), Flag: 7}
	if compression != 0 {
		var err error
		data, h.SysFlag, err = codec.CompressBody(data, compression, 1)
		require.NoError(s.t, err)
	}
	s.call(client.NewSend(h, data))
}

func (s *shell) session() *ops.Session {
	return ops.NewSession(ops.Target{Client: s.client, NameServers: []string{s.sys.NamesrvAddr()}})
}

func TestPagesHaveEachMatchOnceAndInOrder(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 6")
	var all []string
	for i := range 1100 {
		all = append(all, fmt.Sprintf(`{"n":%d}`, i))
		s.put("T", i*i%11%6, []byte(all[i]), 0)
	}
	s.await("topic get T", "messages: +1100")
	require.Equal(t, all, s.bodies("message list T --from 1d --limit 0"))
	require.Equal(t, all[:3], s.bodies("message list T --from 1d --where JSON_VALUE(BODY,'$.n')<3"))
	for _, from := range []string{"1d", ""} {
		for _, text := range []string{"", "7", ":5", "999", "none"} {
			a := &ops.SearchArgs{Content: ops.Content{Contains: text}, Paging: ops.Paging{From: from, Limit: new(97)}}
			got := []string{}
			for a.Topic = "T"; ; {
				page, err := s.session().ListMessages(t.Context(), a)
				require.NoError(t, err)
				for _, m := range page.Items {
					got = append(got, m.Body)
				}
				if a.Cursor = page.Cursor; a.Cursor == "" {
					require.EqualValues(t, len(all), page.Scanned)
					break
				}
			}
			require.Equal(t, slices.DeleteFunc(slices.Clone(all), func(b string) bool { return !strings.Contains(b, text) }), got)
		}
		slices.Reverse(all)
	}
	cursor := result[ops.Coverage](s, "message list T --contains 7 --limit 1").Cursor
	s.ok("topic purge T -y")
	require.Empty(t, s.bodies("message list T --contains 7 --cursor "+cursor))
	s.expect(ExitUsage, "message list T --cursor eyJsIjpbbnVsbF19", "the cursor")
	s.expect(ExitUsage, "message list T --limit -1", "negative")
	s.expect(ExitUsage, "message list T --where a=1)", `position 4 \(a=1▸\)\)`)
	s.expect(ExitUsage, "message tail T --where a=", `position 3 \(a=▸\)`)
}

func TestSearchInBatchesDeadLettersAndTheTail(t *testing.T) {
	s := newShell(t)
	s.ok("topic create B -q 1 --attributes queue.type=BatchCQ")
	a := &ops.TailArgs{TopicArgs: ops.TopicArgs{Topic: "B"}, Content: ops.Content{Contains: "t"}, Limit: 1}
	poll := func() []*ops.Message {
		tail, err := s.session().TailMessages(t.Context(), a)
		require.NoError(t, err)
		a.Cursor = tail.Cursor
		return tail.Items
	}
	require.Empty(t, poll())
	var batch []byte
	for _, text := range []string{"one", "two", "three"} {
		batch, _ = codec.AppendBatchEntry(batch, codec.BatchEntry{Body: []byte(text)})
	}
	h := &codec.SendMessageHeader{Topic: []byte("B"), Batch: true}
	h.Properties.Value = codec.AppendProperty(nil, codec.PropUniqKey, "AB")
	s.call(client.NewSend(h, batch))
	s.await("message list B", "three\n.*two\n.*one")
	require.Equal(t, []string{"three", "two"}, s.bodies("message list B --contains t"))
	s.input = result[ops.Found[ops.Message]](s, "message list B --limit 1").Cursor + "\n"
	require.Equal(t, []string{"two", "one"}, s.bodies("message list B --cursor -"))
	s.ok("message get --offset 1 "+poll()[0].OffsetID, "body: +two")
	require.Equal(t, "three", poll()[0].Body)
	require.Empty(t, poll())

	s.ok("group create g")
	sent := s.send("T", `{"id":9007199254740993} --create --tag paid`)
	s.sendBack("g", sent, -1)
	s.sendBack("g", s.send("T", "other"), -1)
	s.await("dlq list g", "other")
	require.Len(t, s.bodies("dlq list g --where TAGS='paid'"), 1)
	s.ok("message search --contains 740993", "^%DLQ%g .*\nT ")
	s.ok("message get "+sent.ID, `^    "id": 9007199254740993$`)
	s.ok("message get "+s.send("T", "\x08\x01hi").ID, `00000000  08 01 68 69 .*\|\.\.hi\|`)
	s.ok("topic update T --perm w")
	s.expect(ExitDenied, "message list T --contains other", "not readable")
}

func TestSearchHasTheUsersRights(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"))
	s.flags = " --access-key root --secret-key secret"
	s.send("mine", "order-1 --create")
	s.send("theirs", "order-2 --create")
	s.ok("user create shop --password sesame")
	s.ok("policy set shop Topic:* List,Get")
	s.ok("policy set shop Topic:mine Sub,Get")
	s.flags = " --access-key shop --secret-key sesame"
	s.expect(ExitDenied, "message list theirs --contains order")
	code, out, errs := s.try("message search --contains order")
	require.Equal(t, ExitCode(ErrPartial), code, errs)
	require.Contains(t, out, "order-1")
	require.NotContains(t, out, "order-2")
}

// refusalWatch tells when a broker has refused a request for lack of memory.
type refusalWatch struct {
	net.Conn
	seen func()
}

func (c refusalWatch) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte("connectionBufferMaxBytes")) {
		c.seen()
	}
	return n, err
}

func TestSearchWaitsForMemory(t *testing.T) {
	s := newShell(t)
	s.send("T", "order-1 --create")
	others, taken := budget.Process.Open(nil), int(budget.Process.Limit()/2-4<<20)
	defer others.Close()
	require.True(t, others.Enqueue(taken))
	release := sync.OnceFunc(func() { others.Dequeue(taken) })
	defer release()
	session := s.session()
	session.Client = ops.NewClient(client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return refusalWatch{c, release}, err
	}), time.Minute)
	defer session.Client.Close()
	page, err := session.SearchMessages(t.Context(), &ops.EverywhereArgs{Content: ops.Content{Contains: "order"}})
	require.NoError(t, err)
	require.Len(t, page.Items, 1)
	require.Less(t, budget.Process.Used(), int64(taken), "the broker has refused once")
}

func TestWaitingMessagesShowTheirOwnTopic(t *testing.T) {
	s := newShell(t)
	for flags, delay := range map[string]time.Duration{"--delay 10m": 10 * time.Minute, "-p DELAY=18": 2 * time.Hour,
		"-p TRAN_MSG=true -p PGROUP=pg": 0} {
		id := result[ops.Plan](s, "message send T x --create "+flags).Sent.ID
		s.await("message get "+id, "^topic: +T\nheld: ")
		s.ok("message search --contains x", "not searched: see 'timer list'")
		if m := result[ops.Message](s, "message get "+id); delay > 0 {
			require.WithinDuration(t, m.Stored.Add(delay), m.Due, time.Minute)
		}
	}
}

func TestAPageOfAnExportIsBoundedAfterInflating(t *testing.T) {
	if testing.Short() {
		t.Skip("inflates many megabytes")
	}
	s := newShell(t)
	s.ok("topic create T -q 1")
	for range 8 {
		s.put("T", 0, bytes.Repeat([]byte("a"), 3<<20), codec.SysFlagCompressionZSTD)
	}
	s.await("topic get T", "messages: +8")
	a := &ops.SearchArgs{TopicArgs: ops.TopicArgs{Topic: "T"}, Paging: ops.Paging{Export: true}}
	var offsets []codec.QueueOffset
	for more := true; more; more = a.Cursor != "" {
		page, err := s.session().ListMessages(t.Context(), a)
		require.NoError(t, err)
		require.LessOrEqual(t, len(page.Items), 5)
		for _, m := range page.Items {
			offsets = append(offsets, m.Offset)
		}
		a.Cursor = page.Cursor
	}
	require.Equal(t, []codec.QueueOffset{0, 1, 2, 3, 4, 5, 6, 7}, offsets)
	require.Len(t, s.bodies("message list T"), 8)
}

func TestAnImportElsewhereSparesTheOriginalsLightQueues(t *testing.T) {
	s := newShell(t, skylarktest.WithProperty("enableLmq", "true"), skylarktest.WithProperty("enableMultiDispatch", "true"))
	s.ok("topic create L --type LITE")
	s.ok("topic create N")
	s.send("L", "hello -p __LITE_TOPIC=x")
	s.input = s.ok("message list L --export", "%LMQ%")
	s.ok("message import N -")
	s.await("message list N", "hello")
	require.NotContains(t, s.ok("message list N --export"), "%LMQ%")
}

func TestAnImportKeepsToARateLimit(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 1 --attributes max.send.rate=10")
	s.input = strings.Repeat(`{"body":"x"}`+"\n", 13)
	s.ok("message import T -")
	s.await("topic get T", "messages: +13$")
}

func TestExportAndImport(t *testing.T) {
	s, file, size := newShell(t), t.TempDir()+"/found.jsonl", 4<<20
	if testing.Short() {
		size = 8 << 10
	}
	s.ok("topic create T -q 2")
	s.ok("topic create U -q 2")
	noise := make([]byte, size)
	rand.Read(noise)
	s.put("T", 0, noise, 0)
	s.put("T", 1, make([]byte, size), 0)
	s.put("T", 1, bytes.Repeat([]byte("订"), size/2), codec.SysFlagCompressionZSTD)
	s.send("T", "\x1b[2J\u202e --tag a -k b -p c=d")
	text := s.ok("message list T --export")
	require.False(t, strings.ContainsAny(text, "\x1b\u202e"))
	require.NoError(t, os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n\r\n")), 0o600))
	for line, cause := range map[string]string{`{"body":"x"`: "whole JSON object", `{"boyd":"x"}`: "boyd", `{"body":1}`: "string",
		`{"body":"x","truncated":true}`: "--export", `{"body":"!","encoding":"base64"}`: "base64", "{\"body\":\"\xff\"}": "UTF-8"} {
		s.input = "{\"body\":\"good\"}\n" + line
		s.expect(ExitUsage, "message import U -", "line 2 .*"+cause)
	}
	s.ok("message import U "+file, "send 4 messages to U +done")
	s.await("topic get U", "messages: +4")
	copies := result[ops.Found[ops.Message]](s, "message list U").Items
	whole := func(id string) []any {
		m, err := s.session().GetMessage(t.Context(), &ops.IDArgs{ID: id})
		require.NoError(t, err)
		return []any{m.Body, m.Queue, m.Flag, m.Tag, m.Keys, m.Properties["c"]}
	}
	for i, m := range result[ops.Found[ops.Message]](s, "message list T").Items {
		require.True(t, slices.Equal(whole(m.OffsetID), whole(copies[i].OffsetID)), "message %d", i)
	}
}
