package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

const (
	maxElections = 20
	// controllerTimeout keeps controllers behind a firewall from holding up the page.
	controllerTimeout = 800 * time.Millisecond
	// catchUpTime is how long the replica of a planned handover may take to catch up.
	catchUpTime = 3 * time.Second
)

// ReplicaArgs name a replica group.
type ReplicaArgs struct {
	Name string `json:"name" arg:"BROKER"`
}

// Election began a master's epoch. Time and Master are known while a Skylark replica runs that has witnessed it.
type Election struct {
	Epoch       int32            `json:"epoch"`
	Time        time.Time        `json:"time,omitzero"`
	Master      string           `json:"master,omitempty"`
	StartOffset *codec.PhyOffset `json:"startOffset,omitempty"`
}

// ReplicaGroup is the brokers of one name.
type ReplicaGroup struct {
	Name string `json:"name"`
	// CanHandOver says that the master is a Skylark broker whose role the controllers decide.
	CanHandOver bool           `json:"canHandOver"`
	Replicas    []BrokerStatus `json:"replicas"`
	Elections   []Election     `json:"elections"` // the newest first
}

// GetReplicas describes a replica group.
func (s *Session) GetReplicas(ctx context.Context, a *ReplicaArgs) (*ReplicaGroup, error) {
	brokers, err := s.brokersNamed(ctx, a.Name)
	if err != nil {
		return nil, err
	}
	g, byEpoch := &ReplicaGroup{Name: a.Name, Elections: []Election{}}, map[int32]Election{}
	if g.Replicas, err = s.brokerStatuses(ctx, brokers); err != nil {
		return nil, err
	}
	for _, b := range slices.Backward(brokers) { // the master has the last word
		if witness := s.addElections(ctx, b, byEpoch); b.ID == codec.MasterID {
			g.CanHandOver = witness
		}
	}
	if len(byEpoch) > 0 && s.seesAllOf(a.Name) {
		s.addUnregistered(g, s.askControllers(ctx, g))
	}
	g.Elections = slices.AppendSeq(g.Elections, maps.Values(byEpoch))
	slices.SortFunc(g.Elections, func(a, b Election) int { return cmp.Compare(b.Epoch, a.Epoch) })
	g.Elections = g.Elections[:min(len(g.Elections), maxElections)]
	return g, nil
}

// seesAllOf reports whether the session selects every registered replica of a broker name.
func (s *Session) seesAllOf(name string) bool {
	return s.Direct == "" && (s.Broker == "" || s.Broker == name)
}

func totalReplicas(settings map[string]string) int {
	n, _ := strconv.Atoi(settings["totalReplicas"]) // 4.x has none
	return n
}

// countReplicas warns of replicas that the name servers have forgotten. It needs no controller, which few users may ask.
func (s *Session) countReplicas(ctx context.Context, name string, settings map[string]string) {
	replicas, _ := s.brokersNamed(ctx, name) // the name is a broker's
	if n, total := len(replicas), totalReplicas(settings); n < total && s.seesAllOf(name) {
		s.warnf("%s has only %d of its %d replicas (totalReplicas) registered", name, n, total)
	}
}

// askControllers returns the first answer of the controllers that a replica names, or nil.
func (s *Session) askControllers(ctx context.Context, g *ReplicaGroup) *body.ReplicasInfo {
	up := max(slices.IndexFunc(g.Replicas, func(b BrokerStatus) bool { return b.Error == "" }), 0)
	settings := g.Replicas[up].settings
	addrs, _ := client.SplitAddrs(settings["controllerAddr"]) // the warning below covers it
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	var first atomic.Pointer[body.ReplicasInfo]
	parallel(len(addrs), func(i int) { // one of them has often died with the replica
		if info, _ := (&Controllers{s.Client, addrs[i : i+1]}).replicas(ctx, g.Name, s.signed); info != nil {
			first.Store(info)
			cancel()
		}
	})
	if first.Load() == nil && totalReplicas(settings) < max(len(g.Replicas), 2) { // else countReplicas can tell
		s.warnf("no controller has listed the replicas of %s, so one that is down may be missing", g.Name)
	}
	return first.Load()
}

