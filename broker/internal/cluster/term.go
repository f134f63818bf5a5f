package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/slowlock"
	"skylark/store"
)

// inheritWait is how long a new master holds requests while the end of its log is not confirmed.
const inheritWait = time.Second

// term is one unbroken time as master. It owns all that only a master runs: the writer of the state, the delivery engines,
// the mirrors and the window of duplicates. Each part is started together with its end, and close ends whatever was started,
// so a term can be dropped at any point.
//
// An elected term holds its clients' requests until the replica is complete, and starts the engines when its log is
// confirmed. With a fixed role, a term lasts as long as the process and starts only the engines.
type term struct {
	*tenure
	node      *Node
	inherited store.PhyOffset // the end of the log that earlier masters wrote
	confirmed store.PhyOffset // how much of it this replica knew to be confirmed as a slave
	epoch     atomic.Int32    // rises if this broker is elected again
	holding   atomic.Bool     // the gate is closed on behalf of this term
	serving   atomic.Bool
	// opening is held while the term is opened or renewed, which may wait for the disk.
	opening slowlock.Mutex
	waiting sync.Once

	// ends are those of the parts, in the order of their starts. The steps that start parts do not overlap.
	ends []func() error
	// delivering means that the engines run; guarded by Node.enginesMu.
	delivering bool
}

func (node *Node) newTerm() *term {
	t := &term{tenure: newTenure(node.o.Registrar.Context()), node: node}
	node.term.Store(t)
	return t
}

// atEnd has close call end, before the ends of the parts that were started earlier.
func (t *term) atEnd(end func()) {
	t.ends = append(t.ends, func() error { end(); return nil })
}

// close ends all parts. The store takes no messages any more. After an error it may be called again.
func (t *term) close() error {
	t.stop()
	for ; len(t.ends) > 0; t.ends = t.ends[:len(t.ends)-1] {
		if err := t.ends[len(t.ends)-1](); err != nil {
			return fmt.Errorf("broker: special services: %w", err)
		}
	}
	t.node.term.Store(nil)
	return nil
}

// prepare does what must be done before the store takes messages.
func (t *term) prepare() error {
	node := t.node
	t.holding.Store(true)
	node.gate.Hold()
	node.o.Self.Isolated.Store(true)
	node.leaveMaster()
	if tables := node.sync.Load(); tables != nil {
		if err := tables.RepeatDeletions(); err != nil {
			return err
		}
	}
	if err := node.o.Services.Delivery.RenewTransactions(); err != nil {
		return err
	}
	node.o.Services.Produce.RebuildDuplicates()
	t.atEnd(node.o.Services.Produce.Duplicates().Clear) // the end of the log may be cut
	t.confirmed = node.o.Store.DispatchedWhere()
	return nil
}

// release lets the held requests go.
func (t *term) release() {
	if t.holding.Swap(false) {
		t.node.gate.Release()
	}
}

// enter begins an epoch that the store leads. An incomplete replica serves nobody, and waits in the background.
func (t *term) enter(epoch int32) error {
	t.opening.Lock()
	defer t.opening.Unlock()
	node := t.node
	if t.epoch.Store(epoch); t.serving.Load() {
		defer node.announce()
		return t.advanceVersions()
	}
	node.o.State.CatchUp()
	lacks := node.backfill.Lacks()
	if lacks == nil {
		return t.open()
	}
	t.waiting.Do(func() {
		node.o.Log.Warn("this replica serves no clients until it is complete, and offers its log to one that is", "reason", lacks)
		node.o.Store.PausePuts(lacks)
		t.atEnd(node.o.Store.ResumePuts)
		t.spawn(t.awaitCompleteness)
	})
	return nil
}

