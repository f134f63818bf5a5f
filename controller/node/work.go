package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skylark/controller/replicas"
)

// Work does all there is to do. After an error, which is the disk's or a damaged entry, the node is of no use any more:
// its messages may promise what is not durable, so none are returned.
func (n *Node) Work() (Output, error) {
	var out Output
	if n.failed == nil {
		n.failed = n.work(&out)
	}
	if n.failed != nil {
		return Output{Role: Role{Term: n.role.Term}}, n.failed
	}
	out.Role, out.Messages, n.outbox = n.role, n.outbox, nil
	return out, nil
}

func (n *Node) work(out *Output) error {
	if n.mayFound() {
		if err := n.found(); err != nil {
			return err
		}
	}
	for {
		for n.raft.HasReady() {
			if err := n.handleReady(out); err != nil {
				return err
			}
		}
		if err := n.compact(); err != nil {
			return err
		}
		n.updateRole()
		n.maintain()
		if !n.raft.HasReady() {
			n.settle(out)
			return nil
		}
	}
}

func (n *Node) handleReady(out *Output) error {
	rd := n.raft.Ready()
	if err := n.save(&rd); err != nil {
		return err
	}
	for _, m := range rd.Messages {
		if name := n.nameOf(m.To); name != 0 && !n.withholds(m.Type) {
			n.send(name, m)
		}
	}
	for _, e := range rd.CommittedEntries {
		if err := n.apply(&e, out); err != nil {
			return fmt.Errorf("controller: entry %d: %w", e.Index, err)
		}
	}
	for _, rs := range rd.ReadStates {
		t := Ticket(binary.BigEndian.Uint64(rs.RequestCtx))
		if r, ok := n.waitingReads[t]; ok {
			n.waitingReads[t] = waitingRead{r.term, rs.Index}
		}
	}
	n.raft.Advance(rd)
	return nil
}

// save makes durable what Raft wants to be.
func (n *Node) save(rd *raft.Ready) error {
	if err := n.keepIdentity(); err != nil {
		return err
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := n.install(rd.Snapshot, rd.HardState); err != nil {
			return err
		}
	}
	if rd.MustSync || len(rd.Entries) > 0 { // a newer commit index alone is found again
		// A log that holds a configuration change must also say that the previous one is committed.
		if err := n.log.Append(n.raft.BasicStatus().HardState, rd.Entries); err != nil {
			return fmt.Errorf("controller: %w", err)
		}
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		if err := n.storage.SetHardState(rd.HardState); err != nil {
			return fmt.Errorf("controller: %w", err)
		}
	}
	if err := n.storage.Append(rd.Entries); err != nil {
		return fmt.Errorf("controller: %w", err)
	}
	return nil
}

// install replaces everything with a snapshot: the leader's, or a founder's first one.
func (n *Node) install(snap raftpb.Snapshot, hs raftpb.HardState) error {
	if err := n.adopt(snap); err != nil {
		return fmt.Errorf("controller: snapshot of the leader: %w", err)
	}
	hs.Commit = min(hs.Commit, snap.Metadata.Index) // entries that came with the snapshot are not written yet
	if err := n.log.SaveSnapshot(snap, true, hs); err != nil {
		return fmt.Errorf("controller: %w", err)
	}
	return nil
}

// apply decides one event or changes the members. It passes over the entry that begins a term.
func (n *Node) apply(e *raftpb.Entry, out *Output) (err error) {
	n.applied, n.appliedTerm = e.Index, e.Term
	var res Result
	switch {
	case e.Type == raftpb.EntryConfChange:
		res.Ticket, err = n.applyRoster(e.Data)
	case e.Type == raftpb.EntryNormal && len(e.Data) > 0:
		res, err = applyEvent(n.state, e.Data)
	}
	// A term has one leader, and a node that leads again does so in a newer one: term and ticket name the proposal.
	if term, ok := n.pending[res.Ticket]; ok && term == e.Term {
		delete(n.pending, res.Ticket)
		out.Results = append(out.Results, res)
	}
	return err
}

func applyEvent(state *replicas.State, data []byte) (Result, error) {
	if len(data) < ticketBytes {
		return Result{}, fmt.Errorf("only %d bytes", len(data))
	}
	ev, err := replicas.DecodeEvent(data[ticketBytes:])
	if err != nil {
		return Result{}, err
	}
	return Result{Ticket: Ticket(binary.BigEndian.Uint64(data)), Decision: state.Apply(ev)}, nil
}

func (n *Node) updateRole() {
	s := n.raft.BasicStatus()
	leader := s.RaftState == raft.StateLeader
	n.role = Role{Term: s.Term, Leader: leader, Ready: leader && n.appliedTerm == s.Term && n.roster.Lineage != anyLineage}
	// Raft forgets a silent leader only when it campaigns, which learners and removed members never do.
	if self := n.roster.byID(n.id); self != nil && !self.Learner || n.active(s.Lead) {
		n.role.LeaderID = n.nameOf(s.Lead)
	}
}

// settle ends reads that can be answered, and everything that waits for a leadership that is over.
func (n *Node) settle(out *Output) {
	for _, t := range slices.Sorted(maps.Keys(n.pending)) {
		if !n.role.Leader || n.pending[t] != n.role.Term {
			delete(n.pending, t)
			out.Results = append(out.Results, Result{Ticket: t, Err: ErrLostLeadership})
		}
	}
	for _, t := range slices.Sorted(maps.Keys(n.waitingReads)) {
		switch r := n.waitingReads[t]; {
		case r.index != 0 && r.index <= n.applied:
			out.Reads = append(out.Reads, t)
		case !n.role.Leader || r.term != n.role.Term:
			out.FailedReads = append(out.FailedReads, t)
		default:
			continue
		}
		delete(n.waitingReads, t)
	}
}

// compact makes a snapshot now and then.
func (n *Node) compact() error {
	if !n.snapshotDue && n.applied < n.snapshot+n.cfg.SnapshotEntries {
		return nil
	}
	snap, err := n.storage.CreateSnapshot(n.applied, new(n.roster.confState()), encodeSnapshot(n.state, &n.roster))
	if err != nil {
		return fmt.Errorf("controller: %w", err)
	}
	if err := n.log.SaveSnapshot(snap, false, raftpb.HardState{}); err != nil {
		return fmt.Errorf("controller: %w", err)
	}
	n.snapshot, n.snapshotDue = n.applied, false
	keep := n.applied - min(n.applied, n.cfg.SnapshotEntries)
	if err := n.storage.Compact(keep); err != nil && !errors.Is(err, raft.ErrCompacted) {
		return fmt.Errorf("controller: %w", err)
	}
	return nil
}
