package replication_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

func TestBrokerWithoutReplicasWritesNoState(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 1, 6)
	b.CreateGroup("g", nil)
	b.Commit("g", "T", 0, 5)
	b = b.Restart()
	require.Zero(t, b.Store().MaxPhyOffset())
	require.False(t, b.State.Logging())
}

func TestClientsCannotUseStateRecords(t *testing.T) {
	p := StartClassicPair(t, "", ACLConf+"validateSystemTopicWhenUpdateTopic=false\n")
	m := p.Master
	m.AddUser("u", "Topic:T Pub")
	p.Slave.AwaitUser("u", true)
	log, err := os.ReadFile(filepath.Join(m.Setup.Dir, "commitlog", fmt.Sprintf("%020d", 0)))
	require.NoError(t, err)
	require.False(t, bytes.Contains(log, []byte("hush-u")), "the password is in the log")

	at := m.Store().QueueEntries(codec.StateTopic, 0, 0, 1)[0].PhyOffset
	for _, req := range []*codec.Command{
		SendRequest(codec.StateTopic, 0, "", []byte("x")),
		PullRequest("G", codec.StateTopic, 0, 0, 0),
		Request(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at}, nil),
		Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G"}, nil),
		Request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: codec.StateTopic}, nil),
		TopicRequest(codec.StateTopic, 1, 6, ""),
	} {
		require.NotZero(t, m.Do(req).Code, codec.RequestCodeName(req.Code))
	}

	// The timer takes these two in order, and delivers what is overdue at once.
	for _, topic := range []string{codec.StateTopic, "T"} {
		m.MustSend(codec.TimerTopic, 0, "TIMER_OUT_MS\x011000\x02REAL_QID\x010\x02REAL_TOPIC\x01"+topic+"\x02", "forged")
	}
	m.WaitQueue("T", 0, 1)
	for _, e := range m.Store().QueueEntries(codec.StateTopic, 0, 0, 100) {
		raw, err := m.Store().ReadRecord(e.PhyOffset, nil)
		require.NoError(t, err)
		require.NotContains(t, string(raw), "forged")
	}
}

func TestStartChoosesBetweenLogAndFiles(t *testing.T) {
	m := Start(t, Setup{FS: vfs.NewMem(), Conf: "brokerRole=ASYNC_MASTER\nflushConsumerOffsetInterval=3600000\n",
		Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }})
	p := &ReplicaPair{Master: m, Slave: StartSlaveOf(t, m, "")}
	m.CreateTopic("T", 1, 6)
	m.CreateGroup("g", nil)
	m.Commit("g", "T", 0, 11)
	p.AwaitState()
	m = m.Kill()
	require.EqualValues(t, 11, m.Committed("g", "T"), "after a crash the log counts")

	edit := func(from, to string) {
		const file = "/data/config/consumerOffset.json"
		text, err := vfs.ReadFile(m.Setup.FS, file)
		require.NoError(t, err)
		require.Contains(t, string(text), from)
		require.NoError(t, vfs.WriteFileAtomic(m.Setup.FS, file, bytes.Replace(text, []byte(from), []byte(to), 1), false))
	}
	m.Stop()
	edit("{0:11", "{0:222")
	m = Start(t, m.Setup)
	require.EqualValues(t, 222, m.Committed("g", "T"), "an operator or another broker has changed the file")

	require.NoError(t, m.State.Sync())
	crashed := m.Setup
	crashed.FS = m.Setup.FS.(*vfs.MemFS).KillClone()
	m.Stop()
	m.Setup = crashed
	edit("{0:222", "{0:3333")
	require.NoError(t, vfs.WriteFileAtomic(crashed.FS, "/data/lock", []byte("lock"), false))
	require.EqualValues(t, 3333, Start(t, crashed).Committed("g", "T"), "Java has run since the crash, and crashed too")
}

