package messaging_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/local"
	"skylark/codec"
	"skylark/codec/body"
)

// pushPull is a long poll of queue 0 of T that names only the version of its filter.
func pushPull(at codec.QueueOffset, version int64) *codec.Command {
	return PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.Subscription, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, nil, version, 5000
	})
}

func sendTagged(b *Instance, tags ...string) {
	for _, tag := range tags {
		b.MustSend("T", 0, "TAGS\x01"+tag, tag)
	}
	synctest.Wait()
}

func TestEachMemberHasItsOwnFilter(t *testing.T) {
	for _, filters := range [][2]string{{"T A", "T B"}, {"T TAGS = 'A'", "T TAGS = 'B'"}, {"T TAGS = 'A'", "T B"}} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, bitsConf)
			old, next := b.Dial(), b.Dial()
			old.Beat("old", Consumer(t, "g", 1, filters[0]))
			next.Beat("next", Consumer(t, "g", 2, filters[1]))
			b.Dial().Beat("elsewhere", Consumer(t, "g", 3, "U *"))
			Elapse(time.Second)
			sendTagged(b, "A", "B")
			require.Equal(t, []string{"A"}, Bodies(t, old.Do(pushPull(0, 1))))
			require.Equal(t, []string{"B"}, Bodies(t, next.Do(pushPull(0, 2))))
			require.Equal(t, codec.RespSubscriptionNotLatest, b.Do(pushPull(0, 1)).Code, "nobody knows this connection's filter")
			next.Close()
			sendTagged(b, "B", "A")
			for _, p := range []*Peer{old, b.Peer} {
				require.Equal(t, []string{"A", "A"}, Bodies(t, p.Do(pushPull(0, 1))))
			}
		})
	}
}

func TestClientIsAskedForAnUnknownSubscription(t *testing.T) {
	for _, registered := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, "")
			sendTagged(b, "A", "B")
			b.Beat("other", Consumer(t, "g", 9, "T A"))
			c, asked := b.Dial(), 0
			info, err := body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: Consumer(t, "g", 2, "T B").SubscriptionDataSet})
			require.NoError(t, err)
			c.Serve = func(req *codec.Command) *codec.Command {
				if req.Code != codec.ReqGetConsumerRunningInfo {
					return nil
				}
				resp := codec.NewResponse(req, codec.RespSuccess, "")
				resp.Body, asked = info, asked+1
				return resp
			}
			if registered {
				c.Beat("c", Consumer(t, "g", 1, "T A"))
			}
			began := time.Now()
			for range 2 {
				require.Equal(t, []string{"B"}, Bodies(t, c.Do(pushPull(0, 2))))
			}
			require.Equal(t, 1, asked)
			require.Less(t, time.Since(began), time.Second)
		})
	}
}

func TestHeartbeatAsksForSubscriptionsThatAPullHasShownToBeOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		sendTagged(b, "A")
		beat := func(version int64, subs ...string) string {
			hb := Heartbeat("c", Consumer(t, "g", version, subs...))
			hb.HeartbeatFingerprint, hb.WithoutSub = 7, subs == nil
			return b.TryBeat(hb).Get("IS_SUB_CHANGE")
		}
		beat(1, "T A")
		require.Equal(t, "false", beat(1))
		require.Equal(t, codec.RespSubscriptionNotLatest, b.Do(pushPull(0, 2)).Code)
		require.Equal(t, "true", beat(2))
		beat(2, "T A")
		require.Equal(t, "false", beat(2))
		require.Equal(t, []string{"A"}, Bodies(t, b.Do(pushPull(0, 2))))
	})
}

func TestPullThatWaitedWithAnOldFilterPassesOverNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		sendTagged(b, "A")
		b.Beat("c", Consumer(t, "g", 1, "T A"))
		waiting := b.Begin(pushPull(1, 1))
		synctest.Wait()
		b.Beat("c", Consumer(t, "g", 2, "T A || B"))
		sendTagged(b, "B", "A")
		answer, h := b.Pulled(Await(t, waiting))
		require.Equal(t, codec.RespPullRetryImmediately, answer.Code)
		require.EqualValues(t, 1, h.NextBeginOffset)
	})
}

// sdkPull is the first pushPull of Apache's Java or Go SDK.
func sdkPull(language codec.LanguageCode, version int64) *codec.Command {
	req := PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.Subscription, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, nil, version, 15_000
	})
	req.Language, req.Version = language, 317
	return req
}

const noAnswer = -1

// dialReporter connects a client that answers the broker's questions with *code and the subscriptions of cd.
func dialReporter(t *testing.T, b *Instance, code *int, cd *body.ConsumerData) *Peer {
	info, err := body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: cd.SubscriptionDataSet})
	require.NoError(t, err)
	c := b.Dial()
	c.Serve = func(req *codec.Command) *codec.Command {
		if req.Code != codec.ReqGetConsumerRunningInfo || *code == noAnswer {
			return nil
		}
		resp := codec.NewResponse(req, *code, "")
		resp.Body = info
		return resp
	}
	return c
}

