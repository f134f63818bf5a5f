package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/backfill"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/servicetest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/mem"
	"skylark/store"
)

const (
	// host is where the connections of a mem.Network come from.
	host           = "127.0.0.2"
	controllerAddr = host + ":1"
	namesrvAddr    = host + ":2"

	elected = "enableControllerMode=true\ncontrollerAddr=" + controllerAddr + "\n"
	pair    = elected + "allAckInSyncStateSet=true\ntotalReplicas=2\n"
	quorum  = elected + "haAckRule=majority\ntotalReplicas=3\n"
)

// testGroup is a replica group of started Nodes, on a network in memory and in virtual time.
type testGroup struct {
	*testing.T
	net     *mem.Network
	members []*testMember

	mu    sync.Mutex
	links []link
	down  map[[2]string]bool // by the addresses of both ends
	heirs map[string]string  // the servers that have inherited an address
	alive map[int64]string   // what the name server lists
}

type link struct {
	net.Conn
	from, to string
}

// testMember is a Node with a server for the requests that the members of a group send to each other.
type testMember struct {
	replica
	e            *servicetest.Env
	addr, haAddr string
}

func runGroup(t *testing.T, f func(g *testGroup)) {
	synctest.Test(t, func(t *testing.T) {
		f(&testGroup{T: t, net: mem.NewNetwork(), down: map[[2]string]bool{}, heirs: map[string]string{}})
	})
}

// dialer makes the connections of the server at from.
func (g *testGroup) dialer(from string) client.Dialer {
	return client.DialerFunc(func(ctx context.Context, _, to string) (net.Conn, error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.down[[2]string{from, to}] {
			return nil, net.ErrClosed
		}
		c, err := g.net.Dial(ctx, cmp.Or(g.heirs[to], to))
		if err == nil {
			g.links = append(g.links, link{c, from, to})
		}
		return c, err
	})
}

// block ends the connections from one server to some addresses, and refuses new ones until heal.
func (g *testGroup) block(from string, addrs ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, to := range addrs {
		g.down[[2]string{from, to}] = true
	}
	for _, l := range g.links {
		if g.down[[2]string{l.from, l.to}] {
			_ = l.Close() // it may be closed already
		}
	}
}

// part cuts m off from the other members.
func (g *testGroup) part(m *testMember) {
	for _, other := range g.members {
		g.block(m.addr, other.addr, other.haAddr)
		g.block(other.addr, m.addr, m.haAddr)
	}
}

// isolate cuts m off from the controller too.
func (g *testGroup) isolate(m *testMember) {
	g.part(m)
	g.block(m.addr, controllerAddr)
	g.block(controllerAddr, m.addr)
}

func (g *testGroup) heal() {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.down)
}

// listen serves addr. newHandler is called for each connection.
func (g *testGroup) listen(addr string, newHandler func() client.Handler) {
	l, err := g.net.Listen(addr)
	require.NoError(g, err)
	var conns []*client.Conn
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			conns = append(conns, client.NewConn(c, client.Options{Handler: newHandler(), Log: slog.New(slog.DiscardHandler)}))
		}
	})
	g.Cleanup(func() {
		require.NoError(g, l.Close())
		accepting.Wait()
		for _, c := range conns {
			_ = c.Close() // the other end may have closed it
		}
	})
}

func (g *testGroup) startController() {
	set := config.NewControllerSet()
	testconf.Load(g, set, "controllerDLegerGroup=g\ncontrollerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-"+controllerAddr+
		"\ncontrollerStorePath=/c\nbindAddress="+host)
	c, err := controller.New(controller.Options{Config: set, FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Dialer: g.dialer(controllerAddr), NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(g.net, o) }})
	require.NoError(g, err)
	require.NoError(g, c.Start())
	g.Cleanup(func() { require.NoError(g, c.Close(context.Background())) })
}

// startNameServer plays one that lists the members that the test gives to list.
func (g *testGroup) startNameServer() {
	g.listen(namesrvAddr, func() client.Handler {
		return func(_ *client.Conn, req *codec.Command) *codec.Command {
			g.mu.Lock()
			defer g.mu.Unlock()
			resp := codec.NewResponse(req, codec.RespSuccess, "")
			if req.Code == codec.ReqGetBrokerMemberGroup {
				resp.Body, _ = body.Encode(&body.GetBrokerMemberGroupResponseBody{ // plain data
					BrokerMemberGroup: &body.BrokerMemberGroup{BrokerAddrs: g.alive}})
			}
			return resp
		}
	})
}

