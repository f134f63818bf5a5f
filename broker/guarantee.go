package broker

import (
	"fmt"

	"skylark/config"
	"skylark/ha"
)

// sendOKMeans describes where a message is when its producer gets SEND_OK.
func (b *Broker) sendOKMeans() string {
	local := "in the master's page cache"
	switch c := b.cfg.store; {
	case c.FlushDiskType == config.SyncFlush:
		local = "on the master's disk"
	case c.TransientStorePoolEnable:
		local = "in the master's process memory"
	}
	if b.replica.client != nil {
		return "nothing here: a slave takes no sends"
	}
	if copies := b.awaitedCopies(); copies != "" {
		return local + " and received by " + copies
	}
	return local + "; no replica is awaited"
}

// awaitedCopies names the replicas that a send waits for, "" if there are none.
func (b *Broker) awaitedCopies() string {
	switch l := b.haLive(); {
	case b.cfg.broker.EnableControllerMode && l.AllAckInSyncStateSet:
		return fmt.Sprintf("the whole SyncStateSet, of at least %d with the master", max(l.MinInSyncReplicas, l.Majority/2+1))
	case l.Rule == ha.OneSlave:
		return "1 slave"
	case l.Rule != ha.InSyncReplicas || l.InSyncReplicas < 2:
		return ""
	case l.AutoInSync && !b.cfg.broker.EnableControllerMode:
		return fmt.Sprintf("%d to %d of the slaves", max(l.MinInSyncReplicas-1, 0), l.InSyncReplicas-1)
	default:
		return fmt.Sprintf("%d of the slaves", l.InSyncReplicas-1)
	}
}

// warnOfIdleSyncMaster warns if brokerRole promises a copy that the other settings do not ask for.
func (b *Broker) warnOfIdleSyncMaster() {
	if b.cfg.store.BrokerRole != config.SyncMaster || b.awaitedCopies() != "" {
		return
	}
	remedy := "set inSyncReplicas=2"
	if b.cfg.broker.EnableControllerMode {
		remedy = "controller mode ignores brokerRole; set allAckInSyncStateSet=true and minInSyncReplicas=2"
	}
	b.log.Warn("brokerRole=SYNC_MASTER waits for no replica, so a failover can lose acknowledged messages: " + remedy)
}
