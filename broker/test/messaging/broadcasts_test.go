package messaging_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/broadcast"
	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/clients"
	"skylark/codec"
	"skylark/codec/body"
)

// A broadcasting consumer gets what is sent between its first heartbeat and its first look at the end of the queues, a
// second later; nothing twice, and nothing else begins earlier than it asks for.
func TestBroadcastBegin(t *testing.T) {
	f := func(t *testing.T, conf string, alter func(cd *body.ConsumerData), pulledBefore bool, want ...string) {
		t.Helper()
		b := StartBroker(t, conf)
		b.CreateTopic("T", 1, 6)
		b.MustSend("T", 0, "", "before")
		b.WaitQueue("T", 0, 1)
		c := b.Dial()
		if pulledBefore {
			c.Do(PullRequest("B", "T", 0, 1, 0))
		}
		cd := Consumer(t, "B", 1, "T *")
		cd.MessageModel = body.Broadcasting
		if alter != nil {
			alter(cd)
		}
		c.Beat("c1", cd)
		b.MustSend("T", 0, "", "after")
		b.WaitQueue("T", 0, 2)
		at := b.Store().MaxOffset("T", 0) // as the client asks
		get := func(at codec.QueueOffset) (*codec.Command, codec.PullMessageResponseHeader) {
			return c.Pulled(c.Do(PullRequest("B", "T", 0, at, 0)))
		}
		answer, h := get(at)
		require.Equal(t, want, Bodies(t, answer))
		require.EqualValues(t, 2, h.NextBeginOffset)
		answer, _ = get(2)
		require.Empty(t, Bodies(t, answer), "once")
		c.Beat("c1", cd) // the next heartbeats change nothing
		b.MustSend("T", 0, "", "more")
		b.WaitQueue("T", 0, 3)
		answer, _ = get(3)
		require.Empty(t, Bodies(t, answer))
		answer, _ = get(2)
		require.Equal(t, []string{"more"}, Bodies(t, answer))
		for range broadcast.MaxEarly {
			c.Pull("T", 0, 0)
		}
		require.Nil(t, stateOn(c, b).Begin.Load(), "pulls cost nothing more")
	}
	f(t, "", nil, false, "after")
	f(t, "pullOnLoop=false\n", nil, false, "after")
	f(t, "", nil, true) // then it has asked for the end already
	f(t, "", func(cd *body.ConsumerData) { cd.MessageModel = body.Clustering }, false)
	f(t, "", func(cd *body.ConsumerData) { cd.ConsumeType = body.ConsumeActively }, false)
	f(t, "", func(cd *body.ConsumerData) { cd.ConsumeFromWhere = body.FromFirstOffset }, false)
}

// A consumer that pulls from one queue before its first heartbeat has arrived, as Java's 4.9 does when another heartbeat is
// under way, still begins at the end of the others.
func TestBroadcastBeginOfOtherQueues(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 2, 6)
	c := b.Dial()
	c.Do(PullRequest("B", "T", 1, 0, 0))
	cd := Consumer(t, "B", 1, "T *")
	cd.MessageModel = body.Broadcasting
	c.Beat("c1", cd)
	for id := range 2 {
		b.MustSend("T", id, "", "after")
		b.WaitQueue("T", id, 1)
	}
	answer, _ := c.Pulled(c.Do(PullRequest("B", "T", 0, 1, 0)))
	require.Equal(t, []string{"after"}, Bodies(t, answer))
	answer, _ = c.Pulled(c.Do(PullRequest("B", "T", 1, 1, 0)))
	require.Empty(t, Bodies(t, answer), "it knows where it is there")
}

// A pull that is refused is not the first one: clients raise their subscription at the first rebalance, are told that it is
// not the latest until their next heartbeat, and ask again for the same offset.
func TestBroadcastBeginAfterRefusal(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 1, 6)
	c := b.Dial()
	cd := Consumer(t, "B", 1, "T *")
	cd.MessageModel = body.Broadcasting
	c.Beat("c1", cd)
	b.MustSend("T", 0, "", "after")
	b.WaitQueue("T", 0, 1)
	r := PullWith("B", "T", 0, 1, func(h *codec.PullMessageHeader) {
		h.SysFlag &^= codec.PullFlagSubscription // by what the heartbeat said, which is older
		h.SubVersion = 1 << 60
	})
	require.Equal(t, codec.RespSubscriptionNotLatest, c.Do(r).Code)
	answer, _ := c.Pulled(c.Do(PullRequest("B", "T", 0, 1, 0)))
	require.Equal(t, []string{"after"}, Bodies(t, answer))
}

// stateOn is what the broker keeps with a peer's connection.
func stateOn(p *Peer, b *Instance) *clients.Session {
	for _, cl := range b.Clients.Consumers().Get("B").Clients() {
		if st, ok := cl.Conn.Context().(*clients.Session); ok && cl.Conn.RemoteAddr().String() == p.LocalAddr().String() {
			return st
		}
	}
	require.FailNow(p.T, "no such connection")
	return nil
}

// The Go client changes its proxy with each route. Its heartbeat takes the new way while a long poll waits on the old one.
func TestBroadcasterOnASecondConnectionGetsNothingTwice(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 1, 6)
	cd := Consumer(t, "B", 1, "T *")
	cd.MessageModel = body.Broadcasting
	old, moved, restarted := b.Dial(), b.Dial(), b.Dial()
	old.Beat("c1", cd)
	moved.Beat("c1", cd)
	restarted.Beat("c1", cd)
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	require.Equal(t, []string{"m"}, Bodies(t, old.Do(PullRequest("B", "T", 0, 0, 0))))
	require.Empty(t, Bodies(t, moved.Do(PullRequest("B", "T", 0, 1, 0))))

	restarted.Call(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil)
	answer, h := restarted.Pulled(restarted.Do(PullRequest("B", "T", 0, 1, 0)))
	require.Equal(t, codec.RespPullRetryImmediately, answer.Code, "one that asks for the end is new")
	require.Zero(t, h.NextBeginOffset)
}

func TestBroadcasterThatReturnsToItsFirstConnectionGetsNothingTwice(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 1, 6)
	cd := Consumer(t, "B", 1, "T *")
	cd.MessageModel = body.Broadcasting
	first, second := b.Dial(), b.Dial()
	first.Beat("c1", cd)
	second.Beat("c1", cd)
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	require.Equal(t, []string{"m"}, Bodies(t, second.Do(PullRequest("B", "T", 0, 0, 0))))
	require.Empty(t, Bodies(t, first.Do(PullRequest("B", "T", 0, 1, 0))))
}
