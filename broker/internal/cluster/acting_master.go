package cluster

import (
	"context"
	"sync"
	"time"

	"skylark/broker/internal/registry"
	"skylark/broker/internal/tasks"
	"skylark/broker/member"
	"skylark/broker/transaction"
	"skylark/codec"
)

const (
	// handshakeTimeout is how long a starting broker waits for a replica to connect (Java: 10 s).
	handshakeTimeout = 10 * time.Second
	// preOnlineInterval is the pause between two tries to come online (Java: 1 s).
	preOnlineInterval = time.Second
)

// initMembers prepares for a group with acting masters (enableSlaveActingMaster).
func (node *Node) initMembers() {
	c := node.o.Config.Broker()
	if !c.EnableSlaveActingMaster || c.EnableControllerMode {
		return
	}
	node.members, node.startEnds = member.New(c.BrokerId), node.waitingEnds()
	node.o.Self.Isolated.Store(node.o.Config.Store().TotalReplicas > 1 && !c.SkipPreOnline &&
		len(node.o.Registrar.Servers()) > 0)
}

// startMembers starts the heartbeats to the name servers and the polling of the group's members.
func (node *Node) startMembers() {
	if node.members == nil {
		return
	}
	node.o.Tasks.Every(tasks.Millis(node.o.Config.Broker().BrokerHeartbeatInterval), node.sendHeartbeat)
	node.o.Tasks.Every(tasks.Millis(node.o.Config.Broker().SyncBrokerMemberGroupPeriod), node.refreshMembers)
	d := node.o.Services.Delivery
	node.halfEscape = transaction.NewEscapeService(transaction.EscapeOptions{
		Options: d.TransactionOptions(d.Engines().Schedule), Acting: node.o.Self.Escapes, Send: node.o.Services.Escape.SendHalf})
	node.halfEscape.Start()
	if node.o.Self.Isolated.Load() {
		node.o.Log.Info("the broker comes online when the other replicas have connected")
		node.o.Tasks.Go(node.preOnline)
	}
}

// sendHeartbeat is BROKER_HEARTBEAT (904) to all name servers.
func (node *Node) sendHeartbeat() {
	if node.o.Self.Isolated.Load() {
		return
	}
	c := node.o.Config.Broker()
	id := c.BrokerId
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), tasks.Millis(c.SendHeartbeatTimeoutMillis))
	defer cancel()
	var wg sync.WaitGroup
	for _, addr := range node.o.Registrar.Servers() {
		wg.Go(func() {
			req := codec.NewRequest(codec.ReqBrokerHeartbeat)
			codec.EncodeHeader(req, &codec.BrokerHeartbeatRequestHeader{ClusterName: c.BrokerClusterName,
				BrokerAddr: node.o.Self.RouteAddr(), BrokerName: c.BrokerName, BrokerID: &id})
			if err := node.o.Registrar.Client().Oneway(ctx, addr, req); err != nil {
				node.o.Log.Debug("no heartbeat to a name server", "namesrv", addr, "err", err)
			}
		})
	}
	wg.Wait()
}

// refreshMembers asks a name server which members are alive.
func (node *Node) refreshMembers() {
	addrs, err := node.o.Registrar.Members()
	if err != nil {
		node.o.Log.Debug("members of the group unknown", "err", err)
		return
	}
	if node.o.Self.Isolated.Load() {
		return
	}
	node.regrouping.Lock()
	defer node.regrouping.Unlock()
	c, ok := node.members.Seen(addrs)
	node.aliveCount.Store(int32(node.members.Alive()))
	if ok {
		node.groupChanged(&c)
	}
}

// AliveReplicas returns the number of members that the name server last reported.
func (node *Node) AliveReplicas() int { return int(node.aliveCount.Load()) }

// MinBrokerIDChanged takes a name server's notification.
func (node *Node) MinBrokerIDChanged(h *codec.NotifyMinBrokerIDChangeRequestHeader) {
	if node.members == nil || h.MinBrokerID == nil || node.o.Self.Isolated.Load() ||
		h.BrokerName != node.o.Config.Broker().BrokerName {
		return
	}
	node.regrouping.Lock()
	defer node.regrouping.Unlock()
	if c, ok := node.members.Told(*h.MinBrokerID, h.MinBrokerAddr, h.HABrokerAddr); ok {
		node.groupChanged(&c)
	}
}

// groupChanged reacts to a change of the smallest broker id (Java onMinBrokerChange).
func (node *Node) groupChanged(c *member.Change) {
	node.o.Log.Warn("smallest broker id of the group changed", "id", c.MinID, "remote", c.MinAddr, "acting", c.Acting)
	if !node.o.Self.IsSlave() {
		return
	}
	if c.MasterGone {
		node.setMaster("")
		node.client.SetMaster("")
	}
	if c.MasterBack != "" {
		haAddr := c.HAAddr
		if haAddr == "" {
			haAddr = node.askHAAddr(c.MasterBack)
		}
		node.MasterFound(c.MasterBack, haAddr)
		node.o.Services.Receive.ForgetActingLocks()
	}
	if node.o.Self.Acting.Swap(c.Acting) == c.Acting {
		return
	}
	if !c.Acting { // the master has taken what it could use, and may reuse the offsets of messages that it has lost
		if node.halfEscape != nil {
			node.halfEscape.Forget()
		}
		node.o.Services.Delivery.Engines().Schedule.AwaitPause()
		node.o.State.DropProgress(node.isProgress)
		return
	}
	node.o.Log.Warn("this slave acts as master: it delivers delayed and timed messages", "enableRemoteEscape",
		node.o.Config.Broker().EnableRemoteEscape)
	node.o.Services.AdoptBroadcasters()
	if err := node.term.Load().startEngines(); err != nil {
		node.o.Log.Error("timer not started", "err", err)
	}
}

// askHAAddr asks a master for its HA address, "" if it does not say.
func (node *Node) askHAAddr(addr string) string {
	haAddr, err := node.haAddrOf(node.o.Registrar.Context(), addr, registry.QueryTimeout)
	if err != nil {
		node.o.Log.Warn("master does not say its HA address", "remote", addr, "err", err)
		return ""
	}
	return haAddr
}
