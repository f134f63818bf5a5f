package messaging_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestSendAndPull(t *testing.T) {
	b := StartBroker(t, "")
	for i := range 10 {
		answer := b.Send("T", 1, "KEYS\x01k\x02TAGS\x01A", []byte(fmt.Sprint("m", i)))
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, fmt.Sprint(i), answer.Get("queueOffset"))
		require.Equal(t, "1", answer.Get("queueId"))
		require.Len(t, answer.Get("msgId"), 32)
		require.Equal(t, "DefaultRegion", answer.Get("MSG_REGION"))
	}
	b.WaitQueue("T", 1, 10)
	answer, h := b.Pull("T", 1, 0)
	require.Equal(t, codec.RespSuccess, answer.Code)
	require.EqualValues(t, 10, h.NextBeginOffset)
	recs := Records(t, answer.Body)
	require.Len(t, recs, 10)
	for i, rec := range recs {
		require.Equal(t, fmt.Sprint("m", i), string(rec.Body))
		require.EqualValues(t, i, rec.QueueOffset)
		tags, _ := rec.Property("TAGS")
		require.Equal(t, "A", string(tags))
		uniq, ok := rec.Property("UNIQ_KEY")
		require.True(t, ok, "the broker gives a unique key to a message without one")
		require.Len(t, uniq, 32)
	}
}