func (g *testGroup) list(members ...*testMember) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.alive = map[int64]string{}
	for _, m := range members {
		g.alive[m.o.Config.Broker().BrokerId] = m.addr
	}
}

// open builds a member that others cannot reach yet.
func (g *testGroup) open(conf string) *testMember { return g.openOn(vfs.NewMem(), conf) }

func (g *testGroup) openOn(disk *vfs.MemFS, conf string) *testMember {
	port := 100 + 10*len(g.members)
	m := &testMember{e: servicetest.Open(g.T, disk, "brokerIP1="+host+"\nbrokerIP2="+host+"\n"+conf),
		addr: fmt.Sprint(host, ":", port), haAddr: fmt.Sprint(host, ":", port+1)}
	require.NoError(g, m.e.Self.Advertise(port))
	require.NoError(g, m.e.Self.AdvertiseHA(port+1))
	m.replica = openReplica(g.T, m.e, m.e.RegistrarOn(g.dialer(m.addr)), g.dialer(m.addr))
	m.e.OnArrival(func(*store.Arrival) { m.o.State.Arrived() })
	m.e.Tasks.Go(func() { m.o.State.Run(m.e.Tasks.Stopping()) })
	g.members = append(g.members, m)
	return m
}

// start takes the steps of a broker's start that concern a Node.
func (g *testGroup) start(m *testMember) *testMember {
	if !m.e.Self.IsSlave() {
		require.NoError(g, m.o.State.Lead())
	}
	require.NoError(g, m.StartDelivery())
	g.listen(m.addr, m.newHandler)
	l, err := g.net.Listen(m.haAddr)
	require.NoError(g, err)
	m.Listen(l)
	m.Start()
	synctest.Wait()
	return m
}

// elect starts a controller and a member for each conf. It returns when the first is master and all are in sync.
func (g *testGroup) elect(confs ...string) []*testMember {
	g.startController()
	for _, conf := range confs {
		m := g.open(conf)
		m.e.Config.Override("controllerAddr", controllerAddr) // the settings of DLedger name one for each member
		g.start(m)
		g.await("a role", func() bool { return m.Replicas().Role.Epoch > 0 })
		pass(time.Millisecond) // so that the times of their starts differ
	}
	g.awaitMaster(g.members[0], g.members[1:]...)
	return g.members
}

// awaitMaster waits until m serves, with these slaves in sync.
func (g *testGroup) awaitMaster(m *testMember, slaves ...*testMember) {
	g.Helper()
	g.await("the master", func() bool { return m.Serves() == nil && m.Ready() == nil })
	for _, s := range slaves {
		g.await("a slave", func() bool { return s.master() == m.addr && s.Ready() == nil && s.o.State.Status().Complete })
		// The master may hear of its new SyncStateSet after the slave does.
		g.await("the SyncStateSet", func() bool {
			return m.controlled == nil || slices.Contains(m.Replicas().Role.SyncStateSet, s.Replicas().ID)
		})
	}
}

// pass lets virtual time pass, and waits for all that became due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// await returns how long it took until cond held.
func (g *testGroup) await(what string, cond func() bool) time.Duration {
	g.Helper()
	began := time.Now()
	for synctest.Wait(); !cond(); pass(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			for _, m := range g.members {
				g.Logf("%s: ready: %v; %+v", m.addr, m.Ready(), m.Replicas())
			}
			g.Fatal("waited in vain for", what)
		}
	}
	return time.Since(began)
}

// send stores a message in queue 0 of T, and waits for the replicas.
func (m *testMember) send(text string) store.PutResult {
	return m.e.Store.Put(&codec.Message{Topic: "T", Body: []byte(text), BornHost: servicetest.Remote,
		StoreHost: m.e.Self.StoreHost(), WaitStoreMsgOK: true})
}

func (g *testGroup) mustSend(m *testMember, text string) store.PutResult {
	g.Helper()
	put := m.send(text)
	require.Equal(g, store.PutOK, put.Status, "%v", put.Err)
	return put
}

// requireQueue waits until queue 0 of T has as many messages as want, and compares them.
func (g *testGroup) requireQueue(m *testMember, want ...string) {
	g.Helper()
	g.await(fmt.Sprint(want), func() bool { return m.e.Count("T", 0) == len(want) })
	var records []byte
	for _, entry := range m.e.Store.QueueEntries("T", 0, 0, len(want)) {
		record, err := m.e.Store.ReadRecord(entry.PhyOffset, nil)
		require.NoError(g, err)
		records = append(records, record...)
	}
	require.Equal(g, want, servicetest.Bodies(g.T, records))
}

