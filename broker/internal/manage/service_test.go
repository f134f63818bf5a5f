package manage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/hold"
	"skylark/broker/internal/escape"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/newqueues"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/resets"
	"skylark/broker/internal/servicetest"
	"skylark/broker/internal/static"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
)

// peers records what slaves and name servers are told.
type peers struct{ events []string }

func (p *peers) PushGroups(bool) {}
func (p *peers) Commit() error   { return nil }
func (p *peers) PushTopics(bool) { p.events = append(p.events, "push") }
func (p *peers) CatchUpTopics()  { p.events = append(p.events, "catch up") }
func (p *peers) register(changed []*topic.Topic) {
	p.events = append(p.events, "register "+changed[0].Name)
}

func newService(t *testing.T, e *servicetest.Env) (*Service, *peers) {
	p, parked := &peers{}, hold.New(hold.Options{Clock: e.Clock, MaxOffset: e.Store.MaxOffset})
	t.Cleanup(parked.Close)
	pops := receive.New(receive.Options{Locks: e.Locks,
		Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, BaseLog: e.Log,
		Self: e.Self, Tasks: e.Tasks, InFlight: e.InFlight, Readers: e.Readers, Store: e.Store, Stats: e.Stats,
		Topics: e.Topics, Groups: e.Groups, Offsets: e.Offsets, Consumers: e.Clients.Consumers(),
		Subscriptions: e.Subscriptions, Clients: e.Clients, Delivery: e.Delivery, Retries: e.Retries,
		Escape: &escape.Bridge{}}).Engine()
	sends := produce.New(produce.Options{Config: e.Config})
	horizons, err := horizon.Load(horizon.Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, Topics: e.Topics})
	require.NoError(t, err)
	require.NoError(t, horizons.Attach(e.Store))
	newQueues := newqueues.New(newqueues.Options{Clock: e.Clock, Self: e.Self, Topics: e.Topics, Roster: e.Roster,
		Stale: e.Stale, Registrar: e.Registrar(nil)})
	staticQueues := static.New(static.Options{Config: e.Config, Statics: e.Statics})
	t.Cleanup(staticQueues.Close)
	return New(Options{Roster: e.Roster, NewQueues: newQueues, StaticQueues: staticQueues,
		Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, Self: e.Self, Durable: e.Durable,
		ForgetSendBacks: func(string) {},
		Store:           e.Store, Stats: e.Stats, Topics: e.Topics, Statics: e.Statics, Groups: e.Groups, Offsets: e.Offsets,
		Resets:  resets.Open(e.FS, "/", e.Offsets, e.Clock, e.Log),
		Filters: e.Filters, Locks: e.Locks, Consumers: e.Clients.Consumers(), Hold: parked, Pop: pops,
		Delivery: e.Delivery, Retries: e.Retries, Produce: sends, Cluster: p, RegisterTopics: p.register,
		Horizons: horizons}), p
}

func TestSlavesLearnOfATopicBeforeNameServers(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, p := newService(t, e)
		c := body.TopicConfig{TopicName: "U", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: body.SingleTag}
		servicetest.Refused(t, codec.RespInvalidParameter, svc.UpdateTopic(c, "+unknown=1"))
		require.Empty(t, p.events)
		require.NoError(t, svc.UpdateTopic(c, ""))
		require.Equal(t, []string{"push", "register U"}, p.events)
	})
}

func TestDeleteTopicRemovesMessagesAndOffsets(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, _ := newService(t, e)
		e.Put("m")
		require.NoError(t, e.Offsets.Commit(servicetest.Remote, "g", "T", 0, 1))
		require.Equal(t, []string{"g"}, svc.GroupsOf("T"))
		require.NoError(t, svc.DeleteTopic("T"))
		require.Empty(t, svc.GroupsOf("T"))
		require.Zero(t, svc.MaxOffset("T", 0))
		_, err := svc.Topic("T")
		servicetest.Refused(t, codec.RespTopicNotExist, err)
		servicetest.Refused(t, codec.RespInvalidParameter, svc.DeleteTopic(codec.ScheduleTopic))
	})
}

func TestResetOffsets(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, _ := newService(t, e)
		e.Put("m")
		toEnd := codec.ResetOffsetRequestHeader{Topic: "T", Group: "g", QueueID: -1, Timestamp: -1}
		_, err := svc.ResetOffsets(&toEnd)
		servicetest.Refused(t, codec.RespSubscriptionGroupNotExist, err)
		_, err = svc.Group("g")
		require.NoError(t, err)
		reset, err := svc.ResetOffsets(&toEnd)
		require.NoError(t, err)
		require.Len(t, reset.Offsets, 2)
		require.EqualValues(t, 1, svc.ConsumeStats("g", "T", nil).OffsetTable[e.Self.Queue("T", 0)].ConsumerOffset)
	})
}

func TestAStallEndsWithProgressOrAnotherHolder(t *testing.T) {
	var s stalls
	key := pop.GroupQueue{Topic: "T", Group: "g"}
	require.Zero(t, s.see(key, 0, "", 1000))
	require.EqualValues(t, 8000, s.see(key, 0, "", 9000))
	require.Zero(t, s.see(key, 1, "", 10_000))
	require.Zero(t, s.see(key, 1, "other", 11_000))
	s.prune(11_000)
	require.EqualValues(t, 60_000, s.see(key, 1, "other", 71_000))
	s.prune(131_000)
	require.Empty(t, s.byQueue)
}
