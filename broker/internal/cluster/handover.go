package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"skylark/broker/forward"
	"skylark/broker/handover"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/local"
	"skylark/broker/internal/tasks"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/ha"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/reactor"
)

// initHandover sets up handover and forwarding.
func (node *Node) initHandover() {
	c := node.o.Config.Broker()
	links := client.Options{Dialer: node.o.Net.Dialer, LinkTimeout: client.ServerLinkTimeout, Log: node.o.Log}
	rewrite := func(cmd *codec.Command, from reactor.Conn) *codec.Command {
		return node.Forwarded(cmd, from, c.BrokerName)
	}
	node.gate = forward.New(forward.Options{Clock: node.o.Clock, Log: node.o.BaseLog.With("part", "forward"),
		Client: client.New(links), PopLinks: &links, Serves: node.servesAt, Rewrite: rewrite,
		Master: func() bool { return !node.o.Self.IsSlave() }, Serve: node.o.Net.Server.Serve, Begun: node.o.Net.InFlight.Add,
		Done: node.o.Net.InFlight.Done})
	node.handover = handover.New(handover.Options{Clock: node.o.Clock, Log: node.o.BaseLog.With("part", "handover"),
		Client: node.o.Registrar.GroupClient(), Gate: node.gate, Cluster: c.BrokerClusterName, BrokerName: c.BrokerName,
		Self: func() string { return node.o.Self.Addr.Text }, Controllers: node.controllerAddrs,
		Master: node.serving, Quiet: node.quiesce, Pause: node.pausePuts, Resume: node.o.Store.ResumePuts,
		MaxPhyOffset: node.o.Store.MaxPhyOffset,
		ForwardTime:  func() time.Duration { return tasks.Millis(node.o.Config.Own().HandoverForwardMillis) }})
}

// Forwarded returns what the new master, whose broker name is to, gets for a client's request.
func (node *Node) Forwarded(cmd *codec.Command, from reactor.Conn, to string) *codec.Command {
	amended, h := cmd, &codec.PullMessageHeader{}
	if protocol.Is(cmd.Code, protocol.QueueOffset) {
		amended = cmd.Clone()
		amended.SetInt(local.ExtForwardedConn, int64(from.ID()))
	}
	if protocol.Is(cmd.Code, protocol.Pull) && h.Decode(cmd) == nil {
		m := node.o.Services.DescribeMember(h, from)
		if m.Start != (clients.Start{}) {
			amended.SetInt(local.ExtForwardedSince, m.Start.Since)
			amended.SetInt(local.ExtForwardedSinceIfNew, m.Start.SinceIfNew)
		}
		if m.Start.Subscribes {
			amended.Set(local.ExtForwardedSubscribes, "true")
		}
		if m.Stored {
			amended.Set(local.ExtForwardedStored, "true")
		}
		if m.Begins {
			amended.Set(local.ExtForwardedBegins, "true")
		}
		if m.Broadcaster != "" {
			amended.Set("proxyFrowardClientId", m.Broadcaster) // RocketMQ spells it so
		}
		if sub := m.Filter; sub != nil {
			amended.SetInt("sysFlag", int64(h.SysFlag|codec.PullFlagSubscription))
			amended.Set("subscription", sub.Data.SubString)
			amended.Set("expressionType", sub.Data.ExpressionType)
		}
	}
	return protocol.Addressed(node.o.Access.DelegateAmended(cmd, amended, from.RemoteAddr().Addr()), to)
}

// Gate returns the gate that holds and forwards requests while the master role moves.
func (node *Node) Gate() *forward.Gate { return node.gate }

// HandOver gives the master role to a replica.
func (node *Node) HandOver(h *codec.HandoverRequestHeader) (*codec.HandoverResponseHeader, error) {
	return node.handover.HandOver(h)
}

// StopHandover cancels a running handover and responds to the requests that it holds.
func (node *Node) StopHandover() {
	node.handover.Close()
	if err := node.gate.Close(); err != nil {
		node.o.Log.Warn("forwarded requests not ended", "error", err)
	}
}

// quiesce puts all that was accepted into the log.
func (node *Node) quiesce(ctx context.Context) {
	node.awaitSends(ctx)
	node.o.Services.Receive.AwaitMove(ctx)
	if err := node.o.State.Sync(); err != nil {
		node.o.Log.Warn("the newest progress is not handed over", "error", err)
	}
}

