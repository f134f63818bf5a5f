package node

import (
	"errors"
	"flag"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/cryptotest"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"

	"skylark/controller/replicas"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// chaosSeeds: go test ./controller/node -run TestChaos -seeds 2000
var chaosSeeds = flag.Uint64("seeds", 15, "how many seeds TestChaos runs, with three and with five members each")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// cluster is a group of nodes on one goroutine, with its own time (steps), network and disks. The same seed does the same.
type cluster struct {
	t       *testing.T
	rng     *rand.Rand
	ids     []string
	members []*machine
	step    int
	flying  []flight
	cut     map[[2]string]bool // links that lose everything
	loss    float64
	maxWait int // steps a message may take

	// what the checkers remember
	leaders map[uint64]string    // ready leader of a term
	states  map[uint64]string    // snapshot after an index
	masters map[[2]string]int64  // master of a broker name in an epoch
	disks   map[uint64]int       // the disk that an identity belongs to
	acked   map[string]int64     // check code: id that was given out
	epochs  map[string]int32     // highest master epoch that was answered, by broker name
	reads   map[string]int       // reads done
	trace   func(string, ...any) // of everything that happens
	sum     uint64               // hash of the trace
}

// machine is one node and its disk.
type machine struct {
	c       *cluster
	id      string
	peers   []string // in its configuration
	fs      *vfs.MemFS
	disk    int   // counts the disks that were lost
	node    *Node // nil: down
	upAgain int   // step
	dieIn   int   // file operations until the power goes; 0: never
	image   *vfs.MemFS
	asked   map[Ticket]*replicas.Event
	reading map[Ticket]map[string]int32 // epochs that a read must not be behind
}

type flight struct {
	at   int
	from string
	to   string
	m    raftpb.Message
}

func newCluster(t *testing.T, n int, seed uint64) *cluster {
	cryptotest.SetGlobalRandom(t, seed) // Raft draws its timeouts from crypto/rand
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(seed, 1)), cut: map[[2]string]bool{}, maxWait: 2,
		leaders: map[uint64]string{}, states: map[uint64]string{}, masters: map[[2]string]int64{},
		disks: map[uint64]int{}, acked: map[string]int64{}, epochs: map[string]int32{}, reads: map[string]int{}}
	sum := fnv.New64a()
	c.trace = func(format string, args ...any) {
		fmt.Fprintf(sum, format+"\n", args...)
		c.sum = sum.Sum64()
	}
	for i := range n {
		c.ids = append(c.ids, fmt.Sprintf("n%d", i))
	}
	for _, id := range c.ids {
		m := &machine{c: c, id: id, peers: c.ids, fs: vfs.NewMem()}
		require.NoError(t, m.fs.MkdirAll("/c"))
		require.NoError(t, m.fs.SyncDir("/"))
		c.members = append(c.members, m)
		m.start()
	}
	t.Cleanup(func() {
		for _, m := range c.members {
			if m.node != nil {
				require.NoError(t, m.node.Close())
			}
		}
	})
	return c
}

func (m *machine) start() {
	fsys := errorfs.Wrap(m.fs, errorfs.Func(func(op errorfs.Op) error {
		if op.Kind&errorfs.OpChange == 0 || m.dieIn == 0 {
			return nil
		}
		if m.dieIn--; m.dieIn > 0 {
			return nil
		}
		m.dieIn = 0
		m.image = m.fs.CrashClone(m.c.rng.Uint64())
		return syscall.EIO // nothing of it counts: the node ends
	}))
	n, err := Open(Config{Group: "g", Self: m.id, Peers: m.peers, FS: fsys, Dir: "/c/" + m.id, SnapshotEntries: 20,
		SegmentBytes: 2000, Log: slog.New(slog.DiscardHandler)})
	if m.image != nil { // power went while it started
		m.fs, m.image, m.upAgain = m.image, nil, m.c.step+20
		return
	}
	require.NoError(m.c.t, err, "seed")
	m.node, m.asked, m.reading = n, map[Ticket]*replicas.Event{}, map[Ticket]map[string]int32{}
	m.c.trace("%d %s up", m.c.step, m.id)
}

// crash cuts the power now. Between two calls of Work everything is synced.
func (m *machine) crash() {
	m.image = m.fs.CrashClone(m.c.rng.Uint64())
	m.down()
}

