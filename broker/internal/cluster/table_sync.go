package cluster

import (
	"context"
	"errors"
	"time"

	"skylark/broker/internal/polling"
	"skylark/broker/internal/registry"
	"skylark/broker/slave"
	"skylark/internal/chans"
	"skylark/store"
)

// synchronize keeps a slave in touch with its master's state. It copies the tables of a master that writes no state
// records, periodically and at once when the master changes.
func (node *Node) synchronize() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-node.o.Tasks.Stopping()
		cancel()
	}()
	all, timers, offsets := node.o.Clock.NewTicker(slave.Interval), node.o.Clock.NewTicker(slave.TimerInterval),
		node.o.Clock.NewTicker(slave.OffsetsInterval)
	defer all.Stop()
	defer timers.Stop()
	defer offsets.Stop()
	var adoptedTo store.PhyOffset
	for {
		select {
		case <-node.o.Tasks.Stopping():
			return
		case <-node.wake:
			node.syncTables(ctx, true, polling.All)
		case <-node.polling.Requested():
			node.polling.ServeRequested(func(r polling.Round) bool { return node.syncTables(ctx, true, r) })
		case <-all.C():
			node.syncTables(ctx, true, polling.All)
		case <-timers.C():
			if addr := node.o.Config.Store().HaMasterAddress; addr != "" && node.client != nil {
				node.client.SetMaster(addr) // it may have been set meanwhile
			}
			node.syncTables(ctx, false, polling.Timer)
		case <-offsets.C():
			if at := node.o.Store.DispatchedWhere(); at != adoptedTo && node.client != nil && !node.Linked() {
				adoptedTo = at
				node.adoptTopics()
			}
			node.syncTables(ctx, false, polling.Offsets)
		}
	}
}

// wakeSync asks for an immediate copy of the master's tables.
func (node *Node) wakeSync() {
	chans.Notify(node.wake)
}

// syncTables copies the users and then runs round, unless the master writes state records. With ask it finds that out anew.
// It returns false if there is no master or the copy failed.
func (node *Node) syncTables(ctx context.Context, ask bool, round polling.Round) bool {
	sync := node.sync.Load()
	if s := node.controlled; s != nil {
		s.syncing.Lock()
		defer s.syncing.Unlock()
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		following := s.following.Load()
		if following == nil {
			return false
		}
		defer context.AfterFunc(following.ctx, cancel)()
		sync = node.sync.Load()
	}
	if sync == nil {
		return false
	}
	var err error
	switch {
	case ask || node.link.is(unknownMaster) || node.link.is(polledMaster) && node.link.broken():
		if err = sync.OfferImported(ctx); err == nil {
			err = node.catchUp(ctx)
		}
	case node.link.is(loggingMaster):
		err = node.keepJoined(ctx)
	}
	if err != nil {
		node.o.Log.Debug("no contact with the master's state", "error", err)
		return false
	}
	if node.link.is(loggingMaster) {
		// Until a snapshot comes, the topics say which format the queues have, and which are compacted.
		return !ask || node.o.State.Status().Complete || sync.PeekTopics(ctx)
	}
	usersCopied := node.polling.CopyUsers(ctx)
	return round(ctx, sync) && usersCopied
}

// newSynchronize returns a copier for the current delivery engines.
func (node *Node) newSynchronize() *slave.SlaveSynchronize {
	s, t := node.o.Services.Delivery.Engines(), &node.o.Tables
	return slave.New(slave.Options{Client: node.o.Registrar.GroupClient(), Clock: node.o.Clock,
		Log: node.o.BaseLog.With("part", "slave"), Master: node.master,
		Topics: t.Topics, Groups: t.Groups, Offsets: t.Offsets, Modes: t.Modes, Statics: t.Statics,
		Schedule: s.Schedule, Timer: s.Timer, LastLeader: node.controlled != nil && node.leaderReceipt() != nil,
		Acting: node.o.Self.Acting.Load, Group: node.GroupName(), TopicsCopied: node.TopicsCopied,
		AwaitLog: node.polling.AwaitMasterLog})
}

// completionWait is for a replica that has just joined, and has little to copy.
const completionWait = time.Second

// PrepareTakeover is CopyTables for the target of a handover, which must be complete.
func (node *Node) PrepareTakeover() error {
	if node.leaving.Load() {
		return errors.New("this broker is stopping")
	}
	if err := node.CopyTables(); err != nil {
		return err
	}
	defer replicaGroup{node}.Changed() // the controllers must not go by an older heartbeat
	node.awaitFor(node.o.Registrar.Context(), completionWait, func() bool { return node.Lacks() == nil })
	return node.Lacks()
}

// CopyTables brings all tables to the state of the master now, as a slave does before it takes over.
func (node *Node) CopyTables() error {
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), registry.QueryTimeout)
	defer cancel()
	linked := node.Linked() // state records come only that way
	if !node.o.Self.IsSlave() || !node.syncTables(ctx, true, polling.All) || node.link.is(loggingMaster) && !linked {
		return errors.New("this broker is no slave, or its master's tables cannot be copied: see its log")
	}
	return nil
}
