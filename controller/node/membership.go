package node

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// maxPromotionLag is how many committed entries a learner may lack when it becomes a voter.
const maxPromotionLag = 16

// Member describes one controller of the group.
type Member struct {
	Name, Addr string
	Learner    bool
	// Added reports that a command added the member, so that it is not in the first list of peers.
	Added bool
	// Active reports that this node has heard from the member lately. Only the leader hears from all.
	Active bool
}

// Members returns the members as of the last Work; none while this node is empty.
func (n *Node) Members() []Member {
	members := make([]Member, len(n.roster.Seats))
	for i, s := range n.roster.Seats {
		members[i] = Member{Name: s.Name, Addr: n.addr(s), Learner: s.Learner, Added: s.Pinned, Active: n.active(s.ID)}
	}
	return members
}

func (n *Node) addr(s seat) string {
	if addr := n.cfg.Addrs[s.Name]; addr != "" && !s.Pinned {
		return addr
	}
	return s.Addr
}

// Change removes a member, adds one, or does both at once.
type Change struct {
	Remove    string // name
	Add, Addr string // name and address of a learner, which becomes a voter when it has caught up
}

// ChangeMembers proposes a change. Its Result comes from a later Work. A leader that is asked to remove itself hands
// the leadership on and returns ErrNotLeader. ErrBusy means that the change may be possible later.
func (n *Node) ChangeMembers(c Change) (Ticket, error) {
	if err := n.admit(); err != nil {
		return 0, err
	}
	next := n.nextRoster()
	if c.Remove != "" && next.byName(RaftID(c.Remove)) == nil {
		return 0, fmt.Errorf("controller: %q is not among the members %v", c.Remove, next.names())
	}
	next.Seats = slices.DeleteFunc(next.Seats, func(s seat) bool { return s.Name == c.Remove })
	if c.Add != "" {
		if s := next.find(func(s seat) bool { return RaftID(s.Name) == RaftID(c.Add) || s.Addr == c.Addr }); s != nil {
			return 0, fmt.Errorf("controller: %s at %s is a member already", s.Name, s.Addr)
		}
		// Nobody has this identity. The leader's heartbeats to it make the new node ask for the seat.
		next.Seats = append(next.Seats, seat{Name: c.Add, ID: randomID(), Learner: true, Addr: c.Addr, Pinned: true})
	}
	if err := n.checkRoster(&next); err != nil {
		return 0, err
	}
	if c.Remove == n.cfg.Self {
		n.Resign()
		return 0, ErrNotLeader
	}
	n.ticket++
	if err := n.proposeRoster(&next, n.ticket); err != nil {
		return 0, err
	}
	n.pending[n.ticket] = n.role.Term
	return n.ticket, nil
}

// nextRoster returns a copy of the roster to change, with all addresses filled in.
func (n *Node) nextRoster() roster {
	next := roster{Lineage: n.roster.Lineage, Version: n.roster.Version + 1, Seats: slices.Clone(n.roster.Seats)}
	for i, s := range next.Seats {
		next.Seats[i].Addr = n.addr(s)
	}
	return next
}

// checkRoster refuses a membership with which the group could not go on.
func (n *Node) checkRoster(next *roster) error {
	var silent []string
	for _, s := range next.Seats {
		if n.contacts[s.ID].legacy {
			return fmt.Errorf("controller: %s runs a version without membership changes; upgrade it first", s.Name)
		}
		if !s.Learner && !n.active(s.ID) {
			silent = append(silent, s.Name)
		}
	}
	switch voters := len(next.confState().Voters); {
	case len(next.Seats) > MaxPeers:
		return fmt.Errorf("controller: a group has at most %d members", MaxPeers)
	case voters == 0:
		return errors.New("controller: the last voter cannot be removed; add another member first")
	case voters-len(silent) <= voters/2:
		return notNow(fmt.Sprintf("the change would leave no majority: no answer from %v", silent))
	}
	return nil
}

// notNow is an ErrBusy with a reason of its own.
type notNow string