func (m *machine) down() {
	m.c.trace("%d %s down", m.c.step, m.id)
	_ = m.node.Close() // of a disk that has failed
	m.node, m.fs, m.image, m.dieIn = nil, m.image, nil, 0
	m.upAgain = m.c.step + 5 + m.c.rng.IntN(100)
}

// work has a node do what there is to do, and looks at what comes out.
func (m *machine) work() {
	out, err := m.node.Work()
	if err != nil {
		require.NotNil(m.c.t, m.image, "a disk that works gives no error: %v", err)
		require.ErrorIs(m.c.t, err, syscall.EIO)
		require.Empty(m.c.t, out.Messages)
		m.down()
		return
	}
	if m.image != nil { // the operation that failed was not looked at
		m.down()
		return
	}
	m.c.checkState(m, out.Role)
	for _, msg := range out.Messages {
		m.c.send(m, msg)
	}
	for _, r := range out.Results {
		e := m.asked[r.Ticket]
		require.NotNil(m.c.t, e, "a result without proposal")
		delete(m.asked, r.Ticket)
		m.c.trace("%d %s result %d %v", m.c.step, m.id, r.Decision.Code, r.Err)
		if r.Err == nil {
			m.c.checkAnswer(e, r.Decision)
		}
	}
	for _, t := range out.Reads {
		for name, epoch := range m.reading[t] {
			require.GreaterOrEqual(m.c.t, m.node.State().Group(name).MasterEpoch, epoch, "a read is behind an answer")
		}
		delete(m.reading, t)
		m.c.reads["done"]++
	}
	for _, t := range out.FailedReads {
		delete(m.reading, t)
		m.c.reads["failed"]++
	}
}

func (c *cluster) send(from *machine, m raftpb.Message) {
	for _, to := range c.members {
		if RaftID(to.id) != m.To {
			continue
		}
		if c.cut[[2]string{from.id, to.id}] || c.rng.Float64() < c.loss {
			if m.Type == raftpb.MsgSnap {
				from.node.SnapshotSent(m.To, false)
			}
			return
		}
		copies := 1
		if c.loss > 0 && c.rng.IntN(20) == 0 {
			copies = 2
		}
		for range copies {
			c.flying = append(c.flying, flight{c.step + 1 + c.rng.IntN(c.maxWait), from.id, to.id, m})
		}
		if m.Type == raftpb.MsgSnap {
			from.node.SnapshotSent(m.To, true)
		}
	}
}

// run goes on for some steps of a tick each; the machines' clocks are not quite even.
func (c *cluster) run(steps int) {
	for range steps {
		c.step++
		for _, m := range c.members {
			switch {
			case m.node == nil && c.step >= m.upAgain:
				m.start()
			case m.node != nil && c.rng.IntN(10) > 0:
				m.node.Tick()
			}
		}
		var later []flight
		due := []flight{}
		for _, f := range c.flying {
			if f.at <= c.step {
				due = append(due, f)
			} else {
				later = append(later, f)
			}
		}
		c.flying = later
		c.rng.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
		for _, f := range due {
			if m := c.member(f.to); m.node != nil && !c.cut[[2]string{f.from, f.to}] {
				m.node.Step(f.m)
			}
		}
		for _, m := range c.members {
			if m.node != nil {
				m.work()
			}
		}
	}
}

func (c *cluster) member(id string) *machine { return c.members[slices.Index(c.ids, id)] }

func (c *cluster) leader() *machine {
	var best *machine
	for _, m := range c.members {
		if m.node != nil && m.node.Role().Ready && (best == nil || m.node.Role().Term > best.node.Role().Term) {
			best = m
		}
	}
	return best
}

// await runs until cond holds.
func (c *cluster) await(what string, cond func() bool) {
	c.t.Helper()
	for range 3000 {
		if cond() {
			return
		}
		c.run(1)
	}
	require.Fail(c.t, "never came true", "%s, step %d", what, c.step)
}

// cutOff separates members from the rest, both ways.
func (c *cluster) cutOff(ids ...string) {
	for _, a := range c.ids {
		for _, b := range c.ids {
			if slices.Contains(ids, a) != slices.Contains(ids, b) {
				c.cut[[2]string{a, b}] = true
			}
		}
	}
}

func (c *cluster) heal() {
	clear(c.cut)
	c.loss, c.maxWait = 0, 2
	for _, m := range c.members {
		m.dieIn = 0
	}
}

