package pop_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// sendVersions stores messages in queue 0. The first letter of each is its message group, and the last character is
// its key for compaction.
func sendVersions(b *Instance, topic, messages string) {
	for m := range strings.FieldsSeq(messages) {
		b.MustSend(topic, 0, codec.PropShardingKey+"\x01"+m[:1]+"\x02KEYS\x01"+m[len(m)-1:], m)
	}
	synctest.Wait()
}

// consumeInOrder pops and acknowledges until nothing is left.
func consumeInOrder(b *Instance) (all []string) {
	for range 8 {
		got, _ := PopAnswer(b.T, b.PopAs("g", "T", InOrder))
		ackEach(b, got)
		all = append(all, PopTexts(got)...)
	}
	return all
}

func TestOrderedGroupResumesAfterItsLogFileIsGone(t *testing.T) {
	for _, c := range []struct{ name, conf, attributes, want string }{
		{"local archive", "", "+reserve.time=1000", "a1 a2 a3 aa2 aa4 aa5 a7 e8"},
		{"tier", TieredConf, "", "a1 a2 a3 aa2 aa4 aa5 a7 e8"},
		{"compacted", "compactionScheduleInternal=1000\n", "+cleanup.policy=COMPACTION", "a1 a3 aa2 aa4 aa5 a7 e8"},
		{"deleted", "", "", "a7 e8"},
	} {
		for _, scope := range []string{"queue", "key"} {
			for _, killed := range []bool{false, true} {
				t.Run(fmt.Sprint(c.name, "/", scope, "/", killed), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						b, _ := StartWaiting(t, ExpiringConf+c.conf)
						b.RemoveTopic("T")
						Permitted(t, b.CreateWithAttributes("T", c.attributes))
						b.SetOrderScope(scope)
						sendVersions(b, "T", "a0 a1 a2 a3 b4 b5 aa2 aa4 aa5")
						b.FinishLogFile()
						sendVersions(b, "T", "c6 a7")
						for _, m := range b.PopOrdered("", 32) {
							if strings.ContainsAny(m.Body, "bc") {
								b.MustAck(m)
							} else {
								b.Change(m, 0)
							}
						}
						ackEach(b, expectOrdered(b, 1, "a0"))
						sendVersions(b, "T", "e8")
						b.ExpireFirstLogFile()
						Elapse(10 * time.Second)
						require.Positive(t, b.FirstLogFile())
						if killed {
							b = b.Kill()
						}
						want := strings.Fields(c.want)
						require.EqualValues(t, len(want), b.LagOf("g"))
						require.Positive(t, firstQueue(b).LagMillis)
						require.Equal(t, want, consumeInOrder(b))
						require.Zero(t, b.LagOf("g"))
					})
				})
			}
		}
	}
}

func TestAbandonedOrderedMessageIsGone(t *testing.T) {
	for _, attributes := range []string{"", "+cleanup.policy=COMPACTION"} {
		for _, scope := range []string{"queue", "key"} {
			t.Run(scope+attributes, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, wall := StartWaiting(t, ExpiringConf+"compactionScheduleInternal=1000\n")
					b.RemoveTopic("T")
					Permitted(t, b.CreateWithAttributes("T", attributes))
					b.SetOrderScope(scope)
					sendVersions(b, "T", "a0 b0")
					b.FinishLogFile()
					sendVersions(b, "T", "a1")
					b.MustAck(expectOrdered(b, 32, "a0", "b0", "a1")[1])
					b.Stop()
					wall.Step(26 * time.Hour)
					b = Start(t, b.Setup)
					Elapse(5 * time.Second)
					b.ExpireFirstLogFile()
					Elapse(10 * time.Second)
					q := firstQueue(b)
					require.EqualValues(t, 1, q.Lag)
					require.Greater(t, q.LagMillis, 26*time.Hour.Milliseconds())
					if scope == "key" {
						require.Equal(t, "a", q.ByKey.Blocked[0].Key)
					}
					require.Equal(t, []string{"a1"}, consumeInOrder(b))
				})
			})
		}
	}
}
