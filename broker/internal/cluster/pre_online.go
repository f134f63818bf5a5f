package cluster

import (
	"context"
	"net"
	"slices"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/ha"
	"skylark/internal/clock"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

// preOnline delays the registration until the live replicas have connected and a master has recovered the progress of a
// slave that acted for it (Java BrokerPreOnlineService).
func (node *Node) preOnline() {
	t := node.o.Clock.NewTicker(preOnlineInterval)
	defer t.Stop()
	for !node.tryOnline() {
		if !tasks.Tick(t, node.o.Tasks.Stopping()) {
			return
		}
	}
}

// tryOnline makes one attempt and reports whether the broker is online.
func (node *Node) tryOnline() bool {
	addrs, err := node.o.Registrar.Members()
	if err != nil {
		node.o.Log.Warn("not online yet: no name server says who is alive", "err", err)
		return false
	}
	others := node.members.Others(addrs)
	switch {
	case !node.o.Self.IsSlave():
		for _, id := range others {
			if !node.reconnectSlave(addrs[id]) {
				return false
			}
		}
	case addrs[codec.MasterID] != "":
		haAddr := node.askHAAddr(addrs[codec.MasterID])
		if haAddr != "" {
			node.MasterFound(addrs[codec.MasterID], haAddr)
			if !node.awaitFor(node.o.Registrar.Context(), handshakeTimeout, node.Linked) {
				node.o.Log.Warn("not online yet: the master does not take the replication connection", "remote", haAddr)
				return false
			}
		}
	}
	node.o.Self.Isolated.Store(false)
	if !node.o.Self.IsSlave() {
		if err := node.term.Load().startEngines(); err != nil {
			node.o.Log.Error("timer not started", "err", err)
		}
	}
	node.o.Log.Info("the broker is online", "members", len(others)+1)
	node.o.Registrar.RegisterAll()
	node.refreshMembers()
	return true
}

// reconnectSlave tells a slave where its master is, waits for its connection and recovers its progress.
func (node *Node) reconnectSlave(addr string) bool {
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), handshakeTimeout)
	defer cancel()
	flushed := node.o.Store.MaxPhyOffset()
	req := codec.NewRequest(codec.ReqExchangeBrokerHAInfo)
	codec.EncodeHeader(req, &codec.ExchangeHAInfoHeader{MasterHAAddress: node.o.Self.HAAddr.Text, MasterFlushOffset: &flushed,
		MasterAddress: node.o.Self.RouteAddr()})
	answer, err := node.o.Registrar.GroupClient().Do(ctx, addr, req)
	if err != nil {
		node.o.Log.Warn("not online yet: a slave does not answer", "remote", addr, "err", err)
		return false
	}
	if err := node.o.Services.Receive.AdoptActingLocks(answer.Body); err != nil {
		node.o.Log.Warn("the queues that were locked on a slave are unknown", "remote", addr, "err", err)
	}
	host, _, _ := net.SplitHostPort(addr)
	if !node.awaitFor(node.o.Registrar.Context(), handshakeTimeout, func() bool { return node.hasSlaveOn(host) }) {
		node.o.Log.Warn("not online yet: a slave does not connect", "remote", addr)
		return false
	}
	if err := node.recoverProgress(ctx, addr); err != nil {
		node.o.Log.Warn("not online yet: a slave does not give its progress", "remote", addr, "err", err)
		return false
	}
	node.awaitOwnOffsets(addr)
	return true
}

// ownOffsetsWait bounds how long a starting master waits for the offsets that were committed on one slave.
const ownOffsetsWait = 3 * time.Second

// awaitOwnOffsets has a slave catch up as for a handover, which makes it give its master the offsets that were committed
// there. recoverProgress may have passed them over, because state records do not carry the version of the table. A slave
// that is too slow gives them later.
func (node *Node) awaitOwnOffsets(addr string) {
	ctx, cancel := context.WithTimeout(node.o.Registrar.Context(), ownOffsetsWait)
	defer cancel()
	for {
		req := protocol.NewRequest(codec.ReqHandover, &codec.HandoverRequestHeader{Prepare: true})
		_, err := node.o.Registrar.GroupClient().Do(ctx, addr, req)
		if err == nil || insight.IsUnsupported(err) {
			return
		}
		if !clock.Sleep(node.o.Clock, ownOffsetsWait/30, nil, ctx.Done()) {
			node.o.Log.Warn("a slave may still have consumer offsets that this master lacks", "remote", addr, "err", err)
			return
		}
	}
}

// hasSlaveOn reports whether a slave on host is connected.
func (node *Node) hasSlaveOn(host string) bool {
	return slices.ContainsFunc(node.service.Slaves(), func(s ha.SlaveStatus) bool {
		h, _, err := net.SplitHostPort(s.Remote)
		return err == nil && (h == host || net.ParseIP(host) == nil)
	})
}
