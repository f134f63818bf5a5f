package node

import (
	"fmt"
	"maps"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Message types beside Raft's.
const (
	// msgProbe asks whether the group exists.
	msgProbe raftpb.MessageType = 100 + iota
	// msgProbeResp answers: Reject if it does, else the hash of the sender's list of members in Index.
	msgProbeResp
	// msgJoin asks the leader for the sender's seat. Index is the roster version that the leader was seen with.
	msgJoin
)

const (
	maxContacts    = 64
	complaintTicks = 300 // between two log lines about the same lasting trouble
)

// envelope holds what a message says beyond Raft's fields. Outside a node, From and To are the RaftIDs of names. The
// envelope travels in Responses, which Raft uses only for local messages, so older controllers ignore it.
type envelope struct {
	from, to         uint64 // identities
	lineage, version uint64 // of the sender's roster
	legacy           bool   // the message had no envelope
}

func envelopeOf(m *raftpb.Message) envelope {
	if len(m.Responses) == 0 {
		return envelope{from: m.From, to: m.To, legacy: true}
	}
	e := &m.Responses[0]
	return envelope{from: e.From, to: e.To, lineage: e.Term, version: e.Index}
}

// contact is the last that was heard from an identity.
type contact struct {
	name   uint64
	tick   int
	legacy bool
}

// send queues m, whose To is an identity, for the member whose name has the given RaftID.
func (n *Node) send(name uint64, m raftpb.Message) {
	m.Responses = []raftpb.Message{{From: n.id, To: m.To, Term: n.lineage(), Index: n.roster.Version}}
	m.From, m.To = RaftID(n.cfg.Self), name
	n.outbox = append(n.outbox, m)
}

// nameOf returns the RaftID of an identity's name, or 0.
func (n *Node) nameOf(id uint64) uint64 {
	if s := n.roster.byID(id); s != nil {
		return RaftID(s.Name)
	}
	return n.contacts[id].name
}

// lineage is the roster's, but a node that has never seen an entry fits any group.
func (n *Node) lineage() uint64 {
	if n.roster.Lineage == legacyLineage && n.lastIndex() <= initialIndex {
		return anyLineage
	}
	return n.roster.Lineage
}

func (n *Node) lastIndex() uint64 {
	last, _ := n.storage.LastIndex() // never fails
	return last
}

// Step takes a message of another member. Messages that make no sense here are ignored.
func (n *Node) Step(m raftpb.Message) {
	if raft.IsLocalMsg(m.Type) || m.To != RaftID(n.cfg.Self) {
		return
	}
	env, own := envelopeOf(&m), n.lineage()
	switch {
	case m.Type == msgProbe:
		n.answerProbe(&m, env)
	case m.Type == msgProbeResp:
		n.takeProbeAnswer(&m, env)
	case m.Type == msgJoin:
		n.reseat(&m, env)
	case n.empty != nil && env.to != n.id:
		n.overhear(&m, env)
	case env.lineage != own && env.lineage != anyLineage && own != anyLineage:
		n.meetOtherLineage(&m)
	case env.legacy && n.roster.Version > 0:
		n.complain("a controller that does not know membership changes is ignored; upgrade it")
	case env.to == n.id:
		n.stepRaft(m, env)
	case env.version > n.roster.Version:
		n.complain("this directory belongs to a member that was removed or replaced; stop the controller, move the " +
			"directory aside and start it again")
	}
}

func (n *Node) meetOtherLineage(m *raftpb.Message) {
	if len(n.roster.Seats) == 1 && n.roster.Version == 0 && m.Type == raftpb.MsgHeartbeat {
		n.failed = fmt.Errorf("controller: %s holds a group of one, but another group counts %s as its member. Move the "+
			"directory aside and list all members in the configuration", n.cfg.Dir, n.cfg.Self)
		return
	}
	n.complain("a controller of a separately founded group is ignored; " +
		"see \"Losing a majority\" in docs/manual/controllers.md")
}

func (n *Node) stepRaft(m raftpb.Message, env envelope) {
	// A leader sends no commit index beyond what this identity has confirmed to it.
	if s := n.raft.BasicStatus(); m.Type == raftpb.MsgHeartbeat && m.Term >= s.Term && m.Commit > n.lastIndex() {
		n.failed = fmt.Errorf("controller: %s ends at entry %d, but this member has confirmed entry %d: it is an old copy. %s",
			n.cfg.Dir, n.lastIndex(), m.Commit, damageAdvice)
		return
	}
	if m.Type == raftpb.MsgSnap && m.Snapshot != nil {
		r, err := snapshotRoster(m.Snapshot.Data, n.identity.Peers)
		if err != nil {
			n.complain("the leader's snapshot cannot be read", "error", err)
			return
		}
		snap := *m.Snapshot // one without a roster may list the voters of an earlier configuration file
		snap.Metadata.ConfState, m.Snapshot = r.confState(), &snap
	}
	if len(n.contacts) >= maxContacts {
		maps.DeleteFunc(n.contacts, func(id uint64, _ contact) bool { return n.roster.byID(id) == nil })
	}
	n.contacts[env.from] = contact{name: m.From, tick: n.ticks, legacy: env.legacy}
	m.From, m.To, m.Responses = env.from, env.to, nil
	_ = n.raft.Step(m) // what Raft does not take, as an answer of a stranger, is a message lost
}

// active reports whether an identity was heard from within an election timeout.
func (n *Node) active(id uint64) bool { return n.heardWithin(id, n.cfg.ElectionTicks) }

func (n *Node) heardWithin(id uint64, ticks int) bool {
	c, heard := n.contacts[id]
	return id == n.id || heard && n.ticks-c.tick <= ticks
}

// withholds reports whether a leader drops a message because it hears no majority. It may still reach the others, and Raft
// lets it lead for up to two election timeouts. Its entries would then depose the masters that only it cannot hear, and its
// heartbeats would put off the next election.
func (n *Node) withholds(t raftpb.MessageType) bool {
	return t == raftpb.MsgApp && !n.hearsMajority(max(n.cfg.ElectionTicks/2, 2*n.cfg.HeartbeatTicks)) ||
		t == raftpb.MsgHeartbeat && !n.hearsMajority(n.cfg.ElectionTicks)
}

func (n *Node) hearsMajority(ticks int) bool {
	voters, heard := 0, 0
	for _, s := range n.roster.Seats {
		if s.Learner {
			continue
		}
		if voters++; n.heardWithin(s.ID, ticks) {
			heard++
		}
	}
	return heard > voters/2
}

// complain logs a constant message, at most once in complaintTicks.
func (n *Node) complain(msg string, args ...any) {
	if n.ticks >= n.quietUntil[msg] {
		n.quietUntil[msg] = n.ticks + complaintTicks
		n.cfg.Log.Warn(msg, append(args, "self", n.cfg.Self, "dir", n.cfg.Dir)...)
	}
}

// Unreachable tells that messages to a member were lost.
func (n *Node) Unreachable(id uint64) {
	if s := n.roster.byName(id); s != nil {
		n.raft.ReportUnreachable(s.ID)
	}
}

// SnapshotSent tells what became of a MsgSnap.
func (n *Node) SnapshotSent(id uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	if s := n.roster.byName(id); s != nil {
		n.raft.ReportSnapshot(s.ID, status)
	}
}
