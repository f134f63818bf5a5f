package operations_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/refusal"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

func requirePhrase(p *Peer, req *codec.Command, id string, args ...string) *codec.Command {
	p.T.Helper()
	req.Flag |= wording.Flag
	resp := p.Do(req)
	for _, phrase := range wording.Read(resp) {
		if phrase.ID == id && slices.Equal(phrase.Args, args) {
			return resp
		}
	}
	require.FailNow(p.T, "no phrase "+id, "%s\n%s", resp.Remark, resp.Get(wording.Field))
	return nil
}

func topicWithUnknownAttribute() *codec.Command {
	return TopicRequest("U", 1, 6, "+a: b=c")
}

func TestOnlyThoseWhoAskGetPhrases(t *testing.T) {
	b := StartBroker(t, "")
	f := func(req *codec.Command, id string, args ...string) {
		t.Helper()
		plain := b.Do(req.Clone())
		require.Nil(t, plain.Lookup(wording.Field))
		worded := requirePhrase(b.Peer, req, id, args...)
		require.Equal(t, []any{plain.Code, plain.Remark}, []any{worded.Code, worded.Remark})
	}
	f(topicWithUnknownAttribute(), "unsupported key: {}{}", "a: b", "")
	f(SendRequest(codec.ScheduleTopic, 0, "", []byte("x")), "Sending message to topic[{}] is forbidden.", codec.ScheduleTopic)
	f(Request(codec.ReqUpdateBrokerConfig, nil, []byte("rocketmqHome=x")), "Can not update config in black list. {}",
		"rocketmqHome")
	f(Request(codec.ReqUpdateBrokerConfig, nil, []byte("deleteWhe=1\nlistenPort=x")), "; did you mean {}?", "deleteWhen")
	long := strings.Repeat("t", 128)
	f(SendRequest(long, 0, "", []byte("x")), "The specified topic: {}, is longer than topic max length: {}", long, "127")
	b.CreateTopic("W", 1, codec.PermWrite)
	f(PullRequest("g", "W", 0, 0, 0), "the topic[{}] pulling message is forbidden", "W")
	f(Request(codec.ReqGetConsumerRunningInfo, &codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: "g", ClientID: "c"},
		nil), "The Consumer <{}> <{}> not online", "g", "c")
	require.Zero(t, b.Call(codec.ReqUpdateBrokerConfig, nil, []byte("autoCreateSubscriptionGroup=false")).Code)
	f(PullRequest("new", "W", 0, 0, 0), "subscription group [{}] does not exist, {}", "new", refusal.FAQ)
}

func TestFailedAppendHasAPhrase(t *testing.T) {
	b := StartBroker(t, "")
	req := SendRequest("T", 0, "TIMER_DELAY_SEC\x01999999999\x02", []byte("x"))
	remark := b.Do(req.Clone()).Remark
	java, cause, _ := strings.Cut(remark, " (")
	require.Contains(t, java, "timer message illegal")
	require.Equal(t, remark, requirePhrase(b.Peer, req, java+"{}", " ("+cause).Remark)
}

func TestCauseOfAFailedAppendHasAPhrase(t *testing.T) {
	b := StartBroker(t, "")
	for _, props := range []string{"", "TRAN_MSG\x01true\x02PGROUP\x01p\x02"} { // a half message fails after it is accepted
		req := SendRequest("T", 0, props+"a\x01"+strings.Repeat("x", 40000)+"\x02", []byte("x"))
		plain := b.Do(req.Clone())
		require.Nil(t, plain.Lookup(wording.Field))
		_, size, _ := strings.Cut(plain.Remark, "properties of ")
		size, _, _ = strings.Cut(size, " ")
		worded := requirePhrase(b.Peer, req, "store: properties of {} bytes, at most {}", size, "32767")
		require.Equal(t, []any{plain.Code, plain.Remark}, []any{worded.Code, worded.Remark})
	}
}

