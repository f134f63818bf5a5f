package broker

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// replicaPair is a master and its slave, with or without a controller.
type replicaPair struct {
	guided        *guided // nil without a controller
	master, slave *testBroker
}

// inBothModes runs f with a pair whose sends wait for the slave.
func inBothModes(t *testing.T, conf string, f func(t *testing.T, p *replicaPair)) {
	t.Run("classic", func(t *testing.T) {
		t.Parallel()
		f(t, startClassicPair(t, "brokerRole=SYNC_MASTER\n", conf))
	})
	t.Run("controller", func(t *testing.T) {
		t.Parallel()
		g, conf := startGuided(t), "allAckInSyncStateSet=true\nhandoverForwardMillis=0\n"+conf
		p := &replicaPair{g, g.broker(conf), g.broker(conf)}
		p.awaitLink()
		f(t, p)
	})
}

func startClassicPair(t *testing.T, role, conf string) *replicaPair {
	m := startReplica(t, role+conf)
	p := &replicaPair{master: m, slave: startSlaveOf(t, m, conf)}
	p.awaitLink()
	return p
}

func (p *replicaPair) awaitLink() {
	if p.guided == nil {
		p.slave.cluster.MasterFound(p.master.Addr().String(), p.master.HAAddr().String())
	} else {
		p.guided.inSync(p.master, 2)
	}
	p.master.eventually(func() bool { return p.slave.cluster.Linked() && len(p.master.cluster.Slaves()) == 1 })
}

// failOver ends the master and waits until the slave serves in its place.
func (p *replicaPair) failOver() {
	p.master.stop()
	p.slave.eventually(func() bool {
		return !p.slave.cluster.Linked() && (p.guided == nil || !p.slave.self.IsSlave() && !p.slave.self.Isolated.Load())
	})
}

func (b *testBroker) requireQueue(topicName string, queueID int, want ...string) {
	b.t.Helper()
	b.waitQueue(topicName, queueID, len(want))
	answer, _ := b.pull(topicName, queueID, 0)
	require.Equal(b.t, want, bodies(b.t, answer), answer.Remark)
}

func (b *testBroker) removeTopic(name string) {
	b.mustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: name}, nil)
}

func TestTopicReachesSlaveWithItsFirstMessage(t *testing.T) {
	inBothModes(t, "", func(t *testing.T, p *replicaPair) {
		m, s := p.master, p.slave
		m.createTopic("T", 1, 6)
		m.mustSend("T", 0, "", "first")
		m.createTopic("T", 20, 6)
		m.mustSend("T", 11, "", "added queue")
		m.mustSend("Auto", 0, "", "created by a send")
		p.failOver()
		s.waitQueue("T", 11, 1) // the topic is applied before its messages are dispatched
		require.EqualValues(t, 20, s.topics.Get("T").Config.ReadQueueNums)
		s.requireQueue("T", 0, "first")
		s.requireQueue("T", 11, "added queue")
		s.requireQueue("Auto", 0, "created by a send")
	})
}

func TestGroupChangesReachSlaveBeforeTheAnswer(t *testing.T) {
	inBothModes(t, "", func(t *testing.T, p *replicaPair) {
		m, s := p.master, p.slave
		// The record is in the slave's log by then, and is applied when the slave learns that it is confirmed.
		reached := func(applied func() bool) {
			t.Helper()
			require.Equal(t, m.store.MaxPhyOffset(), s.store.MaxPhyOffset())
			s.eventually(applied)
		}
		m.createTopic("T", 1, 6)
		m.createGroup("g", func(c *body.SubscriptionGroupConfig) { c.RetryMaxTimes = 3 })
		reached(func() bool { return s.groups.Get("g") != nil })
		require.EqualValues(t, 3, s.groups.Get("g").Config.RetryMaxTimes)
		m.mustCall(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "T", Readable: new(false)}, nil)
		reached(func() bool { return s.groups.Forbidden("g", "T") })
		mode := codec.NewRequest(codec.ReqSetMessageRequestMode)
		mode.Body = []byte(`{"topic":"T","consumerGroup":"g","mode":"POP"}`)
		require.Zero(t, m.do(mode).Code)
		reached(func() bool { return s.modes.Get("T", "g") != nil })
		m.mustCall(codec.ReqDeleteSubscriptionGroup, &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "g"}, nil)
		reached(func() bool { return s.groups.Get("g") == nil })
	})
}

