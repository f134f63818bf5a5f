package cluster

import (
	"fmt"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/shared/ackrisk"
)

// liveSettings caches ha.Live with the values from which it was derived.
type liveSettings struct {
	store *config.MessageStoreConfig
	own   *config.OwnConfig
	alive int32
	ha.Live
}

// haLive translates Java's keys; the result is kept until one of them changes.
func (node *Node) haLive() *ha.Live {
	c, own, alive := node.o.Config.Store(), node.o.Config.Own(), node.aliveCount.Load()
	if l := node.live.Load(); l != nil && l.store == c && l.own == own && l.alive == alive {
		return &l.Live
	}
	bc := node.o.Config.Broker()
	l := &liveSettings{store: c, own: own, alive: alive, Live: ha.Live{
		HeartbeatInterval: tasks.Millis(c.HaSendHeartbeatInterval), HousekeepingInterval: tasks.Millis(c.HaHousekeepingInterval),
		TransferBatchBytes: c.HaTransferBatchSize, MaxGapNotInSync: int64(c.HaMaxGapNotInSync),
		SlaveTimeout: tasks.Millis(c.SlaveTimeout), InSyncReplicas: c.InSyncReplicas, MinInSyncReplicas: c.MinInSyncReplicas,
		AutoInSync: c.EnableAutoInSyncReplicas, Refuse: bc.EnableSlaveActingMaster, AliveReplicas: int(alive),
		AllAckInSyncStateSet: c.AllAckInSyncStateSet, MaxTimeSlaveNotCatchup: tasks.Millis(c.HaMaxTimeSlaveNotCatchup),
		SyncFromLastFile: c.SyncFromLastFile, WholeLog: !c.SyncFromLastFile, AsyncLearner: c.AsyncLearner}}
	if c.HaFlowControlEnable {
		l.MaxBytesInSecond = c.MaxHaTransferByteInSecond
	}
	switch {
	case bc.EnableControllerMode: // the role is SYNC_MASTER when it is a master's
		l.Rule, l.Refuse = ha.InSyncReplicas, true
		if own.HaAckRule == ackMajority {
			applyQuorum(&l.Live, c)
		}
	case c.BrokerRole == config.SyncMaster:
		l.Rule = ha.OneSlave // as in 4.x; with its default settings, a SYNC_MASTER of Java 5 waits for no slave
		if own.HaAckRule == "java5" || own.HaAckRule == "auto" && (c.InSyncReplicas > 1 || bc.EnableSlaveActingMaster) {
			l.Rule = ha.InSyncReplicas
		}
	}
	node.live.Store(l)
	return &l.Live
}

// ackMajority is the value of haAckRule for a quorum.
const ackMajority = "majority"

// quorumMaxLag is how long a member of a quorum may lag behind before it leaves the SyncStateSet. Sends wait
// for it meanwhile only if the group does not elect by votes. haMaxTimeSlaveNotCatchup counts if it is
// shorter.
const quorumMaxLag = time.Second

// applyQuorum implements haAckRule=majority. A send waits for a majority of totalReplicas, and is refused
// without one. It also waits for the whole SyncStateSet while a member or a controller cannot take part in
// an election by votes.
func applyQuorum(l *ha.Live, c *config.MessageStoreConfig) {
	l.AllAckInSyncStateSet, l.Majority, l.AutoInSync = true, c.TotalReplicas, false
	l.MaxTimeSlaveNotCatchup = min(l.MaxTimeSlaveNotCatchup, quorumMaxLag)
	l.HeartbeatInterval = min(l.HeartbeatInterval, quorumHeartbeat)
}

// SendOKMeans describes where a message is when its producer gets SEND_OK.
func (node *Node) SendOKMeans() string {
	local := "in the master's page cache"
	switch c := node.o.Config.Store(); {
	case c.FlushDiskType == config.SyncFlush:
		local = "on the master's disk"
	case c.TransientStorePoolEnable:
		local = "in the master's process memory"
	}
	if node.client != nil {
		return "nothing here: a slave takes no sends"
	}
	if copies := node.awaitedCopies(); copies != "" {
		if node.haLive().Majority > 1 && node.o.Config.Store().FlushDiskType == config.SyncFlush {
			return local + " and flushed by " + copies
		}
		return local + " and received by " + copies
	}
	return local + "; no replica is awaited"
}

// awaitedCopies names the replicas that a send waits for, "" if there are none.
func (node *Node) awaitedCopies() string {
	switch l := node.haLive(); {
	case l.Majority > 1:
		return fmt.Sprintf("%d of the slaves, a majority with the master",
			max(l.MinInSyncReplicas-1, l.Majority/2))
	case node.o.Config.Broker().EnableControllerMode && l.AllAckInSyncStateSet:
		return fmt.Sprintf("the whole SyncStateSet, of at least %d with the master",
			max(l.MinInSyncReplicas, 1))
	case l.Rule == ha.OneSlave:
		return "1 slave"
	case l.Rule != ha.InSyncReplicas || l.InSyncReplicas < 2:
		return ""
	case l.AutoInSync && !node.o.Config.Broker().EnableControllerMode:
		return fmt.Sprintf("%d to %d of the slaves", max(l.MinInSyncReplicas-1, 0), l.InSyncReplicas-1)
	default:
		return fmt.Sprintf("%d of the slaves", l.InSyncReplicas-1)
	}
}

// warnOfIdleSyncMaster warns if brokerRole promises a copy that the other settings do not ask for.
func (node *Node) warnOfIdleSyncMaster() {
	if node.o.Config.Store().BrokerRole != config.SyncMaster || node.awaitedCopies() != "" {
		return
	}
	remedy := "set inSyncReplicas=2"
	if node.o.Config.Broker().EnableControllerMode {
		remedy = "controller mode ignores brokerRole; set allAckInSyncStateSet=true and minInSyncReplicas=2"
	}
	node.o.Log.Warn("brokerRole=SYNC_MASTER waits for no replica, so a failover can lose acknowledged messages: " + remedy)
}

// warnOfLossyFailover warns at the start, and when a change of settings brings the risk about.
func (node *Node) warnOfLossyFailover() {
	if risky := ackrisk.Exists(node.o.Config); node.warnedOfLoss.Swap(risky) != risky && risky {
		node.o.Log.Warn(ackrisk.Risk + "; " + ackrisk.Remedy)
	}
}

// Reconfigure applies changed settings. Replication itself reads them through haLive.
func (node *Node) Reconfigure() {
	c := node.o.Config.Snapshot()
	node.warnOfLossyFailover()
	if node.controlled != nil {
		if m := node.manager.Load(); m != nil {
			m.Reconfigure(tasks.Millis(c.Broker.ControllerHeartBeatTimeoutMills),
				tasks.Millis(c.Broker.SendHeartbeatTimeoutMillis), node.electionPriority())
		}
	} else if c.Store.BrokerRole == config.SyncMaster {
		node.o.Store.SetReplicas(node.service) // it stays: for an ASYNC_MASTER the service waits for nobody
	}
	if node.client == nil {
		return
	}
	if addr := c.Store.HaMasterAddress; addr != "" {
		node.client.SetMaster(addr)
	}
	node.enginesMu.Lock()
	defer node.enginesMu.Unlock()
	if node.term.Load().delivering && c.Broker.EnableRemoteEscape {
		node.o.Services.Receive.Start(true)
	}
}
