package messaging_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// The broker's part of message traces: it tells producers whether traces are wanted, notes it in every message, has a
// topic for them, and finds them by the ids of the messages they are about.
func TestTrace(t *testing.T) {
	f := func(t *testing.T, conf, topicName, on string, exists bool) {
		b := StartBroker(t, conf)
		tp := b.Topics.Get(topicName)
		require.Equal(t, exists, tp != nil)
		if exists {
			require.True(t, tp.System)
			require.EqualValues(t, 1, tp.Config.ReadQueueNums)
			require.True(t, b.Topics.IsSystem(topicName))
			require.Contains(t, b.Topics.SystemNames(), topicName)
		}
		answer := b.MustSend("T", 0, "TRACE_ON\x01maybe\x02MSG_REGION\x01elsewhere\x02", "m")
		require.Equal(t, on, answer.Get(codec.PropTraceSwitch))
		require.Equal(t, "R1", answer.Get(codec.PropMsgRegion))
		b.WaitQueue("T", 0, 1)
		rec := b.All("T", 0)[0]
		value, _ := rec.Property(codec.PropTraceSwitch)
		require.Equal(t, on, string(value), "the broker's word counts")
		value, _ = rec.Property(codec.PropMsgRegion)
		require.Equal(t, "R1", string(value))

		// As TraceDataEncoder writes it; KEYS are the ids and keys of the messages.
		id, key := "7F0000010000000000000001", "order-1"
		b.MustSend(topicName, 0, "KEYS\x01"+id+" "+key+"\x02", "Pub\x01170\x01R1\x01pg\x01T\x01"+id+"\x01\x01"+key+"\x02")
		b.WaitQueue(topicName, 0, 1)
		for _, k := range []string{id, key} {
			h := &codec.QueryMessageRequestHeader{Topic: topicName, Key: k, MaxNum: 64, EndTimestamp: 1<<63 - 1}
			b.Eventually(func() bool { return b.Call(codec.ReqQueryMessage, h, nil).Code == codec.RespSuccess })
			require.Len(t, Bodies(t, b.Call(codec.ReqQueryMessage, h, nil)), 1)
		}
	}
	f(t, "regionId=R1\ntraceTopicEnable=true\n", codec.TraceTopic, "true", true)
	f(t, "regionId=R1\ntraceTopicEnable=true\nmsgTraceTopicName=traces\ntraceOn=false\n", "traces", "false", true)
	f(t, "regionId=R1\n", codec.TraceTopic, "true", false)
}