func (c *cluster) checkState(m *machine, role Role) {
	if role.Ready {
		if other, ok := c.leaders[role.Term]; ok {
			require.Equal(c.t, other, m.id, "two leaders in term %d", role.Term)
		}
		c.leaders[role.Term] = m.id
	}
	snapshot := string(encodeSnapshot(m.node.state, &m.node.roster))
	if disk, ok := c.disks[m.node.id]; ok {
		require.Equal(c.t, disk, m.disk, "%s uses an identity of a lost disk", m.id)
	}
	c.disks[m.node.id] = m.disk
	if other, ok := c.states[m.node.Applied()]; ok {
		require.Equal(c.t, other, snapshot, "two states after entry %d", m.node.Applied())
	}
	c.states[m.node.Applied()] = snapshot
	for _, name := range m.node.State().Names() {
		g := m.node.State().Group(name)
		key := [2]string{name, fmt.Sprint(g.MasterEpoch)}
		if other, ok := c.masters[key]; ok {
			require.Equal(c.t, other, g.Master, "two masters of %s in epoch %d", name, g.MasterEpoch)
		}
		c.masters[key] = g.Master
	}
}

func (c *cluster) checkAnswer(e *replicas.Event, d replicas.Decision) {
	if e.Kind == replicas.KindApplyBrokerID && d.OK() {
		for check, id := range c.acked {
			require.False(c.t, check != e.CheckCode && id == e.BrokerID && check[:1] == e.CheckCode[:1], "id %d twice", id)
		}
		c.acked[e.CheckCode] = e.BrokerID
	}
	if g := d.Group; g != nil {
		c.epochs[g.Name] = max(c.epochs[g.Name], g.MasterEpoch)
	}
}

// ask proposes something to a member, leader or not.
func (c *cluster) ask(m *machine, e *replicas.Event) error {
	t, err := m.node.Propose(e)
	if err == nil {
		m.asked[t] = e
	}
	return err
}

func (c *cluster) read(m *machine) error {
	t, err := m.node.Read()
	if err == nil {
		m.reading[t] = map[string]int32{}
		for name, epoch := range c.epochs {
			m.reading[t][name] = epoch
		}
	}
	return err
}

// randomEvent is one of those that brokers cause. Broker names are a and b; check codes begin with the name.
func (c *cluster) randomEvent(s *replicas.State) *replicas.Event {
	name := []string{"a", "b"}[c.rng.IntN(2)]
	e := &replicas.Event{Cluster: "c", Broker: name, BrokerID: int64(c.rng.IntN(5))}
	for id := int64(1); id <= 5; id++ {
		if c.rng.IntN(3) > 0 {
			e.Live = append(e.Live, replicas.Live{ID: id, MaxOffset: int64(c.rng.IntN(3))})
		}
	}
	g := s.Group(name)
	switch c.rng.IntN(4) {
	case 0:
		e.Kind, e.BrokerID, e.CheckCode = replicas.KindApplyBrokerID, s.NextID(name), fmt.Sprintf("%s:1;%d", name, c.rng.Uint32())
	case 1:
		e.Kind = replicas.KindElectMaster
		if c.rng.IntN(2) == 0 && g != nil {
			e.BrokerID, e.MasterEpoch = replicas.NoBroker, g.MasterEpoch
		}
	case 2:
		e.Kind = replicas.KindAlterSyncStateSet
		if g != nil {
			e.BrokerID, e.MasterEpoch, e.SetEpoch = g.Master, g.MasterEpoch, g.SyncStateSetEpoch
			e.SyncStateSet = []int64{g.Master, int64(1 + c.rng.IntN(5))}
		}
	default:
		e.Kind, e.Address = replicas.KindRegisterBroker, fmt.Sprint("h:", c.rng.IntN(100))
	}
	return e
}

// finish heals everything and checks what must have come out of it.
func (c *cluster) finish() {
	c.heal()
	c.await("all up", func() bool {
		return !slices.ContainsFunc(c.members, func(m *machine) bool { return m.node == nil })
	})
	c.await("a leader", func() bool { return c.leader() != nil })
	done := "z:1;0"
	c.await("an answer", func() bool {
		if l := c.leader(); c.acked[done] == 0 && l != nil && len(l.asked) == 0 {
			_ = c.ask(l, &replicas.Event{Kind: replicas.KindApplyBrokerID, Cluster: "c", Broker: "z", BrokerID: 1, CheckCode: done})
		}
		return c.acked[done] == 1
	})
	c.await("all equal", func() bool {
		if !c.settled() {
			return false
		}
		for _, m := range c.seated() {
			if m.node.Applied() != c.leader().node.Applied() || m.node.State().Group("z") == nil {
				return false
			}
		}
		return true
	})
	s := c.leader().node.State()
	for check, id := range c.acked {
		r := s.Group(check[:1]).Replica(id)
		require.NotNil(c.t, r, "id %d of %s was given out and is gone", id, check)
		require.Equal(c.t, check, r.CheckCode)
	}
	for name, epoch := range c.epochs {
		require.GreaterOrEqual(c.t, s.Group(name).MasterEpoch, epoch)
	}
	for _, m := range c.members {
		require.Empty(c.t, m.asked, "every proposal has an outcome")
		require.Empty(c.t, m.reading)
	}
}

