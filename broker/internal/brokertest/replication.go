package brokertest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/admin"
	"skylark/broker/internal/inside"
	"skylark/broker/internal/state"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/chans"
	"skylark/internal/shared/reqtable"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor"
	"skylark/reactor/engines"
	"skylark/reactor/mem"
	"skylark/reactor/rpc"
)

// StartNameServer runs one with supportActingMaster; it gives its address.
func StartNameServer(t *testing.T) string {
	t.Helper()
	set := config.NewNamesrvSet()
	testconf.Load(t, set, "supportActingMaster=true\nnotifyMinBrokerIdChanged=true\nkvConfigPath=/kv.json\n"+
		"scanNotActiveBrokerInterval=100\n")
	ns, err := namesrv.New(namesrv.Options{Config: set, FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		NewEngine: engines.ByName("epoll", slog.Default()), Listen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { _ = ns.Close(t.Context()) })
	return ns.Addr().String()
}

// SendNumbered fills queue 0 of topic T on both replicas and returns the bodies.
func (p *ReplicaPair) SendNumbered() (sent []string) {
	for i := range 20 {
		sent = append(sent, fmt.Sprintf("message %d %s", i, strings.Repeat("x", 1000)))
		p.Master.MustSend("T", 0, "", sent[i])
	}
	for _, b := range []*Instance{p.Master, p.Slave} {
		b.WaitQueue("T", 0, len(sent))
		b.Setup.firstMessage = int64(b.Store().QueueEntries("T", 0, 0, 1)[0].PhyOffset)
		require.NoError(b.T, b.Store().Flush())
	}
	return sent
}

// DamageLog zeroes bytes of the log; at counts from the first message of sendNumbered.
// It returns a function that waits until they are back.
func (b *Instance) DamageLog(at int64, n int) (awaitRepair func()) {
	at += b.Setup.firstMessage
	name := filepath.Join(b.Setup.Dir, "commitlog", fmt.Sprintf("%020d", 0))
	before, err := os.ReadFile(name)
	require.NoError(b.T, err)
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	require.NoError(b.T, err)
	defer f.Close()
	require.NotZero(b.T, before[at])
	_, err = f.WriteAt(make([]byte, n), at)
	require.NoError(b.T, err)
	return func() {
		b.T.Helper()
		b.Eventually(func() bool {
			now, err := os.ReadFile(name)
			return err == nil && bytes.Equal(before[at:][:n], now[at:][:n])
		})
	}
}

// OldMaster makes a broker look like one that writes no state records.
type OldMaster struct {
	Refusal  atomic.Int32 // the response code to SKYLARK_FOLLOW_STATE; 0 lets the broker serve it
	Refused  atomic.Int32 // counts those responses
	Java     bool         // the runtime information has none of Skylark's keys
	NoBroker bool         // it has no broker's settings, like a controller
}

func (o *OldMaster) Setup(conf string) Setup {
	var b *Broker
	admit := func(r *rpc.Request, _ *reqtable.Row) bool {
		if o.Refusal.Load() != 0 {
			r.Cmd.Remark = "" // it knows no addressee either
		}
		switch code := int(o.Refusal.Load()); {
		case r.Cmd.Code == codec.ReqFollowState && code != 0:
			o.Refused.Add(1)
			r.ReplyError(code, "denied")
		case r.Cmd.Code == codec.ReqListArchive && code != 0, r.Cmd.Code == codec.ReqGetBrokerConfig && o.NoBroker:
			r.ReplyError(code, "denied")
		case r.Cmd.Code == codec.ReqGetBrokerRuntimeInfo && o.Java:
			all := b.Manage.RuntimeInfo()
			data, _ := body.Encode(&body.KVTable{Table: map[string]string{"commitLogMinOffset": all["commitLogMinOffset"],
				"commitLogMaxOffset": all["commitLogMaxOffset"]}})
			r.ReplyBody(data)
		default:
			return true
		}
		return false
	}
	return Setup{Conf: conf, Hooks: inside.Hooks{Interceptors: []reqtable.Interceptor{{Admit: admit}}},
		Prepare: func(built *Broker) { b, built.Options.ListenHA = built, "127.0.0.1:0" }}
}

const QuorumConf = "haAckRule=majority\ntotalReplicas=3\n"

// StartQuorum starts three replicas, and sends one message to topic T.
func StartQuorum(t *testing.T, conf string) (g *Guided, a, b, c *Instance) {
	g = StartGuided(t)
	a, b, c = g.Broker(QuorumConf+conf), g.Broker(QuorumConf+conf), g.Broker(QuorumConf+conf)
	g.InSync(a, 3)
	a.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	a.MustSend("T", 0, "", "first")
	return g, a, b, c
}

// StartReplica opens a broker that listens for slaves.
func StartReplica(t *testing.T, conf string) *Instance {
	t.Helper()
	return Start(t, Setup{Conf: conf, Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }})
}

