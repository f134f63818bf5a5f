package cluster

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/broker/replicas"
	"skylark/codec"
	"skylark/config"
	"skylark/store"
)

// takeRole makes the broker master or slave (Java ReplicasManager.changeToMaster, changeToSlave).
func (node *Node) takeRole(ctx context.Context, id int64, r *replicas.Role) error {
	began := node.o.Clock.Now()
	node.noteElection(r)
	take := node.becomeSlave
	if r.Master {
		take = node.becomeMaster
	}
	if err := take(ctx, id, r); err != nil {
		return err
	}
	node.o.Log.Warn("role taken", "master", r.Master, "id", id, "masterEpoch", r.Epoch, "masterId", r.MasterID, "masterAddr",
		r.MasterAddress, "phyOffset", int64(node.o.Store.MaxPhyOffset()), "took", node.o.Clock.Now().Sub(began))
	return nil
}

// inheritWait is how long a new master holds requests while the end of its log is not confirmed.
const inheritWait = time.Second

// becomeMaster makes the broker the master.
func (node *Node) becomeMaster(ctx context.Context, id int64, r *replicas.Role) error {
	s := node.controlled
	if !s.isMaster {
		node.gate.Hold() // until the tables have all that the log has
		defer func() {
			if !s.isMaster { // else startServing lets them go
				node.gate.Release()
			}
		}()
		s.stopTask()
		node.o.Self.Isolated.Store(true) // until it serves
		s.stopSync()                     // the tables are ours from here on
		node.setMaster("")
		_ = node.anticipate("", nil) // nothing to parse
		s.ha.SetMaster("")
		if tables := node.sync.Load(); tables != nil {
			if err := tables.RepeatDeletions(); err != nil {
				return err
			}
		}
		if err := node.o.Services.Delivery.RenewTransactions(); err != nil {
			return err
		}
		node.o.Services.Produce.RebuildDuplicates()
	}
	confirmed := node.o.Store.DispatchedWhere()
	if err := s.ha.BecomeMaster(ctx, id, r.Epoch, r.SyncStateSet, r.SyncStateSetEpoch); err != nil {
		return err
	}
	inherited := node.o.Store.MaxPhyOffset()
	if !s.isMaster {
		node.borrowState(ctx, confirmed)
		if err := node.o.State.Lead(); err != nil {
			return err
		}
		node.o.Access.RestoreConfigured()
		node.adoptTopics()
	}
	if err := node.advanceVersions(r.Epoch); err != nil {
		return err
	}
	if s.isMaster {
		node.announce()
		return nil // only the epoch has changed
	}
	s.isMaster = true
	node.startServing(confirmed, inherited)
	return nil
}

// startServing ends a takeover. What needs the inherited log in the queues waits until that is confirmed. That wait runs
// in the background, because no slave can join the SyncStateSet during a change of role.
func (node *Node) startServing(confirmed, inherited store.PhyOffset) {
	finishDeletions, release := node.o.Services.InheritDeletions(), sync.OnceFunc(node.gate.Release)
	finish := func() {
		if err := finishDeletions(); err != nil {
			node.o.Log.Error("the previous master's topic deletions are not finished", "error", err)
		}
		node.correctReviveOffsets()
		node.o.Services.Receive.Engine().DiscountInherited(confirmed, inherited)
		node.o.Services.Receive.Engine().AdoptCheckPoints(node.epochBefore(inherited), inherited)
		release() // a timer that did not stand by may take long to load
		if err := node.startEngines(); err != nil {
			node.o.Log.Error("timer not started", "error", err)
		}
		node.o.Services.Mirrors.Start()
	}
	node.publishRole(codec.MasterID, config.SyncMaster)
	node.o.Services.RestartConsumers(node.o.Registrar.Route)
	node.announce()
	if node.o.Store.DispatchedWhere() >= inherited {
		finish()
		return
	}
	node.controlled.startTask(node.o.Registrar.Context(), func(ctx context.Context) {
		defer release()
		for limit := inheritWait; node.awaitDispatched(ctx, inherited, limit) != nil; limit = time.Minute {
			if release(); ctx.Err() != nil {
				return
			}
			node.o.Log.Warn("no slave confirms the new master's log; delays, timers and retries wait", "phyOffset", inherited)
		}
		finish()
	})
}

// epochBefore returns where the epoch of the byte before end begins, or -1 if it has none.
func (node *Node) epochBefore(end store.PhyOffset) store.PhyOffset {
	start := store.PhyOffset(-1)
	for _, e := range node.controlled.ha.EpochEntries() {
		if e.StartOffset < end {
			start = e.StartOffset
		}
	}
	return start
}