// take is a broker of the name a that wants an id.
func take(id int64, check string) *replicas.Event {
	return &replicas.Event{Kind: replicas.KindApplyBrokerID, Broker: "a", BrokerID: id, CheckCode: check}
}

func TestElectionAndProposals(t *testing.T) {
	for n := 1; n <= MaxPeers; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c := newCluster(t, n, 1)
			c.await("a leader", func() bool { return c.leader() != nil })
			l := c.leader()
			for _, m := range c.members {
				if m != l {
					require.ErrorIs(t, c.ask(m, c.randomEvent(replicas.New())), ErrNotLeader)
					require.ErrorIs(t, c.read(m), ErrNotLeader)
				}
			}
			require.ErrorContains(t, c.ask(l, &replicas.Event{Kind: 9, Broker: "a"}), "kind 9")
			require.NoError(t, c.read(l))
			c.finish()
			require.Equal(t, 1, c.reads["done"])
		})
	}
}

// A leader that is cut off answers nothing any more, neither proposals nor reads; what it had proposed is void or not, but
// known to all alike.
func TestLeaderCutOff(t *testing.T) {
	c := newCluster(t, 3, 2)
	c.await("a leader", func() bool { return c.leader() != nil })
	old := c.leader()
	require.NoError(t, c.ask(old, take(1, "a:1;0")))
	c.await("an answer", func() bool { return c.acked["a:1;0"] == 1 })
	c.cutOff(old.id)
	require.NoError(t, c.ask(old, take(2, "a:2;0")))
	require.NoError(t, c.read(old))
	c.await("another leader", func() bool { return c.leader() != nil && c.leader() != old })
	c.await("the old one knows", func() bool { return !old.node.Role().Leader })
	require.Empty(t, old.asked)
	require.Zero(t, c.reads["done"])
	require.Equal(t, 1, c.reads["failed"])
	require.NotContains(t, c.acked, "a:2;0")
	require.NoError(t, c.ask(c.leader(), take(2, "a:3;0")))
	c.finish()
	require.EqualValues(t, 2, c.acked["a:3;0"])
}

func TestNoMajorityNoAnswer(t *testing.T) {
	c := newCluster(t, 5, 3)
	c.await("a leader", func() bool { return c.leader() != nil })
	var cut []string
	for _, id := range c.ids {
		if len(cut) < 3 && id != c.leader().id {
			cut = append(cut, id)
		}
	}
	for _, id := range cut {
		c.member(id).crash()
		c.member(id).upAgain = 1 << 30
	}
	l := c.leader()
	require.NoError(t, c.ask(l, take(1, "a:1;0")))
	c.run(200)
	require.Nil(t, c.leader())
	require.Empty(t, c.acked)
	for _, id := range cut {
		c.member(id).upAgain = 0
	}
	c.finish()
}

// A member that was away for longer than the log reaches back gets a snapshot.
func TestFarBehind(t *testing.T) {
	c := newCluster(t, 3, 4)
	c.await("a leader", func() bool { return c.leader() != nil })
	l := c.leader()
	away := c.members[(slices.Index(c.ids, l.id)+1)%3]
	away.crash()
	away.upAgain = 1 << 30
	for i := range 200 {
		require.NoError(t, c.ask(l, &replicas.Event{Kind: replicas.KindApplyBrokerID, Broker: "a",
			BrokerID: l.node.State().NextID("a"), CheckCode: fmt.Sprintf("a:%d;0", i)}))
		c.await("an answer", func() bool { return len(l.asked) == 0 })
	}
	require.Greater(t, l.node.Applied(), uint64(200))
	away.upAgain = 0
	c.finish()
	require.Len(t, away.node.State().Group("a").Replicas, 200)
	away.crash()
	c.finish()
	require.Len(t, away.node.State().Group("a").Replicas, 200, "and keeps it")
}

