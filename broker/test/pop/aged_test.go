package pop_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

func TestResetRecoversThePassedOverMessagesThatAreLeft(t *testing.T) {
	for conf, want := range map[string]insight.PassedOver{"": {Count: 1, First: 2}, TieredConf: {Count: 2}} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := StartWaiting(t, ExpiringConf+conf)
			popTag := func(tag string) []string {
				return Bodies(t, b.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.ExpType, h.Exp = "TAG", tag }))
			}
			b.MustSend("T", 0, "TAGS\x01B", "old")
			b.FinishLogFile()
			b.MustSend("T", 0, "TAGS\x01C", "unwanted")
			b.MustSend("T", 0, "TAGS\x01B", "new")
			b.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.QueueID, h.ExpType, h.Exp = 1, "TAG", "B" })
			require.Empty(t, popTag("A"))
			require.Empty(t, popTag("B"))
			b.ExpireFirstLogFile()
			require.Positive(t, b.FirstLogFile())
			got := firstQueue(b).PassedOver
			Permitted(t, b.ResetOffset(func(h *codec.ResetOffsetRequestHeader) {
				h.Group, h.QueueID, h.Offset = "g", 0, &got.First
			}))
			require.Equal(t, &want, got)
			require.Nil(t, firstQueue(b).PassedOver)
			require.Len(t, append(popTag("B"), popTag("B")...), int(want.Count))
		})
	}
}

func TestPopsOfArchivedMessagesSurviveKills(t *testing.T) {
	for attributes, conf := range map[string]string{"": TieredConf, "+reserve.time=1000": "",
		"+cleanup.policy=COMPACTION": ""} {
		t.Run(attributes, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, ExpiringConf+conf)
				for _, messages := range []string{"x7 x8 x9", "a1 b2 c3 d1 e3"} {
					b.RemoveTopic("A")
					Permitted(t, b.CreateWithAttributes("A", attributes))
					sendVersions(b, "A", messages)
					b.RollAndExpire()
					Elapse(time.Second)
				}
				b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 1 })
				got := b.PopN("A", 32, 5*time.Second)
				require.Subset(t, []string{"a1", "b2", "c3", "d1", "e3"}, PopTexts(got))
				ackEach(b, got[:len(got)-1])
				b = b.Kill()
				require.EqualValues(t, 1, b.LagOf("g"))
				Elapse(10 * time.Second)
				if conf == TieredConf { // it keeps the retry too
					b.RollAndExpire()
				}
				require.Equal(t, []string{"e3"}, PopTexts(b.PopN("A", 32, 5*time.Second)))
				b = b.Kill()
				Elapse(10 * time.Second)
				require.Equal(t, []string{"e3"}, b.DeadLetters("g"))
				require.Zero(t, b.LagOf("g"))
				Permitted(t, b.ResetOffset(func(h *codec.ResetOffsetRequestHeader) {
					h.Group, h.Topic, h.Timestamp = "g", "A", 1
				}))
				b = b.Kill()
				require.EqualValues(t, len(got), b.LagOf("g"))
				require.Equal(t, PopTexts(got), PopTexts(b.PopN("A", 32, time.Minute)))
			})
		})
	}
}