// returnWait bounds how long a handover waits for popped messages that are being returned.
const returnWait = 100 * time.Millisecond

// pausePuts ends the log at a place where the next master returns no popped message again.
func (node *Node) pausePuts(why error) {
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), returnWait)
	defer cancel()
	node.o.Services.Receive.Engine().BetweenReturns(ctx, func() { node.o.Store.PausePuts(why) })
}

// lastCopyWait bounds how long a stop waits for slaves.
const lastCopyWait = 500 * time.Millisecond

// AwaitLastCopies gives the connected slaves of a master that stops the time to copy its last records, which have its
// progress.
func (node *Node) AwaitLastCopies() {
	end := node.o.Store.MaxPhyOffset()
	ctx, cancel := context.WithTimeout(context.Background(), lastCopyWait)
	defer cancel()
	node.awaitFor(ctx, lastCopyWait, func() bool {
		return !slices.ContainsFunc(node.Slaves(), func(s ha.SlaveStatus) bool { return s.Ack >= 0 && s.Ack < end })
	})
}

// awaitSends waits until every send that passed the gate has been appended, or ctx ends.
func (node *Node) awaitSends(ctx context.Context) {
	t := node.o.Clock.NewTicker(time.Millisecond)
	defer t.Stop()
	for still := 0; still < 2 && tasks.Tick(t, ctx.Done()); { // between loop and pool a turn is in neither for a moment
		n := int64(node.o.Services.QueuedSends()) + node.o.Services.Produce.OpenBatches()
		if still++; n > 0 {
			still = 0
		}
	}
}

// forwardedKey is in the runtime information of every Skylark broker.
const forwardedKey = "handoverForwardedTotal"

// RuntimeInfo adds what the replica lacks, and the counts of held and forwarded requests.
func (node *Node) RuntimeInfo(info map[string]string) {
	node.backfill.RuntimeInfo(info)
	if elections := node.Elections(); len(elections) > 0 {
		info[insight.RoleKey] = fmt.Sprint(node.o.Self.StartMillis, "-", elections[0].Epoch, "-", node.term.Load() != nil)
	}
	st := node.gate.Stats()
	info["handoverForwardingTo"] = node.gate.Target()
	info["handoverHeldTotal"] = strconv.FormatInt(st.Held, 10)
	info[logFileKey] = strconv.FormatInt(node.o.Store.LogFileBytes(), 10)
	info[forwardedKey] = strconv.FormatInt(st.Forwarded, 10)
	info["handoverRefusedTotal"] = strconv.FormatInt(st.Refused, 10)
}

// holdRequests holds client requests while this master becomes a slave. The returned function forwards them to the new
// master, or has them refused if to is empty. held means that the term holds them already. It also ends the long polls,
// which no message would reach if this replica cannot copy the log.
func (node *Node) holdRequests(to string, held bool) func() {
	gate := node.gate
	if gate.On() && !held { // it is a hand-over
		return node.o.Services.WakePolls
	}
	gate.Hold()
	return func() {
		defer node.o.Services.WakePolls()
		if to == "" || !node.o.Self.IsSlave() {
			gate.Release()
			return
		}
		gate.Forward(to, tasks.Millis(node.o.Config.Own().HandoverForwardMillis))
	}
}

// slaveWait bounds how long held requests wait for the slaves of a new master. Reads need none.
const slaveWait = 500 * time.Millisecond

// servesAt reports whether a broker is the master, once it has the slaves without which it refuses every change.
func (node *Node) servesAt(ctx context.Context, addr string) bool {
	var status body.HARuntimeInfo
	node.awaitFor(ctx, slaveWait, func() bool {
		status = node.statusAt(ctx, addr)
		return !status.Master || int(status.InSyncSlaveNums) >= node.slavesNeeded()
	})
	return status.Master
}

// statusAt asks a broker about its replication. It returns the zero value without an answer.
func (node *Node) statusAt(ctx context.Context, addr string) (status body.HARuntimeInfo) {
	answer, err := node.o.Registrar.GroupClient().Do(ctx, addr, codec.NewRequest(codec.ReqGetBrokerHAStatus))
	if err != nil || body.Decode(answer.Body, &status) != nil {
		return body.HARuntimeInfo{}
	}
	return status
}
