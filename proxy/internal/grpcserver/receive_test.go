package grpcserver

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/broker/group"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/budget"
	"skylark/internal/clock"
	"skylark/internal/rate"
	"skylark/internal/shared/backend"
)

// standIn describes a broker of a receiveRig.
type standIn struct {
	has, hangs, silent, refuses, unreadable bool
	from                                    time.Duration // when its messages arrive
	boasts                                  bool          // it reports messages that no pop finds
	limited                                 bool          // it has messages, but no pop gets its turn at max.receive.rate
	ahead                                   time.Duration // its clock
}

// receiveRig is a backend in virtual time, and the stream of a receive that asks the broker a.
type receiveRig struct {
	backend.Backend
	grpc.ServerStream
	*Server
	t       *testing.T
	brokers map[string]standIn
	lite    bool
	request *v2.ReceiveMessageRequest
	began   time.Time
	atEnd   func() error // if not nil, it is called for the last part of a response

	mu       sync.Mutex
	requests int
	released int
	outcome  string // the broker in the receipt, or else the status
}

func runReceive(t *testing.T, brokers map[string]standIn, f func(*receiveRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &receiveRig{t: t, brokers: brokers, began: time.Now(), request: &v2.ReceiveMessageRequest{BatchSize: 1,
			Group: &v2.Resource{Name: "G"}, InvisibleDuration: durationpb.New(time.Minute),
			MessageQueue:       &v2.MessageQueue{Topic: &v2.Resource{Name: "T"}, Broker: &v2.Broker{Name: "a"}},
			LongPollingTimeout: durationpb.New(20 * time.Second)}}
		r.Server = New(Options{Config: config.NewProxySet(), Backend: r, Scout: r, Log: slog.New(slog.DiscardHandler)})
		defer r.Close(context.Background())
		f(r)
	})
}

func (r *receiveRig) receive(ctx context.Context) string {
	cn := &conn{}
	cn.open(budget.New(budget.DefaultLimitBytes), io.NopCloser(nil), 1<<20)
	c := &call{Call: backend.Call{Account: cn.account}, ctx: ctx, stream: r, conn: cn, key: clientKey{id: "c"}}
	if err := r.receiveMessage(c); err != nil {
		return err.Error()
	}
	return r.outcome
}

func (r *receiveRig) RecvMsg(into any) error {
	data, err := proto.Marshal(r.request)
	into.(*call).input = mem.BufferSlice{mem.SliceBuffer(data)}
	return err
}

func (r *receiveRig) SendMsg(m any) error {
	var resp v2.ReceiveMessageResponse
	require.NoError(r.t, proto.Unmarshal(m.(mem.Buffer).ReadOnlyData(), &resp))
	switch {
	case resp.GetStatus() != nil:
		r.outcome = resp.GetStatus().Code.String()
	case resp.GetMessage() != nil:
		held, err := parseReceipt(resp.GetMessage().SystemProperties.GetReceiptHandle())
		require.NoError(r.t, err)
		r.outcome = held.Broker
	case r.atEnd != nil:
		return r.atEnd()
	}
	return nil
}

func (*receiveRig) Shadowed(context.Context, string, string) (bool, error) { return false, nil }

func (r *receiveRig) Topic(context.Context, string, bool) (*backend.Topic, error) {
	t := &backend.Topic{}
	for _, name := range slices.Sorted(maps.Keys(r.brokers)) {
		q := body.QueueData{BrokerName: name, ReadQueueNums: 1, Perm: codec.PermRead}
		if r.brokers[name].unreadable {
			q.Perm = codec.PermWrite
		}
		t.Brokers = append(t.Brokers, q)
	}
	return t, nil
}

func (r *receiveRig) Group(_ context.Context, name string) (*body.SubscriptionGroupConfig, error) {
	g := body.NewSubscriptionGroupConfig(name)
	if r.lite {
		g.Attributes = map[string]string{group.LiteBindTopic: "T"}
	}
	return g, nil
}

func (r *receiveRig) Silent(broker string) bool { return r.brokers[broker].silent }

func (r *receiveRig) reach(ctx context.Context, broker string) standIn {
	r.mu.Lock()
	r.requests++
	r.mu.Unlock()
	b := r.brokers[broker]
	if b.hangs || b.silent {
		<-ctx.Done()
	}
	return b
}

