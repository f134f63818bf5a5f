package cluster

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/slave"
	"skylark/client"
	"skylark/codec"
)

const otherName = "brokerName=b\n"

// inherit sends all later connections to the ports of gone, which is cut off, to the ports of heir.
func (g *testGroup) inherit(gone, heir *testMember) {
	g.isolate(gone)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.heirs[gone.addr], g.heirs[gone.haAddr] = heir.addr, heir.haAddr
	for _, m := range g.members {
		delete(g.down, [2]string{m.addr, gone.addr})
		delete(g.down, [2]string{m.addr, gone.haAddr})
	}
}

// giveBack undoes inherit.
func (g *testGroup) giveBack(to *testMember) {
	g.mu.Lock()
	clear(g.heirs)
	g.mu.Unlock()
	g.part(to) // ends the connections to the heir
	g.heal()
}

// startStranger starts the master of another broker name, whose log is longer than that of the tests.
func (g *testGroup) startStranger(conf string) *testMember {
	m := g.start(g.open(conf + otherName))
	g.awaitMaster(m)
	for range 20 {
		g.mustSend(m, "foreign")
	}
	return m
}

// electWithMessage starts a quorum that has the message "own". Its slaves cannot reach the controller afterwards, so they go
// on looking for their master.
func (g *testGroup) electWithMessage() (master *testMember, slaves []*testMember) {
	members := g.elect(quorum, quorum, quorum)
	require.NoError(g, members[0].createTopic("T"))
	g.mustSend(members[0], "own")
	for _, s := range members[1:3] {
		g.requireQueue(s, "own")
		g.block(s.addr, controllerAddr)
	}
	return members[0], members[1:3:3]
}

func TestSlaveKeepsItsLogWhenAStrangerHasItsMastersAddress(t *testing.T) {
	for name, onlyHAPort := range map[string]bool{"both ports": false, "the port of replication": true} {
		t.Run(name, func(t *testing.T) {
			runGroup(t, func(g *testGroup) {
				old, slaves := g.electWithMessage()
				stranger := g.startStranger(elected)
				g.inherit(old, stranger)
				for _, s := range slaves {
					if onlyHAPort {
						g.block(s.addr, old.addr)
					}
				}
				pass(30 * time.Second)
				require.Empty(g, stranger.Slaves())
				for _, s := range slaves {
					require.False(g, s.Linked())
					g.requireQueue(s, "own")
				}

				g.giveBack(old)
				for _, m := range append(slaves, old) {
					g.await("the group", func() bool { return m.Ready() == nil })
					g.requireQueue(m, "own")
				}
			})
		})
	}
}

func TestSlaveKeepsItsLogWhenANamesakeOfAnotherClusterHasItsMastersAddress(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		old, slaves := g.electWithMessage()
		namesake := g.open(elected + "brokerClusterName=other\n")
		g.block(namesake.addr, controllerAddr) // it has controllers of its own
		require.NoError(g, g.start(namesake).elect(g.T, 9))
		for range 20 {
			g.mustSend(namesake, "foreign")
		}
		g.inherit(old, namesake)
		pass(30 * time.Second)
		require.Empty(g, namesake.Slaves())
		for _, s := range slaves {
			g.requireQueue(s, "own")
		}
	})
}

// Releases up to 0.2.0 did not mind such a group, and its log is still copied.
func TestSlaveWithoutSharedStateFollowsAMasterOfAnotherClusterName(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		master, slave := g.start(g.open("brokerRole=SYNC_MASTER")), g.start(g.open(fixedSlave+"brokerClusterName=other"))
		slave.MasterFound(master.addr, master.haAddr)
		for _, text := range []string{"first", "after a new connection"} {
			g.await("the link", func() bool { return slave.Linked() && len(master.Slaves()) == 1 })
			g.mustSend(master, text)
			g.part(slave)
			g.await("the link's end", func() bool { return !slave.Linked() })
			g.heal()
		}
		g.requireQueue(slave, "first", "after a new connection")
	})
}

func TestFixedSlaveKeepsItsLogWhenAStrangerHasItsMastersAddress(t *testing.T) {
	f := func(name string, unlisted, late bool) {
		t.Run(name, func(t *testing.T) {
			runGroup(t, func(g *testGroup) {
				master, slave := g.start(g.open("brokerRole=SYNC_MASTER")), g.open(fixedSlave)
				var starting atomic.Bool // the stranger's ports open just before the slave dials that of replication
				slave.o.Net.HADialer = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
					if starting.Swap(false) {
						g.heal()
					}
					return g.dialer(slave.addr).DialContext(ctx, network, addr)
				})
				g.start(slave)
				stranger := g.startStranger("")
				slave.MasterFound(master.addr, master.haAddr)
				g.awaitMaster(master, slave)
				require.NoError(g, master.createTopic("T"))
				g.mustSend(master, "own")
				g.requireQueue(slave, "own")

				if unlisted {
					slave.MasterFound("", "")
				}
				if g.inherit(master, stranger); late {
					g.block(slave.addr, master.addr, master.haAddr)
					starting.Store(true)
				}
				pass(30 * time.Second)
				require.Empty(g, stranger.Slaves())
				g.requireQueue(slave, "own")

				g.giveBack(master)
				g.await("the link, which needs no name server", slave.Linked)
				slave.MasterFound(master.addr, master.haAddr)
				g.awaitMaster(master, slave)
				g.mustSend(master, "next")
				g.requireQueue(slave, "own", "next")
			})
		})
	}
	f("the name servers still list the master", false, false)
	f("they list none", true, false)
	f("the stranger starts between the question and the connection", false, true)
}

func TestSlavePollsNoStrangerAtItsOlderMastersAddress(t *testing.T) {
	servicetest.Run(t, fixedSlave, func(t *testing.T, e *servicetest.Env) {
		master := peer{codec.ReqGetBrokerConfig: memberSettings}
		r := newReplica(t, e, master)
		r.sync.Store(r.newSynchronize())
		r.MasterFound(peerAddr, "")
		polls := func() bool {
			return r.syncTables(t.Context(), false, func(context.Context, *slave.SlaveSynchronize) bool { return true })
		}
		restartWith := func(settings string) {
			r.o.Registrar.Client().Drop(peerAddr)
			synctest.Wait()
			master[codec.ReqGetBrokerConfig] = settings
		}
		require.True(t, polls())
		restartWith(otherName)
		require.False(t, polls())
		require.False(t, polls())
		restartWith(memberSettings)
		require.True(t, polls())
	})
}

func TestNoticeForAnotherBrokerNameChangesNoRole(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		members := g.elect(quorum, quorum, quorum)
		for _, master := range []int64{0, 2} { // a call to vote, and the outcome of an election
			for _, m := range members {
				require.ErrorContains(g, m.RoleChanged(&codec.NotifyBrokerRoleChangedRequestHeader{BrokerName: "b",
					MasterBrokerID: &master, MasterEpoch: new(int32(9)), MasterAddress: "elsewhere:1"}, nil), `"b"`)
			}
			pass(time.Second)
			g.mustSend(members[0], "own")
		}
	})
}
