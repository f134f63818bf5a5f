package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

const quorumConf = "haAckRule=majority\ntotalReplicas=3\n"

// What haAckRule=majority promises: every message that was acknowledged is on a majority of the replicas;
// one of three may be lost, two may not, and whoever is elected has everything.
func TestQuorum(t *testing.T) {
	t.Parallel()
	g := startGuided(t)
	a, b, c := g.broker(quorumConf), g.broker(quorumConf), g.broker(quorumConf)
	g.inSync(a, 3)
	a.createTopic("T", 4, codec.PermRead|codec.PermWrite)
	sent := 0
	send := func(to *testBroker, on ...*testBroker) {
		t.Helper()
		to.mustSend("T", 0, "", fmt.Sprint(sent))
		sent++
		end := to.store.MaxPhyOffset()
		require.True(t, slices.ContainsFunc(on,
			func(r *testBroker) bool { return r.store.MaxPhyOffset() >= end }),
			"acknowledged before a replica has it")
	}
	for range 50 {
		send(a, b, c)
	}

	c.stop()
	for range 50 {
		send(a, b)
	}

	b.peer.Close()
	b.stop()
	a.eventually(func() bool { return a.cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	end := a.store.MaxPhyOffset()
	answer := a.send("T", 0, "", []byte("no"))
	require.Equal(t, codec.RespSystemError, answer.Code)
	require.Contains(t, answer.Remark, "in-sync replicas not enough")
	require.Equal(t, end, a.store.MaxPhyOffset(), "nothing was stored")

	b = start(t, b.s)
	g.inSync(a, 2)
	send(a, b)
	a.peer.Close()
	a.stop()
	b.eventually(func() bool { return !b.self.IsSlave() })
	b.waitQueue("T", 0, sent)
	require.Equal(t, codec.RespSystemError, b.send("T", 0, "", []byte("no")).Code, "alone it is no majority")
	a = start(t, a.s)
	g.inSync(b, 2)
	send(b, a)
	b.waitQueue("T", 0, sent)
	var got []string
	for _, rec := range b.all("T", 0) {
		got = append(got, string(rec.Body))
	}
	require.Len(t, got, sent)
	for i, text := range got {
		require.Equal(t, fmt.Sprint(i), text)
	}
}

// kill stops a replica that clients are connected to.
func kill(b *testBroker) {
	b.peer.Close()
	b.stop()
}

// startQuorum starts three replicas, and sends one message to topic T.
func startQuorum(t *testing.T, conf string) (g *guided, a, b, c *testBroker) {
	g = startGuided(t)
	a, b, c = g.broker(quorumConf+conf), g.broker(quorumConf+conf), g.broker(quorumConf+conf)
	g.inSync(a, 3)
	a.createTopic("T", 4, codec.PermRead|codec.PermWrite)
	a.mustSend("T", 0, "", "first")
	return g, a, b, c
}

// The slaves stop one after the other, then the master. The slaves alone elect the one that has everything.
func TestAnyMajorityElects(t *testing.T) {
	t.Parallel()
	g, a, b, c := startQuorum(t, "")
	kill(b)
	a.mustSend("T", 0, "", "second")
	kill(c)
	a.eventually(func() bool { return a.cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	kill(a)
	b, c = start(t, b.s), start(t, c.s)
	c.eventually(func() bool { return !c.self.IsSlave() })
	require.Len(t, c.all("T", 0), 2)
	g.inSync(c, 2)
	c.mustSend("T", 0, "", "third")
	b.waitQueue("T", 0, 3)
}

// The role moves under load, by a handover and by mqadmin electMaster.
func TestQuorumMovesTheRole(t *testing.T) {
	t.Parallel()
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		t.Run(flush, func(t *testing.T) {
			g := startGuided(t)
			conf := quorumConf + "flushDiskType=" + flush + "\n"
			a, b, c := g.broker(conf), g.broker(conf), g.broker(conf)
			g.inSync(a, 3)
			a.createTopic("T", 4, codec.PermRead|codec.PermWrite)
			s := g.send(a.Addr().String(), 4)
			s.sent(a, 200)
			said, err := g.handOver(3)
			require.NoError(t, err)
			s.sent(a, 200)
			s.quick(t, said)
			s.end(c)
			g.inSync(c, 3)

			end := c.store.DispatchedWhere()
			req := codec.NewRequest(codec.ReqControllerElectMaster)
			codec.EncodeHeader(req, &codec.ElectMasterRequestHeader{ClusterName: "DefaultCluster",
				BrokerName: "broker-a",
				BrokerID:   2, DesignateElect: true})
			_, err = g.client.Do(t.Context(), onlyController, req)
			require.NoError(t, err)
			// With SYNC_FLUSH it holds requests back until a slave has confirmed the end of its log.
			b.eventually(func() bool { return !b.self.IsSlave() && b.store.DispatchedWhere() >= end })
			for q := range 4 {
				require.Equal(t, c.store.MaxOffset("T", int32(q)), b.store.MaxOffset("T", int32(q)))
			}
		})
	}
}