func (r *receiveRig) HasMessages(ctx context.Context, _ *backend.Call, name string, _ *codec.PopMessageRequestHeader) bool {
	b := r.reach(ctx, name)
	return b.boasts || b.limited || b.has && time.Since(r.began) >= b.from
}

func (r *receiveRig) Pop(ctx context.Context, _ *backend.Call, broker string, h *codec.PopMessageRequestHeader, _ []byte) (
	p backend.Popped, err error) {
	b := r.reach(ctx, broker)
	if b.refuses {
		return p, backend.Errorf(codec.RespNoPermission, "refused")
	}
	left := time.Until(time.UnixMilli(h.BornTime+h.PollTime)) - b.ahead
	wait, due := min(max(left, 0), millis(h.PollTime)), b.from-time.Since(r.began)
	if b.limited && h.PollTime == 0 {
		wait = millis(rate.ShortWaitMillis)
	}
	if !b.has || due > wait || left < -500*time.Millisecond {
		clock.Sleep(clock.System, wait, nil, ctx.Done())
		return p, nil
	}
	clock.Sleep(clock.System, max(due, 0), nil, ctx.Done())
	p.Header.PopTime, p.Header.InvisibleTime = time.Now().UnixMilli(), h.InvisibleTime
	p.Records, err = codec.AppendRecord(nil, &codec.Message{Topic: "T", Body: []byte("x")})
	return p, err
}

func (r *receiveRig) ChangeInvisible(_ context.Context, _ *backend.Call, _ string,
	h *codec.ChangeInvisibleTimeRequestHeader) (*codec.ChangeInvisibleTimeResponseHeader, error) {
	if h.InvisibleTime == r.cfg.InvisibleTimeMillisWhenClear && *h.Suspend {
		r.released++
	}
	return &codec.ChangeInvisibleTimeResponseHeader{}, nil
}

func TestSimpleConsumerWaitsAtNoIdleBroker(t *testing.T) {
	type brokers = map[string]standIn
	const ms, nothing = time.Millisecond, "MESSAGE_NOT_FOUND"
	f := func(name string, all brokers, want string, after time.Duration, requests int, edits ...func(*receiveRig)) {
		t.Run(name, func(t *testing.T) {
			runReceive(t, all, func(r *receiveRig) {
				for _, edit := range edits {
					edit(r)
				}
				require.Equal(r.t, want, r.receive(r.t.Context()))
				synctest.Wait()
				require.Equal(r.t, after, time.Since(r.began))
				require.Equal(r.t, requests, r.requests)
			})
		})
	}
	idle, full := standIn{}, standIn{has: true}
	f("one broker", brokers{"a": idle}, nothing, 20000*ms, 1)
	f("busy", brokers{"a": full, "b": full}, "a", 0, 1)
	f("backlog elsewhere", brokers{"a": idle, "b": idle, "c": full}, "c", 0, 4)
	f("all idle", brokers{"a": idle, "b": idle}, nothing, 20000*ms, 41)
	f("arrives here", brokers{"a": {has: true, from: 1500 * ms}, "b": idle}, "a", 1500*ms, 5)
	f("arrives elsewhere", brokers{"a": idle, "b": {has: true, from: 1500 * ms}}, "b", 2000*ms, 7)
	f("not readable", brokers{"a": idle, "b": {has: true, unreadable: true}}, nothing, 20000*ms, 1)
	f("another hangs", brokers{"a": idle, "b": {hangs: true}, "c": full}, "c", 0, 4)
	f("arrives while another hangs", brokers{"a": {has: true, from: ms}, "b": {hangs: true}}, "a", 200*ms, 3)
	f("another is silent", brokers{"a": {has: true, from: ms}, "b": {silent: true}}, "a", ms, 1)
	f("its own is silent", brokers{"a": {silent: true}, "b": full}, "b", 0, 1)
	f("its own refuses", brokers{"a": {refuses: true}, "b": full}, "b", 0, 3)
	f("its own refuses, and the other is idle", brokers{"a": {refuses: true}, "b": idle}, "refused", 0, 2)
	f("another refuses", brokers{"a": idle, "b": {boasts: true, refuses: true}}, nothing, 20000*ms, 61)
	f("clocks ahead", brokers{"a": {ahead: 5000 * ms}, "b": {has: true, ahead: 5000 * ms}}, "b", 0, 3)
	f("idle with a clock ahead", brokers{"a": {ahead: 5000 * ms}, "b": idle}, nothing, 15000*ms, 5)
	f("push consumer", brokers{"a": idle, "b": full}, nothing, 20000*ms, 1, func(r *receiveRig) { r.request.AutoRenew = true })
	f("attempt id", brokers{"a": idle, "b": full}, nothing, 20000*ms, 1, func(r *receiveRig) { r.request.AttemptId = new("1") })
}

