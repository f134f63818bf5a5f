package receive

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/escape"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/codec/body"
)

func newService(t *testing.T, e *servicetest.Env) *Service {
	svc := New(Options{Durable: e.Durable, Locks: e.Locks,
		Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, BaseLog: e.Log, Self: e.Self,
		Moved: e.Self.IsSlave,
		Tasks: e.Tasks, InFlight: e.InFlight, Readers: e.Readers, Store: e.Store, Stats: e.Stats, Topics: e.Topics,
		Groups: e.Groups, Offsets: e.Offsets, Consumers: e.Clients.Consumers(), Subscriptions: e.Subscriptions,
		Clients: e.Clients, Delivery: e.Delivery, Retries: e.Retries, Escape: &escape.Bridge{}})
	require.NoError(t, svc.Engine().Load())
	e.OnArrival(svc.Arrived)
	svc.Start(false)
	t.Cleanup(func() {
		svc.ClosePolls()
		svc.Engine().Close()
	})
	return svc
}

func TestOnlyUnacknowledgedMessagesReturn(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		type popped struct {
			bodies []string
			ack    body.BatchAck
		}
		results := make(chan popped, 1)
		poll := func() {
			h := codec.PopMessageRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1, MaxMsgNums: 32, InvisibleTime: 5000,
				PollTime: 30000, InitMode: codec.ConsumeInitModeMin}
			require.NoError(t, svc.Pop(&h, e.Connect(), nil, codec.LanguageGo, func(res Result, err error) {
				require.NoError(t, err)
				results <- popped{servicetest.Bodies(t, res.Body), body.BatchAck{ConsumerGroup: "g", Topic: "T", Retry: "0",
					PopTime: res.PopTime, InvisibleTime: h.InvisibleTime, ReviveQueueID: res.ReviveQID}}
			}))
		}
		e.Put("first")
		e.Put("second")
		poll()
		got := <-results
		require.Equal(t, []string{"first", "second"}, got.bodies)
		got.ack.BitSet.Set(0)
		acks := body.BatchAckMessageRequestBody{Acks: []*body.BatchAck{&got.ack}}
		_, err := svc.AckBatch(&acks)
		require.NoError(t, err)

		poll()
		require.Empty(t, results, "the other message is invisible")
		require.Equal(t, []string{"second"}, (<-results).bodies)
		_, err = svc.AckBatch(&acks)
		servicetest.Refused(t, codec.RespNoMessage, err)
	})
}

func TestWatchAndPeekTakeNothing(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, found := newService(t, e), make(chan bool, 1)
		h := codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1, PollTime: 5000}
		require.NoError(t, svc.Watch(&h, e.Connect(), nil, func(has, _ bool) { found <- has }))
		require.Empty(t, found)
		e.Put("m")
		require.True(t, <-found)
		for range 2 {
			records, _, err := svc.Peek(&codec.PeekMessageRequestHeader{ConsumerGroup: "g", Topic: "T", MaxMsgNums: 1},
				servicetest.Remote)
			require.NoError(t, err)
			require.Equal(t, []string{"m"}, servicetest.Bodies(t, records))
		}
	})
}

func TestBadAcks(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		e.Put("m")
		for code, h := range map[int]codec.AckMessageRequestHeader{
			codec.RespTopicNotExist:  {Topic: "unknown"},
			codec.RespNoMessage:      {Topic: "T", Offset: 1},
			codec.RespMessageIllegal: {Topic: "T", ExtraInfo: "no receipt"},
		} {
			_, err := svc.CheckAck(&h, servicetest.Remote)
			servicetest.Refused(t, code, err)
		}
	})
}
