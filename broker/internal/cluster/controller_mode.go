package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/tasks"
	"skylark/broker/replicas"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/networks"
	"skylark/internal/shared/discovery"
	"skylark/internal/shared/insight"
	"skylark/internal/slowlock"
	"skylark/internal/vfs"
)

// controlled is the state of a broker whose role the controllers decide. Until it gets its first role, it is a slave
// without a master and has no routes.
type controlled struct {
	ha        *ha.AutoSwitchHAService
	elections atomic.Pointer[[]insight.Election]
	identity  replicas.Identity
	tasks     sync.WaitGroup

	following atomic.Pointer[tenure] // nil unless the broker is the slave of a master
	syncing   slowlock.Mutex         // held while tables are copied from the master
}

// Intervals of a slave in controller mode.
const (
	// searchInterval is how often a slave checks its connection, and asks for the master's HA address if it has none.
	searchInterval = 250 * time.Millisecond
	// For fastSearchTime after a role change it checks more often, because the new master's sends wait for this slave.
	fastSearchInterval, fastSearchTime = 5 * time.Millisecond, time.Second
	// searchTimeout bounds one query.
	searchTimeout = time.Second
)

// initControlled prepares for a role that the controllers decide. The store is open and not started.
func (node *Node) initControlled() error {
	bc := node.o.Config.Broker()
	log := node.o.BaseLog.With("part", "ha")
	epochs, err := ha.OpenEpochs(node.o.FS, node.epochPath(), log)
	if err != nil {
		return err
	}
	s := &controlled{}
	if s.identity, err = replicas.LoadIdentity(node.o.FS, node.identityPath(), bc.BrokerClusterName,
		bc.BrokerName); err != nil {
		return err
	}
	if err := s.identity.Mend(node.o.FS, node.identityPath(), log); err != nil {
		return err
	}
	node.o.Store.Follow()
	o := ha.SwitchOptions{Log: node.o.Store, Clock: node.o.Clock, Slog: log, Live: node.haLive, BrokerName: bc.BrokerName,
		Crashed: node.o.Crashed, Buffered: node.o.Config.Store().TransientStorePoolEnable, Needed: node.o.Services.NeedsLog,
		Epochs: epochs, Dial: node.dialMaster, MasterRange: node.masterRange, AlterSyncStateSet: func(set []int64) {
			if m := node.manager.Load(); m != nil {
				m.WantSet(set)
			}
		}}
	if node.o.Config.Store().FlushDiskType == config.SyncFlush {
		o.AwaitFlush, o.FlushedWhere = node.o.Store.AwaitFlush, node.o.Store.FlushedWhere
	}
	s.ha, err = ha.NewAutoSwitchHAService(o)
	if err != nil {
		return err
	}
	node.o.Store.SetReplicas(s.ha)
	node.controlled = s
	node.o.Self.Isolated.Store(true)
	node.wake = make(chan struct{}, 1)
	return nil
}

// CheckFiles refuses epochs or an identity that cannot be used. It writes nothing, and runs before the store opens.
func CheckFiles(set *config.Set, fs vfs.FS) error {
	node := &Node{o: Options{Config: set, FS: fs}}
	c := node.o.Config.Broker()
	if !c.EnableControllerMode {
		return nil
	}
	_, epochErr := ha.OpenEpochs(node.o.FS, node.epochPath(), slog.New(slog.DiscardHandler))
	_, identityErr := replicas.LoadIdentity(node.o.FS, node.identityPath(), c.BrokerClusterName, c.BrokerName)
	return errors.Join(epochErr, identityErr)
}

func (node *Node) epochPath() string {
	return cmp.Or(node.o.Config.Store().StorePathEpochFile,
		path.Join(node.o.Config.Store().StorePathRootDir, "epochFileCheckpoint"))
}

// identityPath is Java's file of the broker's id.
func (node *Node) identityPath() string {
	return cmp.Or(node.o.Config.Store().StorePathBrokerIdentity,
		path.Join(node.o.Config.Store().StorePathRootDir, "brokerIdentity"))
}

// startControlled connects to the controllers.
func (node *Node) startControlled() {
	s, c := node.controlled, node.o.Config.Broker()
	node.o.Tasks.Go(node.synchronize)
	node.o.Tasks.Go(node.resignOnStoreFailure)
	if node.o.Config.Store().EnableDLegerCommitLog {
		node.o.Tasks.Every(reclaimInterval, node.reclaimRole)
	}
	m := replicas.NewService(replicas.ServiceOptions{
		Manager: replicas.Options{Cluster: c.BrokerClusterName, Name: c.BrokerName, Address: node.o.Self.Addr.Text,
			Controllers: node.controllerAddrs(), Identity: s.identity,
			HeartbeatInterval:            tasks.Millis(c.BrokerHeartbeatInterval),
			HeartbeatTimeout:             tasks.Millis(c.ControllerHeartBeatTimeoutMills),
			SyncControllerMetadataPeriod: tasks.Millis(c.SyncControllerMetadataPeriod),
			SyncBrokerMetadataPeriod:     tasks.Millis(c.SyncBrokerMetadataPeriod), Unclean: node.o.Crashed,
			Lease: tasks.Millis(node.o.Config.Own().ControllerLeaseMillis)},
		FS: node.o.FS, IdentityPath: node.identityPath(), Clock: node.o.Clock, Log: node.o.BaseLog.With("part", "replicas"),
		Call: node.o.Registrar.Client().Call, Oneway: node.o.Registrar.Client().Oneway, Controllers: node.lookUpControllers,
		SendTimeout: tasks.Millis(c.SendHeartbeatTimeoutMillis), Priority: node.electionPriority(),
		Alive:    node.heartbeatState,
		TakeRole: node.takeRole, SetChanged: s.ha.SetSyncStateSet, SetRefused: s.ha.AlterRefused,
		TotalReplicas: node.votingReplicas, Vote: s.ha.Vote, SetVoters: s.ha.SetVoters,
		Fence: node.o.Store.Fence})
	node.manager.Store(m)
	m.Start()
	node.watchContact(m)
}