// Even a pop without a poll time waits for its turn at a rate limit.
func TestRateLimitsMakeNoReceiveMissItsDeadline(t *testing.T) {
	const ms = time.Millisecond
	for brokers := 2; brokers <= 6; brokers++ {
		all := map[string]standIn{}
		for i := range brokers {
			all[string(rune('a'+i))] = standIn{limited: true}
		}
		for limit := 5100 * ms; limit < 12*time.Second; limit += 300 * ms {
			for _, asked := range []*durationpb.Duration{nil, durationpb.New(time.Minute)} { // Go's SDK sends none
				runReceive(t, all, func(r *receiveRig) {
					ctx, cancel := context.WithTimeout(r.t.Context(), limit)
					defer cancel()
					r.request.LongPollingTimeout = asked
					require.Equal(r.t, "MESSAGE_NOT_FOUND", r.receive(ctx))
					require.Less(r.t, time.Since(r.began), limit, "%d brokers", brokers)
				})
			}
		}
	}
}

// The backend sends a pop whose context has ended, and closes its connection. What the broker takes for it stays invisible.
func TestEndedReceiveBeginsNoPop(t *testing.T) {
	runReceive(t, map[string]standIn{"a": {has: true, from: time.Millisecond}, "b": {hangs: true}}, func(r *receiveRig) {
		ctx, cancel := context.WithCancel(r.t.Context())
		time.AfterFunc(scoutTimeout/2, cancel)
		r.receive(ctx)
		require.Equal(r.t, 2, r.requests, "one pop and one question")
	})
}

func TestBacklogOfTheFirstBrokerStarvesNoLiteTopic(t *testing.T) {
	runReceive(t, map[string]standIn{"a": {has: true}, "b": {has: true}}, func(r *receiveRig) {
		r.lite = true
		served := map[string]int{}
		for range 100 {
			served[r.receive(r.t.Context())]++
		}
		require.Equal(r.t, []string{"a", "b"}, slices.Sorted(maps.Keys(served)))
	})
}

// SDKs discard a response that does not end well, even if they have all its messages.
func TestResponseThatFailsAtItsEndIsReleased(t *testing.T) {
	f := func(name string, released int, atEnd func(cancel func()) error) {
		t.Run(name, func(t *testing.T) {
			runReceive(t, map[string]standIn{"a": {has: true}}, func(r *receiveRig) {
				ctx, cancel := context.WithCancel(r.t.Context())
				defer cancel()
				r.request.AutoRenew, r.atEnd = true, func() error { return atEnd(cancel) }
				outcome := r.receive(ctx)
				require.Equal(r.t, released, r.released)
				require.EqualValues(r.t, 1-released, r.leases.Load())
				require.Equal(r.t, released == 0, outcome == "a", "the client must not keep a released message")
			})
		})
	}
	f("complete", 0, func(func()) error { return nil })
	f("the last write fails", 1, func(func()) error { return io.ErrClosedPipe })
	f("the client gives up", 1, func(cancel func()) error { cancel(); return nil })
}

// The proxy has asked for no order, so only the receipts tell that the broker's copy of the group is ordered.
func TestDamagedMessageHoldsBackItsQueueIfTheBrokerPoppedInOrder(t *testing.T) {
	for reviveQID, passed := range map[int32]int{0: 2, codec.PopOrderReviveQueue: 1} {
		runReceive(t, nil, func(r *receiveRig) {
			in := func(queueID int32, damage error) outgoing {
				held := pop.Receipt{ReviveQID: reviveQID, QueueID: queueID}
				return outgoing{receipt: receipt{Receipt: held}, damage: damage}
			}
			left := r.screen(&call{}, &receiver{}, []outgoing{in(0, io.ErrUnexpectedEOF), in(0, nil), in(1, nil)})
			require.Len(r.t, left, passed)
		})
	}
}
