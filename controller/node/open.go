package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skylark/controller/replicas"
	"skylark/controller/wal"
)

// damageAdvice ends every error about a directory that has lost data.
const damageAdvice = "If `skylark admin controller list` shows a leader, move the directory aside and start again: this " +
	"member then rejoins as a learner. If no majority is left, run `skylark controller -c FILE --recover-alone`"

// Open reads the directory and makes a follower. It changes nothing in a directory that it refuses. A node whose
// directory is empty first finds out whether it founds the group or joins it.
func Open(cfg Config) (*Node, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if _, err := cfg.FS.Stat(cfg.Dir + recoveringSuffix); err == nil {
		return nil, fmt.Errorf("controller: the recovery of %s was interrupted; run `skylark controller -c FILE "+
			"--recover-alone` again", cfg.Dir)
	}
	n := &Node{cfg: cfg, storage: raft.NewMemoryStorage(), state: replicas.New(), identity: cfg.identity(),
		pending: map[Ticket]uint64{}, waitingReads: map[Ticket]waitingRead{}, contacts: map[uint64]contact{},
		quietUntil: map[string]int{}}
	var err error
	n.log, _, err = wal.Open(wal.Options{FS: cfg.FS, Dir: cfg.Dir, SegmentBytes: cfg.SegmentBytes, Log: cfg.Log,
		Accept: n.restore})
	if errors.Is(err, wal.ErrCorrupt) {
		return nil, fmt.Errorf("controller: %w. %s", err, damageAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	n.log.SetIdentity(n.identity)
	n.warnOfOtherPeers()
	return n, nil
}

// restore builds the node from what the directory holds. It writes nothing.
func (n *Node) restore(rec *wal.Recovered) error {
	if err := n.cfg.checkIdentity(rec.Identity); err != nil {
		return err
	}
	was, index := rec.Identity, rec.Snapshot.Metadata.Index
	founder := was.Group != "" && was.RaftID == 0
	switch {
	case !founder && index <= initialIndex && len(rec.Entries) == 0:
		// A first snapshot without a founder's log is left from an interrupted first start.
		n.empty = &emptyNode{groupExists: was.RaftID != 0, agrees: map[uint64]bool{}}
		n.identity.RaftID, n.id = was.RaftID, cmp.Or(was.RaftID, randomID())
		return n.startRaft(raftpb.HardState{Term: rec.HardState.Term, Vote: rec.HardState.Vote}, nil)
	case index == 0:
		return fmt.Errorf("%w: %s has a log and no snapshot", wal.ErrCorrupt, n.cfg.Dir)
	case was.Group == "":
		return fmt.Errorf("%w: %s has a snapshot, but the start of its log is missing", wal.ErrCorrupt, n.cfg.Dir)
	}
	n.identity, n.id = was, cmp.Or(was.RaftID, RaftID(was.Self))
	if err := n.adopt(rec.Snapshot); err != nil {
		return fmt.Errorf("%s: %w", n.cfg.Dir, err)
	}
	return n.startRaft(rec.HardState, rec.Entries)
}

// adopt replaces the state, the roster and the log in memory with a snapshot.
func (n *Node) adopt(snap raftpb.Snapshot) error {
	state, err := replicas.Restore(snap.Data)
	if err != nil {
		return err
	}
	r, err := snapshotRoster(snap.Data, n.identity.Peers)
	if err != nil {
		return err
	}
	snap.Metadata.ConfState = r.confState()
	n.state, n.roster, n.empty = state, r, nil
	n.applied, n.appliedTerm, n.snapshot = snap.Metadata.Index, snap.Metadata.Term, snap.Metadata.Index
	return n.storage.ApplySnapshot(snap)
}

func (n *Node) startRaft(hs raftpb.HardState, entries []raftpb.Entry) (err error) {
	if err := errors.Join(n.storage.SetHardState(hs), n.storage.Append(entries)); err != nil {
		return err
	}
	n.raft, err = raft.NewRawNode(n.cfg.raft(n.id, n.storage, n.applied))
	return err
}

func (n *Node) warnOfOtherPeers() {
	moved := n.roster.find(func(s seat) bool { return n.addr(s) != n.cfg.Addrs[s.Name] }) != nil
	if n.empty != nil || !moved && slices.Equal(n.roster.names(), n.cfg.Peers) {
		return
	}
	var members []string
	for _, m := range n.Members() {
		members = append(members, m.Name+"-"+m.Addr)
	}
	n.cfg.Log.Warn("controllerDLegerPeers (or jRaftInitConf) differs from the members in the log, which stay in force; "+
		"change them with `skylark admin controller add|remove|replace`", "members", members, "configured", n.cfg.Peers)
}
