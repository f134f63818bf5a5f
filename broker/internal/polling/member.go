package polling

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"skylark/broker/internal/local"
	"skylark/client"
	"skylark/ha"
	"skylark/internal/clock"
	"skylark/reactor/rpc"
	"skylark/store"
)

// logWait is how long progress is held back for the log.
const logWait = 2 * time.Second

// Options lists everything that the package uses.
type Options struct {
	Clock     clock.Clock
	Log       *slog.Logger
	Self      *local.State
	Store     interface{ MaxPhyOffset() store.PhyOffset }
	Registrar interface {
		GroupClient() *client.Client
		Context() context.Context
	}
	Access interface {
		Credentials() client.Credentials
		HasUsers() bool
		Sync(ctx context.Context, c *client.Client, master string) error
	}
	// Server is for calls to slaves.
	Server *rpc.Server

	// Master is the address of the master's broker, "" while it is unknown.
	Master func() string
	// MasterRange asks the master for the ends of its log.
	MasterRange func(context.Context) (*ha.Range, error)
	// Linked reports whether this slave is connected to its master and follows it.
	Linked func() bool
	// Slaves returns the slaves that are connected to this master.
	Slaves func() []ha.SlaveStatus

	// TopicSyncTimeout bounds how long a change of topics, or a replication connection, waits for the copy of the table.
	// 0 means a second.
	TopicSyncTimeout time.Duration
}

// Member is one broker's part in the polling.
type Member struct {
	o          Options
	topicSyncs topicSyncs
	userSync   userSync
}

// New returns a Member. It starts no goroutine: a slave's owner receives from Requested and runs the rounds.
func New(o Options) *Member {
	o.TopicSyncTimeout = cmp.Or(o.TopicSyncTimeout, time.Second)
	return &Member{o: o, topicSyncs: topicSyncs{wake: make(chan struct{}, 1)}}
}
