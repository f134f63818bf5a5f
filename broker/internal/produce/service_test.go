package produce

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/internal/latency"
	"skylark/store"
)

type responses map[uint64]codec.SendResponse

func (rs responses) Respond(tag uint64, resp *codec.SendResponse, _ error) { rs[tag] = *resp }

func begin(e *servicetest.Env, mayWait bool) (*Batch, responses) {
	svc := New(Options{Statics: e.Statics,
		Config: e.Config, Clock: e.Clock, Log: e.Log, Self: e.Self, Tasks: e.Tasks, InFlight: e.InFlight,
		Durable: e.Durable, Latency: e.Latency, Store: e.Store, Stats: e.Stats, Topics: e.Topics, Groups: e.Groups,
		Locks: e.Locks, Clients: e.Clients, Delivery: e.Delivery})
	svc.Start()
	batch, got, span := &Batch{}, responses{}, &latency.Span{}
	batch.Begin(svc, Caller{Conn: e.Connect(), Responder: got, Span: span, Millis: span.Begin(e.Latency, 0, 0, mayWait),
		MayWait: mayWait})
	return batch, got
}

func request(tag uint64, topic, properties string) *Request {
	return &Request{Tag: tag, Body: []byte("body"),
		Header: codec.SendMessageHeader{Topic: []byte(topic), Properties: codec.Field{Value: []byte(properties)}}}
}

func TestBatchRespondsOnlyWhenDurable(t *testing.T) {
	servicetest.Run(t, "flushDiskType=SYNC_FLUSH", func(t *testing.T, e *servicetest.Env) {
		batch, got := begin(e, true)
		require.NoError(t, batch.Add(request(1, "T", "")))
		require.NoError(t, batch.Add(request(2, "T", "")))
		require.Zero(t, e.Store.MaxPhyOffset(), "staged messages are appended together")
		require.Equal(t, 2, batch.Finish())
		require.Empty(t, got)
		flushed := make(chan store.PutStatus, 1)
		if batch.AwaitDurable(func(s store.PutStatus) { flushed <- s }) {
			flushed <- store.PutOK
		}
		batch.Complete(<-flushed)
		require.Equal(t, e.Store.MaxPhyOffset(), e.Store.FlushedWhere())
		require.Len(t, got, 2)
		require.Equal(t, codec.RespSuccess, got[2].Code)
		require.EqualValues(t, 1, got[2].QueueOffset)
	})
}

// Java's consumers send a retry or a dead letter themselves, and do not look at the status.
func TestUnconfirmedRetryIsAnError(t *testing.T) {
	servicetest.Run(t, "enableControllerMode=true\ncontrollerAddr=127.0.0.1:1", func(t *testing.T, e *servicetest.Env) {
		batch, got := begin(e, true)
		exhausted := request(3, codec.RetryTopic("g"), "")
		exhausted.Header.ReconsumeTimes = 17
		for _, req := range []*Request{request(1, "T", ""), request(2, codec.RetryTopic("g"), ""), exhausted} {
			require.NoError(t, batch.Add(req))
		}
		require.Equal(t, 3, batch.Finish())
		batch.Complete(store.FlushSlaveTimeout)
		require.Equal(t, []int{codec.RespFlushSlaveTimeout, codec.RespSystemError, codec.RespSystemError},
			[]int{got[1].Code, got[2].Code, got[3].Code})
	})
}

func TestRoutingAndRecall(t *testing.T) {
	servicetest.Run(t, "recallMessageEnable=true", func(t *testing.T, e *servicetest.Env) {
		batch, got := begin(e, true)
		require.NoError(t, batch.Add(request(1, "T", "DELAY\x013")))
		require.NoError(t, batch.Add(request(2, "T", "TIMER_DELAY_SEC\x015")))
		require.NoError(t, batch.Add(request(3, "T", "TRAN_MSG\x01true\x02PGROUP\x01p")))
		exhausted := request(4, codec.RetryTopic("g"), "")
		exhausted.Header.ReconsumeTimes = 17
		require.NoError(t, batch.Add(exhausted))
		require.Zero(t, batch.Finish())
		require.Equal(t, []int{0, 1, 1, 1, 1}, []int{e.Count("T", 0), e.Count(codec.ScheduleTopic, 2),
			e.Count(codec.TimerTopic, 0), e.Count(codec.HalfTopic, 0), e.Count(codec.DLQTopic("g"), 0)})

		_, end, err := batch.svc.Recall(&codec.RecallMessageRequestHeader{Topic: "T",
			RecallHandle: string(got[2].RecallHandle)}, servicetest.Remote)
		require.NoError(t, err)
		require.Equal(t, e.Store.MaxPhyOffset(), end)
		require.Equal(t, 2, e.Count(codec.TimerTopic, 0))
	})
}

func TestRefusedSendsStoreNothing(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		batch, got := begin(e, false)
		require.ErrorIs(t, batch.Add(request(1, "unknown", "")), refusal.ErrWouldBlock)
		servicetest.Refused(t, codec.RespMessageIllegal, batch.Add(request(2, "T", "DELAY\x01soon")))
		servicetest.Refused(t, codec.RespNoPermission, batch.Add(request(3, codec.ScheduleTopic, "")))
		require.Zero(t, batch.Finish())
		require.Empty(t, got)
		require.Zero(t, e.Store.MaxPhyOffset())
		require.Zero(t, batch.svc.OpenBatches())
	})
}

func TestDuplicateGetsTheFirstResult(t *testing.T) {
	servicetest.Run(t, "duplicateSuppressionEnable=true", func(t *testing.T, e *servicetest.Env) {
		e.Put("earlier")
		batch, got := begin(e, true)
		require.NoError(t, batch.Add(request(1, "T", "UNIQ_KEY\x01id")))
		require.NoError(t, batch.Add(request(2, "T", "UNIQ_KEY\x01id")))
		batch.Finish()
		require.Equal(t, got[1], got[2])
		require.Equal(t, 2, e.Count("T", 0))
	})
}
