package consume

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/resets"
	"skylark/broker/internal/servicetest"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/latency"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/reactor"
)

func newService(t *testing.T, e *servicetest.Env) *Service {
	svc := New(Options{Roster: e.Roster, Statics: e.Statics, Durable: e.Durable,
		Config: e.Config, Clock: e.Clock, Log: e.Log, Self: e.Self, Tasks: e.Tasks, Readers: e.Readers,
		Latency: e.Latency, Store: e.Store, Stats: e.Stats, Topics: e.Topics, Groups: e.Groups, Offsets: e.Offsets,
		Resets:  resets.Open(e.FS, "/", e.Offsets, e.Clock, e.Log),
		Filters: e.Filters, Modes: e.Modes, Consumers: e.Clients.Consumers(), Subscriptions: e.Subscriptions, Cold: e.Cold,
		Clients: e.Clients, Delivery: e.Delivery, Retries: e.Retries, Stale: e.Stale})
	e.OnArrival(svc.Arrived)
	t.Cleanup(svc.Parked().Close)
	_, err := e.Groups.Find("g")
	require.NoError(t, err)
	e.Roster.SaveEntry(e.Roster.Note(insight.Reader{Group: "g", Topic: "T"}, nil, false))
	return svc
}

// recorder is a Writer that keeps what it gets.
type recorder struct {
	codes   []int
	records []byte
}

func (r *recorder) Respond(res *Result) error {
	r.codes = append(r.codes, res.Code)
	if res.Messages != nil {
		r.records = res.Messages.AppendTo(r.records)
	}
	return nil
}

func (r *recorder) Full() bool         { return false }
func (r *recorder) Flush(reactor.Conn) {}

func longPoll(t *testing.T, e *servicetest.Env, at codec.QueueOffset) (*Pull, *recorder) {
	q, got := NewPull(), &recorder{}
	t.Cleanup(q.Release)
	q.Origin = Origin{Conn: e.Connect(), NewWriter: func() Writer { return got }}
	q.Responder, q.Span = got, &latency.Span{}
	q.Millis = q.Span.Begin(e.Latency, 0, 0, false)
	q.Header = codec.PullMessageHeader{ConsumerGroup: []byte("g"), Topic: []byte("T"), QueueOffset: at, MaxMsgNums: 32,
		SysFlag: codec.PullFlagSubscription | codec.PullFlagSuspend, Subscription: []byte("*"), SuspendTimeoutMillis: 5000}
	return q, got
}

func TestLongPoll(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		q, got := longPoll(t, e, 0)
		require.True(t, svc.Pull(q))
		require.Empty(t, got.codes)
		e.Put("first")
		require.Equal(t, []string{"first"}, servicetest.Bodies(t, got.records))

		q, got = longPoll(t, e, 1)
		require.True(t, svc.Pull(q))
		<-time.After(6 * time.Second)
		synctest.Wait()
		require.Equal(t, []int{codec.RespPullNotFound}, got.codes)
	})
}

func TestPullWithoutAnOffsetGoesOnAtTheGroups(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		f := func(code int, next codec.QueueOffset) {
			t.Helper()
			q, got := longPoll(t, e, -1)
			require.True(t, svc.Pull(q))
			require.Equal(t, []int{code}, got.codes)
			require.Equal(t, next, q.result.Header.NextBeginOffset)
		}
		e.Put("consumed")
		e.Put("unread")
		f(codec.RespPullOffsetMoved, 0)
		require.NoError(t, e.Offsets.Commit(servicetest.Remote, "g", "T", 0, 1))
		f(codec.RespPullRetryImmediately, 1)
	})
}

func TestWokenPullReadsColdDataInThePool(t *testing.T) {
	fs := vfs.NewMemWith(vfs.MemOptions{Resident: func(name string, _, _ int64) (bool, error) {
		return !strings.Contains(name, "/commitlog/"), nil
	}})
	synctest.Test(t, func(t *testing.T) { servicetest.Open(t, fs, "").Put("first") })
	synctest.Test(t, func(t *testing.T) {
		e := servicetest.Open(t, fs, "")
		svc := newService(t, e)
		woken := func(readers *tasks.Pool) *recorder {
			svc.o.Readers = readers
			q, got := longPoll(t, e, 0)
			require.False(t, svc.Pull(q), "it would wait for the disk")
			q.keep().Wake()
			readers.Close()
			return got
		}
		require.Equal(t, []int{codec.RespSystemBusy}, woken(tasks.NewPool(1, 0)).codes, "too many wait for the disk")
		require.Equal(t, []string{"first"}, servicetest.Bodies(t, woken(e.Readers).records))
	})
}

func TestSendBack(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		h := codec.ConsumerSendMsgBackRequestHeader{Group: "g", Offset: e.Put("m").PhyOffset}
		_, err := svc.SendBack(&h, "")
		require.NoError(t, err)
		require.Equal(t, 1, e.Count(codec.ScheduleTopic, retryDelayLevel-1))
		h.DelayLevel = -1
		_, err = svc.SendBack(&h, "")
		require.NoError(t, err)
		require.Equal(t, 1, e.Count(codec.DLQTopic("g"), 0))
		h.Offset++
		_, err = svc.SendBack(&h, "")
		servicetest.Refused(t, codec.RespSystemError, err)
	})
}

// standby is a Replica that only tells whether it lacks the state.
type standby struct {
	Replica
	lacksState, polls bool
}

func (r standby) LacksState() bool        { return r.lacksState }
func (r standby) PollsTables() bool       { return r.polls }
func (r standby) CatchUpWithMaster() bool { return !r.lacksState }

// Its master writes no state records, so none can be missing.
func TestSlaveThatPollsTellsOnlyTheOffsetsThatItHas(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		require.NoError(t, svc.CommitOffset(&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T",
			CommitOffset: 7}, servicetest.Remote))
		svc.o.Cluster = standby{lacksState: true, polls: true}
		at, err := svc.QueryOffset(&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T"})
		require.NoError(t, err)
		require.EqualValues(t, 7, at)
		_, err = svc.QueryOffset(&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1})
		servicetest.Refused(t, codec.RespServiceNotAvailable, err)
	})
}

func TestOffsets(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		commit := codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 7}
		require.NoError(t, svc.CommitOffset(&commit, servicetest.Remote))
		query := codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T"}
		svc.o.Cluster = standby{lacksState: true}
		_, err := svc.QueryOffset(&query)
		servicetest.Refused(t, codec.RespServiceNotAvailable, err)
		svc.o.Cluster = standby{}
		at, err := svc.QueryOffset(&query)
		require.NoError(t, err)
		require.EqualValues(t, 7, at)
		commit.QueueID = 2
		servicetest.Refused(t, codec.RespInvalidParameter, svc.CommitOffset(&commit, servicetest.Remote))
	})
}

func TestAllocatePop(t *testing.T) {
	ids := []string{"c1", "c2", "c3", "c4"}
	var queues []body.MessageQueue
	for i := range int32(4) {
		queues = append(queues, body.MessageQueue{BrokerName: "b", Topic: "T", QueueID: i})
	}
	f := func(client string, n, share int, want ...int32) {
		t.Helper()
		var got []int32
		for _, q := range allocatePop(queues[:n], ids, client, body.StrategyAveragely, share) {
			got = append(got, q.QueueID)
		}
		require.Equal(t, want, got)
	}
	f("c1", 4, 0, -1)
	f("c1", 4, 3, -1)
	f("c1", 4, 1, 0, 1)
	f("c4", 4, 2, 3, 0, 1)
	f("c4", 2, 2, 1)
	f("other", 4, 1)
}
