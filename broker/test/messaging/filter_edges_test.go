package messaging_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// checkConfig asks whether a subscription can be used.
func checkConfig(p *Peer, condition string) *codec.Command {
	p.T.Helper()
	q := &body.CheckClientRequestBody{ClientID: "c1", Group: "g",
		SubscriptionData: &body.SubscriptionData{Topic: "T", SubString: condition, ExpressionType: "SQL92"}}
	return p.CallJSON(codec.ReqCheckClientConfig, nil, q)
}

// Without enablePropertyFilter a condition is refused by every door, with the reason.
func TestFilterNotEnabled(t *testing.T) {
	b := StartBroker(t, "")
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	const reason = "The broker does not support consumer to filter message by SQL92"
	f := func(answer *codec.Command) {
		t.Helper()
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Equal(t, reason, answer.Remark)
	}
	f(b.PullSQL("a > 5"))
	f(checkConfig(b.Peer, "a > 5"))
	b.Beat("c1", Consumer(t, "g", 1, "T a > 5"))
	f(b.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) { h.SysFlag, h.SubVersion = 0, 1 })))
	answer, _ := b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSuccess, answer.Code, "tags are not concerned")
}

// Broken and odd conditions, and values they do not fit.
func TestFilterEdges(t *testing.T) {
	b := StartBroker(t, "enablePropertyFilter=true\n")
	messages := map[string]string{"none": "", "a=3": "a\x013", "a=7": "a\x017", "a=abc": "a\x01abc",
		"a=max": "a\x019223372036854775807", "flag": "flag\x01true", "not flag": "flag\x01false",
		"quoted": "a\x01it's", "a=x": "a\x01x"}
	order := []string{"none", "a=3", "a=7", "a=abc", "a=max", "flag", "not flag", "quoted", "a=x"}
	for _, name := range order {
		b.MustSend("T", 0, messages[name], name)
	}
	b.WaitQueue("T", 0, len(order))
	healthy := b.Dial()
	healthy.Beat("c2", Consumer(t, "other", 1, "T a > 5"))
	f := func(condition string, want ...string) {
		t.Helper()
		require.Equal(t, codec.RespSuccess, checkConfig(b.Peer, condition).Code, condition)
		answer, h := b.Pulled(b.PullSQL(condition))
		require.EqualValues(t, len(order), h.NextBeginOffset)
		if len(want) == 0 {
			require.Equal(t, codec.RespPullRetryImmediately, answer.Code, condition)
		} else {
			require.Equal(t, codec.RespSuccess, answer.Code, "%s: %s", condition, answer.Remark)
		}
		require.Equal(t, want, Bodies(t, answer), condition)
		answer = healthy.Do(PullWith("other", "T", 0, 0, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.SubVersion = 0, 1
		}))
		require.Equal(t, []string{"a=7"}, Bodies(t, answer), "nobody else is disturbed by %s", condition)
	}
	f("TRUE = flag", "flag")
	f("flag = TRUE", "flag")
	f("a > 5", "a=7") // Java compares with an Integer, which the largest one is not
	f("NOT (a > 5)", "a=3")
	f("a IS NULL", "none", "flag", "not flag")
	f("a IN ('x')", "a=x")
	f("a NOT IN ('x')", "a=3", "a=7", "a=abc", "a=max", "quoted")
	f("a = 9223372036854775807", "a=max")
	f("a = 'it''s'", "quoted")
	f("a between 0 and 3", "a=3")
	f("a = '9223372036854775807' OR "+strings.Repeat("a = 'no' OR ", 850)+"a = 'abc'", "a=abc", "a=max")

	broken := func(condition string) {
		t.Helper()
		require.Equal(t, codec.RespSubscriptionParseFailed, checkConfig(b.Peer, condition).Code, "%.60s", condition)
		answer := b.PullSQL(condition)
		require.Equal(t, codec.RespSubscriptionParseFailed, answer.Code, "%.60s", condition)
		require.NotEmpty(t, answer.Remark)
	}
	broken("a between 0 3")
	broken("a >")
	broken("")
	broken("a = 9223372036854775808")
	broken("a = 'open")
	broken("\x00")
	broken(strings.Repeat("(", 100000) + "a = 1" + strings.Repeat(")", 100000))
	f("a > 5", "a=7")
}

