package cluster

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/client"
	"skylark/codec"
)

const actingGroup = "enableSlaveActingMaster=true\ntotalReplicas=2\nnamesrvAddr=" + namesrvAddr + "\n"

func TestMasterComesOnlineOnceItsLiveSlaveFollows(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		g.startNameServer()
		slave, master := g.open(actingGroup+fixedSlave), g.open(actingGroup)
		g.list(slave)
		g.start(slave)
		require.True(g, slave.o.Self.Acting.Load())
		require.NoError(g, slave.Ready())

		stillOut := func(why string) {
			pass(2 * handshakeTimeout)
			require.ErrorContains(g, master.Ready(), "stays out of the routes", why)
			require.Error(g, master.Leads(), why)
		}
		g.block(master.addr, namesrvAddr)
		g.start(master)
		stillOut("no name server says who is alive")
		g.heal()
		g.block(slave.addr, master.haAddr)
		stillOut("the slave does not connect")

		g.heal()
		g.await("the master", func() bool { return master.Leads() == nil })
		g.list(master, slave)
		g.await("the slave's own role", func() bool { return !slave.o.Self.Acting.Load() && slave.Linked() })
		g.await("the count of members", func() bool { return master.AliveReplicas() == 2 })
	})
}

// Each replica counts the versions of its own file, so the master's may be the greater one.
func TestMasterComesOnlineWithTheProgressOfTheSlaveThatActed(t *testing.T) {
	for _, masterSaves := range []codec.QueueOffset{0, 5} {
		runGroup(t, func(g *testGroup) {
			commit := func(m *testMember, queueID int32, at codec.QueueOffset) {
				require.NoError(g, m.e.Offsets.Commit(servicetest.Remote, "g", "T", queueID, at))
				require.NoError(g, m.e.Offsets.Save())
			}
			g.startNameServer()
			master := g.start(g.open(actingGroup))
			for at := range masterSaves {
				commit(master, 0, at)
			}
			commit(master, 1, 5)
			g.list(master)
			slave := g.start(g.open(actingGroup + fixedSlave))
			g.awaitMaster(master, slave)

			g.part(master)
			master.o.Self.Isolated.Store(true) // as after a restart
			g.list(slave)
			g.await("the acting master", slave.o.Self.Acting.Load)
			commit(slave, 0, 9)
			commit(slave, 1, 2)
			g.heal()
			g.await("the master", master.tryOnline)
			require.Equal(g, map[int32]codec.QueueOffset{0: 9, 1: 5}, master.e.Offsets.Offsets("g", "T"))
		})
	}
}

// The acting master of another group may send check points, which get the offsets of those that this master has lost.
func TestAdoptedReviveOffsetsEndBeforeWhatTheMasterTookSinceItsStart(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		g.startNameServer()
		slave, master := g.open(actingGroup+fixedSlave), g.open(actingGroup)
		revive := master.reviveTopic()
		put := func(id int32) {
			require.NoError(g, master.e.Store.Append(&codec.Message{Topic: revive, QueueID: id, Body: []byte("{}"),
				BornHost: servicetest.Remote, StoreHost: servicetest.Remote}).Err)
			master.e.Count(revive, id)
		}
		g.list(slave)
		g.start(slave)
		put(0)
		g.block(master.addr, namesrvAddr)
		g.start(master)
		for id := range int32(2) {
			require.NoError(g, slave.e.Offsets.Commit(servicetest.Remote, codec.ReviveGroup, revive, id, 1))
			put(id)
		}
		require.NoError(g, master.recoverProgress(g.Context(), slave.addr))
		require.Equal(g, map[int32]codec.QueueOffset{0: 0}, master.e.Offsets.Offsets(codec.ReviveGroup, revive))
	})
}

func TestSlaveThatCannotGiveItsOffsetsDelaysTheMasterOnlyBriefly(t *testing.T) {
	for want, slave := range map[time.Duration]func(_ string, _, resp *codec.Command){
		0:              peer{}.serve, // RocketMQ does not know the request
		ownOffsetsWait: func(_ string, _, resp *codec.Command) { resp.Code = codec.RespSystemError },
	} {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			began := time.Now()
			(&Node{o: Options{Clock: e.Clock, Log: e.Log, Registrar: e.Registrar(slave)}}).awaitOwnOffsets(peerAddr)
			require.Equal(t, want, time.Since(began))
		})
	}
}

func TestSlaveComesOnlineOnceItFollowsTheListedMaster(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		g.startNameServer()
		master, slave := g.start(g.open(actingGroup)), g.open(actingGroup+fixedSlave)
		require.NoError(g, master.Leads(), "no other member is alive")
		g.list(master)
		g.block(slave.addr, master.haAddr)
		g.start(slave)
		pass(2 * handshakeTimeout)
		require.True(g, slave.o.Self.Isolated.Load())
		g.heal()
		g.await("the slave", func() bool { return slave.Ready() == nil })
		require.True(g, slave.Linked())
		require.False(g, slave.o.Self.Acting.Load())
	})
}