// standBy has a slave keep its timer ready for a takeover. Without that, the takeover loads the timer from
// its files.
func (node *Node) standBy() {
	node.enginesMu.Lock()
	defer node.enginesMu.Unlock()
	if err := node.o.Services.Delivery.StandBy(); err != nil {
		node.o.Log.Error("the timer does not follow the log", "error", err)
	}
}

// votingReplicas is the size of the group if this broker votes in elections, else 0.
func (node *Node) votingReplicas() int {
	if live := node.haLive(); live.Majority > 1 && !live.AsyncLearner {
		return live.Majority
	}
	return 0
}

// heartbeatState returns what a heartbeat reports.
func (node *Node) heartbeatState() replicas.Alive {
	s := node.controlled.ha
	return replicas.Alive{Epoch: s.LastEpoch(), MaxOffset: node.o.Store.MaxPhyOffset(), ConfirmOffset: s.ConfirmOffset(),
		Incomplete: node.Lacks() != nil, MinOffset: node.o.Store.MinPhyOffset()}
}

// controllerAddrs are the controllers of a broker in controller mode.
func (node *Node) controllerAddrs() (addrs []string) {
	c := node.o.Config.Broker()
	if !c.EnableControllerMode {
		return nil
	}
	for addr := range strings.SplitSeq(c.ControllerAddr, ";") {
		if addr = networks.Bracketed(strings.TrimSpace(addr)); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// lookUpControllers lists the controllers: as configured, or all addresses of the names (fetchControllerAddrByDnsLookup).
func (node *Node) lookUpControllers(ctx context.Context) (list []string, err error) {
	addrs := node.controllerAddrs()
	if !node.o.Config.Broker().FetchControllerAddrByDnsLookup {
		return addrs, nil
	}
	for _, addr := range addrs {
		found, err := discovery.Resolve(ctx, net.DefaultResolver.LookupHost, addr)
		if err != nil {
			return nil, err
		}
		list = append(list, found...)
	}
	return list, nil
}

// StopRoleChanges makes the broker keep its current role.
func (node *Node) StopRoleChanges() {
	s := node.controlled
	if s == nil {
		return
	}
	if m := node.manager.Load(); m != nil {
		m.Close()
	}
	s.stopFollowing()
	if t := node.term.Load(); t != nil {
		t.stop()
	}
	s.tasks.Wait()
}

// Replicas returns what the broker knows of its controllers. It is zero outside controller mode and before Start.
func (node *Node) Replicas() (st replicas.Status) {
	if m := node.manager.Load(); m != nil {
		return m.Status()
	}
	return st
}

// RoleChanged takes a controller's notification.
func (node *Node) RoleChanged(h *codec.NotifyBrokerRoleChangedRequestHeader, syncStateSet []byte) error {
	if h.BrokerName != "" && h.BrokerName != node.o.Config.Broker().BrokerName { // its replica had this address
		return refusal.Newf(codec.RespInvalidParameter, "this broker is no replica of %q", h.BrokerName)
	}
	v, err := replicas.ReadNotice(h, syncStateSet)
	if err != nil {
		return refusal.New(codec.RespInvalidParameter, err.Error())
	}
	if m := node.manager.Load(); m != nil {
		m.Notified(v)
	}
	return nil
}

// AutoSwitchHA returns the replication service of controller mode, or nil.
func (node *Node) AutoSwitchHA() *ha.AutoSwitchHAService {
	if node.controlled == nil {
		return nil
	}
	return node.controlled.ha
}

// Epochs returns the master epochs of the log.
func (node *Node) Epochs() (*body.EpochEntryCache, error) {
	s := node.controlled
	if s == nil {
		return nil, refusal.New(codec.RespSystemError, "this request only for controllerMode ")
	}
	list := s.ha.EpochEntries()
	out := &body.EpochEntryCache{BrokerID: node.o.Config.Broker().BrokerId, BrokerName: node.o.Config.Broker().BrokerName,
		ClusterName: node.o.Config.Broker().BrokerClusterName, EpochList: make([]*body.EpochEntry, len(list)),
		MaxOffset: node.o.Store.MaxPhyOffset()}
	for i, e := range list {
		out.EpochList[i] = &body.EpochEntry{Epoch: e.Epoch, StartOffset: e.StartOffset, EndOffset: e.EndOffset}
	}
	return out, nil
}
