package operations_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/short"
	"skylark/internal/vfs"
	"skylark/reactor/mem"
)

const staticInvisible = 20 * time.Second

var staticSeeds = flag.Uint64("static-seeds", 0, "how many seeds TestSequencesOfStaticFailovers runs")

// logical is what staticModel knows of a message.
type logical struct {
	name, key string
	millis    int64 // when it was sent
	done      bool
	pulled    bool // only a commit says that it is done
	retried   bool // it may return through a retry topic, in any order
	rewound   bool // a reset has put it back into its queue, whatever its retries
	repeats   bool // it may come although it is done
}

// staticModel follows the group g in a logical queue that moves between two brokers.
type staticModel struct {
	*testing.T
	c       *StaticCluster
	rnd     *rand.Rand
	ordered bool
	moves   int
	sent    []*logical
	held    [2][]Popped       // by broker
	next    codec.QueueOffset // of the pull consumer, or -1 if none runs
	resetTo *int              // the message of the last reset
	story   []string

	// These are set if each broker is a quorum.
	guided   *Guided
	replicas [2][]*Instance
	outage   bool // one of them may lack a master
}

// TestSequencesOfStaticMoves checks that every message arrives, in the order of its key, and that none returns after its ack
// unless the group is reset.
func TestSequencesOfStaticMoves(t *testing.T) {
	seeds := uint64(300)
	if testing.Short() || RaceEnabled {
		seeds = short.Pick[uint64](4, 10)
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				m := &staticModel{T: f.T, c: StaticClusterOf(f.T, f.a, f.b), rnd: rand.New(rand.NewPCG(seed, 0)),
					ordered: seed%3 > 0, next: -1}
				m.run()
			})
		})
	}
}

// TestSequencesOfStaticFailovers has the same checks. Since commits are confirmed, a failover may repeat nothing.
func TestSequencesOfStaticFailovers(t *testing.T) {
	seeds := uint64(40)
	if testing.Short() || RaceEnabled {
		seeds = 3
	}
	if *staticSeeds > 0 {
		seeds = *staticSeeds
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { twoQuorums(t, seed, (*staticModel).run) })
	}
}

func twoQuorums(t *testing.T, seed uint64, test func(*staticModel)) {
	synctest.Test(t, func(t *testing.T) {
		network := mem.NewNetwork()
		dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
		newFleet(t, network, dial)
		m := &staticModel{T: t, rnd: rand.New(rand.NewPCG(seed, 1)), ordered: seed%3 > 0, next: -1,
			guided: StartGuidedOn(t, network, dial)}
		for i, name := range []string{"broker-a", "broker-b"} {
			conf := fleetConf + "initPopOffsetByCheckMsgInMem=false\nbrokerName=" + name + "\n"
			m.replicas[i] = m.guided.VirtualQuorum(network, conf, 3000+10*i)
		}
		m.c = StaticClusterOf(t, m.replicas[0][0], m.replicas[1][0])
		test(m)
	})
}

func TestCommitInAMovedQueueOutlastsAFailover(t *testing.T) {
	twoQuorums(t, 0, func(m *staticModel) {
		c := moveWithBacklog(m.c)
		Elapse(2 * time.Second)
		c.B.Commit("g", "T", 1, 101)
		m.failOver(1, func() {})
		require.Empty(m, resume(m.T, c.B))
	})
}

func TestFailoverJustAfterAMoveSkipsNothing(t *testing.T) {
	twoQuorums(t, 0, func(m *staticModel) {
		c := m.c
		c.A.CreateGroup("g", nil)
		c.A.Commit("g", "T", 1, 0)
		Elapse(11 * time.Second) // B asks for other brokers' groups every 10 s, and after each step of the move
		c.BeginMove(c.A, c.B)
		m.failOver(1, func() {})
		c.Place(c.B, 100)
		m.failOver(1, func() {})
		c.Send(c.B, "a")
		c.Send(c.B, "b")
		Elapse(10 * time.Millisecond)
		require.Equal(m, []string{"a", "b"}, ackAll(c.B, true))
	})
}

