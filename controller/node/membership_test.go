package node

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/controller/replicas"
	"skylark/controller/wal"
	"skylark/internal/vfs"
)

const never = 1 << 30

// stop cuts the power until upAgain is reset.
func (m *machine) stop() {
	if m.node != nil {
		m.crash()
	}
	m.upAgain = never
}

// loseDisk restarts the machine with an empty disk.
func (m *machine) loseDisk() {
	m.stop()
	m.fs, m.upAgain = vfs.NewMem(), 0
	m.disk++
}

// newMachine starts a machine that is no member yet and lists the given peers beside itself.
func (c *cluster) newMachine(peers ...string) *machine {
	id := fmt.Sprint("n", len(c.ids))
	m := &machine{c: c, id: id, peers: append(slices.Clone(peers), id), fs: vfs.NewMem()}
	c.ids, c.members = append(slices.Clone(c.ids), id), append(c.members, m)
	return m
}

// seated returns the machines that the leader counts as members.
func (c *cluster) seated() (machines []*machine) {
	for _, name := range c.leader().node.roster.names() {
		machines = append(machines, c.member(name))
	}
	return machines
}

// votes reports whether the disk of m holds a voter of the leader's present roster.
func (c *cluster) votes(m *machine) bool {
	r := &c.leader().node.roster
	return m.node != nil && m.node.roster.Version == r.Version && m.node.roster.Lineage == r.Lineage &&
		slices.Contains(r.confState().Voters, m.node.id)
}

// settled reports whether there is a leader, no change is under way, and all members vote.
func (c *cluster) settled() bool {
	l := c.leader()
	return l != nil && l.node.changingIn != l.node.role.Term &&
		!slices.ContainsFunc(c.seated(), func(m *machine) bool { return !c.votes(m) })
}

func (c *cluster) tryChange(change Change) error {
	l := c.leader()
	if l == nil {
		return ErrNotLeader
	}
	t, err := l.node.ChangeMembers(change)
	if err == nil {
		l.asked[t] = &replicas.Event{}
	}
	return err
}

func (c *cluster) change(change Change) {
	c.t.Helper()
	c.await("the change is proposed", func() bool { return c.tryChange(change) == nil })
	c.await("all vote", c.settled)
}

// disturbMembers loses a disk or changes the members, as long as a majority of the voters keeps its data.
func (c *cluster) disturbMembers() {
	if c.leader() == nil {
		return
	}
	seated := c.seated()
	victim := seated[c.rng.IntN(len(seated))]
	var change Change
	switch kind := c.rng.IntN(6); {
	case kind <= 1 && len(seated) >= 3 && c.settled():
		victim.peers = c.leader().node.roster.names()
		victim.loseDisk()
		return
	case kind == 2 && (c.settled() || !c.votes(victim) && victim.node != nil && len(seated) == MaxPeers):
		change.Remove = victim.id
	case kind == 3 && c.settled():
		change.Remove = victim.id
		fallthrough
	case kind == 4 && len(c.ids) < 9:
		change.Add = fmt.Sprint("n", len(c.ids))
		change.Addr = change.Add
	default:
		return
	}
	if c.tryChange(change) == nil && change.Add != "" {
		c.newMachine(c.leader().id)
	}
}

// giveIDs has the group give out the broker ids from first to last.
func (c *cluster) giveIDs(first, last int64) {
	c.t.Helper()
	for id := first; id <= last; id++ {
		check := fmt.Sprintf("a:%d;0", id)
		c.await("a proposal", func() bool { return c.leader() != nil && c.ask(c.leader(), take(id, check)) == nil })
		c.await("an answer", func() bool { return c.acked[check] == id })
	}
	c.run(10)
}

func (c *cluster) followers() []*machine {
	return slices.DeleteFunc(c.seated(), func(m *machine) bool { return m == c.leader() })
}

