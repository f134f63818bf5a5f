package cli

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// join adds a member of group g that subscribes to a tag of T, and gives the report when it is asked.
func (s *shell) join(t *testing.T, id, tag string, report *body.ConsumerRunningInfo) *client.Client {
	c := client.New(client.Options{Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(report)
		return resp
	}})
	t.Cleanup(func() { _ = c.Close() })
	sub, err := body.NewSubscription("T", tag, "TAG")
	require.NoError(t, err)
	_, err = c.Do(t.Context(), s.sys.BrokerAddr(), ops.BodyRequest(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: id,
		ConsumerDataSet: []*body.ConsumerData{{GroupName: "g", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
			SubscriptionDataSet: []*body.SubscriptionData{sub}}}}))
	require.NoError(t, err)
	return c
}

func (s *shell) pullAs(t *testing.T, c *client.Client, tag string) {
	_, err := c.Pull(t.Context(), s.sys.BrokerAddr(), client.PullRequest{Group: "g", Topic: "T", Expression: tag})
	require.NoError(t, err)
}

func TestPassedOverMessagesAreNamedWithTheirReset(t *testing.T) {
	for _, pops := range []bool{false, true} {
		s := newShell(t)
		s.ok("topic create T -q 1")
		s.join(t, "one", "a", &body.ConsumerRunningInfo{})
		visitor := s.join(t, "two", "b", &body.ConsumerRunningInfo{})
		unwanted := s.send("T", "0 --tag c")
		s.send("T", "1 --tag a")
		s.send("T", "2 --tag b")
		missed := s.send("T", "3 --tag a")
		s.await("group list", "^g +2 +4 ")
		if pops {
			s.call(ops.Request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: "g", Topic: "T", MaxMsgNums: 32,
				InvisibleTime: 60_000, Exp: "b", ExpType: "TAG"}))
		} else {
			s.pullAs(t, visitor, "b")
			s.pullAs(t, visitor, "b")
		}
		require.NoError(t, visitor.Close())
		s.await("group list", "^g +1 ")
		out := s.ok("group diagnose g --window 1ms", "messages-passed-over", "2 messages; to recover")
		s.ok("message track "+missed.ID, "g +passed-over .*--to-offset 3")
		s.ok("message track "+unwanted.ID, "g +filtered-out")
		s.ok(regexp.MustCompile(`group reset .* --to-offset 1`).FindString(out) + " -y")
		require.NotContains(t, s.ok("group diagnose g --window 1ms"), "passed-over")
	}
}

func TestDiagnosisNamesTheMembersThatDiffer(t *testing.T) {
	const odd = "b] and [c"
	report := func(tag string) *body.ConsumerRunningInfo {
		return &body.ConsumerRunningInfo{SubscriptionSet: []*body.SubscriptionData{{Topic: "T", SubString: tag}}}
	}
	// If the heartbeats agree, only the members' reports tell.
	for heartbeat, want := range map[string][]string{odd: {"one [T TAG a]", "two [T TAG b] and [c]"},
		"a": {"one [T a]", "two [T b] and [c]"}} {
		s := newShell(t)
		s.ok("topic create T -q 1")
		s.join(t, "one", "a", report("a"))
		s.join(t, "two", heartbeat, report(odd))
		found := result[ops.Diagnosis](s, "group diagnose g --window 1ms").Findings[0]
		require.Equal(t, want, found.Values)
		require.Equal(t, "clients "+want[0]+" and "+want[1], found.Detail)
	}
}

func TestDiagnosisNamesAHungMessageAndASharedID(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 1")
	report := &body.ConsumerRunningInfo{MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{
		{Topic: "T", BrokerName: "broker-a"}: {CachedMsgCount: 1, CachedMsgMinOffset: 2, CachedMsgMaxOffset: 2, CommitOffset: 2}}}
	c := s.join(t, "one", "*", report)
	for range 8 {
		s.send("T", "m")
	}
	s.await("group list", "^g +1 +8 ")
	s.pullAs(t, c, "*")
	require.NotRegexp(t, "threads|shared", s.ok("group diagnose g --window 1ms", "one holds offset 2 of queue 0 of T"))
	s.join(t, "one", "*", report)
	s.ok("group diagnose g --window 1ms", "shared-client-id", "one is connected from 127.*, 127")
}