const SlaveConf = "brokerRole=SLAVE\nbrokerId=1\nslaveReadEnable=true\n"

// StartSlaveOf opens a slave and tells it who its master is, as a registration does.
func StartSlaveOf(t *testing.T, master *Instance, conf string) *Instance {
	t.Helper()
	s := StartReplica(t, SlaveConf+conf)
	s.Cluster.MasterFound(master.Addr().String(), master.HAAddr().String())
	return s
}

func (b *Instance) AwaitCopy(slave *Instance) {
	b.T.Helper()
	b.Eventually(func() bool {
		// A copy grows before its records count as whole, and only those count as behind.
		st, end := slave.Store(), b.Store().MaxPhyOffset()
		return st.MaxPhyOffset() == end && st.WholeTo() == end && st.DispatchBehindBytes() == 0
	})
}

// AwaitState waits until the slave has a snapshot and all later records.
func (p *ReplicaPair) AwaitState() {
	p.Slave.Eventually(func() bool { return p.Slave.Cluster.CopyTables() == nil && p.Slave.State.Status().Complete })
}

func (b *Instance) Committed(group, topic string) codec.QueueOffset {
	at, _ := b.Offsets.Query(group, topic, 0)
	return at
}

// StartLogging returns a master on a disk in memory whose slave has left.
func StartLogging(t *testing.T, conf string) *Instance {
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: conf})
	b.CreateTopic("T", 1, 6)
	b.CreateGroup("g", nil)
	b.Commit("g", "T", 0, 1)
	require.NoError(t, b.State.Serve(state.Status{}))
	return b
}

// OnlyController is where the controller of a test listens, on a network in memory.
const OnlyController = "127.0.0.1:1001"

// Guided is a broker name with a controller.
type Guided struct {
	t      testing.TB
	Dialer client.Dialer
	Client *client.Client
}

// StartGuided runs the controller.
func StartGuided(t testing.TB) *Guided {
	t.Helper()
	network := mem.NewNetwork()
	return StartGuidedOn(t, network, client.DialerFunc(func(ctx context.Context, nw, addr string) (net.Conn, error) {
		if addr == OnlyController {
			return network.Dial(ctx, addr)
		}
		var d net.Dialer
		return d.DialContext(ctx, nw, addr)
	}))
}

// StartGuidedOn runs the controller on a network. dial reaches it and the brokers.
func StartGuidedOn(t testing.TB, network *mem.Network, dial client.Dialer) *Guided {
	t.Helper()
	set := config.NewControllerSet()
	testconf.Load(t, set, "controllerDLegerGroup=g\ncontrollerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-"+OnlyController+
		"\ncontrollerStorePath=/c\nbindAddress=127.0.0.1\n")
	c, err := controller.New(controller.Options{Config: set, FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler), Dialer: dial,
		NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(network, o) }})
	require.NoError(t, err)
	require.NoError(t, c.Start())
	g := &Guided{t: t, Dialer: dial}
	g.Client = client.New(client.Options{Dialer: g.Dialer, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() {
		require.NoError(t, g.Client.Close())
		require.NoError(t, c.Close(context.Background()))
	})
	return g
}

// Broker starts a replica. The first one becomes the master.
func (g *Guided) Broker(conf string) *Instance {
	g.t.Helper()
	conf = "enableControllerMode=true\ncontrollerAddr=" + OnlyController + "\nslaveReadEnable=true\n" + conf
	b := Start(g.t, Setup{Conf: conf, Namesrv: g.Dialer, Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }})
	b.Eventually(func() bool { return !b.Self.Isolated.Load() })
	return b
}

// VirtualQuorum starts three replicas with SYNC_FLUSH in virtual time. The first is the master. They replicate on the ports
// from haPort on.
func (g *Guided) VirtualQuorum(network *mem.Network, conf string, haPort int) (replicas []*Instance) {
	conf += QuorumConf + "flushDiskType=SYNC_FLUSH\nenableControllerMode=true\ncontrollerAddr=" + OnlyController + "\n"
	for i := range 3 {
		b := Start(g.t, Setup{Conf: conf, Virtual: true, Network: network, FS: vfs.NewMem(), Namesrv: g.Dialer,
			Prepare: func(b *Broker) {
				b.Options.Listen = []string{fmt.Sprint("127.0.0.1:", haPort-1000+i)}
				b.Options.ListenHA = fmt.Sprint("127.0.0.1:", haPort+i)
				b.Options.ListenOn = func(addr string) (net.Listener, error) { return network.Listen(addr) }
			}})
		b.Eventually(func() bool { return !b.Self.Isolated.Load() })
		replicas = append(replicas, b)
	}
	g.InSync(replicas[0], 3)
	return replicas
}