func TestEveryDiskIsReplaced(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.giveIDs(1, 4)
	for _, m := range slices.Concat(c.members, c.members) {
		m.loseDisk()
		c.await("a learner", func() bool { return m.node != nil && m.node.empty == nil })
		require.True(t, m.node.roster.byID(m.node.id).Learner)
		c.await("all vote", c.settled)
	}
	c.finish()
	require.EqualValues(t, 5, c.leader().node.State().NextID("a"))
}

func TestEmptyNodeDoesNotElectAStaleOne(t *testing.T) {
	c := newCluster(t, 3, 2)
	c.giveIDs(1, 1)
	leader, stale, emptied := c.leader(), c.followers()[0], c.followers()[1]
	stale.stop()
	c.giveIDs(2, 4)
	leader.stop()
	emptied.loseDisk()
	stale.upAgain = 0
	c.run(500)
	require.Nil(t, c.leader())
	leader.upAgain = 0
	c.finish()
	require.EqualValues(t, 5, c.leader().node.State().NextID("a"))
}

func TestFirstStartWithAMajority(t *testing.T) {
	c := newCluster(t, 3, 3)
	c.members[0].stop()
	c.giveIDs(1, 2)
	c.members[0].upAgain = 0
	c.finish()
	require.Len(t, c.seated(), 3)
}

func TestOnlyTheLogChangesMembers(t *testing.T) {
	c := newCluster(t, 1, 4)
	c.giveIDs(1, 50)
	c.newMachine("n0", "n2")
	c.newMachine("n0", "n1")
	c.members[0].peers = c.ids
	c.members[0].crash()
	c.members[0].start()
	c.run(300)
	require.Len(t, c.seated(), 1, "an edited list changes nothing")
	require.Zero(t, c.members[1].node.Applied())

	c.change(Change{Add: "n1", Addr: "b"})
	c.members[1].stop()
	c.members[1].upAgain = 0
	c.change(Change{Add: "n2", Addr: "c"})
	c.change(Change{Remove: c.leader().id})
	c.giveIDs(51, 100)
	for _, m := range c.members {
		m.crash()
	}
	c.finish()
	require.Len(t, c.seated(), 2)
}

func TestRefusedChanges(t *testing.T) {
	c := newCluster(t, 3, 5)
	c.giveIDs(1, 1)
	require.ErrorContains(t, c.tryChange(Change{Remove: "n9"}), "not among")
	require.ErrorContains(t, c.tryChange(Change{Add: "n1", Addr: "x"}), "member already")
	dead, alive := c.followers()[0], c.followers()[1]
	dead.stop()
	c.run(30)
	require.ErrorContains(t, c.tryChange(Change{Remove: alive.id}), "no majority")
	c.leader().node.contacts[alive.node.id] = contact{legacy: true}
	require.ErrorContains(t, c.tryChange(Change{Remove: dead.id}), "upgrade")
	c.change(Change{Remove: dead.id})
	c.change(Change{Remove: alive.id})
	require.ErrorContains(t, c.tryChange(Change{Remove: c.leader().id}), "last voter")
	for _, name := range []string{"a", "b", "c", "d"} {
		require.NoError(t, c.tryChange(Change{Add: name, Addr: name}))
		require.ErrorIs(t, c.tryChange(Change{Add: "e", Addr: "e"}), ErrBusy)
		c.run(1)
	}
	require.ErrorContains(t, c.tryChange(Change{Add: "e", Addr: "e"}), "at most 5")
}

// forgetHistory resets the checkers, for a test in which another lineage begins.
func (c *cluster) forgetHistory() {
	clear(c.leaders)
	clear(c.states)
	clear(c.disks)
}

func (m *machine) config() Config {
	return Config{Group: "g", Self: m.id, Peers: m.peers, FS: m.fs, Dir: "/c/" + m.id, Log: slog.New(slog.DiscardHandler)}
}