// advanceVersions gives the tables versions that are newer than those of any earlier master.
func (node *Node) advanceVersions(epoch int32) error {
	if err := node.o.Tables.Topics.NextState(epoch); err != nil {
		return err
	}
	if err := node.o.Tables.Groups.NextState(epoch); err != nil {
		return err
	}
	node.o.Tables.Offsets.NextState(epoch)
	if node.controlled.isMaster {
		return nil // the schedule is under way
	}
	return node.o.Services.Delivery.Engines().Schedule.NextState(epoch)
}

// becomeSlave makes the broker a slave. Sends are refused from the moment that the store follows.
func (node *Node) becomeSlave(ctx context.Context, id int64, r *replicas.Role) error {
	s := node.controlled
	s.stopTask()
	if s.isMaster {
		defer node.holdRequests(r.MasterAddress)()
		node.topicsAsOf.Store(node.o.Tables.Topics.DataVersion().Timestamp)
	}
	if to := node.gate.Target(); !s.isMaster && to != "" && to != r.MasterAddress { // its successor was replaced too
		node.gate.Hold()
		node.gate.Forward(r.MasterAddress, tasks.Millis(node.o.Config.Own().HandoverForwardMillis))
	}
	if node.master() != r.MasterAddress {
		s.ha.SetMaster("") // the old master may be alive, know of no other, and take an old slave's reports for copies
	}
	if err := s.ha.BecomeSlave(ctx, id, r.Epoch); err != nil {
		return err
	}
	node.o.Services.Mirrors.Stop()
	if err := node.stopEngines(); err != nil {
		return fmt.Errorf("broker: special services: %w", err)
	}
	s.isMaster = false
	node.o.State.Follow()
	node.publishRole(id, config.Slave)
	s.stopSync()
	node.standBy()
	node.link.kind.Store(int32(unknownMaster))
	node.sync.Store(node.newSynchronize())
	node.setMaster(r.MasterAddress)
	_ = node.anticipate(r.MasterAddress, nil)
	s.off.Store(false)
	node.wakeSync()
	addr := r.MasterAddress
	s.startTask(node.o.Registrar.Context(), func(ctx context.Context) { node.searchMaster(ctx, addr) })
	node.announce()
	return nil
}

// announce registers the broker with its new role, in the background.
func (node *Node) announce() {
	node.o.Self.Isolated.Store(false)
	node.controlled.tasks.Go(node.o.Registrar.RegisterAll)
}

// publishRole writes the role into the settings, as Java does. Tools and the registration read it there.
func (node *Node) publishRole(id int64, role config.BrokerRole) {
	node.o.Config.Override("brokerId", strconv.FormatInt(id, 10))
	node.o.Config.Override("brokerRole", string(role))
}

// startTask runs the background task of the current role.
func (s *controlled) startTask(ctx context.Context, task func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	s.endTask = func() { cancel(); <-done }
	go func() { defer close(done); task(ctx) }()
}

// stopTask cancels that task and waits for it.
func (s *controlled) stopTask() {
	if s.endTask != nil {
		s.endTask()
		s.endTask = nil
	}
}

// stopSync cancels the copying of tables and waits until it has stopped.
func (s *controlled) stopSync() {
	s.off.Store(true)
	if cancel := s.cancel.Load(); cancel != nil {
		(*cancel)()
	}
	s.syncing.Lock() // wait for a running copy
	defer s.syncing.Unlock()
}

// searchMaster looks up the HA address of the master at addr whenever the slave is not connected. When a connection ends,
// it also asks the controllers who the master is.
func (node *Node) searchMaster(ctx context.Context, addr string) {
	s := node.controlled
	t := node.o.Clock.NewTicker(fastSearchInterval)
	defer func() { t.Stop() }()
	was, soon := false, node.o.Clock.Now().Add(fastSearchTime)
	for {
		on := node.Linked()
		if !on {
			if haAddr, err := node.haAddrOf(ctx, addr, searchTimeout); err == nil && haAddr != "" && ctx.Err() == nil {
				s.ha.SetMaster(haAddr)
			}
		}
		if was && !on {
			if m := node.manager.Load(); m != nil {
				m.LookNow()
			}
		}
		was = on
		if !soon.IsZero() && (on || node.o.Clock.Now().After(soon)) {
			soon = time.Time{}
			t.Stop()
			t = node.o.Clock.NewTicker(searchInterval)
		}
		if !tasks.Tick(t, ctx.Done()) {
			return
		}
	}
}

// haAddrOf asks a broker for its HA address (906), which only a master tells.
func (node *Node) haAddrOf(ctx context.Context, addr string, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := node.o.Registrar.Client().Do(ctx, addr, codec.NewRequest(codec.ReqExchangeBrokerHAInfo))
	if err != nil {
		return "", err
	}
	var h codec.ExchangeHAInfoHeader
	err = codec.DecodeHeader(answer, &h)
	return h.MasterHAAddress, err
}
