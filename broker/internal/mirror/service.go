package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/forward"
	"skylark/broker/internal/registry"
	"skylark/codec"
	"skylark/internal/shared/access"

	"skylark/broker/group"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/local"
	"skylark/broker/internal/stale"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/slowlock"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set
	FS        vfs.FS
	Clock     clock.Clock
	Log       *slog.Logger
	Dialer    client.Dialer // nil for the system's
	Self      *local.State
	Store     *store.MessageStore
	Topics    *topic.Manager
	Horizons  *horizon.Service
	Groups    *group.Manager
	Offsets   *offset.Manager
	Stale     *stale.Table
	Modes     *pop.ModeManager
	Pop       func() *pop.Service
	Delivery  *delivery.Service
	Access    *access.Service
	Registrar *registry.Registrar
	// Gate has the options that connect a forward.Gate with the broker.
	Gate      forward.Options
	WakePolls func()
	// Retirement describes that of this broker.
	Retirement func() (closed bool, passed map[int32][]insight.OffsetRange)
	// DrainSends returns when the sends that were admitted are in the log.
	DrainSends func()
	// KeepLite is lite.Service.Keep.
	KeepLite func() (release func())
	// UnbegunLite is lite.Service.Unbegun.
	UnbegunLite func() map[string][]string
	// Forked hears where the queues ended when they were forced open for the clients of the source.
	Forked func(ends map[string]map[int32]codec.QueueOffset)
	// Moved hears the same before any promotion ends, and whether the source has another broker name.
	Moved       func(ends map[string]map[int32]codec.QueueOffset, renamed bool)
	DeleteTopic func(names ...string) error
	DeleteGroup func(name string, withOffsets bool) error
	// Commit waits until the changes of the tables so far are confirmed.
	Commit func() error
}

// Service keeps the mirrors of a broker, and runs them while it is the master.
type Service struct {
	o          Options
	instance   string
	table      table
	cancel     atomic.Pointer[context.CancelFunc] // ends leading
	runners    sync.Map                           // of *runner, by name
	gate       *forward.Gate
	forwarding atomic.Pointer[forwarding]

	mu      slowlock.Mutex  // held during a command, Start and Stop
	leading context.Context // nil on a slave
	closed  bool
	last    []*runner // those that Close has stopped
}

// New loads the mirrors.
func New(o Options) (*Service, error) {
	svc := &Service{o: o, instance: rand.Text()}
	svc.gate = svc.newGate(o.Gate)
	return svc, svc.table.load(o.FS, path.Join(o.Config.Store().StorePathRootDir, "config"), o.Store)
}

// Shared returns the table as the replicas of a group share it.
func (svc *Service) Shared() tablelog.Shared { return svc.table.shared() }

// StartsBatchQueues reports whether a mirror is making queues of the type BatchCQ for a topic. It does that before the topic
// exists here. It takes no lock.
func (svc *Service) StartsBatchQueues(topic string) bool {
	if v := svc.table.starting.Load(); v != nil {
		for _, r := range v.mirrors {
			if t := r.topics[topic]; t.Batch && t.exact() {
				return true
			}
		}
	}
	return false
}

// Start runs the mirrors of a broker that has become the master.
func (svc *Service) Start() {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.leading != nil || svc.closed {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	svc.leading = ctx
	svc.cancel.Store(&cancel)
	if err := svc.forgetVoids(); err != nil {
		svc.o.Log.Warn("the table of mirrors is not written", "error", err)
	}
	for name := range svc.table.view.Load().mirrors {
		svc.run(name)
	}
}

// Stop returns when nothing is copied or changed any more.
func (svc *Service) Stop() { svc.stop(false) }

// Close is Stop for good. SaveLocal follows.
func (svc *Service) Close() {
	_ = svc.gate.Close() // closing its client never fails
	svc.stop(true)
}

// SaveLocal stores which groups have begun to consume here since the last round. It is called when no consumer can commit
// any more, and before the last state record.
func (svc *Service) SaveLocal() (err error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for _, r := range svc.last {
		err = errors.Join(err, r.noteLocal(), r.saveOffsets())
	}
	return err
}

func (svc *Service) stop(closed bool) {
	if cancel := svc.cancel.Load(); cancel != nil {
		(*cancel)() // first, so that a command gives up
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.leading, svc.closed = nil, svc.closed || closed
	svc.endForwarding()
	for name := range svc.runners.Range {
		if r := svc.halt(name.(string)); closed {
			svc.last = append(svc.last, r)
		}
	}
}

func (svc *Service) record(name string) *record { return svc.table.view.Load().mirrors[name] }

// runner returns nil unless the mirror runs.
func (svc *Service) runner(name string) *runner {
	found, _ := svc.runners.Load(name)
	r, _ := found.(*runner)
	return r
}

// run starts a mirror, if it exists. mu is held.
func (svc *Service) run(name string) {
	if rec := svc.record(name); rec != nil {
		svc.runners.Store(name, startRunner(svc, name, rec.definition))
	}
}

// halt stops a mirror that runs, and returns its runner. mu is held.
func (svc *Service) halt(name string) *runner {
	r := svc.runner(name)
	r.stop()
	svc.runners.Delete(name)
	return r
}

// sleep waits for d, or until wake is ready. It returns false if ctx has ended.
func (svc *Service) sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	return clock.Sleep(svc.o.Clock, d, wake, ctx.Done()) && ctx.Err() == nil
}

// inOrder stops at the first step that fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