// The records that defined the topic are in a log file that the new slave does not copy.
func TestLateSlaveGetsASnapshot(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	p := StartClassicPair(t, "", conf)
	m := p.Master
	require.Zero(t, m.CreateWithAttributes("Batches", "+queue.type=BatchCQ").Code)
	m.FillTables()
	m.Commit("g1", "Batches", 0, 7)
	for range 10 {
		m.MustSend("t1", 0, "", string(make([]byte, 20_000)))
	}
	p.Slave = StartSlaveOf(t, m, conf+"syncFromLastFile=true\n")
	p.AwaitState()
	require.NotZero(t, p.Slave.Store().MinPhyOffset())
	require.True(t, p.Slave.Topics.Get("Batches").BatchCQ)
	require.Equal(t, tablelog.JSON(m.Groups.Wrapper()), tablelog.JSON(p.Slave.Groups.Wrapper()))
	require.Equal(t, m.Offsets.Wrapper().OffsetTable, p.Slave.Offsets.Wrapper().OffsetTable)
}

func TestSlaveKeepsItsOwnOffsetsOverARestart(t *testing.T) {
	t.Parallel()
	p := StartClassicPair(t, "", "")
	p.Master.CreateTopic("T", 1, 6)
	p.Master.CreateGroup("g", nil)
	p.Master.Commit("g", "T", 0, 10)
	p.AwaitState()
	p.FailOver()
	p.Slave.Commit("g", "T", 0, 20)
	p.Slave = p.Slave.Restart()
	require.EqualValues(t, 20, p.Slave.Committed("g", "T"))
	p.Master = Start(t, p.Master.Setup)
	p.AwaitLink()
	p.Master.Eventually(func() bool { return p.Master.Committed("g", "T") == 20 })
}

func TestStartWithoutAnAddressAfterACrashKeepsTheOffsets(t *testing.T) {
	b := StartLogging(t, "flushConsumerOffsetInterval=3600000\n")
	b.Commit("g", "T", 0, 5)
	require.NoError(t, b.State.Sync())
	crashed := b.Setup
	crashed.FS = b.Setup.FS.(*vfs.MemFS).KillClone()
	b.Stop()
	unnamed := crashed
	unnamed.Prepare = func(b *Broker) { b.Options.Config.Override("advertiseAddr", "127.0.0.1:none") }
	_, err := TryStart(t, unnamed)
	require.ErrorContains(t, err, "127.0.0.1:none")
	require.EqualValues(t, 5, Start(t, crashed).Committed("g", "T"))
}

func TestCommitsOnAFullDiskSurviveARestart(t *testing.T) {
	b := StartLogging(t, "cleanResourceInterval=20\n")
	b.Setup.FS.(*vfs.MemFS).SetUsage(new(vfs.NewDiskUsage(100<<30, 1<<30, 1<<30)))
	b.Store().DeleteExpiredFiles()
	b.Eventually(func() bool { ok, _ := b.Store().Writable(); return !ok })
	b.Commit("g", "T", 0, 5)
	require.NoError(t, b.State.Sync())
	require.EqualValues(t, 5, b.Kill().Committed("g", "T"))
}

func TestCommitsThatTheLogRefusesSurviveARestart(t *testing.T) {
	b := StartLogging(t, "")
	b.Store().PausePuts(errors.New("no space"))
	b.Commit("g", "T", 0, 5)
	require.EqualValues(t, 5, b.Restart().Committed("g", "T"))
}

func TestTopicSurvivesAKillWithWriteBuffers(t *testing.T) {
	b := StartLogging(t, "transientStorePoolEnable=true\ntransientStorePoolSize=3\ncommitIntervalCommitLog=60000\n")
	b.CreateTopic("New", 1, 6)
	require.NotNil(t, b.Kill().Topics.Get("New"))
}

func TestUnconfirmedDeletionLeavesTheTopicWhole(t *testing.T) {
	t.Parallel()
	g := StartGuided(t)
	const conf = "allAckInSyncStateSet=true\nminInSyncReplicas=2\n"
	p := &ReplicaPair{Guided: g, Master: g.Broker(conf), Slave: g.Broker(conf)}
	p.AwaitLink()
	p.Master.MustSend("T", 0, "", "kept")
	p.Slave.Stop()
	p.Master.Eventually(func() bool { return p.Master.Cluster.AutoSwitchHA().InSyncReplicas() == 1 })
	resp := p.Master.Call(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil)
	require.Contains(t, resp.Remark, "not confirmed")
	p.Master.RequireQueue("T", 0, "kept")
}