// A commit in an earlier segment puts the group back to the offset of the reset, which pops have long followed.
func TestResetThatPopsHaveFollowedDoesNotReturnAfterAFailover(t *testing.T) {
	twoQuorums(t, 0, func(m *staticModel) {
		c := moveWithBacklog(m.c)
		Elapse(2 * time.Second)
		resetBoth(c, 0)
		m.failOver(1, func() {})
		m.failOver(0, func() { require.Equal(m, []string{"d"}, ackAll(c.B, false)) })
		require.Equal(m, []string{"a"}, PopTexts(c.A.PopN("T", 1, time.Hour)))
		require.Equal(m, []string{"b", "c", "d"}, resume(m.T, c.B))
		c.B.Commit("g", "T", 1, 2)
		got, _ := c.B.PullOn(1, 2)
		require.Equal(m, []string{"c", "d"}, got)
	})
}

func (m *staticModel) run() {
	m.step("scope")
	m.c.A.Commit("g", "T", 1, 0)
	Elapse(11 * time.Second) // until it is saved
	names, faults := strings.Fields("send send move pop pop ack"), "restart kill unmount"
	if m.guided != nil {
		names, faults = append(names, "failover"), "failover pull"
	}
	for rare := strings.Fields("pull pull pull ack reset reset scope " + faults + " pause expire"); len(names) < 11; {
		names = append(names, rare[m.rnd.IntN(len(rare))])
	}
	for range 30 {
		m.step(names[m.rnd.IntN(len(names))])
	}
	m.drain()
}

func (m *staticModel) tell(what ...any) { m.story = append(m.story, fmt.Sprint(what...)) }

func (m *staticModel) check(ok bool, format string, args ...any) {
	if m.Helper(); !ok {
		m.Fatalf("%s; ordered: %t %s", fmt.Sprintf(format, args...), m.ordered, m.story)
	}
}

func (m *staticModel) broker(i int) *Instance { return []*Instance{m.c.A, m.c.B}[i%2] }

func (m *staticModel) step(name string) {
	m.tell("\n", name)
	switch i, leader := m.rnd.IntN(2), m.broker(m.moves); name {
	case "send":
		for range 1 + m.rnd.IntN(4) {
			msg := &logical{key: string(rune('a' + m.rnd.IntN(3))), millis: time.Now().UnixMilli()}
			msg.name, m.sent = fmt.Sprint(msg.key, len(m.sent)), append(m.sent, msg)
			m.tell(msg.name, "@", leader.MustSend("T", 1, codec.PropShardingKey+"\x01"+msg.key, msg.name).Get("queueOffset"))
			Elapse(10 * time.Millisecond)
		}
	case "move":
		m.moves++
		meanwhile := []string{"pop", "restart", "kill", "reset", "send"}
		if m.guided != nil {
			meanwhile[1], meanwhile[2] = "failover", "failover"
		}
		if m.c.ReleaseFirst = m.rnd.IntN(2) == 0; m.c.ReleaseFirst {
			m.tell(" release first")
			meanwhile = meanwhile[:4] // no broker takes sends
		}
		m.c.BeginMove(leader, m.broker(m.moves))
		if i == 0 {
			m.step(meanwhile[m.rnd.IntN(len(meanwhile))])
			m.tell("\nplace")
		}
		m.c.Place(m.broker(m.moves), int64(m.moves)*1000)
	case "pop":
		for range m.pop(i, 1+m.rnd.IntN(4)) {
			if m.rnd.IntN(3) > 0 {
				m.ack(i)
			}
		}
	case "ack":
		m.ack(0)
		m.ack(1)
	case "pull":
		m.pull(1 + m.rnd.IntN(5))
	case "reset":
		m.reset(m.rnd.IntN(len(m.sent)+1), i)
	case "scope":
		m.tell(i)
		m.c.A.SetOrderScope([]string{"queue", "key"}[i])
		m.c.B.SetOrderScope([]string{"queue", "key"}[i])
	case "restart", "kill":
		m.tell("AB"[i : i+1])
		b := []**Instance{&m.c.A, &m.c.B}[i]
		if name == "restart" {
			*b = (*b).Restart()
		} else {
			*b = (*b).Kill()
			m.forgetPulls()
		}
		Elapse(2 * time.Second) // until the other has its new address
	case "failover":
		m.failOver(i, func() {
			if n := m.rnd.IntN(3); n == 0 {
				m.pop(1-i, 1+m.rnd.IntN(4))
				m.ack(1 - i)
			} else if n == 1 && m.moves%2 != i && m.c.Placed() {
				m.pull(1 + m.rnd.IntN(5))
			}
		})
	case "unmount":
		m.runFormerWithoutStore()
	case "pause":
		Elapse(time.Duration(m.rnd.IntN(6000)) * time.Millisecond)
	case "expire":
		Elapse(staticInvisible + 2*time.Second)
	}
	Elapse(10 * time.Millisecond)
}

