package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

const actingConf = "enableSlaveActingMaster=true\nenableRemoteEscape=true\ntotalReplicas=2\nbrokerHeartbeatInterval=100\n" +
	"syncBrokerMemberGroupPeriod=100\nbrokerNotActiveTimeoutMillis=9000\nslaveReadEnable=true\nmessageDelayLevel=1s 2s 3s\n" +
	"haSendHeartbeatInterval=200\nhaHousekeepingInterval=9000\ntransactionCheckInterval=300\ntransactionTimeOut=3600000\n"

// A slave acts as master while there is none: what is delayed goes to another broker, consumers read here and commit here;
// the master comes online when the slave follows it and its progress was taken back.
func TestActingMaster(t *testing.T) {
	for name, conf := range map[string]string{"open": "", "access control": ACLConf} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testActingMaster(t, conf, func(*Instance) {})
		})
	}
	t.Run("the master's offsets have the greater version", func(t *testing.T) {
		t.Parallel()
		testActingMaster(t, ACLConf, func(m *Instance) {
			m.CreateGroup("G", nil)
			m.Offsets.NextState(1)
		})
	})
	t.Run("the group first starts on the slave", func(t *testing.T) {
		t.Parallel()
		testActingMaster(t, "", func(m *Instance) { m.Offsets.NextState(1) })
	})
}

func testActingMaster(t *testing.T, accessConf string, beforeTheSlave func(m *Instance)) {
	ns := StartNameServer(t)
	at := func(conf string) string { return fmt.Sprintf("namesrvAddr=%s\n%s%s", ns, actingConf+accessConf, conf) }
	m := StartReplica(t, at(""))
	m.Eventually(func() bool { return !m.Self.Isolated.Load() })
	beforeTheSlave(m)
	s := StartReplica(t, at("brokerRole=SLAVE\nbrokerId=1\n"))
	other := StartReplica(t, fmt.Sprintf("namesrvAddr=%s\nbrokerName=broker-b\n", ns)+accessConf)
	for _, b := range []*Instance{m, other} {
		b.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	}
	for range 10 {
		m.MustSend("T", 0, "", "x")
	}
	m.AwaitCopy(s)
	s.Eventually(func() bool {
		_ = s.Cluster.CopyTables()
		return !s.Self.Isolated.Load() && s.Topics.Get("T") != nil && m.Cluster.AliveReplicas() == 2
	})
	require.False(t, s.Self.Acting.Load())
	m.MustSend("T", 0, "DELAY\x013", "late")
	settled := m.SendHalf("T", "pg", "settled", "k", "v")
	m.SendHalf("T", "pg", "open", codec.PropDelayTimeLevel, "1")
	m.MustEnd(settled, codec.SysFlagTransactionRollback)
	m.AwaitCopy(s)

	end := m.Store().MaxPhyOffset()
	m.Peer.Close()
	m.Broker.Close(t.Context())
	s.Eventually(func() bool { return s.Self.Acting.Load() })
	other.Eventually(func() bool {
		for q := range 4 {
			for _, rec := range other.All("T", q) {
				if string(rec.Body) == "late" {
					return true
				}
			}
		}
		return false
	})
	other.Eventually(func() bool { return other.Transactions().Stats().Open == 1 })
	s.Eventually(func() bool { at, _ := s.Offsets.Query(codec.TransGroup, codec.HalfTopic, 0); return at == 2 })
	require.Equal(t, end, s.Store().MaxPhyOffset(), "the slave's log stays the master's")
	other.WaitQueue(codec.HalfTopic, 0, 1)
	require.Len(t, other.All(codec.HalfTopic, 0), 1)
	half := other.All(codec.HalfTopic, 0)[0]
	require.Equal(t, "open", string(half.Body))
	level, _ := half.Property(codec.PropDelayTimeLevel)
	require.Equal(t, "1", string(level))
	group, _ := half.Property(codec.PropProducerGroup)
	require.Equal(t, "pg", string(group))
	s.CreateGroup("G", nil)
	s.Commit("G", "T", 0, 9)
	require.NoError(t, s.Offsets.Persist())

	m = Start(t, Setup{Conf: at(""), Dir: m.Setup.Dir, Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }})
	m.Eventually(func() bool { return !m.Self.Isolated.Load() })
	got, ok := m.Offsets.Query("G", "T", 0)
	require.True(t, ok)
	require.EqualValues(t, 9, got, "taken back before the master was seen by anybody")
	s.Eventually(func() bool { return !s.Self.Acting.Load() && s.Cluster.Linked() })
	at2, _ := m.Offsets.Query(codec.TransGroup, codec.HalfTopic, 0)
	require.EqualValues(t, 2, at2, "the other broker has it now")
	m.SendHalf("T", "pg", "new", "k", "v")
	m.Eventually(func() bool { return m.Transactions().Stats().Open == 1 })
	m.MustSend("T", 1, "", "again")
	m.AwaitCopy(s)
	require.Never(t, func() bool { return len(m.All("T", 0)) > 10 }, 300*time.Millisecond, 50*time.Millisecond,
		"the delayed message was delivered elsewhere already")
}
