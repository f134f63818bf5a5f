package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skylark/controller/node"
	"skylark/controller/replicas"
	"skylark/internal/shared/ballot"
)

// A master may send heartbeats although nobody can connect to it. The replicas report that (ballot.Contact), and the leader
// then runs the election that it would run if the master were dead. Safety therefore depends on nothing in this file.

const (
	// lostContactWait is how long the reports must agree before the master is replaced.
	lostContactWait = time.Second
	// reconnectTime is how long a replica that was away may take to reach its master again.
	reconnectTime = 4 * time.Second
	// If promptReplacements in a row have not helped, the next waits for replacePause, which doubles up to maxDoublings times.
	promptReplacements, replacePause, maxDoublings = 2, 10 * time.Second, 5
	// stableTime is how long a master must be reached to end such a series.
	stableTime = 5 * time.Second
	// suspectTime is how long a replaced master loses against replicas with equal logs.
	suspectTime = time.Hour
)

// contactHistory is what the leader remembers of a group in which a replica has reported a lost contact.
type contactHistory struct {
	lostSince, reachedSince time.Time           // zero unless that is the state of the master
	series                  int                 // replacements since a master was stable
	notBefore               time.Time           // of the next replacement
	suspects                map[int64]time.Time // when each master was replaced
}

// watchContact makes tickContacts look at a group in which a contact is lost. A new leader counts the time for which it has
// heard the same reports as a follower.
func (e *elections) watchContact(name string) {
	g := e.l.node.State().Group(name)
	if g == nil || e.contacts[name] != nil || !e.l.node.Role().Ready {
		return
	}
	if lost := filter(e.c.roll(g).beats, hasLostContact); len(lost) > 0 {
		last := slices.MaxFunc(lost, func(a, b beat) int { return a.reported.Compare(b.reported) })
		e.contacts[name] = &contactHistory{lostSince: last.reported, suspects: map[int64]time.Time{}}
	}
}

// tickContacts replaces the masters that their slaves cannot reach.
func (e *elections) tickContacts(now time.Time) {
	for _, name := range slices.Sorted(maps.Keys(e.contacts)) {
		g, h := e.l.node.State().Group(name), e.contacts[name]
		if g == nil {
			delete(e.contacts, name)
			continue
		}
		r := e.c.roll(g)
		if h.due(now, g, r) && !e.running[name] {
			h.replaced(now, g.Master)
			e.replaceUnreachable(g, r)
		}
		maps.DeleteFunc(h.suspects, func(_ int64, at time.Time) bool { return now.Sub(at) > suspectTime })
		if len(h.suspects) == 0 && !r.anyLost() {
			delete(e.contacts, name)
		}
	}
}

// due records the current reports, and returns whether it is time to replace the master.
func (h *contactHistory) due(now time.Time, g *replicas.Group, r roll) bool {
	if g.Master == 0 || len(g.SyncStateSet) < 2 || r.anyLost() {
		h.reachedSince = time.Time{}
	} else if h.reachedSince = cmp.Or(h.reachedSince, now); now.Sub(h.reachedSince) >= stableTime {
		h.series, h.notBefore = 0, time.Time{}
		delete(h.suspects, g.Master)
	}
	if !r.needsOtherMaster(now, g) {
		h.lostSince = time.Time{}
		return false
	}
	h.lostSince = cmp.Or(h.lostSince, now)
	// Slaves that have just died look alive for a while, so only later heartbeats count.
	r.beats = filter(r.beats, func(b beat) bool { return b.last.After(h.lostSince) })
	return now.Sub(h.lostSince) >= lostContactWait && !now.Before(h.notBefore) && r.needsOtherMaster(now, g)
}

func (h *contactHistory) replaced(now time.Time, master int64) {
	h.suspects[master], h.lostSince = now, time.Time{}
	if h.series++; h.series >= promptReplacements {
		h.notBefore = now.Add(replacePause << min(h.series-promptReplacements, maxDoublings))
	}
}

func hasLostContact(b beat) bool { return b.contact.Lost }

func (r roll) anyLost() bool { return slices.ContainsFunc(r.beats, hasLostContact) }

func (r roll) without(id int64) roll {
	r.beats = filter(r.beats, func(b beat) bool { return b.live.ID != id })
	return r
}

// needsOtherMaster reports whether the master is out of reach, and an election without it can be expected to succeed.
func (r roll) needsOtherMaster(now time.Time, g *replicas.Group) bool {
	// A master that makes no reports sends its slaves too few heartbeats for theirs to mean anything.
	i := slices.IndexFunc(r.beats, func(b beat) bool { return b.live.ID == g.Master && b.contact.Epoch == g.MasterEpoch })
	if i < 0 {
		return false
	}
	master := r.beats[i]
	slaves := filter(r.without(g.Master).beats, func(b beat) bool {
		return b.contact.Epoch == g.MasterEpoch && now.Sub(b.since) >= reconnectTime
	})
	lost := filter(slaves, hasLostContact)
	if !r.byVotes(g, false) {
		return len(lost) > len(r.beats)/2 &&
			slices.ContainsFunc(lost, func(b beat) bool { return isComplete(b) && g.InSync(b.live.ID) })
	}
	if half := master.totalReplicas / 2; len(lost) <= half && (!master.contact.Lost || len(slaves) < half) {
		return false
	}
	for i, b := range slaves {
		slaves[i].vote = ballot.Vote{Epoch: g.MasterEpoch, LogEpoch: b.live.Epoch, End: b.live.MaxOffset, Intact: true}
	}
	others := roll{beats: slaves}
	return len(others.mayLead(others.electable(g, false), false)) > 0
}

func (e *elections) replaceUnreachable(g *replicas.Group, r roll) {
	name := g.Name
	e.c.o.Log.Warn("the master sends heartbeats, but its slaves cannot reach it; it is replaced", "broker", name,
		"master", g.Master, "remote", g.Address(g.Master))
	if r.byVotes(g, false) {
		e.open(name).unreachable = g.Master
		e.depose(g)
		return
	}
	e.running[name] = true
	e.l.submit(&replicas.Event{Kind: replicas.KindElectMaster, Cluster: g.Cluster, Broker: name, BrokerID: replicas.NoBroker,
		MasterEpoch: g.MasterEpoch, Live: r.without(g.Master).liveFor(g, false)},
		func(res node.Result) { e.finished(name, res) })
}

// electorate leaves out an unreachable master, whose log is the longest, if the other votes are enough. wait is true while
// they may still become so.
func (p *poll) electorate(now time.Time, g *replicas.Group, r roll) (_ roll, wait bool) {
	if p.unreachable == 0 {
		return r, false
	}
	others := r.without(p.unreachable)
	if len(others.mayLead(others.electable(g, false), false)) > 0 {
		return others, false
	}
	return r, len(others.voted(g)) < len(others.beats) && now.Sub(p.began) < requestWait
}

// suspectedAt returns when a replica was last replaced as an unreachable master, or the zero time.
func (e *elections) suspectedAt(g *replicas.Group, b beat) (at time.Time) {
	if h := e.contacts[g.Name]; h != nil {
		at = h.suspects[b.live.ID]
	}
	return at
}
