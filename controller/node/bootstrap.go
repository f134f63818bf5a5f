package node

import (
	"fmt"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"skylark/controller/replicas"
)

// foundingElections is how many election timeouts an empty majority waits for the other members before it founds a group.
const foundingElections = 3

// emptyNode is what a node without a snapshot has learned about its group.
type emptyNode struct {
	groupExists bool
	// agrees holds the members that have no history either, and whether they list the same members.
	agrees map[uint64]bool
}

func listHash(names []string) uint64 { return RaftID(strings.Join(names, ";")) }

// probe asks the other members whether the group exists.
func (n *Node) probe() {
	late := n.ticks > 2*foundingElections*n.cfg.ElectionTicks
	if n.empty.groupExists {
		if late {
			n.complain("this controller is empty and waits for the group's leader to take it in. A new member needs " +
				"`skylark admin controller add`; if there is no leader, see \"Losing a majority\" in docs/manual/controllers.md")
		}
		return
	}
	if late {
		n.complain("this controller is empty and waits for a majority of members with the same list", "peers", n.cfg.Peers)
	}
	for _, name := range n.cfg.Peers {
		if name != n.cfg.Self {
			n.send(RaftID(name), raftpb.Message{Type: msgProbe})
		}
	}
}

func (n *Node) answerProbe(m *raftpb.Message, env envelope) {
	answer := raftpb.Message{Type: msgProbeResp, To: env.from, Index: listHash(n.identity.Peers)}
	switch {
	case n.empty == nil:
		answer.Reject = n.raft.BasicStatus().Term > initialTerm
	case n.empty.groupExists:
		return // hearsay is not passed on, because it would outlive the group
	}
	n.send(m.From, answer)
}

func (n *Node) takeProbeAnswer(m *raftpb.Message, env envelope) {
	if n.empty == nil || env.to != n.id { // for an earlier process
		return
	}
	if m.Reject {
		n.empty.groupExists = true
	} else if len(n.empty.agrees) < maxContacts {
		n.empty.agrees[m.From] = m.Index == listHash(n.cfg.Peers)
	}
}

// Rejected tells that a member does not accept this node's messages. An empty node then founds no group.
func (n *Node) Rejected(id uint64) {
	if n.empty != nil {
		n.empty.agrees[id] = false
	}
}

// overhear handles a Raft message that reaches an empty node and is meant for an earlier holder of its name.
func (n *Node) overhear(m *raftpb.Message, env envelope) {
	if m.Type == raftpb.MsgPreVote && m.Term == initialTerm+1 {
		return // from a founder that has not seen an election yet
	}
	n.empty.groupExists = true
	if m.Type == raftpb.MsgHeartbeat {
		n.send(m.From, raftpb.Message{Type: msgJoin, To: env.from, Index: env.version})
	}
}

// mayFound reports whether an empty node takes this for the first start of its group.
func (n *Node) mayFound() bool {
	if n.empty == nil || n.empty.groupExists {
		return false
	}
	if len(n.cfg.Peers) == 1 {
		return n.ticks >= n.cfg.ListenTicks
	}
	count := 1
	for _, name := range n.cfg.Peers {
		if agrees, answered := n.empty.agrees[RaftID(name)]; agrees {
			count++
		} else if answered {
			return false
		}
	}
	return count == len(n.cfg.Peers) || count > len(n.cfg.Peers)/2 && n.ticks >= foundingElections*n.cfg.ElectionTicks
}

// found writes the snapshot that every founder begins with.
func (n *Node) found() error {
	r := foundingRoster(n.cfg.Peers, anyLineage)
	snap := raftpb.Snapshot{Data: encodeSnapshot(replicas.New(), &r),
		Metadata: raftpb.SnapshotMetadata{Index: initialIndex, Term: initialTerm, ConfState: r.confState()}}
	hs := raftpb.HardState{Term: initialTerm, Commit: initialIndex}
	if err := n.install(snap, hs); err != nil {
		return err
	}
	n.cfg.Log.Info("founding a new group of controllers", "group", n.cfg.Group, "members", n.cfg.Peers)
	n.id = RaftID(n.cfg.Self)
	return n.startRaft(hs, nil)
}

// keepIdentity makes the identity of a joining node durable, before anything is written under it.
func (n *Node) keepIdentity() error {
	if n.empty == nil || n.identity.RaftID == n.id {
		return nil
	}
	n.identity.RaftID = n.id
	n.log.SetIdentity(n.identity)
	if err := n.log.SaveIdentity(); err != nil {
		return fmt.Errorf("controller: %w", err)
	}
	return nil
}