// addUnregistered adds the replicas that the name servers have forgotten. These may give other addresses than the
// controllers, and know the master by the id 0.
func (s *Session) addUnregistered(g *ReplicaGroup, info *body.ReplicasInfo) {
	if info == nil {
		return
	}
	for _, r := range slices.Concat(info.InSyncReplicas, info.NotInSyncReplicas) {
		if r == nil || slices.ContainsFunc(g.Replicas, func(b BrokerStatus) bool {
			return b.ID == r.BrokerID || b.Addr == r.BrokerAddress || b.ID == codec.MasterID && r.BrokerAddress == info.MasterAddress
		}) {
			continue
		}
		b := Broker{g.Replicas[0].Cluster, g.Name, r.BrokerID, r.BrokerAddress}
		g.Replicas = append(g.Replicas, BrokerStatus{Broker: b, Role: "unregistered",
			Error: s.textf("broker %s is no longer registered", b.Addr)})
		if master := &g.Replicas[0]; master.Replication == "single" {
			master.Replication = "disconnected"
		}
	}
}

// addElections reports whether the broker has told more than the epochs of its log.
func (s *Session) addElections(ctx context.Context, b Broker, byEpoch map[int32]Election) bool {
	log, _ := Decode[body.EpochEntryCache](s.Call(ctx, b, Request(codec.ReqGetBrokerEpochCache, nil))) // needs controllers
	for _, entry := range log.EpochList {
		e := byEpoch[entry.Epoch]
		e.Epoch, e.StartOffset = entry.Epoch, &entry.StartOffset
		byEpoch[e.Epoch] = e
	}
	a, _ := s.activity(ctx, b, &insight.ActivityHeader{}) // the broker's status has the error
	if a == nil {
		return false
	}
	for _, seen := range a.Elections {
		e := byEpoch[seen.Epoch]
		if seen.Time > 0 && (e.Time.IsZero() || seen.Time < e.Time.UnixMilli()) {
			e.Time = fromMillis(seen.Time)
		}
		e.Epoch, e.Master = seen.Epoch, seen.Master
		byEpoch[e.Epoch] = e
	}
	return len(a.Elections) > 0
}

// SlaveArgs name a slave.
type SlaveArgs struct {
	ReplicaArgs
	Replica string `json:"replica" arg:"ADDRESS"`
}

// PromoteReplica plans a handover to a slave.
func (s *Session) PromoteReplica(ctx context.Context, a *SlaveArgs) (*Plan, error) {
	g, err := s.GetReplicas(ctx, &a.ReplicaArgs)
	if err != nil {
		return nil, err
	}
	p, master := &Plan{Steps: []Step{}}, g.Replicas[0].Broker
	i := slices.IndexFunc(g.Replicas, func(b BrokerStatus) bool { return b.Addr == a.Replica })
	switch {
	case i < 0:
		return nil, notFoundf("%s has no replica at %s", a.Name, a.Replica)
	case !g.CanHandOver:
		return nil, Invalidf("a handover needs a running Skylark master with enableControllerMode, and %s has none", a.Name)
	case g.Replicas[i].Role == "unregistered":
		return nil, Invalidf("%s", g.Replicas[i].Error)
	case i > 0:
		h := &codec.HandoverRequestHeader{To: g.Replicas[i].ID, WaitMillis: catchUpTime.Milliseconds()}
		p.add(master.String(), s.textf("hand the master's role to %s", a.Replica), func(ctx context.Context) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, catchUpTime+switchTime)
			defer cancel()
			_, err := s.Call(ctx, master, Request(codec.ReqHandover, h))
			return s.textf("keep %s running for 30 s, until clients have found the new master", master.Addr), err
		})
	}
	return p, nil
}
