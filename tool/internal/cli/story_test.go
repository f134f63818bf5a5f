package cli

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/testkit/grpcclient"
	"skylark/skylarktest"
)

// awaitStory waits until a message has exactly these events.
func (s *shell) awaitStory(id, want string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		var events []string
		var track ops.Track
		_, out, errs := s.try("message track -o json " + id)
		require.NoError(t, json.Unmarshal([]byte(out), &track), errs)
		for _, e := range track.Story {
			events = append(events, e.Event)
		}
		require.Equal(t, want, strings.Join(events, ", "))
	}, time.Minute, 20*time.Millisecond)
}

func slowShell(t *testing.T, settings ...string) *shell {
	if testing.Short() {
		t.Skip("it waits for the broker's timers")
	}
	t.Parallel()
	var options []skylarktest.Option
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		options = append(options, skylarktest.WithProperty(key, value))
	}
	return newShell(t, options...)
}

func TestStoryOfAResentDeadLetter(t *testing.T) {
	s := slowShell(t)
	for group, steps := range map[string]string{"pulls": ", resent, retried", "pops": ", resent"} {
		m := s.send(group, "x --create")
		if s.ok("group create " + group); group == "pulls" {
			s.ok("group reset pulls pulls --to latest -y")
		} else {
			s.call(ops.Request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: group, Topic: group,
				QueueID: -1, MaxMsgNums: 1, InvisibleTime: 3600_000, BornTime: time.Now().UnixMilli()}))
		}
		s.sendBack(group, m, -1)
		s.awaitStory(m.ID, "sent, dead")
		for i := range 2 {
			require.Equal(t, i > 0, result[ops.Found[ops.DeadLetter]](s, "dlq list "+group).Items[0].ResentSingly)
			s.ok("dlq resend -y " + group + " --ids " + m.ID)
			s.awaitStory(m.ID, "sent, dead"+strings.Repeat(steps, i+1))
		}
	}
}

func TestStoryOfARepeatedSend(t *testing.T) {
	for id, c := range map[string]struct{ property, value, want string }{
		"plain": {"a", "b", "sent, sent again"},
		"timer": {codec.PropTimerDelaySec, "600", "sent, sent again, due"},
		"level": {codec.PropDelayTimeLevel, "18", "sent, sent again, due"},
		"half":  {codec.PropTransactionPrepared, "true", "sent, sent again"},
	} {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			s := newShell(t)
			s.ok("topic create T -q 1")
			h := &codec.SendMessageHeader{ProducerGroup: []byte("pg"), Topic: []byte("T"), DefaultTopic: []byte("TBW102")}
			for key, value := range map[string]string{codec.PropUniqKey: id, "PGROUP": "pg", c.property: c.value} {
				h.Properties.Value = codec.AppendProperty(h.Properties.Value, key, value)
			}
			for range 2 {
				s.call(client.NewSend(h, []byte("x")))
			}
			s.awaitStory(id, c.want)
		})
	}
}

func TestStoryOfAGivenUpTransaction(t *testing.T) {
	s := slowShell(t, "transactionCheckInterval=50", "transactionTimeOut=50", "transactionCheckMax=1")
	s.call(ops.BodyRequest(codec.ReqHeartBeat, nil, // a producer that answers no check
		&body.HeartbeatData{ClientID: "p", ProducerDataSet: []*body.ProducerData{{GroupName: "pg"}}}))
	id := result[ops.Plan](s, "message send T x --create -p TRAN_MSG=true -p PGROUP=pg").Sent.ID
	s.awaitStory(id, "sent, given up")
	s.ok("group create g")
	s.ok("group reset g T --to latest -y")
	s.ok("message track "+id, "g +waiting +its transaction was given up")
	s.ok("config set transactionCheckMax 100000")
	s.ok("config set transactionTimeOut 3600000")
	s.ok("transaction resume " + id)
	s.awaitStory(id, "sent, given up, resumed")
	s.ok("message track "+id, "g +waiting +its transaction is open")
}

func TestStoryOfAnOrderedMessage(t *testing.T) {
	s := slowShell(t)
	s.ok("topic create T -q 1 --type FIFO --attributes trace.enable=true")
	s.ok("group create g --ordered")
	s.ok("group reset g T --to latest -y")
	c, err := grpcclient.New(grpcclient.Options{Addr: s.sys.GRPCAddr(), Topic: "T", Group: "g", Timeout: time.Minute})
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Announce(t.Context())
	require.NoError(t, err)
	m := c.NewMessage([]byte("x"))
	m.SystemProperties.MessageType, m.SystemProperties.MessageGroup = v2.MessageType_FIFO, new("a")
	sent, err := c.Send(t.Context(), m)
	require.NoError(t, err)
	for _, invisible := range []time.Duration{time.Second, time.Hour} {
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			got, err := c.Receive(t.Context(), "broker-a", 1, time.Hour)
			require.NoError(collect, err)
			require.Len(collect, got, 1)
			m = got[0]
		}, time.Minute, time.Millisecond)
		changed, err := c.API.ChangeInvisibleDuration(c.Context(t.Context()), &v2.ChangeInvisibleDurationRequest{
			Group: &v2.Resource{Name: "g"}, Topic: m.Topic, MessageId: sent.MessageId,
			ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(invisible)})
		require.NoError(t, grpcclient.Check(changed, err))
		m.SystemProperties.ReceiptHandle = &changed.ReceiptHandle
	}
	require.NoError(t, c.Ack(t.Context(), m))
	s.awaitStory(sent.MessageId, "sent, delivered, delivered, consumed")
	s.ok("message track "+sent.MessageId, "delivered +g +1 +"+c.ID, "delivered +g +2 ", "consumed +g +2 +"+c.ID)
}

