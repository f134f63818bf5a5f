// Package inside shows the parts of a broker to its test suites, without adding them to the public API.
package inside

import (
	"context"
	"log/slog"
	"time"

	"skylark/broker/coldctr"
	"skylark/broker/conn"
	"skylark/broker/consumerfilter"
	"skylark/broker/group"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/cluster"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/local"
	"skylark/broker/internal/localproxy"
	"skylark/broker/internal/manage"
	"skylark/broker/internal/mirror"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/remoting"
	"skylark/broker/internal/retire"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/state"
	"skylark/broker/internal/static"
	"skylark/broker/lock"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/reply"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/internal/latency"
	"skylark/internal/shared/access"
	"skylark/internal/shared/reqtable"
	"skylark/internal/shared/storeconf"
	"skylark/reactor"
	"skylark/reactor/rpc"
	"skylark/store"
)

// New is broker.New with hooks, and takes a broker.Options. Package broker sets it.
var New func(options any, h Hooks) (*Parts, error)

// Hooks replace parts of the environment.
type Hooks struct {
	PageCacheBusy func() bool
	LookupHost    func(ctx context.Context, host string) ([]string, error)
	Interceptors  []reqtable.Interceptor

	TopicSyncTimeout time.Duration
	MaxLiteDeletions int
	Hostname         string
}

// Parts are the private fields and methods of a broker.Broker.
type Parts struct {
	Broker  any // a *broker.Broker
	Options any // a *broker.Options

	Log          *slog.Logger
	Defaults     *storeconf.Defaults
	Access       *access.Service
	Self         *local.State
	Server       *rpc.Server
	Remoting     *remoting.Server
	Stats        *stats.Manager
	Topics       *topic.Manager
	Statics      *statictopic.Manager
	Groups       *group.Manager
	Offsets      *offset.Manager
	Stale        *stale.Table
	Filters      *consumerfilter.Manager
	Locks        *lock.RebalanceLockManager
	Modes        *pop.ModeManager
	Producers    *conn.ProducerManager
	Requesters   *reply.Requesters
	Cold         *coldctr.Control
	Registrar    *registry.Registrar
	StaticQueues *static.Service
	Clients      *clients.Service
	Delivery     *delivery.Service
	Mirrors      *mirror.Service
	Retire       *retire.Service
	Receive      *receive.Service
	Cluster      *cluster.Node
	Consume      *consume.Service
	Manage       *manage.Service
	Recorder     *latency.Recorder
	State        *state.Log

	Engine       func() reactor.Engine
	LocalBackend func() *localproxy.Backend
	StoreOptions func() store.Options
	TakeLogSize  func(int64) error
}
