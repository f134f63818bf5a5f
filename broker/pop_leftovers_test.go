package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

func TestLitePullConsumerGetsTheRetriesOfPop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "serverChannelMaxIdleTimeSeconds=1000\n")
		join := func() *peer {
			p, cd := b.dial(), consumer(t, "g", 1, "T *")
			cd.ConsumeType = body.ConsumeActively
			p.beat("c", cd)
			elapse(40 * time.Second)
			return p
		}
		expect := func(p *peer, at codec.QueueOffset, want ...string) {
			t.Helper()
			got, end := p.pullOn(0, at)
			require.Equal(t, want, got)
			p.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T",
				CommitOffset: end}, nil)
			elapse(10 * time.Second)
		}
		crashing := join()
		require.Empty(t, bodies(t, crashing.do(pullRequest("g", "T", 0, 4, 0))), "a push consumer")
		crashing.do(litePull(0, 4)) // its response is lost
		expect(crashing, 4)
		expect(crashing, 4, fourMessages...)
		crashing.Close()

		p := join()
		expect(p, 4, fourMessages...)
		expect(p, 4)
		p.mustSend("T", 0, "", "new")
		p.mustSend("T", 0, "", "newer")
		synctest.Wait()
		got, _ := p.pullOn(0, 4)
		require.Equal(t, []string{"new", "newer"}, got)
		p.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T",
			CommitOffset: 5}, nil)
		elapse(10 * time.Second)
		require.EqualValues(t, 5, b.lagOf("g"), "a client commits the first offset that it holds, even before it has polled that")
		expect(p, 6)
		require.Zero(t, b.lagOf("g"))
		p.Close()
		expect(join(), 6)
	})
}

func TestMessageThatAPopPushConsumerAlwaysFailsBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		permitted(t, b.do(sendWith("T", []byte("bad"), func(h *codec.SendMessageHeader) {
			h.BornTimestamp = time.Now().Add(-5 * time.Hour).UnixMilli()
		})))
		for range 17 {
			elapse(3 * time.Second)
			b.beat("c", consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
			got := b.popN("T", 1, time.Minute)
			if require.Len(t, got, 1); got[0].reconsume >= 16 { // as the client does
				b.mustAck(got[0])
			} else {
				b.change(got[0], 0)
			}
		}
		elapse(3 * time.Second)
		require.Equal(t, []string{"bad"}, b.deadLetters("g"))
	})
}