// The slave knows only the replication port, so no table reaches it.
func TestSlaveDerivesTopicsFromItsLog(t *testing.T) {
	m := startReplica(t, "")
	s := startReplica(t, slaveConf+"haMasterAddress="+m.HAAddr().String())
	m.createTopic("T", 20, 6)
	for _, queueID := range []int{0, 15} {
		m.mustSend("T", queueID, "", "x")
		s.requireQueue("T", queueID, "x")
	}
	m.mustSend("Living", 0, "", "kept")
	m.awaitCopy(s)
	s.mustCall(codec.ReqCleanUnusedTopic, nil, nil)
	s.requireQueue("Living", 0, "kept")

	m.mustSend("Removed", 0, "", "x")
	m.awaitCopy(s)
	_, copyErr := s.cluster.TopicsCopied(body.DataVersion{Timestamp: m.o.Clock.Millis() + 1}, nil) // a later table lacks it
	require.NoError(t, copyErr)
	require.Equal(t, codec.RespTopicNotExist, s.do(pullRequest("G", "Removed", 0, 0, 0)).Code)
}

func TestDeletionReachesSlave(t *testing.T) {
	t.Parallel()
	for _, down := range []bool{false, true} {
		t.Run(fmt.Sprint("down=", down), func(t *testing.T) {
			inBothModes(t, "", func(t *testing.T, p *replicaPair) {
				m := p.master
				m.createGroup("G", func(*body.SubscriptionGroupConfig) {})
				for i := range 6 {
					m.mustSend("T", i%2, "", "old")
				}
				m.mustSend("Gone", 0, "", "old")
				m.commit("G", "T", 0, 3)
				require.NoError(t, p.slave.cluster.CopyTables())
				require.NotEmpty(t, p.slave.offsets.GroupsOf("T"))
				if down {
					p.slave.stop()
				}
				const noWait = "WAIT\x01false\x02"
				m.mustSend("T", 2, noWait, "old, and maybe not copied yet")
				for _, req := range []*codec.Command{
					request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil),
					request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "Gone"}, nil),
					request(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: "T", DefaultTopic: "TBW102",
						ReadQueueNums: 4, WriteQueueNums: 4, Perm: 6, TopicFilterType: "SINGLE_TAG"}, nil),
				} {
					resp := m.do(req)
					require.Zero(t, resp.Code, resp.Remark)
				}
				m.mustSend("T", 0, noWait, "new")
				if down {
					p.slave = start(t, p.slave.s)
					p.awaitLink()
				}
				s := p.slave
				m.awaitCopy(s)
				p.failOver()
				s.requireQueue("T", 0, "new")
				s.requireQueue("T", 1)
				s.requireQueue("T", 2)
				require.Equal(t, codec.RespTopicNotExist, s.do(pullRequest("G", "Gone", 0, 0, 0)).Code)
				require.Empty(t, s.offsets.GroupsOf("T"))
			})
		})
	}
}

func TestLivingQueueKeepsItsOffsets(t *testing.T) {
	b := startBroker(t, "")
	b.createTopic("T", 4, 6)
	b.mustSend("T", 3, "", "before")
	b.createTopic("T", 1, 6)
	b.mustCall(codec.ReqCleanUnusedTopic, nil, nil)
	b.mustCall(codec.ReqCleanExpiredConsumeQueue, nil, nil)
	b = b.restart()
	b.createTopic("T", 4, 6)
	b.mustSend("T", 3, "", "after")
	b.requireQueue("T", 3, "before", "after")
}

// Wherever a crash interrupts a deletion, the topic is whole or gone.
func TestCrashDuringDeletion(t *testing.T) {
	disk, crashes := vfs.NewMem(), make(chan *vfs.MemFS, 100)
	var deleting atomic.Bool
	const conf = "timerWheelEnable=false\n"
	b := start(t, setup{conf: conf, fs: errorfs.Wrap(disk, errorfs.Func(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && deleting.Load() {
			crashes <- disk.CloneAll()
		}
		return nil
	}))})
	b.mustSend("T", 0, "", "old")
	b.waitQueue("T", 0, 1)
	deleting.Store(true)
	b.removeTopic("T")
	deleting.Store(false)
	require.Greater(t, len(crashes), 2)
	for range len(crashes) {
		b, want := start(t, setup{conf: conf, fs: <-crashes}), []string{"new"}
		if b.topics.Get("T") != nil {
			want = []string{"old", "new"}
		}
		b.mustSend("T", 0, "", "new")
		b.requireQueue("T", 0, want...)
		b.stop()
	}
}
