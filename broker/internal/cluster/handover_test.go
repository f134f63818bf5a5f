package cluster

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/local"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/linger"
	"skylark/reactor"
	"skylark/store"
)

func TestFormerMasterForwardsToTheLatestMaster(t *testing.T) {
	servicetest.Run(t, controllerMode, func(t *testing.T, e *servicetest.Env) {
		r := newReplica(t, e, nil)
		r.depose(t, 1, peerAddr)
		require.False(t, r.Gate().On(), "it has never been master")
		require.NoError(t, r.elect(t, 2))
		r.depose(t, 3, peerAddr)
		require.Equal(t, peerAddr, r.Gate().Target())
		r.depose(t, 4, "next:1")
		require.Equal(t, "next:1", r.Gate().Target())
		require.NoError(t, r.elect(t, 5))
		require.False(t, r.Gate().On())
	})
}

func TestForwardedPullCarriesWhatTheNewMasterCannotKnow(t *testing.T) {
	f := func(sub *conn.Subscription, broadcaster string, want map[string]string) {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			r, from, pull := newReplica(t, e, nil), e.Connect(), codec.NewRequest(codec.ReqPullMessage)
			r.o.Services.DescribeMember = func(*codec.PullMessageHeader, reactor.Conn) clients.Member {
				return clients.Member{Filter: sub, Broadcaster: broadcaster}
			}
			(&codec.PullMessageHeader{ConsumerGroup: []byte("g"), Topic: []byte("T"), SysFlag: 2}).Encode(pull)
			got := r.Forwarded(pull, from, "a")
			for _, key := range []string{"sysFlag", "subscription", "expressionType", "proxyFrowardClientId"} {
				require.Equal(t, want[key], got.Get(key), key)
			}
			require.Equal(t, strconv.FormatUint(from.ID(), 10), got.Get(local.ExtForwardedConn))
			require.Equal(t, "2", pull.Get("sysFlag"), "the original must still match its signature")
		})
	}
	f(nil, "", map[string]string{"sysFlag": "2"})
	f(nil, "c1", map[string]string{"sysFlag": "2", "proxyFrowardClientId": "c1"})
	f(&conn.Subscription{Data: body.SubscriptionData{SubString: "a > 1", ExpressionType: "SQL92"}}, "",
		map[string]string{"sysFlag": "6", "subscription": "a > 1", "expressionType": "SQL92"})
}

func TestForwardedPullSaysWhetherItsOffsetWasStored(t *testing.T) {
	for stored, want := range map[bool]string{false: "", true: "true"} {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			r, pull := newReplica(t, e, nil), codec.NewRequest(codec.ReqPullMessage)
			r.o.Services.DescribeMember = func(*codec.PullMessageHeader, reactor.Conn) clients.Member {
				return clients.Member{Stored: stored}
			}
			(&codec.PullMessageHeader{ConsumerGroup: []byte("g"), Topic: []byte("T")}).Encode(pull)
			require.Equal(t, want, r.Forwarded(pull, e.Connect(), "a").Get(local.ExtForwardedStored))
		})
	}
}

func TestHandoverMovesTheLogAndTheTables(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(elected, elected) // sends do not wait for the slave
		a, b := m[0], m[1]
		g.mustSend(a, "first")
		require.NoError(g, a.e.Offsets.Commit(servicetest.Remote, "g", "T", 0, 1))
		answer, err := a.HandOver(&codec.HandoverRequestHeader{To: -1})
		require.NoError(g, err)
		require.Equal(g, b.addr, answer.MasterAddress)
		require.False(g, b.o.Self.IsSlave(), "the answer waits for the new master")
		synctest.Wait() // which holds requests itself until its term is open
		require.NoError(g, b.Leads())
		require.Equal(g, map[int32]codec.QueueOffset{0: 1}, b.e.Offsets.Offsets("g", "T"))
		require.NotEqual(g, store.PutOK, a.send("too late").Status)
		require.Equal(g, b.addr, a.Gate().Target())

		g.awaitMaster(b, a)
		g.mustSend(b, "second")
		_, err = b.HandOver(&codec.HandoverRequestHeader{To: 1})
		require.NoError(g, err)
		g.awaitMaster(a, b)
		require.False(g, a.Gate().On())
		g.mustSend(a, "third")
		g.requireQueue(b, "first", "second", "third")
	})
}

func TestFailedHandoverLeavesTheMasterServing(t *testing.T) {
	for name, spoil := range map[string]func(g *testGroup, a, b *testMember){
		"the slave is stopping":  func(g *testGroup, _, b *testMember) { b.Leave(g.Context(), new(linger.Clients)) },
		"the slave gets no log":  func(g *testGroup, a, b *testMember) { g.block(b.addr, a.haAddr) },
		"the slave is away":      func(g *testGroup, a, b *testMember) { g.block(a.addr, b.addr) },
		"the controller is away": func(g *testGroup, a, _ *testMember) { g.block(a.addr, controllerAddr) },
	} {
		t.Run(name, func(t *testing.T) {
			runGroup(t, func(g *testGroup) {
				m := g.elect(elected, elected)
				spoil(g, m[0], m[1])
				synctest.Wait()
				_, err := m[0].HandOver(&codec.HandoverRequestHeader{To: -1})
				require.Error(g, err)
				require.NoError(g, m[0].Leads())
				require.False(g, m[0].Gate().On())
				g.mustSend(m[0], "x")
			})
		})
	}
}
