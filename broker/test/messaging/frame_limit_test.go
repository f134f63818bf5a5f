package messaging_test

import (
	"bytes"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

const largeMessages = 8

// startWithLargeMessages stores more than a frame can hold, with the key k and the tag A. queues get them in turn.
func startWithLargeMessages(t *testing.T, queues int) *Instance {
	b := StartPopBroker(t, "mappedFileSizeCommitLog=8388608\nmaxMessageSize=4194304\n"+
		"maxTransferBytesOnMessageInMemory=100000000\nmaxTransferBytesOnMessageInDisk=100000000\n")
	b.CreateTopic("T", int32(queues), codec.PermRead|codec.PermWrite)
	for i := range largeMessages {
		b.MustSend("T", i%queues, "TAGS\x01A\x02KEYS\x01k\x02", strings.Repeat("x", 2_200_000))
	}
	synctest.Wait()
	return b
}

func TestPopFitsAFrame(t *testing.T) {
	f := func(queues int, orderly bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			b, received := startWithLargeMessages(t, queues), 0
			for range 2 {
				got, h := PopAnswer(t, b.Do(PopRequest("T", -1, 32, time.Minute, 0,
					func(h *codec.PopMessageRequestHeader) { h.Order = orderly })))
				received += len(got)
				require.EqualValues(t, largeMessages-received, h.RestNum)
				for _, m := range got {
					b.MustAck(m)
				}
			}
			require.Equal(t, largeMessages, received)
		})
	}
	f(largeMessages, false)
	f(largeMessages, true)
	f(1, false)
	f(1, true)
}

func TestReadsFitAFrame(t *testing.T) {
	f := func(queues int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			b := startWithLargeMessages(t, queues)
			fitting := func(answer *codec.Command) []codec.Record {
				t.Helper()
				require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
				got := Records(t, answer.Body)
				require.Len(t, got, largeMessages-1)
				return got
			}
			fitting(b.Call(codec.ReqPeekMessage,
				&codec.PeekMessageRequestHeader{Topic: "T", QueueID: -1, MaxMsgNums: 32, ConsumerGroup: "g"}, nil))
			for index, key := range map[string]string{codec.IndexKey: "k", codec.IndexTag: "A"} {
				got := fitting(b.Call(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: "T", Key: key,
					IndexType: index, MaxNum: 32, EndTimestamp: math.MaxInt64}, nil))
				require.NotZero(t, got[0].PhyOffset, "the oldest is left out")
			}
			if queues == 1 {
				answer, _ := b.Pull("T", 0, 0)
				fitting(answer)
			}
		})
	}
	f(largeMessages)
	f(1)
}

// Each message of an inner batch gets a copy of the batch's properties.
func TestUnpackedBatchFitsAFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "mappedFileSizeCommitLog=8388608\nmaxMessageSize=4194304\n"+
			"maxTransferBytesOnMessageInMemory=100000000\n")
		b.CreateBatchTopic("B", 1)
		for range 3 {
			Permitted(t, b.Do(BatchRequest("B", "UNIQ_KEY\x01U", BatchEntry(t, strings.Repeat("x", 4_190_000), ""))))
		}
		Permitted(t, b.Do(BatchRequest("B", "UNIQ_KEY\x01U\x02"+Property("p", 20000),
			bytes.Repeat(BatchEntry(t, strings.Repeat("x", 134_000), ""), 29))))
		synctest.Wait()
		first := b.PopN("B", 32, time.Minute)
		require.Greater(t, len(first), 3)
		require.Len(t, b.PopN("B", 32, time.Minute), 32-len(first))
		b.Stop()
	})
}
