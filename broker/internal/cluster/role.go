package cluster

import (
	"context"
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
	node.backfill.Wake()
	node.o.Log.Warn("role taken", "master", r.Master, "id", id, "masterEpoch", r.Epoch, "masterId", r.MasterID, "masterAddr",
		r.MasterAddress, "phyOffset", int64(node.o.Store.MaxPhyOffset()), "took", node.o.Clock.Now().Sub(began))
	return nil
}

// tenure is the background work of one role. It ends before the next role begins.
type tenure struct {
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
}

func newTenure(ctx context.Context) *tenure {
	t := &tenure{}
	t.ctx, t.cancel = context.WithCancel(ctx)
	return t
}

func (t *tenure) spawn(task func(context.Context)) { t.tasks.Go(func() { task(t.ctx) }) }

// stop cancels the tasks and waits for them.
func (t *tenure) stop() {
	t.cancel()
	t.tasks.Wait()
}

// becomeMaster begins a term, or takes the present one into a new epoch.
func (node *Node) becomeMaster(ctx context.Context, id int64, r *replicas.Role) (err error) {
	if node.o.Self.IsSlave() {
		if err = node.dropTerm(); err != nil { // an earlier change of role has failed half way
			return err
		}
		err = node.newTerm().prepare()
	}
	t := node.term.Load()
	if err == nil {
		err = node.controlled.ha.BecomeMaster(ctx, id, r.Epoch, r.SyncStateSet, r.SyncStateSetEpoch)
	}
	if err == nil {
		return t.enter(r.Epoch)
	}
	if node.o.Self.IsSlave() {
		t.release()
	}
	return err
}

func (node *Node) dropTerm() error {
	if t := node.term.Load(); t != nil {
		return t.close()
	}
	return nil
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

// becomeSlave makes the broker a slave. Sends are refused from the moment that the store follows.
func (node *Node) becomeSlave(ctx context.Context, id int64, r *replicas.Role) error {
	s := node.controlled
	s.stopFollowing()
	if t := node.term.Load(); t != nil {
		t.stop()
		defer node.holdRequests(r.MasterAddress, t.holding.Swap(false))()
	} else if to := node.gate.Target(); to != "" && to != r.MasterAddress { // its successor was replaced too
		node.gate.Hold()
		node.gate.Forward(r.MasterAddress, tasks.Millis(node.o.Config.Own().HandoverForwardMillis))
	}
	if node.master() != r.MasterAddress {
		s.ha.SetMaster("") // the old master may be alive, know of no other, and take an old slave's reports for copies
	}
	if err := s.ha.BecomeSlave(ctx, id, r.Epoch); err != nil {
		return err
	}
	if err := node.dropTerm(); err != nil {
		return err
	}
	node.publishRole(id, config.Slave)
	node.follow(r.MasterAddress)
	node.announce()
	return nil
}

// follow starts the work of a slave of the master at addr.
func (node *Node) follow(addr string) {
	node.standBy()
	node.link.forgetMaster()
	node.sync.Store(node.newSynchronize())
	node.setMaster(addr)
	_ = node.anticipate(addr, nil) // nothing to parse
	following := newTenure(node.o.Registrar.Context())
	node.controlled.following.Store(following)
	node.wakeSync()
	following.spawn(func(ctx context.Context) { node.searchMaster(ctx, addr) })
}

// leaveMaster ends that work for a broker that is elected. The tables are its own from here on.
func (node *Node) leaveMaster() {
	node.controlled.stopFollowing()
	node.setMaster("")
	_ = node.anticipate("", nil)
	node.controlled.ha.SetMaster("")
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

// stopFollowing cancels a slave's tasks and its copying of tables, and waits until they have stopped.
func (s *controlled) stopFollowing() {
	if following := s.following.Swap(nil); following != nil {
		following.stop()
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
	answer, err := node.o.Registrar.GroupClient().Do(ctx, addr, codec.NewRequest(codec.ReqExchangeBrokerHAInfo))
	if err != nil {
		return "", err
	}
	var h codec.ExchangeHAInfoHeader
	err = codec.DecodeHeader(answer, &h)
	return h.MasterHAAddress, err
}