func TestPullWithoutAVersionGetsNoOtherMembersFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		sendTagged(b, "A", "B")
		b.Beat("next", Consumer(t, "g", 0, "T B"))
		c := dialReporter(t, b, new(codec.RespSystemError), Consumer(t, "g", 0, "T A"))
		require.Equal(t, codec.RespSubscriptionNotLatest, c.Do(sdkPull(codec.LanguageGo, 0)).Code)
		c.Beat("old", Consumer(t, "g", 0, "T A"))
		require.Equal(t, []string{"A"}, Bodies(t, c.Do(sdkPull(codec.LanguageGo, 0))))
	})
}

func TestPullBeforeItsHeartbeatDuringADeploy(t *testing.T) {
	var code int
	f := func(name string, answer int, check func(*testing.T, *Peer)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, "")
				sendTagged(b, "A", "B")
				b.Beat("next", Consumer(t, "g", 2, "T B"))
				code = answer
				check(t, dialReporter(t, b, &code, Consumer(t, "g", 1, "T A")))
			})
		})
	}
	askedAgain := func(t *testing.T, c *Peer) {
		require.Equal(t, codec.RespSubscriptionNotLatest, c.Do(sdkPull(codec.LanguageJava, 1)).Code)
		synctest.Wait()
		code = codec.RespSuccess
		require.Equal(t, []string{"A"}, Bodies(t, c.Do(sdkPull(codec.LanguageJava, 1))))
	}
	f("slow Java", noAnswer, askedAgain)
	f("busy Java", codec.RespSystemBusy, askedAgain)
	f("Go names no version", codec.RespSystemError, func(t *testing.T, c *Peer) {
		require.Equal(t, codec.RespSubscriptionNotLatest, c.Do(sdkPull(codec.LanguageGo, 0)).Code)
		c.Beat("old", Consumer(t, "g", 1, "T A"))
		require.Equal(t, []string{"A"}, Bodies(t, c.Do(sdkPull(codec.LanguageGo, 0))))
	})
	f("forwarded", codec.RespRequestCodeNotSupported, func(t *testing.T, c *Peer) {
		Elapse(time.Minute)
		req := sdkPull(codec.LanguageJava, 1)
		req.SetInt(local.ExtForwardedConn, 7)
		require.Equal(t, codec.RespSubscriptionNotLatest, c.Do(req).Code)
	})
	f("silent program", noAnswer, func(t *testing.T, c *Peer) {
		for _, req := range []*codec.Command{pushPull(0, 1), sdkPull(codec.LanguageJava, 0), sdkPull(codec.LanguageJava, 2)} {
			require.Equal(t, []string{"B"}, Bodies(t, c.Do(req)))
		}
		Elapse(40 * time.Second)
		require.Equal(t, []string{"B"}, Bodies(t, c.Do(sdkPull(codec.LanguageJava, 1))))
	})
	f("program that declines", codec.RespRequestCodeNotSupported, func(t *testing.T, c *Peer) {
		require.Equal(t, []string{"B"}, Bodies(t, c.Do(sdkPull(codec.LanguageJava, 1))))
	})
}

func TestNewFilterEndsTheLongPollsOfItsMember(t *testing.T) {
	f := func(name string, change func(*testing.T, *Peer)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, bitsConf)
				sendTagged(b, "A")
				c := dialReporter(t, b, new(codec.RespSuccess), Consumer(t, "g", 3, "T B"))
				b.Beat("other", Consumer(t, "g", 1, "T A"))
				c.Beat("c", Consumer(t, "g", 1, "T A"))
				own, other := c.Begin(pushPull(1, 1)), b.Begin(pushPull(1, 1))
				synctest.Wait()
				c.Beat("c", Consumer(t, "g", 2, "T A"))
				synctest.Wait()
				require.Empty(t, own, "only the version is new")
				change(t, c)
				_, h := b.Pulled(AwaitFor(t, own, time.Second))
				require.EqualValues(t, 1, h.NextBeginOffset)
				synctest.Wait()
				require.Empty(t, other)
			})
		})
	}
	f("tag", func(t *testing.T, c *Peer) { c.Beat("c", Consumer(t, "g", 3, "T B")) })
	f("SQL92", func(t *testing.T, c *Peer) { c.Beat("c", Consumer(t, "g", 3, "T TAGS = 'B'")) })
	f("reported", func(_ *testing.T, c *Peer) { c.Do(pushPull(0, 3)) })
	f("subscribed again", func(t *testing.T, c *Peer) {
		c.Beat("c", Consumer(t, "g", 2, "U *"))
		c.Beat("c", Consumer(t, "g", 3, "T B"))
	})
}
