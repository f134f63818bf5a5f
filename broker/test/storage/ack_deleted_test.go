package storage_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

func TestAckCountsAfterForcedCleanupHasDeletedItsMessage(t *testing.T) {
	ways := map[string]func(*Instance, Popped) *codec.Command{
		"ack": (*Instance).Ack,
		"renewal and ack": func(b *Instance, m Popped) *codec.Command {
			if _, answer := b.Change(m, time.Hour); answer.Code != codec.RespSuccess {
				return answer
			}
			return b.Ack(m)
		},
		"batch": func(b *Instance, m Popped) *codec.Command {
			r := m.Receipt
			a := &body.BatchAck{ConsumerGroup: "g", Topic: "T", Retry: "0", StartOffset: int64(r.StartOffset),
				ReviveQueueID: r.ReviveQID, PopTime: r.PopTime, InvisibleTime: r.Invisible}
			a.BitSet.Set(int(r.Offset - r.StartOffset))
			data, err := json.Marshal(&body.BatchAckMessageRequestBody{Acks: []*body.BatchAck{a}})
			require.NoError(b.T, err)
			return b.Call(codec.ReqBatchAckMessage, nil, data)
		},
	}
	for way, ack := range ways {
		for _, scope := range []string{"queue", "key"} {
			t.Run(way+"/"+scope, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, _ := StartWaiting(t, "cleanFileForciblyEnable=true\n")
					b.SetOrderScope(scope)
					b.SendKeyed("a:open", "a:never popped")
					open := b.PopOrdered("", 1)[0]
					b.FinishLogFile()
					b.Setup.FS.(*vfs.MemFS).SetUsage(&vfs.DiskUsage{UsedRatio: 0.99})
					Elapse(80 * time.Second)
					b.Setup.FS.(*vfs.MemFS).SetUsage(nil)
					Elapse(15 * time.Second)
					b.SendKeyed("a:next")
					require.EqualValues(t, 2, b.Store().MinOffset("T", 0))

					otherMessage, otherPop := open, open
					otherMessage.Receipt.Offset++
					otherPop.Receipt.PopTime--
					require.NotEqual(t, codec.RespSuccess, ack(b, otherMessage).Code)
					require.NotEqual(t, codec.RespSuccess, ack(b, otherPop).Code)
					require.Empty(t, b.PopOrdered("", 9))

					Permitted(t, ack(b, open))
					require.Equal(t, []string{"next"}, PopTexts(b.PopOrdered("", 9)))
					require.Equal(t, codec.RespNoMessage, ack(b, open).Code)
				})
			})
		}
	}
}
