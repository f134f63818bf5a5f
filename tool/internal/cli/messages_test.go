package cli

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

func (s *shell) bodies(line string) (list []string) {
	s.t.Helper()
	for _, m := range result[ops.Page[ops.Message]](s, line).Items {
		list = append(list, m.Body)
	}
	return list
}

func (s *shell) sendBack(group string, m *ops.Sent, level int32) {
	_, at, err := codec.ParseOffsetMsgID(m.OffsetID)
	require.NoError(s.t, err)
	s.call(ops.Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Group: group, Offset: at,
		DelayLevel: level}))
}

func TestFindingMessages(t *testing.T) {
	s := newShell(t)
	s.send("T", "one -k Aa -q 0 --create")
	s.send("T", "two -k BB -q 1") // the same hash
	s.input = "\x1b[2J\nthree"
	last := s.send("T", "- -q 0")
	s.ok("message get "+last.OffsetID, `^body: +\\x1b\[2J\\nthree$`)
	s.input = "\xff"
	s.send("T", "- -q 2")
	require.Equal(t, []string{"/w==", "\x1b[2J\nthree"}, s.bodies("message list T --limit 2"))
	require.Equal(t, []string{"one", "two"}, s.bodies("message list T --from 1d --limit 2"))
	require.Equal(t, []string{"two"}, s.bodies("message list T -k BB"))
	require.Len(t, s.bodies("message list T -q 0 --from-offset 1"), 1)
	require.Empty(t, s.bodies("message list T --to 1d"))
	s.expect(ExitNotFound, "message get 00")

	timer := result[ops.Plan](s, "message send T later --delay 1h").Sent
	level := result[ops.Plan](s, "message send T later -p DELAY=18").Sent
	half := result[ops.Plan](s, "message send T maybe -p TRAN_MSG=true -p PGROUP=pg").Sent
	s.await("timer list -t T", timer.ID+"\n.*"+level.ID)
	s.await("transaction list", half.ID+" +pg")
	s.ok("group create g")
	s.ok("group reset g T --to latest -y")
	s.await("message track "+timer.ID, "g +waiting +not due")
	s.await("message track "+half.ID, "g +waiting +its transaction is open")
}

func TestJSONCannotControlATerminal(t *testing.T) {
	s := newShell(t)
	sent := s.send("T", "x --create -k a\u009b\u202eb")
	require.Contains(t, s.ok("message get "+sent.OffsetID+" -o json"), `a\u009b\u202eb`)
}

func TestTail(t *testing.T) {
	s := newShell(t)
	s.send("T", "old --create")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	read, write := io.Pipe()
	go func() {
		defer write.Close()
		args := strings.Fields("admin message tail T --limit 1 --timeout 1m -n " + s.sys.NamesrvAddr())
		execute(ctx, args, Terminal{Out: write, Err: write})
	}()
	lines := bufio.NewScanner(read)
	require.True(t, lines.Scan(), "it says when it has begun")
	for _, m := range []*ops.Sent{s.send("T", "a -q 1"), s.send("T", "b -q 1"), s.send("T", "c -q 1")} {
		require.True(t, lines.Scan())
		require.Contains(t, lines.Text(), m.ID)
	}
	cancel()
	require.False(t, lines.Scan())
}

func TestPulledMessages(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 1")
	first, other, last := s.send("T", "1 --tag a"), s.send("T", "2 --tag b"), s.send("T", "3 --tag a")
	sub, err := body.NewSubscription("T", "a", "TAG")
	require.NoError(t, err)
	s.call(ops.BodyRequest(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: "c1", ConsumerDataSet: []*body.ConsumerData{{
		GroupName: "g", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
		SubscriptionDataSet: []*body.SubscriptionData{sub}}}}))
	_, err = s.client.Pull(t.Context(), s.sys.BrokerAddr(),
		client.PullRequest{Group: "g", Topic: "T", MaxMsgNums: 1, Expression: "a"})
	require.NoError(t, err)
	s.ok("message track "+first.ID, "g +in-flight +pulled by c1")
	s.ok("message track "+last.ID, "g +waiting +2 messages")
	s.ok("client list", "consumer +g +c1")
	s.ok("group list", "^g +1 +3 ")

	s.client.Drop(s.sys.BrokerAddr())
	s.await("group list", "^g +0 ")
	s.ok("group reset -g g T --to latest --dry-run", "broker-a +0 +0 +3 +0 +3")
	s.ok("group reset g T -q 0 --to-offset 2 -y", "broker-a +0 +0 +2 ")
	s.ok("group diagnose g --window 1ms", "lag: +1", "no-consumer")
	s.ok("message track "+first.ID, "g +consumed")
	s.ok("message track "+other.ID, "g +filtered-out")

	s.sendBack("g", first, 18)
	s.await("message track "+first.ID, "g +retried +retry 1 is not due")
	s.sendBack("g", last, -1)
	s.await("message track "+last.ID, "g +dead")
	s.await("dlq list g", "^T +false .*"+last.ID)
	s.ok("dlq resend g -y", "resend 1 dead")
	s.await("message list %RETRY%g", last.ID)
	s.ok("dlq resend g -y", "nothing to change")
	s.ok("dlq list g", "^T +true")
	s.ok("dlq resend g --to-topic -y --ids " + last.ID)
	s.await("message list T --from-offset 3", " a +- +3$")
}

func TestPoppedMessages(t *testing.T) {
	s := newShell(t)
	s.ok("topic create my_T -q 1")
	m := s.send("my_T", "payload")
	pop := func() []byte {
		return s.call(ops.Request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: "my_g", Topic: "my_T",
			QueueID: -1, MaxMsgNums: 1, InvisibleTime: 3600_000, PollTime: 50_000, BornTime: time.Now().UnixMilli()})).Body
	}
	require.Contains(t, string(pop()), "payload")
	s.ok("message track "+m.ID, "my_g +in-flight +received")
	q := result[ops.Group](s, "group get my_g").Queues[0]
	require.Equal(t, [2]int64{1, 1}, [2]int64{q.Lag, q.InFlight})
	require.Empty(t, result[ops.Page[ops.Timer]](s, "timer list").Items, "check points are not the user's timers")

	s.sendBack("my_g", m, -1)
	s.await("dlq list my_g", m.ID)
	s.ok("dlq resend my_g -y")
	s.await("message track "+m.ID, "my_g +retried +retry 1 is waiting")
	require.Contains(t, string(pop()), "payload")
	s.ok("message track "+m.ID, "retry 1 is in-flight")
}

func TestAnUnconfirmedSendSaysWhy(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T")
	s.call(ops.SettingRequest(codec.ReqUpdateBrokerConfig, "brokerRole", "SYNC_MASTER"))
	s.expect(ExitFailed, "message send T hello", `stored the message, but too few slaves .*SLAVE_NOT_AVAILABLE \(11\)$`)
	s.await("message list T", "hello")
}