// open begins to serve. After an error it may be called again.
func (t *term) open() error {
	node := t.node
	node.o.Store.ResumePuts()
	if !node.o.State.Leading() {
		t.inherited = node.o.Store.MaxPhyOffset()
		if err := node.o.State.Lead(); err != nil {
			return err
		}
		t.atEnd(node.o.State.Follow)
	}
	node.o.Access.RestoreConfigured()
	node.adoptTopics()
	if err := errors.Join(t.advanceVersions(),
		node.o.Services.Delivery.Engines().Schedule.NextState(t.epoch.Load())); err != nil {
		return err
	}
	t.atEnd(func() { node.topicsAsOf.Store(node.o.Tables.Topics.DataVersion().Timestamp) })
	finishDeletions := node.o.Services.InheritDeletions()
	if node.o.Services.ForgetDeletedLightQueues() {
		_ = node.o.State.Sync() // it must precede their messages, which the log refuses too if it refuses this
	}
	if node.o.Store.MaxPhyOffset() > 0 && len(node.controlled.ha.EpochEntries()) > 1 {
		node.electedAt.Store(node.o.Clock.Millis())
	}
	node.o.Services.Elected()
	node.o.Services.AdoptBroadcasters() // their pulls may be let go before the log is confirmed
	t.serving.Store(true)
	node.publishRole(codec.MasterID, config.SyncMaster)
	node.o.Services.RestartConsumers(node.o.Registrar.Route)
	node.announce()
	t.whenConfirmed(func() {
		if err := finishDeletions(); err != nil {
			node.o.Log.Error("the previous master's topic deletions are not finished", "error", err)
		}
		node.correctReviveOffsets()
		t.atEnd(node.o.Services.Receive.Inherit(node.epochBefore(t.inherited), t.confirmed, t.inherited))
		t.release() // a timer that did not stand by may take long to load
		if err := t.startEngines(); err != nil {
			node.o.Log.Error("timer not started", "error", err)
		}
		node.o.Services.Mirrors.Start()
		t.atEnd(node.o.Services.Mirrors.Stop)
	})
	return nil
}

// whenConfirmed calls f once the inherited log is in the queues. It waits in the background, because no slave can join the
// SyncStateSet during a change of role.
func (t *term) whenConfirmed(f func()) {
	if t.node.o.Store.DispatchedWhere() >= t.inherited {
		f()
		return
	}
	t.spawn(func(ctx context.Context) {
		for limit := inheritWait; t.node.awaitDispatched(ctx, t.inherited, limit) != nil; limit = time.Minute {
			if ctx.Err() != nil {
				return
			}
			t.release()
			t.node.o.Log.Warn("no slave confirms the new master's log; delays, timers and retries wait", "phyOffset", t.inherited)
		}
		f()
	})
}

// advanceVersions gives the tables versions that are newer than those of any earlier master.
func (t *term) advanceVersions() error {
	tables, epoch := &t.node.o.Tables, t.epoch.Load()
	tables.Offsets.NextState(epoch)
	return errors.Join(tables.Topics.NextState(epoch), tables.Groups.NextState(epoch))
}

// startEngines starts the delivery engines once. An acting master runs only delays and timers, and POP with
// enableRemoteEscape; it hands its open transactions to other brokers.
func (t *term) startEngines() error {
	node := t.node
	node.enginesMu.Lock()
	defer node.enginesMu.Unlock()
	if t.delivering {
		return nil
	}
	t.delivering, t.ends = true, append(t.ends, t.stopEngines)
	node.correctReviveOffsets() // a slave of an earlier release commits its own like consumer offsets
	wasSlave := node.client != nil || node.sync.Load() != nil
	if node.controlled != nil {
		defer node.o.Services.Receive.Start(wasSlave)
		return node.o.Services.Delivery.Promote()
	}
	s := node.o.Services.Delivery.Engines()
	s.Schedule.Start()
	if s.Timer != nil {
		if err := s.Timer.Start(); err != nil {
			return err
		}
	}
	if !node.o.Self.IsSlave() {
		s.Transactions.Start()
	}
	if !node.o.Self.IsSlave() || node.o.Config.Broker().EnableRemoteEscape {
		node.o.Services.Receive.Start(wasSlave)
	}
	return nil
}

func (t *term) stopEngines() error {
	t.node.enginesMu.Lock()
	defer t.node.enginesMu.Unlock()
	return t.node.o.Services.Delivery.Demote()
}