func TestResign(t *testing.T) {
	c := newCluster(t, 3, 5)
	c.await("a leader", func() bool { return c.leader() != nil })
	old, at := c.leader(), c.step
	c.run(20) // the others are heard of
	old.node.Resign()
	c.await("another leader", func() bool { return c.leader() != nil && c.leader() != old })
	require.Less(t, c.step-at, 20+DefaultElectionTicks, "nobody had to be missed first")
	c.finish()
}

func TestLimits(t *testing.T) {
	c := newCluster(t, 3, 6)
	c.await("a leader", func() bool { return c.leader() != nil })
	l := c.leader()
	for range MaxPending {
		require.NoError(t, c.ask(l, &replicas.Event{Kind: replicas.KindElectMaster, Broker: "a", BrokerID: 1}))
	}
	require.ErrorIs(t, c.ask(l, &replicas.Event{Kind: replicas.KindElectMaster, Broker: "a", BrokerID: 1}), ErrBusy)
	require.ErrorIs(t, c.read(l), ErrBusy)
	c.finish()
}

// chaos is a long row of faults under load.
func chaos(t *testing.T, n int, seed uint64) *cluster {
	c := newCluster(t, n, seed)
	for range 60 {
		if seed%3 > 0 {
			c.disturbMembers()
			n = len(c.ids)
		}
		switch c.rng.IntN(8) {
		case 0:
			c.loss, c.maxWait = c.rng.Float64()/3, 1+c.rng.IntN(15)
		case 1:
			c.cutOff(c.ids[c.rng.IntN(n)])
		case 2:
			a, b := c.ids[c.rng.IntN(n)], c.ids[c.rng.IntN(n)]
			c.cut[[2]string{a, b}] = a != b // one way
		case 3, 4:
			c.heal()
		case 5:
			if m := c.members[c.rng.IntN(n)]; m.node != nil {
				m.crash()
			}
		default:
			c.members[c.rng.IntN(n)].dieIn = 1 + c.rng.IntN(20)
		}
		for range 5 {
			for _, m := range c.members {
				if m.node == nil || !m.node.Role().Ready {
					continue
				}
				for range c.rng.IntN(4) {
					if err := c.ask(m, c.randomEvent(m.node.State())); err != nil && !errors.Is(err, ErrNotLeader) {
						require.ErrorIs(t, err, ErrBusy)
					}
				}
				_ = c.read(m) // a follower refuses
			}
			c.run(1 + c.rng.IntN(8))
		}
	}
	c.finish()
	return c
}

// TestChaos: whatever is lost, delayed, doubled, cut off or torn, the rules of checkState, checkAnswer and finish hold.
func TestChaos(t *testing.T) {
	seeds := *chaosSeeds
	if testing.Short() || raceEnabled { // one goroutine: there is nothing to find for the detector
		seeds = min(seeds, 2)
	}
	answers := 0
	for seed := range seeds {
		for _, n := range []int{3, 5} {
			t.Run(fmt.Sprintf("members=%d,seed=%d", n, seed), func(t *testing.T) {
				c := chaos(t, n, seed)
				answers += len(c.acked) + c.reads["done"]
			})
		}
	}
	require.Greater(t, answers, int(seeds)*100, "the faults left room for work")
}

// A seed that fails can be looked at again.
func TestChaosIsDeterministic(t *testing.T) {
	first := chaos(t, 3, 99)
	require.Equal(t, first.sum, chaos(t, 3, 99).sum)
	require.NotEqual(t, first.sum, chaos(t, 3, 100).sum)
}

func TestConfig(t *testing.T) {
	f := func(word string, cfg Config) {
		t.Helper()
		cfg.FS, cfg.Dir, cfg.Log = vfs.NewMem(), "/c", slog.New(slog.DiscardHandler)
		_, err := Open(cfg)
		require.ErrorContains(t, err, word)
	}
	f("group", Config{Self: "a", Peers: []string{"a"}})
	f("not among", Config{Group: "g", Self: "a", Peers: []string{"b"}})
	f("0 members", Config{Group: "g", Self: "a"})
	f("6 members", Config{Group: "g", Self: "a", Peers: []string{"a", "b", "c", "d", "e", "f"}})
	f("same id", Config{Group: "g", Self: "a", Peers: []string{"a", "b", "b"}})
}
