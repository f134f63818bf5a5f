package pop_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/pop"
	"skylark/codec"
)

// Acks that come together take one record for each check point, and are judged one by one.
func TestAcksOfOneTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.CreateTopic("T", 2, 6)
		b.CreateGroup("g", nil)
		b.SendN("T", 0, 6)
		b.SendN("T", 1, 3)
		b.WaitQueue("T", 0, 6)
		b.WaitQueue("T", 1, 3)
		all := b.PopN("T", 32, 10*time.Second)
		require.Len(t, all, 9)
		item := func(m Popped) pop.AckItem {
			return pop.AckItem{Receipt: m.Receipt, Topic: "T", Group: "g", QueueID: m.Receipt.QueueID, Offset: m.Receipt.Offset}
		}
		var items []pop.AckItem
		for _, m := range all {
			items = append(items, item(m))
		}
		wrong := item(all[0])
		wrong.Offset++
		late := item(all[0])
		late.Receipt.PopTime -= 20_000
		late.Receipt.StartOffset = late.Offset
		items = append(items, wrong, item(all[1]), late)
		end := b.Pop().AckAll(items)
		require.Positive(t, end)
		for i := range all {
			require.NoError(t, items[i].Err)
		}
		require.ErrorIs(t, items[9].Err, pop.ErrMismatch)
		require.ErrorIs(t, items[10].Err, pop.ErrSettled)
		require.ErrorIs(t, items[11].Err, pop.ErrLate)
		synctest.Wait()
		var tags []string
		for _, rec := range b.All(codec.TimerTopic, 0) {
			tag, _ := rec.Property(codec.PropTags)
			tags = append(tags, string(tag))
		}
		require.Equal(t, []string{"ck", "ck", "bAck", "bAck"}, tags)
		time.Sleep(30 * time.Second)
		require.Empty(t, b.PopN("T", 32, 10*time.Second), "all are acknowledged")
	})
}

// Each ack of a turn gets its answer, whoever else is in the turn; under SYNC_FLUSH too.
func TestAcksAreAnsweredEach(t *testing.T) {
	for _, conf := range []string{"", "flushDiskType=SYNC_FLUSH\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, conf)
			b.CreateTopic("T", 1, 6)
			b.CreateGroup("g", nil)
			b.SendN("T", 0, 20)
			b.WaitQueue("T", 0, 20)
			all := b.PopN("T", 20, 10*time.Second)
			require.Len(t, all, 20)
			var answers []<-chan *codec.Command
			for i, m := range all {
				handle := m.Receipt.String()
				if i%5 == 4 {
					handle = fmt.Sprint("garbled ", i)
				}
				answers = append(answers, b.Begin(Request(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "g",
					Topic: "T", QueueID: 0, ExtraInfo: handle, Offset: m.Receipt.Offset}, nil)))
			}
			for i, ch := range answers {
				want := codec.RespSuccess
				if i%5 == 4 {
					want = codec.RespMessageIllegal
				}
				require.Equal(t, want, Await(t, ch).Code, i)
			}
			time.Sleep(15 * time.Second)
			again := b.PopN("T", 20, 10*time.Second)
			require.Len(t, again, 4)
		})
	}
}
