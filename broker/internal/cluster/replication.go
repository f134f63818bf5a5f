package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/networks"
	"skylark/store"
)

// Linked reports whether this slave is connected to its master and follows it.
func (node *Node) Linked() bool {
	if s := node.controlled; s != nil {
		return s.ha.State() == ha.ClientTransfer
	}
	return node.client != nil && node.client.State() == ha.ClientTransfer
}

// dialMaster connects to the master's HA port.
func (node *Node) dialMaster(ctx context.Context, addr string) (net.Conn, error) {
	settings, err := node.masterSettings(ctx, node.o.Registrar.GroupClient())
	if err != nil {
		return nil, err
	}
	if err := node.matchLogSize(ctx, settings["mappedFileSizeCommitLog"]); err != nil {
		return nil, err
	}
	node.polling.RefreshTopics(ctx) // the log is worth copying even if this fails
	if node.controlled != nil && node.link.is(unknownMaster) && node.o.State.Polling() {
		return nil, errors.New("broker: it is not known yet whether the new master writes state records")
	}
	conn, err := node.dialHA(ctx, addr)
	if err != nil || settings != nil || node.controlled != nil {
		return conn, err
	}
	if err := node.refuseLateStranger(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func (node *Node) dialHA(ctx context.Context, addr string) (net.Conn, error) {
	if addr = networks.Bracketed(addr); node.o.Net.HADialer != nil {
		return node.o.Net.HADialer.DialContext(ctx, "tcp", addr)
	}
	return client.NewDialer(client.ServerLinkTimeout).DialContext(ctx, "tcp", addr)
}

// logFileKey is the entry of the runtime information with the size that log files really have.
const logFileKey = "commitLogFileBytes"

// matchLogSize fails if the master is known to have log files of another size, which this slave is free to take.
func (node *Node) matchLogSize(ctx context.Context, setting string) error {
	size, _ := strconv.ParseInt(setting, 10, 64) // 0 if the master has not told
	own := node.o.Store
	if !node.o.FollowsLogSize || size == 0 || size == own.LogFileBytes() {
		return nil
	}
	if own.MaxPhyOffset() > own.MinPhyOffset() { // a setting may only be staged, which is no reason to give a log up
		info, err := node.o.Registrar.GroupClient().RuntimeInfo(ctx, node.master())
		if err != nil || info[logFileKey] != strconv.FormatInt(size, 10) {
			return nil
		}
	}
	its, err := node.masterRange(ctx)
	if err != nil {
		return err
	}
	if own.MaxPhyOffset() > own.MinPhyOffset() && its.Max <= own.MinPhyOffset() {
		return errors.New("broker: the master's log ends before this slave's begins, which may be the only copy")
	}
	return node.o.TakeLogSize(size)
}

// masterRange asks the master for the ends of its log.
func (node *Node) masterRange(ctx context.Context) (*ha.Range, error) {
	addr := node.master()
	if addr == "" {
		return nil, errNoMaster
	}
	return node.logRange(ctx, addr)
}

// logRange asks a member for the ends of its log, by GET_BROKER_RUNTIME_INFO, which Java's brokers answer as well.
func (node *Node) logRange(ctx context.Context, addr string) (*ha.Range, error) {
	info, err := node.o.Registrar.GroupClient().RuntimeInfo(ctx, addr)
	if err != nil {
		return nil, err
	}
	r := &ha.Range{}
	for key, to := range map[string]*store.PhyOffset{"commitLogMinOffset": &r.Min, "commitLogMaxOffset": &r.Max} {
		n, err := strconv.ParseInt(info[key], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("broker: %s says %s=%q", addr, key, info[key])
		}
		*to = store.PhyOffset(max(n, 0)) // Java says -1 of a log without files
	}
	return r, nil
}

// master is the address of the master's broker, "" while it is unknown.
func (node *Node) master() string {
	node.mu.Lock()
	defer node.mu.Unlock()
	return node.masterAddr
}

// setMaster records the master's address.
func (node *Node) setMaster(addr string) (changed bool) {
	node.mu.Lock()
	defer node.mu.Unlock()
	changed, node.masterAddr = node.masterAddr != addr, addr
	node.lastMasterAddr = cmp.Or(addr, node.lastMasterAddr)
	return changed
}

// MasterFound points a slave at the master that a name server reported. Both addresses are empty while there is no
// master.
func (node *Node) MasterFound(masterAddr, haAddr string) {
	if s := node.controlled; s != nil { // the controllers say who it is
		if haAddr != "" && masterAddr == node.master() && node.o.Self.IsSlave() {
			s.ha.SetMaster(haAddr)
		}
		return
	}
	if node.client == nil || masterAddr == node.o.Self.RouteAddr() {
		return
	}
	if node.setMaster(masterAddr) {
		node.link.forgetMaster()
		node.o.Log.Info("master changed", "to", masterAddr, "haServerAddr", haAddr)
		node.wakeSync()
	}
	if node.o.Config.Store().HaMasterAddress == "" && haAddr != "" {
		node.client.SetMaster(haAddr)
	}
}

// errNoMaster means that the master's address is not known yet.
var errNoMaster = fmt.Errorf("%w: the master of this slave is unknown", client.ErrClosed)

// HAInfo returns the state of replication.
func (node *Node) HAInfo() *body.HARuntimeInfo {
	info := &body.HARuntimeInfo{HAConnectionInfo: []*body.HAConnectionRuntimeInfo{}, Master: !node.o.Self.IsSlave(),
		HAClientRuntimeInfo: &body.HAClientRuntimeInfo{}}
	if node.o.Self.IsSlave() {
		s := node.clientStatus()
		info.HAClientRuntimeInfo = &body.HAClientRuntimeInfo{Activated: s.Activated, LastReadTimestamp: s.LastRead,
			LastWriteTimestamp: s.LastWrite, MasterAddr: s.Master, MaxOffset: s.Max,
			MasterFlushOffset: node.o.Store.MasterFlushedOffset(), TransferredByteInSecond: s.BytesPerSecond}
		return info
	}
	info.MasterCommitLogMaxOffset = node.o.Store.MaxPhyOffset()
	for _, s := range node.Slaves() {
		if s.InSync {
			info.InSyncSlaveNums++
		}
		info.HAConnectionInfo = append(info.HAConnectionInfo, &body.HAConnectionRuntimeInfo{Addr: s.Remote, Diff: s.Behind,
			InSync: s.InSync, SlaveAckOffset: s.Ack, TransferFromWhere: s.Next, TransferredByteInSecond: s.BytesPerSecond})
	}
	return info
}

// Slaves returns the connected slaves.
func (node *Node) Slaves() []ha.SlaveStatus {
	if s := node.controlled; s != nil {
		return s.ha.Slaves()
	}
	return node.service.Slaves()
}

// clientStatus is the state of a slave's connection to its master.
func (node *Node) clientStatus() ha.ClientStatus {
	switch s := node.controlled; {
	case s != nil:
		return s.ha.Status()
	case node.client != nil:
		return node.client.Status()
	}
	return ha.ClientStatus{}
}

// HA returns the master's side of replication. It is nil in controller mode.
func (node *Node) HA() *ha.HAService { return node.service }

// HAAddr returns where slaves connect, or nil.
func (node *Node) HAAddr() net.Addr { return node.haAddr }

// SetMasterFlushedOffset records the master's flushed offset on a slave. As in Java it is only stored and shown.
func (node *Node) SetMasterFlushedOffset(at store.PhyOffset) {
	if node.o.Self.IsSlave() {
		node.o.Store.SetMasterFlushedOffset(at)
	}
}

// ExchangeHAInfo takes the master's addresses from h, or if h has none, returns those of this master. Otherwise it
// returns nil.
func (node *Node) ExchangeHAInfo(h *codec.ExchangeHAInfoHeader) *codec.ExchangeHAInfoHeader {
	switch {
	case h.MasterHAAddress != "":
		if node.o.Self.IsSlave() && config.CheckAddr(networks.Bracketed(h.MasterHAAddress)) == nil {
			if h.MasterFlushOffset != nil && node.o.Config.Store().SyncMasterFlushOffsetWhenStartup &&
				node.o.Store.MasterFlushedOffset() == 0 {
				node.o.Store.SetMasterFlushedOffset(*h.MasterFlushOffset)
			}
			node.MasterFound(h.MasterAddress, h.MasterHAAddress)
		}
		return nil
	case node.o.Self.IsSlave():
		return nil
	default:
		flushed := node.o.Store.FlushedWhere()
		return &codec.ExchangeHAInfoHeader{MasterHAAddress: node.o.Self.HAAddr.Text,
			MasterFlushOffset: &flushed, MasterAddress: node.o.Self.RouteAddr()}
	}
}
