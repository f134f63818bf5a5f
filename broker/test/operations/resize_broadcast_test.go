package operations_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

const retireSoon = "name=broker-a grace=0s wait=5s "

// broadcaster is a member of the group "all". It reports its offset in queue 1 of T at broker-a.
type broadcaster struct {
	*Peer
	offset          atomic.Int64
	refuses, silent atomic.Bool
	blanks          atomic.Int32 // how many of the next answers have no body
}

func (f *fleet) broadcaster(id string, kind body.ConsumeType) *broadcaster {
	b, data := &broadcaster{Peer: f.a.Dial()}, Consumer(f, "all", 1, "T *", "Elsewhere *")
	data.MessageModel, data.ConsumeType = body.Broadcasting, kind
	b.Serve = func(req *codec.Command) *codec.Command {
		if req.Code != codec.ReqGetConsumerRunningInfo || b.silent.Load() {
			return nil
		} else if b.refuses.Load() {
			return codec.NewResponse(req, codec.RespSystemError, "no report")
		} else if b.blanks.Add(-1) >= 0 {
			return codec.NewResponse(req, codec.RespSuccess, "")
		}
		info := &body.ConsumerRunningInfo{SubscriptionSet: data.SubscriptionDataSet}
		if kind == body.ConsumePassively {
			info.MQTable = map[body.MessageQueue]*body.ProcessQueueInfo{
				{Topic: "T", BrokerName: "broker-a", QueueID: 1}: {CommitOffset: b.offset.Load()},
				{Topic: "T", BrokerName: "broker-b", QueueID: 1}: {CommitOffset: 100}}
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(info)
		return resp
	}
	b.Beat(id, data)
	return b
}

func threeMessages(t *testing.T, test func(*fleet)) { someMessages(t, 3, test) }

// someMessages puts them into queue 1 of T at broker-a.
func someMessages(t *testing.T, count int64, test func(*fleet)) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		f.must("broker join", "name=broker-b grace=0s")
		for range count {
			f.a.MustSend("T", 1, "", "x")
		}
		test(f)
	})
}

func TestRetireWaitsForTheSlowestBroadcaster(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		f.broadcaster("fast", body.ConsumePassively).offset.Store(3)
		slow := f.broadcaster("slow", body.ConsumePassively)
		slow.offset.Store(1)
		f.fails("broker retire", retireSoon, "not finished: all (unread, broadcasting: 2)", "--abandon")
		require.Equal(f, []ops.Remainder{{Kind: "unread, broadcasting", Name: "all", Messages: 2, Abandoned: true}},
			f.must("broker retire", retireSoon+"abandon=al*").Remains)

		p, err := f.plan("broker retire", retireSoon)
		require.NoError(f, err)
		require.Len(f, p.Remains, 1)
		p.Waiting = func(string) { slow.offset.Store(3) }
		require.NoError(f, p.Run(f.Context(), nil))
		require.Empty(f, p.Remains)
	})
}

func TestRetireDoesNotTakeAnEmptyReportForProgress(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		member := f.broadcaster("go", body.ConsumePassively)
		member.blanks.Store(20)
		f.fails("broker retire", retireSoon, "not finished: all (unread, broadcasting: 3)")
		member.blanks.Store(1000)
		f.fails("broker retire", retireSoon, "does not tell its offsets")
	})
}

func TestNoQueueIsTakenFromABroadcasterThatListsNone(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		puller := f.broadcaster("puller", body.ConsumeActively)
		const reason = "client puller of group all does not tell its offsets"
		f.fails("broker retire", retireSoon, "--abandon all", reason)
		f.fails("topic update", "topic=T brokers=broker-a queues=1", "--no-drain", reason)
		puller.Conn.Close()
		Elapse(time.Second)
		f.broadcaster("pusher", body.ConsumePassively).offset.Store(3)
		require.Empty(f, f.must("broker retire", retireSoon).Remains)
	})
}

func TestRetireNamesABroadcasterThatTellsNothing(t *testing.T) {
	for _, silent := range []bool{false, true} {
		threeMessages(t, func(f *fleet) {
			const reason = "--abandon all gives them up: client c of group all does not tell its offsets"
			f.a.Commit("g", "T", 1, 3)
			c := f.broadcaster("c", body.ConsumePassively)
			p, err := f.plan("broker retire", retireSoon)
			require.NoError(f, err)
			c.refuses.Store(true)
			c.silent.Store(silent)
			f.fails("broker retire", retireSoon, reason)
			require.Contains(f, f.writers(), "broker-a")
			require.ErrorContains(f, p.Run(f.Context(), nil), reason)
			f.must("broker retire", retireSoon+"abandon=all")
			require.Contains(f, f.warnings(), "client c of group all does not tell its offsets")
		})
	}
}

func TestRetireRemembersBroadcastersAcrossARestart(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		f.broadcaster("c", body.ConsumePassively)
		p, err := f.plan("broker retire", retireSoon)
		require.NoError(f, err)
		f.a = f.a.Restart()
		Elapse(time.Second)
		var reason string
		p.Waiting = func(text string) {
			reason = text
			f.broadcaster("c", body.ConsumePassively).offset.Store(3)
		}
		require.NoError(f, p.Run(f.Context(), nil))
		require.Contains(f, reason, "all (unread, broadcasting group offline: 3)")
	})
}

func TestRetireWaitsForABroadcasterThatHasLeft(t *testing.T) {
	for name, c := range map[string]struct {
		before, read, after int64 // messages
		returnsAs, args     string
		unread              string
	}{
		"behind":                  {before: 3, read: 1, unread: "2"},
		"messages come later":     {before: 3, read: 3, after: 1, unread: "1"},
		"the topic was empty":     {after: 2, unread: "2"},
		"returns with another id": {before: 3, read: 1, returnsAs: "new", unread: "2"},
		"returns":                 {before: 3, read: 1, returnsAs: "leaver"},
		"has read all":            {before: 3, read: 3},
		"abandoned":               {before: 3, args: "abandon=all"},
	} {
		t.Run(name, func(t *testing.T) {
			someMessages(t, c.before, func(f *fleet) {
				f.broadcaster("stayer", body.ConsumePassively).offset.Store(c.before + c.after)
				leaver := f.broadcaster("leaver", body.ConsumePassively)
				leaver.offset.Store(c.read)
				p, err := f.plan("broker retire", retireSoon+c.args)
				require.NoError(f, err)
				leaver.Conn.Close()
				for range c.after {
					f.a.MustSend("T", 1, "", "x")
				}
				Elapse(time.Second)
				if c.returnsAs != "" {
					p.Waiting = func(string) { f.broadcaster(c.returnsAs, body.ConsumePassively).offset.Store(c.before) }
				}
				if err = p.Run(f.Context(), nil); c.unread == "" {
					require.NoError(f, err)
					return
				}
				require.ErrorContains(f, err, "all (unread, broadcasting client offline: "+c.unread+")")
				require.ErrorContains(f, err, "; leaver must return with the same client id")
				require.ErrorContains(f, err, "--abandon")
			})
		})
	}
}

func TestShrinkWaitsForBroadcasters(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		const shrink = "topic=T brokers=broker-a queues=1"
		c := f.broadcaster("c", body.ConsumePassively)
		c.offset.Store(1)
		f.fails("topic update", shrink, "(all: 2)")
		c.refuses.Store(true)
		f.fails("topic update", shrink, "--no-drain", "does not tell its offsets")
		c.refuses.Store(false)
		c.offset.Store(3)
		f.must("topic update", shrink)
	})
}