func (e notNow) Error() string { return "controller: " + string(e) }
func (notNow) Unwrap() error   { return ErrBusy }

// proposeRoster writes a configuration change. The voters of next differ from the present ones by at most one.
func (n *Node) proposeRoster(next *roster, t Ticket) error {
	if n.changingIn == n.role.Term {
		return notNow("another change of the members is under way")
	}
	change := raftpb.ConfChange{Type: raftpb.ConfChangeUpdateNode, ID: uint64(t), Context: next.encode()}
	if err := n.raft.ProposeConfChange(change); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	n.changingIn = n.role.Term
	return nil
}

// reseat gives a seat to the empty node that now answers at its address. The old identity leaves the group and the new
// one starts as a learner. The version keeps a delayed request from unseating a later holder.
func (n *Node) reseat(m *raftpb.Message, env envelope) {
	next := n.nextRoster()
	s := next.byName(m.From)
	if n.admit() != nil || m.Index != n.roster.Version || s == nil || s.ID == n.id || next.byID(env.from) != nil {
		return
	}
	delete(n.contacts, s.ID)
	s.ID, s.Learner = env.from, true
	if err := n.checkRoster(&next); err != nil {
		n.complain("an empty controller cannot be taken in yet", "member", s.Name, "error", err)
		return
	}
	_ = n.proposeRoster(&next, 0) // the node asks again
}

// maintain takes the steps that need no request: a sole voter campaigns, and a leader draws the lineage and promotes
// learners. A proposal that is refused is made again by a later call.
func (n *Node) maintain() {
	if !n.role.Leader {
		sole := slices.Equal(n.roster.confState().Voters, []uint64{n.id})
		if sole && n.raft.BasicStatus().RaftState == raft.StateFollower {
			_ = n.raft.Campaign()
		}
		return
	}
	if n.appliedTerm != n.role.Term {
		return
	}
	if n.roster.Lineage == anyLineage {
		next := n.roster
		next.Lineage = randomID()
		_ = n.proposeRoster(&next, 0)
		return
	}
	var caughtUp uint64
	n.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.IsLearner && pr.Match >= n.snapshot && pr.Match+maxPromotionLag >= n.applied && n.active(id) {
			caughtUp = id
		}
	})
	if caughtUp != 0 {
		next := n.nextRoster()
		next.byID(caughtUp).Learner = false
		_ = n.proposeRoster(&next, 0)
	}
}

// applyRoster puts a committed configuration change into force and returns its ticket.
func (n *Node) applyRoster(data []byte) (Ticket, error) {
	var change raftpb.ConfChange
	if err := change.Unmarshal(data); err != nil {
		return 0, err
	}
	next, err := decodeRoster(change.Context)
	if err != nil {
		return 0, err
	}
	for _, s := range next.Seats {
		if was := n.roster.byID(s.ID); was == nil || was.Learner != s.Learner {
			kind := raftpb.ConfChangeAddNode
			if s.Learner {
				kind = raftpb.ConfChangeAddLearnerNode
			}
			n.raft.ApplyConfChange(raftpb.ConfChange{Type: kind, NodeID: s.ID})
			n.cfg.Log.Info("controller joins the group", "member", s.Name, "identity", s.ID, "learner", s.Learner)
		}
	}
	for _, s := range n.roster.Seats {
		if next.byID(s.ID) == nil {
			n.raft.ApplyConfChange(raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: s.ID})
			n.cfg.Log.Info("controller leaves the group", "member", s.Name, "identity", s.ID)
		}
	}
	if len(next.confState().Voters) == 1 {
		for t, r := range n.waitingReads {
			r.term = 0 // fails the read, which Raft would confirm only on an answer from another member
			n.waitingReads[t] = r
		}
	}
	// A learner accepts only a snapshot that lists it, and a restart must not fall back to the old members.
	n.roster, n.changingIn, n.snapshotDue = next, 0, true
	return Ticket(change.ID), nil
}
