package broker

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/state"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// awaitState waits until the slave has a snapshot and all later records.
func (p *replicaPair) awaitState() {
	p.slave.eventually(func() bool { return p.slave.cluster.CopyTables() == nil && p.slave.state.Status().Complete })
}

func (b *testBroker) committed(group, topic string) codec.QueueOffset {
	at, _ := b.offsets.Query(group, topic, 0)
	return at
}

func TestBrokerWithoutReplicasWritesNoState(t *testing.T) {
	b := startBroker(t, "")
	b.createTopic("T", 1, 6)
	b.createGroup("g", func(*body.SubscriptionGroupConfig) {})
	b.commit("g", "T", 0, 5)
	b = b.restart()
	require.Zero(t, b.store.MaxPhyOffset())
	require.False(t, b.state.Logging())
}

func TestClientsCannotUseStateRecords(t *testing.T) {
	p := startClassicPair(t, "", aclConf+"validateSystemTopicWhenUpdateTopic=false\n")
	m := p.master
	m.addUser("u", "Topic:T Pub")
	p.slave.awaitUser("u", true)
	log, err := os.ReadFile(filepath.Join(m.s.dir, "commitlog", fmt.Sprintf("%020d", 0)))
	require.NoError(t, err)
	require.False(t, bytes.Contains(log, []byte("hush-u")), "the password is in the log")

	at := m.store.QueueEntries(codec.StateTopic, 0, 0, 1)[0].PhyOffset
	for _, req := range []*codec.Command{
		sendRequest(codec.StateTopic, 0, "", []byte("x")),
		pullRequest("G", codec.StateTopic, 0, 0, 0),
		request(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at}, nil),
		request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G"}, nil),
		request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: codec.StateTopic}, nil),
		request(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: codec.StateTopic, DefaultTopic: "TBW102",
			ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG"}, nil),
	} {
		require.NotZero(t, m.do(req).Code, codec.RequestCodeName(req.Code))
	}

	// The timer takes these two in order, and delivers what is overdue at once.
	for _, topic := range []string{codec.StateTopic, "T"} {
		m.mustSend(codec.TimerTopic, 0, "TIMER_OUT_MS\x011000\x02REAL_QID\x010\x02REAL_TOPIC\x01"+topic+"\x02", "forged")
	}
	m.waitQueue("T", 0, 1)
	for _, e := range m.store.QueueEntries(codec.StateTopic, 0, 0, 100) {
		raw, err := m.store.ReadRecord(e.PhyOffset, nil)
		require.NoError(t, err)
		require.NotContains(t, string(raw), "forged")
	}
}

func TestStartChoosesBetweenLogAndFiles(t *testing.T) {
	m := start(t, setup{fs: vfs.NewMem(), conf: "brokerRole=ASYNC_MASTER\nflushConsumerOffsetInterval=3600000\n",
		prepare: func(b *Broker) { b.o.ListenHA = "127.0.0.1:0" }})
	p := &replicaPair{master: m, slave: startSlaveOf(t, m, "")}
	m.createTopic("T", 1, 6)
	m.createGroup("g", func(*body.SubscriptionGroupConfig) {})
	m.commit("g", "T", 0, 11)
	p.awaitState()
	m = m.kill()
	require.EqualValues(t, 11, m.committed("g", "T"), "after a crash the log counts")

	edit := func(from, to string) {
		const file = "/data/config/consumerOffset.json"
		text, err := vfs.ReadFile(m.s.fs, file)
		require.NoError(t, err)
		require.Contains(t, string(text), from)
		require.NoError(t, vfs.WriteFileAtomic(m.s.fs, file, bytes.Replace(text, []byte(from), []byte(to), 1), false))
	}
	m.stop()
	edit("{0:11", "{0:222")
	m = start(t, m.s)
	require.EqualValues(t, 222, m.committed("g", "T"), "an operator or another broker has changed the file")

	require.NoError(t, m.state.Sync())
	crashed := m.s
	crashed.fs = m.s.fs.(*vfs.MemFS).KillClone()
	m.stop()
	m.s = crashed
	edit("{0:222", "{0:3333")
	require.NoError(t, vfs.WriteFileAtomic(crashed.fs, "/data/lock", []byte("lock"), false))
	require.EqualValues(t, 3333, start(t, crashed).committed("g", "T"), "Java has run since the crash, and crashed too")
}

