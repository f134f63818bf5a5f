package pop_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

func TestLitePullConsumerGetsTheRetriesOfPop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "serverChannelMaxIdleTimeSeconds=1000\n")
		join := func() *Peer {
			p, cd := b.Dial(), Consumer(t, "g", 1, "T *")
			cd.ConsumeType = body.ConsumeActively
			p.Beat("c", cd)
			Elapse(40 * time.Second)
			return p
		}
		expect := func(p *Peer, at codec.QueueOffset, want ...string) {
			t.Helper()
			got, end := p.PullOn(0, at)
			require.Equal(t, want, got)
			p.Commit("g", "T", 0, end)
			Elapse(10 * time.Second)
		}
		crashing := join()
		require.Empty(t, Bodies(t, crashing.Do(PullRequest("g", "T", 0, 4, 0))), "a push consumer")
		crashing.Do(LitePull(0, 4)) // its response is lost
		expect(crashing, 4)
		expect(crashing, 4, fourMessages...)
		crashing.Close()

		p := join()
		expect(p, 4, fourMessages...)
		expect(p, 4)
		p.MustSend("T", 0, "", "new")
		p.MustSend("T", 0, "", "newer")
		synctest.Wait()
		got, _ := p.PullOn(0, 4)
		require.Equal(t, []string{"new", "newer"}, got)
		p.Commit("g", "T", 0, 5)
		Elapse(10 * time.Second)
		require.EqualValues(t, 5, b.LagOf("g"), "a client commits the first offset that it holds, even before it has polled that")
		expect(p, 6)
		require.Zero(t, b.LagOf("g"))
		p.Close()
		expect(join(), 6)
	})
}

func TestMessageThatAPopPushConsumerAlwaysFailsBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		Permitted(t, b.Do(SendWith("T", []byte("bad"), func(h *codec.SendMessageHeader) {
			h.BornTimestamp = time.Now().Add(-5 * time.Hour).UnixMilli()
		})))
		for range 17 {
			Elapse(3 * time.Second)
			b.Beat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
			got := b.PopN("T", 1, time.Minute)
			if require.Len(t, got, 1); got[0].Reconsume >= 16 { // as the client does
				b.MustAck(got[0])
			} else {
				b.Change(got[0], 0)
			}
		}
		Elapse(3 * time.Second)
		require.Equal(t, []string{"bad"}, b.DeadLetters("g"))
	})
}
