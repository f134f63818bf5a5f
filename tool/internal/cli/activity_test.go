package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/skylarktest"
)

func TestSortedListsAndTheirRights(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"))
	const root, shop = " --access-key root --secret-key secret", " --access-key shop --secret-key sesame"
	s.flags = root
	for _, topic := range []string{"a", "big", "busy"} {
		s.ok("topic create -q 1 " + topic)
		s.ok("group create g-" + topic)
		s.ok("group reset --to earliest -y g-" + topic + " " + topic)
	}
	s.send("big", strings.Repeat("x", 3000))
	s.send("busy", "x")
	s.send("busy", "x")
	for line, first := range map[string]string{"topic list": "a", "topic list --reverse": "busy",
		"topic list --sort size": "big", "topic list --sort in": "busy", "topic list --sort lag": "busy",
		"group list": "g-busy", "group list --sort name": "g-a"} {
		s.await(line+" --limit 1", "^"+first+" ")
	}
	s.ok("topic get busy", "^lag: +2$")
	s.ok("group diagnose g-busy", `in-rate: +0\.\d`)
	s.expect(ExitUsage, "topic list --sort age", "want name, in, lag")
	s.expect(ExitNotFound, "cluster history --topic bussy", "did you mean busy")
	s.expect(ExitNotFound, "broker get broker-b", "did you mean broker-a")
	s.expect(ExitUsage, "broker promote broker-a "+s.sys.BrokerAddr(), "enableControllerMode")

	s.ok("user create shop --password sesame")
	s.ok("policy set shop Topic:busy Get")
	s.ok("policy set shop Group:g-busy Get")
	s.flags = shop
	s.ok("cluster history --topic busy")
	s.ok("cluster history --group g-busy")
	s.expect(ExitDenied, "broker get broker-a")
	session := ops.NewSession(ops.Target{Client: s.client})
	session.User.AccessKey, session.User.SecretKey = "shop", "sesame"
	for _, h := range []insight.ActivityHeader{{}, {AllTopics: true}, {Group: "g-a"}, {Topic: "a", Group: "g-busy"}} {
		_, err := session.Call(t.Context(), ops.Broker{Addr: s.sys.BrokerAddr()}, ops.Request(codec.ReqGetActivity, &h))
		require.Equal(t, ops.Denied, ops.KindOf(err), h)
	}
}

func TestLookingAtATopicIsNoDelivery(t *testing.T) {
	s := newShell(t)
	s.ok("group create g")
	s.send("T", "x --create")
	s.send("read", "x --create")
	s.call(ops.Request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: "g", Topic: "read", QueueID: -1,
		MaxMsgNums: 1, InvisibleTime: 3600_000, BornTime: time.Now().UnixMilli()}))
	s.await("topic get read", `^out-rate: +\d\.\d`)
	s.ok("topic get T", `^in-rate: +\d\.\d`, "^out-rate: +0$")
}

func TestMissingReplicasAreCounted(t *testing.T) {
	s := newShell(t, skylarktest.WithProperty("totalReplicas", "3"))
	for _, line := range []string{"cluster list", "cluster list -b broker-a", "broker get broker-a",
		"config set totalReplicas 2"} {
		s.ok(line, "^warning: broker-a has only 1 of its 3 replicas")
	}
	for _, line := range []string{"config set totalReplicas 1 -b " + s.sys.BrokerAddr(), "cluster list"} {
		_, _, warnings := s.try(line)
		require.NotContains(t, warnings, "warning", line)
	}
}

func TestNameServerThatKnowsNoBrokerYet(t *testing.T) {
	s, fresh := newShell(t), skylarktest.Start(t)
	_, err := s.client.Do(t.Context(), fresh.NamesrvAddr(), ops.Request(codec.ReqUnregisterBroker,
		&codec.UnregisterBrokerRequestHeader{ClusterName: "DefaultCluster", BrokerName: "broker-a",
			BrokerAddr: fresh.BrokerAddr()}))
	require.NoError(t, err)
	s.flags = " -n " + fresh.NamesrvAddr() + ";" + s.sys.NamesrvAddr()
	s.ok("cluster list", "broker-a .* master")
}

// BenchmarkPages runs the queries of the console's pages, with 10,000 topics of 8 queues that each have a lagging group.
func BenchmarkPages(b *testing.B) {
	sys, c := skylarktest.Start(b), ops.NewClient(nil, time.Minute)
	defer c.Close()
	run := func(b *testing.B, line, input string) {
		var errs strings.Builder
		args := strings.Fields("admin " + line + " --timeout 1m -n " + sys.NamesrvAddr())
		require.Zero(b, execute(b.Context(), args, Terminal{In: strings.NewReader(input), Out: io.Discard, Err: &errs}), &errs)
	}
	var names []byte
	for i := range 10_000 {
		names = fmt.Appendf(names, "- name: n%d\n", i)
	}
	run(b, "apply -", fmt.Sprintf("topics:\n%sgroups:\n%[1]s", names))
	for i := range 10_000 {
		name := fmt.Sprint("n", i)
		_, err := c.Send(b.Context(), sys.BrokerAddr(), &codec.SendMessageHeader{Topic: []byte(name)}, []byte("x"))
		require.NoError(b, err)
		require.NoError(b, c.CommitOffset(b.Context(), sys.BrokerAddr(), name, name, 0, 0))
	}
	for _, line := range []string{"topic list --limit 50", "topic list --limit 50 --sort size", "group list --limit 50",
		"topic get n1", "group get n1", "cluster list", "cluster history --topic n1", "broker get broker-a"} {
		b.Run(line, func(b *testing.B) {
			for b.Loop() {
				run(b, line, "")
			}
		})
	}
}