func TestSurvivorOfALostMajority(t *testing.T) {
	c := newCluster(t, 3, 6)
	c.giveIDs(1, 4)
	survivor := c.members[0]
	loseOthers := func() {
		c.members[1].loseDisk()
		c.members[2].loseDisk()
	}
	loseOthers()
	c.run(300)
	require.Nil(t, c.leader(), "the empty ones hear of the group")
	require.ErrorIs(t, RecoverAlone(survivor.config()), vfs.ErrLocked)

	survivor.stop()
	c.run(10)
	loseOthers()
	c.forgetHistory()
	c.await("a new group", func() bool { return c.leader() != nil })
	c.run(10)
	survivor.upAgain = 0
	c.run(300)
	require.Zero(t, survivor.node.Role().LeaderID, "it does not follow the other lineage")

	survivor.stop()
	require.NoError(t, RecoverAlone(survivor.config()))
	c.forgetHistory()
	survivor.start()
	loseOthers()
	c.change(Change{Add: "n1", Addr: "b"})
	c.change(Change{Add: "n2", Addr: "c"})
	c.finish()
	require.EqualValues(t, 5, c.leader().node.State().NextID("a"))
}

func TestSoleMemberRecoversFromDamage(t *testing.T) {
	c := newCluster(t, 1, 7)
	c.giveIDs(1, 4)
	m := c.members[0]
	m.stop()
	const segment = "/c/n0/0000000000000001.wal"
	data, err := vfs.ReadFile(m.fs, segment)
	require.NoError(t, err)
	data[30]++
	require.NoError(t, vfs.WriteFileAtomic(m.fs, segment, data, false))
	_, err = Open(m.config())
	require.ErrorIs(t, err, wal.ErrCorrupt)
	require.ErrorContains(t, err, "--recover-alone")
	require.NoError(t, RecoverAlone(m.config()))
	kept, err := vfs.ReadFile(m.fs, "/c/n0.before-recovery-1/0000000000000001.wal")
	require.NoError(t, err)
	require.Equal(t, data, kept)

	require.NoError(t, m.fs.Rename("/c/n0", "/c/n0"+recoveringSuffix))
	_, err = Open(m.config())
	require.ErrorContains(t, err, "interrupted")
	require.NoError(t, RecoverAlone(m.config()))
	m.start()
	c.finish()
}

// failure runs a node outside the cluster's checks, gives it the messages to its machine, and returns its error.
func (c *cluster) failure(cfg Config) error {
	n, err := Open(cfg)
	require.NoError(c.t, err)
	c.await("a failure", func() bool {
		_, err = n.Work()
		for _, f := range c.flying {
			n.Step(f.m)
		}
		return err != nil
	})
	return errors.Join(err, n.Close())
}

func TestWrongDirectoryEndsTheNode(t *testing.T) {
	c := newCluster(t, 3, 8)
	c.giveIDs(1, 1)
	m := c.followers()[0]
	cfg := m.config()
	cfg.FS = m.fs.CloneAll()
	c.giveIDs(2, 4)
	m.stop()
	require.ErrorContains(t, c.failure(cfg), "old copy")
	cfg.FS, cfg.Peers = vfs.NewMem(), []string{m.id}
	require.ErrorContains(t, c.failure(cfg), "list all members")

	cfg = m.config()
	cfg.Self = c.leader().id
	_, err := Open(cfg)
	require.ErrorContains(t, err, "belongs to the member")
	cfg.Group = "h"
	_, err = Open(cfg)
	require.ErrorContains(t, err, `belongs to the group "g"`)
}

// With this seed a group shrinks to one voter while reads wait.
func TestChaosRegressions(t *testing.T) { chaos(t, 5, 35) }

func TestPowerGoesBetweenASnapshotAndTheEntriesThatCameWithIt(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.run(200)
	m := c.members[0]
	snap, err := m.node.storage.Snapshot()
	require.NoError(t, err)
	state := m.node.raft.BasicStatus().HardState
	snap.Metadata.Index, snap.Metadata.Term, state.Commit = 100, state.Term, 105
	require.NoError(t, m.node.install(snap, state))
	m.crash()
	m.start()
	require.EqualValues(t, 100, m.node.raft.BasicStatus().Commit)
}
