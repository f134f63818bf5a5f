package replication_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// What haAckRule=majority promises: every message that was acknowledged is on a majority of the replicas;
// one of three may be lost, two may not, and whoever is elected has everything.
func TestQuorum(t *testing.T) {
	t.Parallel()
	g := StartGuided(t)
	a, b, c := g.Broker(QuorumConf), g.Broker(QuorumConf), g.Broker(QuorumConf)
	g.InSync(a, 3)
	a.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	sent := 0
	send := func(to *Instance, on ...*Instance) {
		t.Helper()
		to.MustSend("T", 0, "", fmt.Sprint(sent))
		sent++
		end := to.Store().MaxPhyOffset()
		require.True(t, slices.ContainsFunc(on,
			func(r *Instance) bool { return r.Store().MaxPhyOffset() >= end }),
			"acknowledged before a replica has it")
	}
	for range 50 {
		send(a, b, c)
	}

	c.Stop()
	for range 50 {
		send(a, b)
	}

	b.HangUpAndStop()
	a.Eventually(func() bool { return a.Cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	end := a.Store().MaxPhyOffset()
	answer := a.Send("T", 0, "", []byte("no"))
	require.Equal(t, codec.RespSystemError, answer.Code)
	require.Contains(t, answer.Remark, "in-sync replicas not enough")
	require.Equal(t, end, a.Store().MaxPhyOffset(), "nothing was stored")

	b = Start(t, b.Setup)
	g.InSync(a, 2)
	send(a, b)
	a.HangUpAndStop()
	b.Eventually(func() bool { return !b.Self.IsSlave() })
	b.WaitQueue("T", 0, sent)
	require.Equal(t, codec.RespSystemError, b.Send("T", 0, "", []byte("no")).Code, "alone it is no majority")
	a = Start(t, a.Setup)
	g.InSync(b, 2)
	send(b, a)
	b.WaitQueue("T", 0, sent)
	var got []string
	for _, rec := range b.All("T", 0) {
		got = append(got, string(rec.Body))
	}
	require.Len(t, got, sent)
	for i, text := range got {
		require.Equal(t, fmt.Sprint(i), text)
	}
}

// The slaves stop one after the other, then the master. The slaves alone elect the one that has everything.
func TestAnyMajorityElects(t *testing.T) {
	t.Parallel()
	g, a, b, c := StartQuorum(t, "")
	b.HangUpAndStop()
	a.MustSend("T", 0, "", "second")
	c.HangUpAndStop()
	a.Eventually(func() bool { return a.Cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	a.HangUpAndStop()
	b, c = Start(t, b.Setup), Start(t, c.Setup)
	c.Eventually(func() bool { return !c.Self.IsSlave() })
	require.Len(t, c.All("T", 0), 2)
	g.InSync(c, 2)
	c.MustSend("T", 0, "", "third")
	b.WaitQueue("T", 0, 3)
}

// The role moves under load, by a handover and by mqadmin electMaster.
func TestQuorumMovesTheRole(t *testing.T) {
	t.Parallel()
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		t.Run(flush, func(t *testing.T) {
			g := StartGuided(t)
			conf := QuorumConf + "flushDiskType=" + flush + "\n"
			a, b, c := g.Broker(conf), g.Broker(conf), g.Broker(conf)
			g.InSync(a, 3)
			a.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
			s := g.Send(a.Addr().String(), 4)
			s.Sent(a, 200)
			said, err := g.HandOver(3)
			require.NoError(t, err)
			s.Sent(a, 200)
			s.Quick(t, said)
			s.End(c)
			g.InSync(c, 3)

			end := c.Store().DispatchedWhere()
			req := Request(codec.ReqControllerElectMaster, &codec.ElectMasterRequestHeader{ClusterName: "DefaultCluster",
				BrokerName: "broker-a", BrokerID: 2, DesignateElect: true}, nil)
			_, err = g.Client.Do(t.Context(), OnlyController, req)
			require.NoError(t, err)
			// With SYNC_FLUSH it holds requests back until a slave has confirmed the end of its log.
			b.Eventually(func() bool { return !b.Self.IsSlave() && b.Store().DispatchedWhere() >= end })
			for q := range 4 {
				require.Equal(t, c.Store().MaxOffset("T", int32(q)), b.Store().MaxOffset("T", int32(q)))
			}
		})
	}
}
