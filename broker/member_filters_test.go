package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

// pushPull is a long poll of queue 0 of T that names only the version of its filter.
func pushPull(at codec.QueueOffset, version int64) *codec.Command {
	return pullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.Subscription, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, nil, version, 5000
	})
}

func (b *testBroker) sendTagged(tags ...string) {
	for _, tag := range tags {
		b.mustSend("T", 0, "TAGS\x01"+tag, tag)
	}
	synctest.Wait()
}

func TestEachMemberHasItsOwnFilter(t *testing.T) {
	for _, filters := range [][2]string{{"T A", "T B"}, {"T TAGS = 'A'", "T TAGS = 'B'"}, {"T TAGS = 'A'", "T B"}} {
		synctest.Test(t, func(t *testing.T) {
			b := virtualBroker(t, bitsConf)
			old, next := b.dial(), b.dial()
			old.beat("old", consumer(t, "g", 1, filters[0]))
			next.beat("next", consumer(t, "g", 2, filters[1]))
			b.dial().beat("elsewhere", consumer(t, "g", 3, "U *"))
			elapse(time.Second)
			b.sendTagged("A", "B")
			require.Equal(t, []string{"A"}, bodies(t, old.do(pushPull(0, 1))))
			require.Equal(t, []string{"B"}, bodies(t, next.do(pushPull(0, 2))))
			require.Equal(t, codec.RespSubscriptionNotLatest, b.do(pushPull(0, 1)).Code, "nobody knows this connection's filter")
			next.Close()
			b.sendTagged("B", "A")
			for _, p := range []*peer{old, b.peer} {
				require.Equal(t, []string{"A", "A"}, bodies(t, p.do(pushPull(0, 1))))
			}
		})
	}
}

func TestClientIsAskedForAnUnknownSubscription(t *testing.T) {
	for _, registered := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := virtualBroker(t, "")
			b.sendTagged("A", "B")
			b.beat("other", consumer(t, "g", 9, "T A"))
			c, asked := b.dial(), 0
			info, err := body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: consumer(t, "g", 2, "T B").SubscriptionDataSet})
			require.NoError(t, err)
			c.serve = func(req *codec.Command) *codec.Command {
				if req.Code != codec.ReqGetConsumerRunningInfo {
					return nil
				}
				resp := codec.NewResponse(req, codec.RespSuccess, "")
				resp.Body, asked = info, asked+1
				return resp
			}
			if registered {
				c.beat("c", consumer(t, "g", 1, "T A"))
			}
			began := time.Now()
			for range 2 {
				require.Equal(t, []string{"B"}, bodies(t, c.do(pushPull(0, 2))))
			}
			require.Equal(t, 1, asked)
			require.Less(t, time.Since(began), time.Second)
		})
	}
}

func TestHeartbeatAsksForSubscriptionsThatAPullHasShownToBeOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, "")
		b.sendTagged("A")
		beat := func(version int64, subs ...string) string {
			hb := heartbeat("c", consumer(t, "g", version, subs...))
			hb.HeartbeatFingerprint, hb.WithoutSub = 7, subs == nil
			return b.tryBeat(hb).Get("IS_SUB_CHANGE")
		}
		beat(1, "T A")
		require.Equal(t, "false", beat(1))
		require.Equal(t, codec.RespSubscriptionNotLatest, b.do(pushPull(0, 2)).Code)
		require.Equal(t, "true", beat(2))
		beat(2, "T A")
		require.Equal(t, "false", beat(2))
		require.Equal(t, []string{"A"}, bodies(t, b.do(pushPull(0, 2))))
	})
}

func TestPullThatWaitedWithAnOldFilterPassesOverNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, "")
		b.sendTagged("A")
		b.beat("c", consumer(t, "g", 1, "T A"))
		waiting := b.begin(pushPull(1, 1))
		synctest.Wait()
		b.beat("c", consumer(t, "g", 2, "T A || B"))
		b.sendTagged("B", "A")
		answer, h := b.pulled(await(t, waiting))
		require.Equal(t, codec.RespPullRetryImmediately, answer.Code)
		require.EqualValues(t, 1, h.NextBeginOffset)
	})
}
