package replication_test

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// What a slave does and what it leaves to its master (Java BrokerRole.SLAVE).
func TestSlaveRules(t *testing.T) {
	m := StartReplica(t, "slaveReadEnable=true")
	m.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	for range 10 {
		m.MustSend("T", 0, "", "x")
	}
	s := StartSlaveOf(t, m, "")
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Topics.Get("T") != nil })
	answer, h := s.Pull("T", 0, 0)
	require.Equal(t, codec.RespSuccess, answer.Code)
	require.Len(t, Bodies(t, answer), 10)
	require.EqualValues(t, codec.MasterID, h.SuggestWhichBrokerID, "it has caught up")
	answer, h = s.Pull("T", 0, 10)
	require.Equal(t, codec.RespPullRetryImmediately, answer.Code, "the master has what comes next")
	require.EqualValues(t, codec.MasterID, h.SuggestWhichBrokerID)

	require.Equal(t, codec.RespSystemBusy, s.Send("T", 0, "", []byte("no")).Code)
	require.Equal(t, codec.RespSlaveNotAvailable, s.Call(codec.ReqEndTransaction, nil, nil).Code)
	for _, code := range []int{codec.ReqConsumerSendMsgBack, codec.ReqPopMessage, codec.ReqAckMessage} {
		answer := s.Call(code, nil, nil)
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Contains(t, answer.Remark, "master")
	}
	require.Equal(t, m.Store().MaxPhyOffset(), s.Store().MaxPhyOffset(), "nothing of this was stored")

	var info body.HARuntimeInfo
	s.MustCall(codec.ReqGetBrokerHAStatus, nil, &info)
	require.False(t, info.Master)
	require.True(t, info.HAClientRuntimeInfo.Activated)
	info = body.HARuntimeInfo{}
	m.MustCall(codec.ReqGetBrokerHAStatus, nil, &info)
	require.True(t, info.Master)
	require.EqualValues(t, 1, info.InSyncSlaveNums)
	require.Len(t, info.HAConnectionInfo, 1)
	require.Equal(t, m.Store().MaxPhyOffset(), info.MasterCommitLogMaxOffset)

	// Without its master the slave holds pulls, and leaves offsets that it may only not have reached yet.
	require.NoError(t, m.Close(t.Context()))
	s.Eventually(func() bool { return !s.Cluster.Linked() })
	answer, h = s.Pull("T", 0, 10)
	require.Equal(t, codec.RespPullNotFound, answer.Code)
	answer, h = s.Pull("T", 0, 500)
	require.Equal(t, codec.RespPullRetryImmediately, answer.Code)
	require.EqualValues(t, 500, h.NextBeginOffset)
}

func TestNewSlaveHasEveryMessageWhenItIsPromoted(t *testing.T) {
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := StartReplica(t, conf)
	m.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	for range 20 {
		m.MustSend("T", 0, "", strings.Repeat("x", 10_000))
	}
	s := StartSlaveOf(t, m, conf)
	m.AwaitCopy(s)
	s.WaitQueue("T", 0, 20)
	s.Eventually(func() bool { return s.Topics.Get("T") != nil && s.Cluster.Ready() == nil })
	s.Stop()
	promoted := Start(t, Setup{Conf: conf, Dir: s.Setup.Dir})
	promoted.WaitQueue("T", 0, 20)
	require.Equal(t, 20, len(promoted.PullFromZero("T")))
}

func TestSlaveFollowsAMasterWhoseNewNameWaitsForARestart(t *testing.T) {
	m := StartReplica(t, "")
	m.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	m.MustSend("T", 0, "", "x")
	require.Equal(t, codec.RespSuccess, m.UpdateConfig("brokerName=renamed").Code)
	StartSlaveOf(t, m, "").WaitQueue("T", 0, 1)
}

// A slave that began at the master's last log file gets the consumers that lag.
func TestLinkedSlaveMovesNoOffsetThatItLacks(t *testing.T) {
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := StartReplica(t, conf)
	m.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
	for _, queue := range []int{1, 0} {
		for range 10 {
			m.MustSend("T", queue, "", strings.Repeat("x", 10_000))
		}
	}
	s := StartSlaveOf(t, m, conf+"syncFromLastFile=true\n")
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Topics.Get("T") != nil && s.Cluster.Linked() })
	require.Greater(t, s.Store().MinOffset("T", 0), codec.QueueOffset(1))
	f := func(queue int, at codec.QueueOffset) {
		t.Helper()
		answer, h := s.Pull("T", queue, at)
		require.Equal(t, codec.RespPullRetryImmediately, answer.Code)
		require.Equal(t, at, h.NextBeginOffset)
		require.EqualValues(t, codec.MasterID, h.SuggestWhichBrokerID)
	}
	f(0, 1)
	f(0, 500)
	f(1, 1)
}