func TestDeferredRefusalHasAPhrase(t *testing.T) {
	_, master, b, c := StartQuorum(t, "")
	master.Pull("T", 0, 0) // creates the group
	b.Stop()
	c.Stop()
	master.Eventually(func() bool { return master.Cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	req := Request(codec.ReqUpdateConsumerOffset,
		&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 1}, nil)
	req.Flag |= wording.Flag
	resp := master.Do(req)
	require.Equal(t, "the change is not confirmed: {}", wording.Read(resp)[resp.Remark].ID, resp.Remark)
}

func TestSlavePassesOnThePhrasesOfItsMaster(t *testing.T) {
	_, _, slave, _ := StartQuorum(t, "")
	requirePhrase(slave.Peer, topicWithUnknownAttribute(), "unsupported key: {}{}", "a: b", "")
}

func TestMirrorsHavePhrases(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		second := source.Creation()
		second.Name = "second"
		data, err := json.Marshal(second)
		require.NoError(t, err)
		requirePhrase(target.Peer, Request(codec.ReqChangeMirror, nil, data), "the mirror {} copies it already", "m")

		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		source.SendN("Late", 0, 1)
		Elapse(time.Minute)
		requirePhrase(target.Peer, Request(codec.ReqListMirrors, nil, nil), "{} is not mirrored: {}",
			"topic Late", "the mirror was promoted without it")

		for i := range 50 {
			source.SendN(fmt.Sprint("Late", i), 0, 1)
		}
		Elapse(time.Minute)
		list := target.Mirrors.List(&insight.MirrorHeader{})
		warnings := strings.Join(list.Mirrors[0].Warnings, "\n")
		require.Regexp(t, `and \d+ more`, warnings)
		for text := range list.Phrases {
			require.Contains(t, warnings, text, "only the warnings that are shown keep their ids")
		}
	})
}

func TestLongMirrorProblemHasAPhrase(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		target.Setup.Namesrv = client.DialerFunc(func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New(strings.Repeat("x", 600))
		})
		target.Instance = target.Restart()
		Elapse(SettleTime)
		problem := target.MirrorStatus().Problem
		require.Len(t, problem, 500)
		requirePhrase(target.Peer, Request(codec.ReqListMirrors, nil, nil), "the source's name servers: {}",
			strings.TrimPrefix(problem, "the source's name servers: "))
	})
}

func TestDeniedPollsAndTheirAuditRecordsHavePhrases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const id = "User:{} has no permission to access {} from {}, {}."
		b := VirtualBroker(t, ACLConf)
		b.CreateTopic("T", 1, 6)
		u := b.AddUser("u", "Topic:T Sub", "Group:g Sub")
		var polls []<-chan *codec.Command
		for _, req := range []*codec.Command{PullRequest("g", "T", 0, 0, time.Hour),
			PopRequest("T", 0, 1, time.Minute, time.Hour, nil),
			Request(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", PollTime: 3600_000}, nil),
		} {
			req.Flag |= wording.Flag
			polls = append(polls, u.Begin(req))
		}
		Elapse(time.Second)
		b.MustCall(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:u", Resource: "Topic:T"}, nil)
		for i, poll := range polls {
			resp := Await(t, poll)
			assert.Equal(t, id, wording.Read(resp)[resp.Remark].ID, "poll %d: %s", i, resp.Remark)
		}
		plain := b.Call(codec.ReqGetAuditLog, nil, nil)
		require.Nil(t, plain.Lookup(wording.Field))
		worded := requirePhrase(b.Peer, Request(codec.ReqGetAuditLog, nil, nil), id,
			"u", "Topic:T", "127.0.0.2", "no matched policies")
		require.Equal(t, plain.Body, worded.Body)
	})
}

func TestRefusalsOfStaticTopicsHavePhrases(t *testing.T) {
	c := NewStaticCluster(t, "")
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 1000)
	c.A.Stop()
	for _, req := range []*codec.Command{PullRequest("G", "T", 1, 0, 0),
		Request(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T", QueueID: 1}, nil),
	} {
		c.B.Eventually(func() bool { return strings.HasSuffix(c.B.Do(req.Clone()).Remark, "has no master") })
		resp := requirePhrase(c.B.Peer, req, "{}, which has a part of the static topic {}, has no master", "broker-a", "T")
		require.Equal(t, codec.RespSystemError, resp.Code)
	}
	requirePhrase(c.B.Peer, PullRequest("G", "T", 0, 0, 0), "this broker does not lead queue {} of the static topic {}",
		"0", "T")
}