// InSync waits until all of the replicas are in the SyncStateSet of m.
func (g *Guided) InSync(m *Instance, n int) {
	g.t.Helper()
	m.Eventually(func() bool {
		set, _ := m.Cluster.AutoSwitchHA().SyncStateSet()
		return len(set) == n && m.Cluster.AutoSwitchHA().InSyncReplicas() == n
	})
}

// HandOver runs the command.
func (g *Guided) HandOver(to int64) (said string, err error) {
	var lines []string
	err = admin.Run(context.Background(), &admin.Options{Broker: "broker-a", Controller: []string{OnlyController}, To: to,
		Wait: 10 * time.Second, Client: g.Client, Say: func(format string, args ...any) {
			lines = append(lines, fmt.Sprintf(format, args...))
		}})
	return strings.Join(lines, "\n"), err
}

// Senders send to one address all the time, as clients do that do not ask for routes, and want success.
type Senders struct {
	stop    chan struct{}
	wg      sync.WaitGroup
	mu      sync.Mutex
	slowest time.Duration
	failed  []string
	acked   []string
}

func (g *Guided) Send(addr string, n int) *Senders {
	s := &Senders{stop: make(chan struct{})}
	for i := range n {
		c := client.New(client.Options{Log: slog.New(slog.DiscardHandler)})
		s.wg.Go(func() {
			defer c.Close()
			for k := 0; !chans.Closed(s.stop); k++ {
				name := fmt.Sprintf("%d-%d", i, k)
				began := time.Now()
				answer, err := c.Call(context.Background(), addr, SendRequest("T", i%4, "", []byte(name)))
				took := time.Since(began)
				s.mu.Lock()
				s.slowest = max(s.slowest, took)
				switch {
				case err != nil:
					s.failed = append(s.failed, err.Error())
				case answer.Code != codec.RespSuccess:
					s.failed = append(s.failed, fmt.Sprintf("%d %s", answer.Code, answer.Remark))
				default:
					s.acked = append(s.acked, name)
				}
				s.mu.Unlock()
			}
		})
	}
	return s
}

// Sent waits until n more have been acknowledged.
func (s *Senders) Sent(b *Instance, n int) {
	s.mu.Lock()
	want := len(s.acked) + n
	s.mu.Unlock()
	b.Eventually(func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.acked) >= want || len(s.failed) > 0
	})
}

// Quick wants no send to have timed out. TestNoSendFails in package handover bounds the pause in virtual time.
func (s *Senders) Quick(t *testing.T, said string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	t.Logf("%s\nslowest send: %v", said, s.slowest)
	require.Less(t, s.slowest, 3*time.Second, "a producer would have given up")
}

// End stops them, and wants what was acknowledged in the log of b, once.
func (s *Senders) End(b *Instance) {
	close(s.stop)
	s.wg.Wait()
	require.Empty(b.T, s.failed)
	var got []string
	b.Eventually(func() bool { return b.Store().DispatchBehindBytes() == 0 })
	for q := range 4 {
		got = append(got, Texts(b.All("T", q))...)
	}
	slices.Sort(got)
	slices.Sort(s.acked)
	require.Equal(b.T, s.acked, got)
}

// ReplicaPair is a master and its slave, with or without a controller.
type ReplicaPair struct {
	Guided        *Guided // nil without a controller
	Master, Slave *Instance
}

func StartClassicPair(t *testing.T, role, conf string) *ReplicaPair {
	m := StartReplica(t, role+conf)
	p := &ReplicaPair{Master: m, Slave: StartSlaveOf(t, m, conf)}
	p.AwaitLink()
	return p
}

func (p *ReplicaPair) AwaitLink() {
	if p.Guided == nil {
		p.Slave.Cluster.MasterFound(p.Master.Addr().String(), p.Master.HAAddr().String())
	} else {
		p.Guided.InSync(p.Master, 2)
	}
	p.Master.Eventually(func() bool { return p.Slave.Cluster.Linked() && len(p.Master.Cluster.Slaves()) == 1 })
}

// FailOver ends the master and waits until the slave serves in its place.
func (p *ReplicaPair) FailOver() {
	p.Master.Stop()
	p.Slave.Eventually(func() bool {
		return !p.Slave.Cluster.Linked() && (p.Guided == nil || !p.Slave.Self.IsSlave() && !p.Slave.Self.Isolated.Load())
	})
}

func (b *Instance) RequireQueue(topicName string, queueID int, want ...string) {
	b.T.Helper()
	b.WaitQueue(topicName, queueID, len(want))
	answer, _ := b.Pull(topicName, queueID, 0)
	require.Equal(b.T, want, Bodies(b.T, answer), answer.Remark)
}