func TestSlaveReadDisabled(t *testing.T) {
	s := StartReplica(t, "brokerRole=SLAVE\nbrokerId=1")
	require.Equal(t, codec.RespSystemBusy, s.Do(PullRequest("G", "T", 0, 0, 0)).Code)
}

// The tables follow the master; what consumers did on the slave while the master was away is told to it.
func TestSlaveTables(t *testing.T) {
	m := StartReplica(t, "")
	m.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	for range 30 {
		m.MustSend("T", 0, "", "x")
	}
	m.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
	m.Commit("G", "T", 0, 10)
	s := StartSlaveOf(t, m, "")
	sync := func() { _ = s.Cluster.CopyTables() }
	offset := func(b *Instance) codec.QueueOffset { at, _ := b.Offsets.Query("G", "T", 0); return at }
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Topics.Get("T") != nil && offset(s) == 10 && s.Groups.Get("G") != nil })
	require.Equal(t, m.Topics.DataVersion(), s.Topics.DataVersion())
	require.EqualValues(t, 3, s.Groups.Get("G").Config.RetryMaxTimes)

	m.Commit("G", "T", 0, 12)
	sync()
	require.EqualValues(t, 12, offset(s))
	m.Commit("G", "T", 0, 5) // on purpose
	sync()
	require.EqualValues(t, 5, offset(s))
	s.Commit("G", "T", 0, 20) // a consumer without its master
	sync()
	require.EqualValues(t, 20, offset(s))
	require.EqualValues(t, 20, offset(m), "the master is told")
	sync()
	m.Commit("G", "T", 0, 7)
	sync()
	require.EqualValues(t, 7, offset(s))

	m.CreateTopic("U", 2, codec.PermRead)
	sync()
	require.NotNil(t, s.Topics.Get("U"))
	_, err := m.Topics.Delete("U")
	require.NoError(t, err)
	m.Offsets.DeleteTopic("T")
	sync()
	require.Nil(t, s.Topics.Get("U"))
	_, ok := s.Offsets.Query("G", "T", 0)
	require.False(t, ok)
}

// What a producer is answered by SYNC_MASTER.
func TestSyncMasterAnswers(t *testing.T) {
	t.Parallel()
	f := func(conf string, alone int) {
		t.Helper()
		m := StartReplica(t, "brokerRole=SYNC_MASTER\nslaveTimeout=20000\n"+conf)
		m.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
		require.Equal(t, alone, m.Send("T", 0, "", []byte("alone")).Code)
		require.Equal(t, codec.RespSuccess, m.Send("T", 0, "WAIT\x01false", []byte("nobody waits")).Code)
		s := StartSlaveOf(t, m, "")
		m.AwaitCopy(s)
		m.Eventually(func() bool { return m.HA().InSyncReplicas() == 2 })
		for range 20 {
			m.MustSend("T", 1, "", "both")
			if alone == codec.RespSuccess { // nobody waits
				continue
			}
			require.Equal(t, m.Store().MaxPhyOffset(), s.Store().MaxPhyOffset(), "answered before the slave has it")
		}
		batch, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: []byte("b")})
		require.NoError(t, err)
		answer := m.Do(SendWith("T", batch, func(h *codec.SendMessageHeader) { h.Batch = true }))
		require.Equal(t, codec.RespSuccess, answer.Code)
		require.True(t, alone == codec.RespSuccess || m.Store().MaxPhyOffset() == s.Store().MaxPhyOffset())
	}
	f("", codec.RespSlaveNotAvailable)
	f("inSyncReplicas=2", codec.RespSlaveNotAvailable)
	f("haAckRule=java4", codec.RespSlaveNotAvailable)
	f("haAckRule=java5", codec.RespSuccess)
	f("flushDiskType=SYNC_FLUSH", codec.RespSlaveNotAvailable)
}

// A slave that says nothing more: the first send waits for slaveTimeout, and is stored.
func TestSyncMasterWithFrozenSlave(t *testing.T) {
	t.Parallel()
	m := StartReplica(t, "brokerRole=SYNC_MASTER\nslaveTimeout=200\nhaHousekeepingInterval=1500")
	m.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	conn, err := net.Dial("tcp", m.HAAddr().String())
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.Write(make([]byte, 8))
	require.NoError(t, err)
	m.Eventually(func() bool { return m.HA().InSyncReplicas() == 2 })
	answer := m.Send("T", 0, "", []byte("x"))
	require.Equal(t, codec.RespFlushSlaveTimeout, answer.Code)
	m.Eventually(func() bool { return m.HA().InSyncReplicas() == 1 })
	require.Equal(t, codec.RespSlaveNotAvailable, m.Send("T", 0, "", []byte("y")).Code)
	m.WaitQueue("T", 0, 2)
	m.Eventually(func() bool { return strings.Contains(m.Log.String(), "haHousekeepingInterval") }) // said last
}