func TestStoryNamesATraceThatIsDenied(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"))
	const root, shop = " --access-key root --secret-key secret", " --access-key shop --secret-key sesame"
	s.flags = root
	s.ok("topic create T --attributes trace.enable=true")
	s.ok("topic create own")
	s.ok("user create shop --password sesame")
	s.ok("policy set shop Topic:T Sub,Get")
	track := "message track -t T " + s.send("T", "x").ID
	s.flags = shop
	s.ok(track, " sent ", "you may not read the trace topic")
	s.flags = root
	s.ok("policy set shop Topic:RMQ_SYS_TRACE_TOPIC Sub,Get")
	s.flags = shop
	s.ok(track, "There is no trace")
	s.ok(track+" --trace-topic own", "you may not read the trace topic")
}

func TestHiddenDeadLetterDoesNotPassForConsumed(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"))
	s.flags = " --access-key root --secret-key secret"
	track := "message track --topic T " + s.send("T", "x --create").ID
	for _, line := range []string{"group create own", "group create other", "group reset own T --to latest -y",
		"group reset other T --to latest -y", "user create shop --password sesame", "policy set shop Topic:T Get,Sub",
		"policy set shop Group:own Get,Sub"} {
		s.ok(line)
	}
	require.NotContains(t, s.ok(track, "own +consumed"), "dead")
	s.flags = " --access-key shop --secret-key sesame"
	_, out, warnings := s.try(track)
	require.Regexp(t, "own +consumed +or dead", out)
	require.Contains(t, warnings, "%DLQ%own")
	require.NotContains(t, warnings, "%other", "its row has the denial")
}

// sendBatch stores messages that share the id of their batch, as Java 5.3 stores those of a 5.x producer.
func (s *shell) sendBatch(topic, id string, bodies ...string) (sent []*ops.Sent) {
	var batch []byte
	for _, text := range bodies {
		batch, _ = codec.AppendBatchEntry(batch, codec.BatchEntry{Body: []byte(text)})
	}
	h := &codec.SendMessageHeader{Topic: []byte(topic), Batch: true}
	h.Properties.Value = codec.AppendProperty(nil, codec.PropUniqKey, id)
	stored, err := client.ParseSend(s.call(client.NewSend(h, batch)))
	require.NoError(s.t, err)
	for _, offsetID := range stored.MsgIDs {
		sent = append(sent, &ops.Sent{ID: id, OffsetID: offsetID})
	}
	s.await("message list -k "+id+" "+topic, bodies[len(bodies)-1]+"$")
	return sent
}

func TestEachMessageOfABatchHasItsOwnStory(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 1")
	s.ok("group create g")
	sent := s.sendBatch("T", "AB", "first", "fine", "last")
	s.ok("group reset g T --to latest -y")
	s.sendBack("g", sent[0], -1)
	s.sendBack("g", sent[2], -1)
	s.awaitStory(sent[2].OffsetID, "sent, dead")
	s.awaitStory(sent[1].OffsetID, "sent")
	s.ok("message track "+sent[1].OffsetID, "^ +g +consumed", "Other messages have this id")

	letters := func() []ops.DeadLetter { return result[ops.Found[ops.DeadLetter]](s, "dlq list g --from 1h").Items }
	require.False(t, letters()[0].ResentSingly)
	last := letters()[1].OffsetID
	s.ok("message track "+last, "body: +last$", "^ +g +dead .* "+last)
	s.expect(ExitUsage, "dlq resend -y g --ids AB", "offset id")
	s.ok("dlq resend -y g --ids " + last)
	s.await("message track "+sent[2].OffsetID, "^ +g +retried")
	s.awaitStory(sent[0].OffsetID, "sent, dead")
	require.Equal(t, []bool{false, true}, []bool{letters()[0].ResentSingly, letters()[1].ResentSingly})
}

func TestDeadLetterListSaysWhenItCannotTellWhatWasResent(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"))
	s.flags = " --access-key root --secret-key secret"
	s.ok("group create g")
	s.ok("topic create %DLQ%g -q 1")
	s.ok("message send %DLQ%g lost")
	s.ok("user create shop --password sesame")
	s.ok("policy set shop Topic:%DLQ%g Sub,Get")
	s.await("dlq list g --contains lost", "lost$")
	_, _, stderr := s.try("dlq list g --contains lost")
	require.NotContains(t, stderr, "warning")

	s.flags = " --access-key shop --secret-key sesame"
	s.ok("dlq list g --contains lost", "lost$", "^warning: resent dead letters may not be marked: .*Group:TOOLS_CONSUMER")
}

func TestADeadLetterBeyondTheIndexLimitDoesNotPassForConsumed(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 1")
	s.ok("group create g")
	var bodies []string
	for i := range 70 {
		bodies = append(bodies, "n"+strconv.Itoa(i))
	}
	sent := s.sendBatch("T", "AB", bodies...)
	s.ok("group reset g T --to latest -y")
	for _, m := range sent {
		s.sendBack("g", m, -1)
	}
	s.awaitStory(sent[69].OffsetID, "sent, dead")
	s.ok("message track "+sent[0].OffsetID, "^ +g +unknown +too many")
	for _, letter := range result[ops.Found[ops.DeadLetter]](s, "dlq list g --from 1h --limit 1").Items {
		s.ok("message track "+letter.OffsetID, "body: +n0$", "^ +g +dead")
	}
}