// failOver cuts the power of a master, and calls meanwhile before there is a new one.
func (m *staticModel) failOver(i int, meanwhile func()) {
	m.tell("AB"[i : i+1])
	b, replicas := []**Instance{&m.c.A, &m.c.B}[i], m.replicas[i]
	old, at := *b, slices.Index(replicas, *b)
	s := old.Setup
	s.FS = s.FS.(*vfs.MemFS).CrashClone(m.rnd.Uint64())
	old.Net.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { // only what was confirmed counts
		return mem.Fate{Lost: from.String() == old.HAAddr().String()}
	})
	old.HangUpAndStop()
	m.outage = true
	meanwhile()
	m.outage = false
	leads := func(b *Instance) bool { return b != old && !b.Self.IsSlave() }
	old.Eventually(func() bool { return slices.ContainsFunc(replicas, leads) })
	*b = replicas[slices.IndexFunc(replicas, leads)]
	old.Net.SetHook(nil)
	replicas[at] = Start(m.T, s)
	m.guided.InSync(*b, 3)
	Elapse(2 * time.Second) // until the other has its new address
}

// forgetPulls allows for the commits that a kill takes. With them it can take the note that the pull consumer has followed
// the last reset, which then leads it back again.
func (m *staticModel) forgetPulls() {
	passed := false
	for i, msg := range slices.Backward(m.sent) {
		passed = passed || msg.pulled
		msg.repeats = msg.repeats || msg.pulled || passed && m.resetTo != nil && i >= *m.resetTo
	}
}

// runFormerWithoutStore has an empty broker with an ordinary topic take the former broker's place, until after a trim.
func (m *staticModel) runFormerWithoutStore() {
	b := []**Instance{&m.c.B, &m.c.A}[m.moves%2]
	(*b).HangUpAndStop()
	own := (*b).Setup
	blank := own
	blank.FS = vfs.NewMem()
	empty := Start(m.T, blank)
	empty.CreateTopic("T", 4, 6)
	empty.CreateGroup("g", nil)
	Elapse(5*time.Minute + time.Second)
	empty.HangUpAndStop()
	*b = Start(m.T, own)
	Elapse(2 * time.Second)
}

// reset goes to the time of a message, at one broker after the other. Open messages of unordered pops still return.
func (m *staticModel) reset(to, first int) {
	m.tell(to)
	m.resetTo = &to
	millis := time.Now().UnixMilli()
	for i, msg := range m.sent {
		msg.repeats = msg.retried && (msg.repeats || !msg.done)
		if msg.done, msg.pulled, msg.rewound = i < to, false, i >= to; i == to {
			millis = msg.millis
		}
	}
	for i := range 2 {
		m.broker(first+i).MustCall(codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: -1, Timestamp: millis}, nil)
	}
	m.held = [2][]Popped{}
}

// arrived checks a message that follows some others in a response.
func (m *staticModel) arrived(name string, before []string, inOrder bool) *logical {
	m.tell(name)
	at, _ := strconv.Atoi(name[1:])
	msg := m.sent[at]
	msg.rewound = false
	m.check(!msg.done || msg.repeats, "done, but returns: %s", name)
	for i, other := range m.sent {
		if inOrder && other.key == msg.key && i > at {
			other.repeats = other.repeats || other.done
		} else if inOrder && other.key == msg.key && i < at && !other.done && !other.retried {
			m.check(slices.Contains(before, other.name), "out of order: %s before %s", name, other.name)
		}
	}
	return msg
}

