package cluster

import (
	"context"
	"math"
	"time"

	"skylark/codec"
	"skylark/internal/shared/dledger"
)

const (
	// reclaimInterval is how often the preferred leader checks that it is the master.
	reclaimInterval = 5 * time.Second
	// reclaimWait is how long it may take to catch up then.
	reclaimWait = time.Second
)

func (node *Node) isPreferredLeader() bool {
	c := node.o.Config.Store()
	return c.EnableDLegerCommitLog && c.PreferredLeaderId == c.DLegerSelfId
}

// leaderReceipt returns nil unless this store was imported from the member that wrote its last entry.
func (node *Node) leaderReceipt() *dledger.Receipt {
	r, _ := dledger.ReadReceipt(node.o.FS, node.o.Config.Store().StorePathRootDir) // checked before the start
	if r == nil || r.Leader != node.o.Self.Addr.Host {
		return nil
	}
	return r
}

// electionPriority decides among replicas with equal logs. After an import DLedger's last leader goes first, because the
// others have older copies of its topics and consumer offsets.
func (node *Node) electionPriority() int32 {
	switch r := node.leaderReceipt(); {
	case r != nil && r.Term == node.controlled.ha.LastEpoch():
		return math.MinInt32
	case node.isPreferredLeader():
		return 0
	}
	return int32(node.o.Config.Broker().BrokerElectionPriority)
}

// reclaimRole asks the master to hand over if this is the preferred leader. The master refuses until it is in sync.
func (node *Node) reclaimRole() {
	master := node.master()
	if !node.isPreferredLeader() || !node.o.Store.CanLead() || !node.o.Self.IsSlave() || master == "" || !node.Linked() {
		return
	}
	if node.o.Clock.Millis() < node.contact.reclaimAfter.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), reclaimInterval)
	defer cancel()
	req := codec.NewRequest(codec.ReqHandover)
	codec.EncodeHeader(req, &codec.HandoverRequestHeader{To: node.Replicas().ID, WaitMillis: reclaimWait.Milliseconds()})
	if _, err := node.o.Registrar.GroupClient().Do(ctx, master, req); err != nil {
		node.o.Log.Info("preferredLeaderId: the master has not handed over yet", "masterAddr", master, "error", err)
	}
}
