package controller

import (
	"slices"
	"time"

	"skylark/codec"
	"skylark/controller/node"
	"skylark/controller/replicas"
)

// elections has a new master elected where one is missing (Java ControllerManager.onBrokerInactive and
// DLedgerController.scanInactiveMasterAndTriggerReelect). It belongs to the loop. Deviations: broker names that have lost
// their master are looked at as well, and again when one of their replicas comes back, so that they do not wait for a
// broker's own request; a master that does not know yet is told again; an election that fails is tried again with the next
// look, so electMasterMaxRetryCount has no effect.
type elections struct {
	c          *Controller
	l          *loop
	next       time.Time // of the look at all broker names
	nextResign time.Time
	checkAll   bool
	running    map[string]bool // broker names with an election under way; at most node.MaxPending

	polls map[string]*poll // elections by votes, by broker name

	survey   leaderSurvey
	contacts map[string]*contactHistory // by broker name

	counts map[string]electionCounts // by broker name
}

// tick looks at the broker names of which somebody died, and at all now and then. Every controller forgets the dead, the
// leader elects.
func (e *elections) tick(now time.Time) {
	dead := e.c.beats.expire(now)
	for _, k := range dead {
		e.c.o.Log.Warn("broker is not heard of any more", "broker", k.name, "id", k.id)
	}
	if !e.l.node.Role().Ready {
		e.dropPolls(node.ErrLostLeadership)
		clear(e.contacts)
		return
	}
	e.tickPolls(now)
	e.tickContacts(now)
	e.seekBetterLeader(now)
	if e.unknownToBrokers() {
		if now.Sub(e.c.started) > startGrace && !now.Before(e.nextResign) {
			e.nextResign = now.Add(resignInterval)
			e.c.o.Log.Warn("no broker sends heartbeats to this controller, so it hands the leadership on; add it to " +
				"controllerAddr of all brokers")
			e.l.node.Resign()
		}
		return
	}
	state := e.l.node.State()
	if !e.checkAll && now.Before(e.next) {
		for _, k := range dead {
			e.check(state, k.name)
		}
		return
	}
	e.checkAll = false
	e.next = now.Add(time.Duration(e.c.settings().ScanInactiveMasterInterval) * time.Millisecond)
	for _, name := range state.Names() {
		e.watchContact(name)
		e.check(state, name)
	}
}

// resignInterval keeps controllers that all hear no broker from passing the leadership around without pause.
const resignInterval = time.Minute

// unknownToBrokers reports whether this member was added to a group with masters and has never had a heartbeat. It would
// take all those masters for dead.
func (e *elections) unknownToBrokers() bool {
	state := e.l.node.State()
	return e.c.tally.heartbeats.Load() == 0 &&
		slices.ContainsFunc(e.l.node.Members(), func(m node.Member) bool { return m.Added && m.Name == e.c.members.self.id }) &&
		slices.ContainsFunc(state.Names(), func(name string) bool { return state.Group(name).Master != 0 })
}

// back checks a broker name one of whose replicas has returned or voted.
func (e *elections) back(name string) {
	if e.l.node.Role().Ready {
		e.check(e.l.node.State(), name)
	}
}

// missed looks at a broker name whose master has just been found dead: at once, because the one who asks may be that master,
// which was killed and may lack the end of its log. With its next heartbeat it would be alive, and stay master.
func (e *elections) missed(g *replicas.Group) {
	if g.Master != 0 {
		e.check(e.l.node.State(), g.Name)
	}
}

// check has a master elected for a broker name if it has none and can have one, or has a dead one.
func (e *elections) check(state *replicas.State, name string) {
	g := state.Group(name)
	if g == nil || g.MasterEpoch == 0 || e.running[name] {
		return
	}
	ev := &replicas.Event{Kind: replicas.KindElectMaster, Cluster: g.Cluster, Broker: name, BrokerID: replicas.NoBroker,
		MasterEpoch: g.MasterEpoch, Unclean: e.c.settings().EnableElectUncleanMaster}
	r := e.c.roll(g)
	if e.checkVotes(g, r) {
		return
	}
	ev.Live, ev.Unknown = r.liveFor(g, ev.Unclean), r.unknown
	if !needsElection(g, ev) {
		if unaware(g, ev.Live) {
			e.c.notifyReplicas(g)
		}
		return
	}
	e.running[name] = true
	e.l.submit(ev, func(r node.Result) { e.finished(name, r) })
}

// needsElection tells whether an election could change something.
func needsElection(g *replicas.Group, ev *replicas.Event) bool {
	candidate := false
	for _, live := range ev.Live {
		if live.ID == g.Master {
			return false
		}
		candidate = candidate || ev.Unclean || len(g.SyncStateSet) == 0 || g.InSync(live.ID)
	}
	if slices.Contains(ev.Unknown, g.Master) {
		return false
	}
	return candidate || g.Master != 0
}

// unaware tells whether a master does not know that it is one: the last epoch in its file, which its heartbeats tell, is not
// that of its election. The notification was lost, or the leader that would have sent it died.
func unaware(g *replicas.Group, all []replicas.Live) bool {
	for _, live := range all {
		if live.ID == g.Master {
			return live.Epoch >= 0 && live.Epoch < g.MasterEpoch
		}
	}
	return false
}

func (e *elections) finished(name string, r node.Result) {
	delete(e.running, name)
	switch {
	case r.Err != nil:
		e.c.tally.electionsFailed.Add(1)
		e.count(name, electionCounts{failed: 1})
		e.c.o.Log.Warn("election came to nothing", "broker", name, "error", r.Err)
	case r.Decision.Elected:
		e.c.elected(r.Decision.Group)
	case r.Decision.Code == codec.RespControllerMasterNotAvailable:
		e.c.tally.electionsFailed.Add(1)
		e.count(name, electionCounts{failed: 1})
		e.c.o.Log.Error("no replica that has everything is alive: the broker name is without master", "broker", name,
			"syncStateSet", r.Decision.Group.SyncStateSet)
	}
}

// elected tells the log and, if notifyBrokerRoleChanged is on, the replicas.
func (c *Controller) elected(g *replicas.Group) {
	c.tally.mastersElected.Add(1)
	c.loop.elections.count(g.Name, electionCounts{elected: 1})
	c.o.Log.Info("new master", "broker", g.Name, "master", g.Master, "remote", g.Address(g.Master), "masterEpoch",
		g.MasterEpoch)
	c.notifyReplicas(g)
}

// notifyReplicas sends the current master to the living replicas.
func (c *Controller) notifyReplicas(g *replicas.Group) {
	if !c.settings().NotifyBrokerRoleChanged {
		return
	}
	var addrs []string
	for _, l := range c.roll(g).live() {
		addrs = append(addrs, g.Address(l.ID))
	}
	c.sendNotice(addrs, g)
}
