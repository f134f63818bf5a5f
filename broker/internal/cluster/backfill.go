package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/broker/internal/backfill"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/registry"
	"skylark/broker/slave"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/store"
)

// leaderTimeout bounds a question to the leading controller.
const leaderTimeout = 2 * time.Second

func (node *Node) initBackfill() {
	o := &node.o
	node.backfill = backfill.New(backfill.Options{Config: o.Config, Clock: o.Clock, Log: o.BaseLog.With("part", "backfill"),
		Store: o.Store, State: o.State, Topics: o.Tables.Topics, Group: replicaGroup{node},
		Client: client.Options{Dialer: o.Net.Dialer, LinkTimeout: client.ServerLinkTimeout, Log: o.Log,
			Credentials: o.Net.Credentials}})
}

// Lacks returns why this replica is not complete, or nil.
func (node *Node) Lacks() error { return node.backfill.Lacks() }

// ListArchive answers SKYLARK_LIST_ARCHIVE.
func (node *Node) ListArchive(h *backfill.ListHeader) (*backfill.Status, []byte, error) {
	if h.LogStart > 0 && node.mayBeForeign() {
		return nil, nil, refusal.New(codec.RespSystemError, errNotCompared.Error())
	}
	return node.backfill.ServeList(h)
}

// ReadArchive answers SKYLARK_READ_ARCHIVE.
func (node *Node) ReadArchive(h *backfill.ReadHeader) ([]byte, error) {
	return node.backfill.ServeRead(h)
}

// mayBeForeign reports whether this is a slave with a fixed role whose log may have nothing in common with its master's.
func (node *Node) mayBeForeign() bool { return node.client != nil && !node.client.Agreed() }

// serving reports whether this broker serves clients as the master.
func (node *Node) serving() bool {
	t := node.term.Load()
	return !node.o.Self.IsSlave() && (node.controlled == nil || t != nil && t.serving.Load())
}

func (node *Node) askLeader(ctx context.Context, req *codec.Command) (*codec.Command, error) {
	leader := node.Replicas().Leader
	if leader == "" {
		return nil, errors.New("no leading controller is known")
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return node.o.Registrar.Client().Do(ctx, leader, req)
}

// replicasInfo returns the group as the controllers know it.
func (node *Node) replicasInfo(ctx context.Context) (*body.ReplicasInfo, error) {
	name, req := node.o.Config.Broker().BrokerName, codec.NewRequest(codec.ReqControllerGetSyncStateData)
	req.Body, _ = body.Encode([]string{name}) // plain text
	answer, err := node.askLeader(ctx, req)
	if err != nil {
		return nil, err
	}
	var all body.BrokerReplicasInfo
	if err := body.Decode(answer.Body, &all); err != nil || all.ReplicasInfoTable[name] == nil {
		return nil, cmp.Or(err, errors.New("the controllers do not know this broker yet"))
	}
	return all.ReplicasInfoTable[name], nil
}

// replicaGroup is a backfill.Group.
type replicaGroup struct{ node *Node }

func (g replicaGroup) Name() string { return g.node.GroupName() }

func (g replicaGroup) Replicated() bool { return g.node.ExpectsReplica() }

func (g replicaGroup) Serving() bool { return g.node.serving() }

func (g replicaGroup) Master() string {
	if g.node.mayBeForeign() {
		return ""
	}
	return g.node.master()
}

func (g replicaGroup) Members(ctx context.Context) (addrs []string, err error) {
	switch node := g.node; {
	case node.mayBeForeign():
		return nil, errNotCompared
	case node.controlled != nil:
		info, err := node.replicasInfo(ctx)
		if err != nil {
			return nil, err
		}
		for _, r := range slices.Concat(info.InSyncReplicas, info.NotInSyncReplicas) {
			if r.BrokerID != node.Replicas().ID {
				addrs = append(addrs, r.BrokerAddress)
			}
		}
	case node.ExpectsReplica():
		alive, _ := node.o.Registrar.Members() // without a name server, a slave still knows its master
		addrs = slices.Collect(maps.Values(alive))
	}
	return slices.DeleteFunc(addrs, func(addr string) bool { return addr == g.node.o.Self.RouteAddr() }), nil
}

func (g replicaGroup) MasterLog(ctx context.Context) (start, end store.PhyOffset, err error) {
	r, err := g.node.masterRange(ctx)
	if err != nil {
		return 0, 0, err
	}
	return r.Min, r.Max, nil
}

// ImportTables insists only on topics and groups. A master may have no timer, request modes or users to give.
func (g replicaGroup) ImportTables(ctx context.Context) (copied bool) {
	if g.node.Linked() && g.node.link.is(polledMaster) {
		g.node.syncTables(ctx, false, func(ctx context.Context, s *slave.SlaveSynchronize) bool {
			copied = s.SyncAll(ctx) || s.SyncTopics(ctx) && s.SyncGroups(ctx)
			return copied
		})
	}
	return copied
}

func (g replicaGroup) Unsupported(ctx context.Context, addr string, err error) bool {
	ctx, cancel := context.WithTimeout(ctx, registry.QueryTimeout)
	defer cancel()
	return g.node.isOlderMember(ctx, addr, err)
}

func (g replicaGroup) EpochStart() store.PhyOffset {
	if g.node.controlled == nil {
		return 0
	}
	return g.node.epochBefore(g.node.o.Store.DispatchedWhere())
}

func (g replicaGroup) AcceptsLoss(ctx context.Context) bool {
	if g.node.controlled == nil || g.node.o.Self.IsSlave() {
		return false
	}
	answer, err := g.node.askLeader(ctx, codec.NewRequest(codec.ReqGetControllerConfig))
	return err == nil && slices.Contains(strings.Fields(string(answer.Body)), "enableElectUncleanMaster=true")
}

func (g replicaGroup) FixedRoles() bool { return g.node.controlled == nil }

func (g replicaGroup) Quorum() bool { return g.node.votingReplicas() > 0 }

func (g replicaGroup) Changed() {
	if m := g.node.manager.Load(); m != nil {
		m.BeatNow()
	}
}