// Pulls without a subscription of their own use the group's heartbeat and its filter data: 27 and 28 if that
// cannot be.
func TestFilterByHeartbeat(t *testing.T) {
	b := StartBroker(t, "enablePropertyFilter=true\n")
	for i := range 10 {
		b.MustSend("T", 0, fmt.Sprintf("a\x01%d", i), fmt.Sprint(i))
	}
	b.WaitQueue("T", 0, 10)
	pull := func(version int64) *codec.Command {
		t.Helper()
		answer, _ := b.Pulled(b.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.SubVersion = 0, version
		})))
		return answer
	}
	b.Beat("c1", Consumer(t, "g", 1, "T a > 7"))
	require.Equal(t, []string{"8", "9"}, Bodies(t, pull(1)))
	b.Beat("c1", Consumer(t, "g", 2, "T a > 8"))
	require.Equal(t, []string{"9"}, Bodies(t, pull(2)))
	require.Equal(t, codec.RespSubscriptionNotLatest, pull(3).Code)

	broken := Consumer(t, "g", 4, "T a > 8")
	broken.SubscriptionDataSet[0].SubString = "a >"
	b.Beat("c1", broken)
	answer := pull(4)
	require.Equal(t, codec.RespFilterDataNotExist, answer.Code)
	require.Contains(t, answer.Remark,
		"The broker's consumer filter data is not exist!Your expression may be wrong!")

	b.Beat("c1", Consumer(t, "g", 5, "T a > 8"))
	require.Equal(t, []string{"9"}, Bodies(t, pull(5)))
	b.Filters.DeleteTopic("T")
	require.Equal(t, codec.RespFilterDataNotExist, pull(5).Code)
	answer = b.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
		h.Subscription, h.ExpressionType = []byte("a > 6"), []byte("SQL92")
	}))
	require.Equal(t, []string{"7", "8", "9"}, Bodies(t, answer), "one that brings its own needs no filter data")
}

// A condition parks and wakes like tags do.
func TestFilterWakes(t *testing.T) {
	b := StartBroker(t, "enablePropertyFilter=true\n")
	b.CreateTopic("T", 1, 6)
	pulled := b.Begin(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
		h.SysFlag |= codec.PullFlagSuspend
		h.SuspendTimeoutMillis = MaxSuspend.Milliseconds()
		h.Subscription, h.ExpressionType = []byte("a > 5"), []byte("SQL92")
	}))
	b.Eventually(func() bool { return b.Parked() == 1 })
	b.MustSend("T", 0, "a\x014", "no")
	b.MustSend("T", 0, "", "no")
	b.MustSend("T", 0, "a\x016", "yes")
	require.Equal(t, []string{"yes"}, Bodies(t, Await(t, pulled)))
}

// An entry of consumerFilter.json without bloom data survives a restart, and so do those of the heartbeat.
func TestFilterDataSurvivesRestart(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, vfs.MkdirAllSync(fsys, "/data/config"))
	const old = `{"filterDataByTopic":{"T":{"groupFilterData":{"old":{"bornTime":1600000000000,"clientVersion":7,
		"consumerGroup":"old","deadTime":0,"expression":"a > 3","expressionType":"SQL92","topic":"T"}},"topic":"T"}}}`
	require.NoError(t, vfs.WriteFileAtomic(fsys, "/data/config/consumerFilter.json", []byte(old), false))
	b := Start(t, Setup{FS: fsys, Conf: "enablePropertyFilter=true\n"})
	b.Beat("c1", Consumer(t, "g", 1, "T a > 7"))
	for range 2 {
		for name, version := range map[string]int64{"old": 7, "g": 1} {
			data := b.Filters.Lookup("T", name)
			require.NotNil(t, data, name)
			require.Equal(t, version, data.ClientVersion)
			require.NotNil(t, data.BloomFilterData, "%s has bits of its own", name)
		}
		b = b.Restart()
	}
}