func TestSlaveWithTheSmallestIDActsOnTheNameServersNotice(t *testing.T) {
	servicetest.Run(t, "enableSlaveActingMaster=true\n"+fixedSlave, func(t *testing.T, e *servicetest.Env) {
		r := newReplica(t, e, nil)
		require.NoError(t, r.StartDelivery())
		f := func(name string, id int64, addr string, wantActing bool, wantMaster string) {
			t.Helper()
			r.MinBrokerIDChanged(&codec.NotifyMinBrokerIDChangeRequestHeader{BrokerName: name, MinBrokerID: &id,
				MinBrokerAddr: addr, HABrokerAddr: "m:2"})
			require.Equal(t, wantActing, e.Self.Acting.Load())
			require.Equal(t, wantMaster, r.master())
		}
		f("a", 0, peerAddr, false, peerAddr)
		f("another group", 1, "s:1", false, peerAddr)
		f("a", 1, "s:1", true, "")
		f("a", 0, "new:1", false, "new:1")
	})
}

func TestSlaveActsIfTheMasterLeavesWhileItIsAskedForItsAddress(t *testing.T) {
	servicetest.Run(t, "enableSlaveActingMaster=true\n"+fixedSlave, func(t *testing.T, e *servicetest.Env) {
		answer := make(chan struct{})
		offline := client.DialerFunc(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
		r := openReplica(t, e, e.Registrar(func(string, *codec.Command, *codec.Command) { <-answer }), offline)
		require.NoError(t, r.StartDelivery())
		for id, addr := range []string{peerAddr, "s:1"} {
			go r.MinBrokerIDChanged(&codec.NotifyMinBrokerIDChangeRequestHeader{BrokerName: "a", MinBrokerID: new(int64(id)),
				MinBrokerAddr: addr})
			synctest.Wait()
		}
		close(answer)
		synctest.Wait()
		require.True(t, e.Self.Acting.Load())
		require.Empty(t, r.master())
	})
}

// The delivery ends after the master is back without that message, and has given its offset to another one.
func TestSlaveDropsTheProgressOfADeliveryThatOutlastsItsActing(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		const conf = actingGroup + "enableRemoteEscape=true\n"
		g.startNameServer()
		master := g.start(g.open(conf))
		g.list(master)
		slave := g.open(conf + fixedSlave)
		sent, answer := make(chan string, 2), make(chan struct{})
		slave.e.SendDue = func(m *codec.Message) error {
			sent <- string(m.Body)
			select {
			case <-answer:
			case <-g.Context().Done():
			}
			return nil
		}
		g.awaitMaster(master, g.start(slave))
		delay := func(text string) {
			put := master.e.Store.Append(&codec.Message{Topic: codec.ScheduleTopic, Body: []byte(text),
				BornHost: servicetest.Remote, StoreHost: servicetest.Remote,
				Properties: []byte("DELAY\x011\x02REAL_TOPIC\x01T\x02REAL_QID\x010\x02")})
			g.await("the copy", func() bool { return slave.e.Store.DispatchedWhere() >= put.EndOffset })
		}
		requireActingDelivers := func(text string) {
			g.part(master) // before the message is due
			g.list(slave)
			g.await(text, func() bool { return len(sent) > 0 })
			require.Equal(g, text, <-sent)
		}
		afterPowerLoss := master.e.FS.CloneAll()
		delay("lost")
		requireActingDelivers("lost")

		master = g.start(g.openOn(afterPowerLoss, conf))
		g.await("the master", func() bool { return master.Leads() == nil })
		g.list(master, slave)
		g.await("the slave's own role", func() bool { return !slave.o.Self.Acting.Load() })
		delay("replacement")
		close(answer)
		synctest.Wait()
		requireActingDelivers("replacement")
	})
}

func TestActingSlaveWaitsAtItsDamagedRecord(t *testing.T) {
	for topic, passed := range map[string]func(*servicetest.Env) bool{
		codec.ScheduleTopic: func(e *servicetest.Env) bool { return e.Delivery.Engines().Schedule.Offsets()[1] > 0 },
		codec.TimerTopic:    func(e *servicetest.Env) bool { return e.Delivery.Engines().Timer.Status().QueueOffset > 0 },
		codec.HalfTopic:     func(e *servicetest.Env) bool { return e.Offsets.Offsets(codec.TransGroup, codec.HalfTopic)[0] > 0 },
	} {
		t.Run(topic, func(t *testing.T) {
			runGroup(t, func(g *testGroup) {
				g.startNameServer()
				master := g.start(g.open(actingGroup + "messageDelayLevel=1h\ntimerStopEnqueue=true\n"))
				g.list(master)
				slave := g.start(g.open(actingGroup + fixedSlave + "enableRemoteEscape=true\n"))
				g.awaitMaster(master, slave)
				put := master.e.Store.Append(&codec.Message{Topic: topic, Body: []byte("waits"), BornHost: servicetest.Remote,
					StoreHost: servicetest.Remote, Properties: []byte("REAL_TOPIC\x01T\x02REAL_QID\x010\x02")})
				g.await("the copy", func() bool { return slave.e.Store.DispatchedWhere() >= put.EndOffset })
				const inBody = 88
				require.NoError(g, slave.e.FS.Corrupt("/s/commitlog/00000000000000000000", int64(put.PhyOffset)+inBody, 1,
					func(b []byte) { b[0] ^= 1 }))

				g.part(master)
				g.list(slave)
				g.await("the acting master", slave.o.Self.Acting.Load)
				pass(2 * time.Minute)
				require.Len(g, slave.e.Store.QueueEntries(topic, 0, 0, 1), 1, "the store has given up waiting for a copy")
				require.False(g, passed(slave.e))
			})
		})
	}
}
