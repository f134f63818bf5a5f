package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"skylark/broker/internal/backfill"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/ha"
)

// A replica that is still copying confirms sends, so it may be the only survivor with the end of the log. The controllers
// then elect it, but only so that a complete member can copy that end. It takes no message and answers no client, and
// passes the role on as soon as such a member has its log. RocketMQ's controllers may elect it in any case.

const (
	// completenessPoll is how often such a master looks at itself and at its slaves.
	completenessPoll = 25 * time.Millisecond
	// yieldPause is the time between two attempts to pass the role on.
	yieldPause = 250 * time.Millisecond
)

// awaitCompleteness opens the term if the replica becomes complete before it has passed the role on.
func (t *term) awaitCompleteness(ctx context.Context) {
	node := t.node
	tick := node.o.Clock.NewTicker(completenessPoll)
	defer tick.Stop()
	for next := time.Duration(0); tasks.Tick(tick, ctx.Done()) && !t.openIfComplete(); next -= completenessPoll {
		if next > 0 || len(node.Replicas().Role.SyncStateSet) < 2 {
			continue
		}
		if next = yieldPause; t.yield(ctx) {
			next = inheritWait
		}
	}
}

// openIfComplete reports whether the term serves.
func (t *term) openIfComplete() bool {
	t.opening.Lock()
	defer t.opening.Unlock()
	if !t.serving.Load() && t.node.backfill.Lacks() == nil {
		if err := t.open(); err != nil {
			t.node.o.Log.Error("the master does not serve yet, and tries again", "error", err)
		}
	}
	return t.serving.Load()
}

// yield has the controllers elect a complete member that has the whole log, and reports whether it has asked them.
func (t *term) yield(ctx context.Context) bool {
	node := t.node
	info, err := node.replicasInfo(ctx)
	if err != nil || info.MasterEpoch == nil || *info.MasterEpoch != t.epoch.Load() {
		return false
	}
	for _, r := range info.InSyncReplicas {
		if !slices.ContainsFunc(node.Slaves(), func(s ha.SlaveStatus) bool { return s.BrokerID == r.BrokerID && s.Behind == 0 }) {
			continue
		}
		if st, err := node.backfill.StatusOf(ctx, r.BrokerAddress); !st.Complete && !errors.Is(err, backfill.ErrForeign) {
			continue
		}
		c, req := node.o.Config.Broker(), codec.NewRequest(codec.ReqControllerElectMaster)
		codec.EncodeHeader(req, &codec.ElectMasterRequestHeader{ClusterName: c.BrokerClusterName, BrokerName: c.BrokerName,
			BrokerID: r.BrokerID, DesignateElect: true, InvokeTime: node.o.Clock.Millis()})
		_, err := node.askLeader(ctx, req)
		node.o.Log.Info("a complete member has the log, and is to be master", "to", r.BrokerID, "error", err)
		node.AskController()
		return true
	}
	return false
}
