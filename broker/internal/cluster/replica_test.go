package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/escape"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/servicetest"
	"skylark/broker/internal/state"
	"skylark/broker/internal/tasks"
	"skylark/broker/replicas"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/tablelog"
)

const (
	fixedSlave = "brokerRole=SLAVE\nbrokerId=1\n"
	ownGroup   = "DefaultCluster#a"
	peerAddr   = "m:1"
)

// peer plays the broker at every address. It has the body for each request that it supports.
type peer map[int]string

func (p peer) serve(_ string, req, resp *codec.Command) {
	text, known := p[int(req.Code)]
	if resp.Body = []byte(text); !known {
		resp.Code = codec.RespRequestCodeNotSupported
	}
}

// replica is a Node that has not been started, with real services. The test plays the controllers.
type replica struct {
	*Node
	parts *parts
}

// parts records the starts and stops of the real delivery engines, and stands in for the mirrors.
type parts struct {
	*delivery.Service
	renewErr error
	mu       sync.Mutex
	events   []string
}

func (p *parts) note(event string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, event)
}

func (p *parts) seen() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.events
}

func (p *parts) Start() { p.note("+mirrors") }

func (p *parts) Stop() { p.note("-mirrors") }

func (p *parts) Promote() error {
	p.note("+engines")
	return p.Service.Promote()
}

func (p *parts) Demote() error {
	p.note("-engines")
	return p.Service.Demote()
}

func (p *parts) RenewTransactions() error {
	return errors.Join(p.renewErr, p.Service.RenewTransactions())
}

func openState(t *testing.T, e *servicetest.Env) *state.Log {
	log := state.New(state.Options{FS: e.FS, Clock: e.Clock, Log: e.Log, Store: e.Store, ConfigDir: "/s/config",
		Elected: e.Config.Broker().EnableControllerMode, StoreHost: e.Self.StoreHost,
		MaxBodyBytes: func() int { return 1 << 16 }})
	var tables state.Tables
	for id := range tables {
		tables[id] = &tablelog.Small{Changed: new(tablelog.Signal), All: func() tablelog.Entries { return nil },
			Set: func(tablelog.Entries) error { return nil }}
	}
	tables[state.Topics], tables[state.Groups] = e.Topics.Shared(), e.Groups.Shared()
	tables[state.Offsets], tables[state.Readers] = e.Offsets.Shared(), e.Roster
	tables[state.Delays] = e.Delivery.SharedDelays()
	require.NoError(t, log.Open(tables, state.Origin{}))
	e.Tasks.Go(func() { log.Write(e.Tasks.Stopping()) })
	return log
}

func newReplica(t *testing.T, e *servicetest.Env, other peer) replica {
	offline := client.DialerFunc(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
	return openReplica(t, e, e.Registrar(other.serve), offline)
}

func openReplica(t *testing.T, e *servicetest.Env, registrar *registry.Registrar, dialer client.Dialer) replica {
	require.NoError(t, e.Delivery.Demote()) // an Env begins with running engines
	users, err := access.New(access.Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, IsSlave: e.Self.IsSlave})
	require.NoError(t, err)
	horizons, err := horizon.Load(horizon.Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, Topics: e.Topics})
	require.NoError(t, err)
	require.NoError(t, horizons.Attach(e.Store))
	log, watched := openState(t, e), &parts{Service: e.Delivery}
	pops := receive.New(receive.Options{Locks: e.Locks,
		Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, BaseLog: e.Log,
		Self: e.Self, Tasks: e.Tasks, Store: e.Store, Topics: e.Topics, Groups: e.Groups, Offsets: e.Offsets,
		Durable: e.Durable, Delivery: e.Delivery, Escape: &escape.Bridge{}, HasReplicas: log.Logging,
		Consumers: e.Clients.Consumers()})
	confirms := durable.New(durable.Options{Config: e.Config, Clock: e.Clock, InFlight: e.InFlight, Store: e.Store, State: log})
	node, err := New(Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, BaseLog: e.Log, Self: e.Self,
		Tasks: tasks.NewGroup(e.Clock), Store: e.Store, State: log, Access: users, Registrar: registrar,
		Net: Network{Dialer: dialer, HADialer: dialer, InFlight: e.InFlight},
		Tables: Tables{Statics: e.Statics, Topics: e.Topics, Groups: e.Groups, Offsets: e.Offsets, Modes: e.Modes,
			Roster: e.Roster},
		Services: Services{Delivery: watched, Mirrors: watched, Receive: pops, Horizons: horizons, WakePolls: func() {},
			Durable: confirms, Escape: &escape.Bridge{}, QueuedSends: func() int { return 0 },
			FollowDeletions:          func(map[string]codec.PhyOffset) (bool, error) { return false, nil },
			Produce:                  produce.New(produce.Options{Config: e.Config}),
			Elected:                  func() {},
			AdoptBroadcasters:        func() {},
			RestartConsumers:         func(func(string) (*body.TopicRouteData, error)) {},
			ForgetDeletedLightQueues: func() bool { return false },
			InheritDeletions:         func() func() error { return func() error { return nil } }}})
	require.NoError(t, err)
	t.Cleanup(func() {
		node.StopRoleChanges()
		registrar.Close(t.Context())
		node.o.Tasks.Stop()
		node.StopHandover()
		node.o.Tasks.Wait()
		node.StopEscape()
		pops.Engine().Close()
		require.NoError(t, node.Close())
	})
	return replica{node, watched}
}

// elect makes the replica master, and the only member of the SyncStateSet.
func (r replica) elect(t *testing.T, epoch int32) error {
	defer synctest.Wait()
	return r.takeRole(t.Context(), 1,
		&replicas.Role{Master: true, MasterID: 1, Epoch: epoch, SyncStateSet: []int64{1}, SyncStateSetEpoch: epoch})
}

// depose makes it a slave of the broker at addr.
func (r replica) depose(t *testing.T, epoch int32, addr string) {
	require.NoError(t, r.takeRole(t.Context(), 1, &replicas.Role{MasterID: 2, MasterAddress: addr, Epoch: epoch}))
	synctest.Wait()
}

// snapshot has a master put its tables into the log, as an empty slave does.
func (r replica) snapshot(t *testing.T, e *servicetest.Env) {
	_, err := r.ServeFollowState(e.Connect(), &FollowStateHeader{Group: ownGroup})
	require.NoError(t, err)
	e.Count(codec.StateTopic, 0)
	require.True(t, r.o.State.Status().Complete)
}