func (m *testMember) newHandler() client.Handler {
	from := m.e.Connect()
	return func(_ *client.Conn, req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Code, resp.Remark = refusal.Of(m.serve(from, req, resp))
		return resp
	}
}

// withHeader calls f with the header of req, and puts the header that it returns into resp.
func withHeader[In, Out any](req, resp *codec.Command, f func(*In) (*Out, error)) error {
	in := new(In)
	if err := codec.DecodeHeader(req, in); err != nil {
		return err
	}
	out, err := f(in)
	if out != nil {
		codec.EncodeHeader(resp, out)
	}
	return err
}

func (m *testMember) serve(from reactor.Conn, req, resp *codec.Command) (err error) {
	engines := m.e.Delivery.Engines()
	switch req.Code {
	case codec.ReqNotifyBrokerRoleChanged:
		return withHeader(req, resp, func(h *codec.NotifyBrokerRoleChangedRequestHeader) (*struct{}, error) {
			return nil, m.RoleChanged(h, req.Body)
		})
	case codec.ReqExchangeBrokerHAInfo:
		return withHeader(req, resp, func(h *codec.ExchangeHAInfoHeader) (*codec.ExchangeHAInfoHeader, error) {
			return m.ExchangeHAInfo(h), nil
		})
	case codec.ReqHandover:
		return withHeader(req, resp, func(h *codec.HandoverRequestHeader) (*codec.HandoverResponseHeader, error) {
			if h.Prepare {
				return nil, m.PrepareTakeover()
			}
			return m.HandOver(h)
		})
	case codec.ReqFollowState:
		resp.Body = m.Horizons()
		return withHeader(req, resp, func(h *FollowStateHeader) (*FollowStateResponse, error) {
			answer, err := m.ServeFollowState(from, h)
			if err == nil {
				answer.KeepsReaders = true
			}
			return answer, err
		})
	case codec.ReqListArchive:
		return withHeader(req, resp, func(h *backfill.ListHeader) (status *backfill.Status, err error) {
			status, resp.Body, err = m.ListArchive(h)
			return status, err
		})
	case codec.ReqReadCommitLog:
		*resp = *m.serveReadLog(req)
		return client.Check(req, resp)
	case codec.ReqGetBrokerHAStatus:
		resp.Body, err = body.Encode(m.HAInfo())
	case codec.ReqGetBrokerRuntimeInfo:
		info := map[string]string{"commitLogMinOffset": fmt.Sprint(int64(m.e.Store.MinPhyOffset())),
			"commitLogMaxOffset": fmt.Sprint(int64(m.e.Store.MaxPhyOffset())),
			"bootTimestamp":      strconv.FormatInt(m.e.Self.StartMillis, 10)}
		m.RuntimeInfo(info)
		resp.Body, err = body.Encode(&body.KVTable{Table: info})
	case codec.ReqGetBrokerConfig:
		resp.Body = []byte(m.e.Config.Describe())
	case codec.ReqGetAllConsumerOffset:
		resp.Body, err = body.Encode(new(m.e.Offsets.Wrapper()))
	case codec.ReqGetAllDelayOffset:
		resp.Body, err = engines.Schedule.JSON()
	case codec.ReqGetTimerCheckPoint:
		resp.Body = new(engines.Timer.Checkpoint()).Encode()
	case codec.ReqUpdateConsumerOffset:
		return withHeader(req, resp, func(h *codec.UpdateConsumerOffsetRequestHeader) (*struct{}, error) {
			return nil, m.e.Offsets.Commit(servicetest.Remote, h.ConsumerGroup, h.Topic, h.QueueID, h.CommitOffset)
		})
	case codec.ReqUpdateAndCreateTopic:
		return m.createTopic(req.Get("topic"))
	default:
		return refusal.New(codec.RespRequestCodeNotSupported, "")
	}
	return err
}

func (m *testMember) createTopic(name string) error {
	if err := m.e.Topics.Update(body.TopicConfig{TopicName: name, ReadQueueNums: 1, WriteQueueNums: 1,
		Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag}); err != nil {
		return err
	}
	m.PushTopics(true)
	return m.Commit()
}