// The records that defined the topic are in a log file that the new slave does not copy.
func TestLateSlaveGetsASnapshot(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	p := startClassicPair(t, "", conf)
	m := p.master
	require.Zero(t, m.createWithAttributes("Batches", "+queue.type=BatchCQ").Code)
	m.fillTables()
	m.commit("g1", "Batches", 0, 7)
	for range 10 {
		m.mustSend("t1", 0, "", string(make([]byte, 20_000)))
	}
	p.slave = startSlaveOf(t, m, conf)
	p.awaitState()
	require.NotZero(t, p.slave.store.MinPhyOffset())
	require.True(t, p.slave.topics.Get("Batches").BatchCQ)
	require.Equal(t, tablelog.JSON(m.groups.Wrapper()), tablelog.JSON(p.slave.groups.Wrapper()))
	require.Equal(t, m.offsets.Wrapper().OffsetTable, p.slave.offsets.Wrapper().OffsetTable)
}

func TestSlaveKeepsItsOwnOffsetsOverARestart(t *testing.T) {
	t.Parallel()
	p := startClassicPair(t, "", "")
	p.master.createTopic("T", 1, 6)
	p.master.createGroup("g", func(*body.SubscriptionGroupConfig) {})
	p.master.commit("g", "T", 0, 10)
	p.awaitState()
	p.failOver()
	p.slave.commit("g", "T", 0, 20)
	p.slave = p.slave.restart()
	require.EqualValues(t, 20, p.slave.committed("g", "T"))
	p.master = start(t, p.master.s)
	p.awaitLink()
	p.master.eventually(func() bool { return p.master.committed("g", "T") == 20 })
}

// startLogging returns a master on a disk in memory whose slave has left.
func startLogging(t *testing.T, conf string) *testBroker {
	b := start(t, setup{fs: vfs.NewMem(), conf: conf})
	b.createTopic("T", 1, 6)
	b.createGroup("g", func(*body.SubscriptionGroupConfig) {})
	b.commit("g", "T", 0, 1)
	require.NoError(t, b.state.Serve(state.Status{}))
	return b
}

func TestStartWithoutAnAddressAfterACrashKeepsTheOffsets(t *testing.T) {
	b := startLogging(t, "flushConsumerOffsetInterval=3600000\n")
	b.commit("g", "T", 0, 5)
	require.NoError(t, b.state.Sync())
	crashed := b.s
	crashed.fs = b.s.fs.(*vfs.MemFS).KillClone()
	b.stop()
	unnamed := crashed
	unnamed.prepare = func(b *Broker) { b.o.Config.Override("advertiseAddr", "127.0.0.1:none") }
	_, err := tryStart(t, unnamed)
	require.ErrorContains(t, err, "127.0.0.1:none")
	require.EqualValues(t, 5, start(t, crashed).committed("g", "T"))
}

func TestCommitsOnAFullDiskSurviveARestart(t *testing.T) {
	b := startLogging(t, "cleanResourceInterval=20\n")
	b.s.fs.(*vfs.MemFS).SetUsage(new(vfs.NewDiskUsage(100<<30, 1<<30, 1<<30)))
	b.store.DeleteExpiredFiles()
	b.eventually(func() bool { ok, _ := b.store.Writable(); return !ok })
	b.commit("g", "T", 0, 5)
	require.NoError(t, b.state.Sync())
	require.EqualValues(t, 5, b.kill().committed("g", "T"))
}

func TestCommitsThatTheLogRefusesSurviveARestart(t *testing.T) {
	b := startLogging(t, "")
	b.store.PausePuts(errors.New("no space"))
	b.commit("g", "T", 0, 5)
	require.EqualValues(t, 5, b.restart().committed("g", "T"))
}

func TestTopicSurvivesAKillWithWriteBuffers(t *testing.T) {
	b := startLogging(t, "transientStorePoolEnable=true\ntransientStorePoolSize=3\ncommitIntervalCommitLog=60000\n")
	b.createTopic("New", 1, 6)
	require.NotNil(t, b.kill().topics.Get("New"))
}

func TestUnconfirmedDeletionLeavesTheTopicWhole(t *testing.T) {
	t.Parallel()
	g := startGuided(t)
	const conf = "allAckInSyncStateSet=true\nminInSyncReplicas=2\n"
	p := &replicaPair{g, g.broker(conf), g.broker(conf)}
	p.awaitLink()
	p.master.mustSend("T", 0, "", "kept")
	p.slave.stop()
	p.master.eventually(func() bool { return p.master.cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	resp := p.master.call(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil)
	require.Contains(t, resp.Remark, "not confirmed")
	p.master.requireQueue("T", 0, "kept")
}