// pull consumes and commits up to most messages, and returns their number. The acks beyond the group's offset are unknown to
// a pull consumer, and so are the pops there that are still open.
func (m *staticModel) pull(most int) (count int) {
	leader := m.broker(m.moves)
	if m.next < 0 {
		answer := leader.Call(codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1}, nil)
		if m.outage && answer.Code == codec.RespSystemError {
			return 0
		}
		at, err := strconv.Atoi(answer.Get("offset"))
		require.NoError(m, err, answer.Remark)
		m.next = codec.QueueOffset(at)
		m.tell("from ", at)
		open := false
		for _, msg := range m.sent {
			msg.repeats = msg.repeats || open && (msg.done || msg.retried)
			open = open || msg.rewound || !msg.retried && (!msg.done || msg.repeats)
		}
	}
	if m.ordered {
		m.held = [2][]Popped{}
	}
	for count < most {
		req := PullWith("g", "T", 1, m.next, func(h *codec.PullMessageHeader) { h.MaxMsgNums = 1 })
		answer := leader.Do(req)
		if answer.Code == codec.RespPullNotFound || m.outage && answer.Code == codec.RespSystemError {
			break
		}
		_, h := leader.Pulled(answer)
		m.check(slices.Contains([]int{codec.RespSuccess, codec.RespPullRetryImmediately, codec.RespPullOffsetMoved}, answer.Code),
			"pull refused: %s", answer.Remark)
		m.next = h.NextBeginOffset
		for _, name := range Bodies(m, answer) {
			msg := m.arrived(name, nil, true)
			msg.repeats = msg.repeats || msg.retried
			msg.done, msg.pulled, count = true, true, count+1
			leader.Commit("g", "T", 1, m.next)
		}
	}
	return count
}

// pop takes the place of the pull consumer.
func (m *staticModel) pop(i, most int) int {
	m.tell("AB"[i:i+1], ":")
	b := m.broker(i)
	got, _ := PopAnswer(m, b.Do(PopRequest("T", -1, most, staticInvisible, 1500*time.Millisecond,
		func(h *codec.PopMessageRequestHeader) { h.Order, h.InitMode = m.ordered, codec.ConsumeInitModeMax })))
	for n, p := range got {
		msg := m.arrived(p.Body, PopTexts(got[:n]), m.ordered)
		msg.retried, p.Receipt.Broker = !m.ordered, b.Options.Config.Broker().BrokerName
		m.held[i] = append(m.held[i], p)
	}
	m.next = -1
	return len(got)
}

// ack acknowledges the oldest held message of some key.
func (m *staticModel) ack(i int) {
	if len(m.held[i]) == 0 {
		return
	}
	key := m.held[i][m.rnd.IntN(len(m.held[i]))].Body[0]
	n := slices.IndexFunc(m.held[i], func(p Popped) bool { return p.Body[0] == key })
	p := m.held[i][n]
	if m.held[i] = slices.Delete(m.held[i], n, n+1); m.broker(i).Ack(p).Code == codec.RespSuccess {
		m.tell("+", p.Body)
		at, _ := strconv.Atoi(p.Body[1:])
		m.sent[at].done = true
	}
}

// drain ends with pops if the group may have retries, since its pull consumer reads no retry topic.
func (m *staticModel) drain() {
	m.tell("\ndrain")
	m.step("expire")
	pulls := m.rnd.IntN(2) == 0
	if m.held = [2][]Popped{}; pulls {
		m.pull(1000)
		m.broker(m.moves).Commit("g", "T", 1, m.next) // as clients do every few seconds
	}
	for (!pulls || !m.ordered) && m.pop(0, 32)+m.pop(1, 32)+m.pop(0, 32) > 0 {
		for len(m.held[0])+len(m.held[1]) > 0 {
			m.step("ack")
		}
	}
	for _, msg := range m.sent {
		m.check(msg.done, "lost: %s", msg.name)
	}
	m.check(m.c.A.LagOf("g")+m.c.B.LagOf("g") == 0, "lag remains: %d and %d", m.c.A.LagOf("g"), m.c.B.LagOf("g"))
}
