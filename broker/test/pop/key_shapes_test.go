package pop_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestOrderByKeyWithBatchesAndExtremeSizes(t *testing.T) {
	for name, c := range map[string]struct {
		conf              string
		count, size, each int
	}{
		"inner batches": {"", 600, 0, 300},
		"small limit":   {"maxMessageSize=512\n", 600, 0, 1},
		"largest":       {"mappedFileSizeCommitLog=33554432\n", 5, 4<<20 - 8, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withOrderByKey(t, c.conf, func(t *testing.T, b *Instance) {
				if c.each > 1 {
					b.RemoveTopic("T")
					b.CreateBatchTopic("T", 1)
				}
				r, want, got := rand.New(rand.NewPCG(1, 2)), map[byte][]string{}, map[byte][]string{}
				var batch []byte
				for i := range c.count {
					text := fmt.Sprintf("%c%07d", 'a'+r.IntN(5), i)
					want[text[0]] = append(want[text[0]], text)
					if props := codec.PropShardingKey + "\x01" + text[:1]; c.each == 1 {
						b.MustSend("T", 0, props, text+strings.Repeat("x", c.size))
					} else if batch = append(batch, BatchEntry(t, text, props)...); (i+1)%c.each == 0 {
						Permitted(t, b.Do(BatchRequest("T", Uniq(text), batch)))
						batch = nil
					}
				}
				b.Commit("g", "T", 0, 0)
				Elapse(time.Second)
				for i, left := 0, c.count; left > 0; i++ {
					require.EqualValues(t, left, b.LagOf("g"))
					list := append(b.PopOneKey(1+r.IntN(32)), b.PopOrdered("", 1+r.IntN(32))...)
					require.NotEmpty(t, list)
					if ackEach(b, list); i == 2 {
						b = b.Kill()
					}
					for _, m := range list {
						got[m.Body[0]], left = append(got[m.Body[0]], m.Body[:8]), left-1
					}
				}
				require.Equal(t, want, got)
			})
		})
	}
}

func TestHeldMessagesThatAnotherFilterPassesOverAreCounted(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		popTag := func(tag string, most int32) []Popped {
			got, _ := PopAnswer(t, b.PopAs("g", "T", InOrder, func(h *codec.PopMessageRequestHeader) {
				h.ExpType, h.Exp, h.MaxMsgNums = "TAG", tag, most
			}))
			return got
		}
		send := func(key string) {
			b.MustSend("T", 0, "TAGS\x01A\x02"+codec.PropShardingKey+"\x01"+key, key)
			Elapse(time.Second)
		}
		b.CreateTopic("T", 1, 6)
		popTag("B", 1)
		send("a")
		send("a")
		open := popTag("A", 1)
		require.Empty(t, popTag("A", 1))
		send("b")
		require.Empty(t, popTag("B", 32))
		ackEach(b, open)
		require.Empty(t, popTag("B", 32))
		require.Empty(t, popTag("A", 32))
		Elapse(5 * time.Second)
		got := firstQueue(b).PassedOver
		require.Equal(t, [2]int64{1, 2}, [2]int64{int64(got.First), got.Count})
	})
}
