package replication_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// inBothModes runs f with a pair whose sends wait for the slave.
func inBothModes(t *testing.T, conf string, f func(t *testing.T, p *ReplicaPair)) {
	t.Run("classic", func(t *testing.T) {
		t.Parallel()
		f(t, StartClassicPair(t, "brokerRole=SYNC_MASTER\n", conf))
	})
	t.Run("controller", func(t *testing.T) {
		t.Parallel()
		g, conf := StartGuided(t), "allAckInSyncStateSet=true\nhandoverForwardMillis=0\n"+conf
		p := &ReplicaPair{Guided: g, Master: g.Broker(conf), Slave: g.Broker(conf)}
		p.AwaitLink()
		f(t, p)
	})
}

func TestTopicReachesSlaveWithItsFirstMessage(t *testing.T) {
	inBothModes(t, "", func(t *testing.T, p *ReplicaPair) {
		m, s := p.Master, p.Slave
		m.CreateTopic("T", 1, 6)
		m.MustSend("T", 0, "", "first")
		m.CreateTopic("T", 20, 6)
		m.MustSend("T", 11, "", "added queue")
		m.MustSend("Auto", 0, "", "created by a send")
		p.FailOver()
		s.WaitQueue("T", 11, 1) // the topic is applied before its messages are dispatched
		require.EqualValues(t, 20, s.Topics.Get("T").Config.ReadQueueNums)
		s.RequireQueue("T", 0, "first")
		s.RequireQueue("T", 11, "added queue")
		s.RequireQueue("Auto", 0, "created by a send")
	})
}

func TestGroupChangesReachSlaveBeforeTheAnswer(t *testing.T) {
	inBothModes(t, "", func(t *testing.T, p *ReplicaPair) {
		m, s := p.Master, p.Slave
		// The record is in the slave's log by then, and is applied when the slave learns that it is confirmed.
		reached := func(applied func() bool) {
			t.Helper()
			require.Equal(t, m.Store().MaxPhyOffset(), s.Store().MaxPhyOffset())
			s.Eventually(applied)
		}
		m.CreateTopic("T", 1, 6)
		m.CreateGroup("g", func(c *body.SubscriptionGroupConfig) { c.RetryMaxTimes = 3 })
		reached(func() bool { return s.Groups.Get("g") != nil })
		require.EqualValues(t, 3, s.Groups.Get("g").Config.RetryMaxTimes)
		m.MustCall(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "T", Readable: new(false)}, nil)
		reached(func() bool { return s.Groups.Forbidden("g", "T") })
		mode := codec.NewRequest(codec.ReqSetMessageRequestMode)
		mode.Body = []byte(`{"topic":"T","consumerGroup":"g","mode":"POP"}`)
		require.Zero(t, m.Do(mode).Code)
		reached(func() bool { return s.Modes.Get("T", "g") != nil })
		m.MustCall(codec.ReqDeleteSubscriptionGroup, &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "g"}, nil)
		reached(func() bool { return s.Groups.Get("g") == nil })
	})
}

// The slave knows only the replication port, so no table reaches it.
func TestSlaveDerivesTopicsFromItsLog(t *testing.T) {
	m := StartReplica(t, "")
	s := StartReplica(t, SlaveConf+"haMasterAddress="+m.HAAddr().String())
	m.CreateTopic("T", 20, 6)
	for _, queueID := range []int{0, 15} {
		m.MustSend("T", queueID, "", "x")
		s.RequireQueue("T", queueID, "x")
	}
	m.MustSend("Living", 0, "", "kept")
	m.AwaitCopy(s)
	s.MustCall(codec.ReqCleanUnusedTopic, nil, nil)
	s.RequireQueue("Living", 0, "kept")

	m.MustSend("Removed", 0, "", "x")
	m.AwaitCopy(s)
	// a later table lacks it
	_, copyErr := s.Cluster.TopicsCopied(body.DataVersion{Timestamp: m.Options.Clock.Millis() + 1}, nil)
	require.NoError(t, copyErr)
	require.Equal(t, codec.RespTopicNotExist, s.Do(PullRequest("G", "Removed", 0, 0, 0)).Code)
}

func TestDeletionReachesSlave(t *testing.T) {
	t.Parallel()
	for _, down := range []bool{false, true} {
		t.Run(fmt.Sprint("down=", down), func(t *testing.T) {
			inBothModes(t, "", func(t *testing.T, p *ReplicaPair) {
				m := p.Master
				m.CreateGroup("G", nil)
				for i := range 6 {
					m.MustSend("T", i%2, "", "old")
				}
				m.MustSend("Gone", 0, "", "old")
				m.Commit("G", "T", 0, 3)
				require.NoError(t, p.Slave.Cluster.CopyTables())
				require.NotEmpty(t, p.Slave.Offsets.GroupsOf("T"))
				if down {
					p.Slave.Stop()
				}
				const noWait = "WAIT\x01false\x02"
				m.MustSend("T", 2, noWait, "old, and maybe not copied yet")
				for _, req := range []*codec.Command{
					Request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil),
					Request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "Gone"}, nil),
					TopicRequest("T", 4, 6, ""),
				} {
					resp := m.Do(req)
					require.Zero(t, resp.Code, resp.Remark)
				}
				m.MustSend("T", 0, noWait, "new")
				if down {
					p.Slave = Start(t, p.Slave.Setup)
					p.AwaitLink()
				}
				s := p.Slave
				m.AwaitCopy(s)
				p.FailOver()
				s.RequireQueue("T", 0, "new")
				s.RequireQueue("T", 1)
				s.RequireQueue("T", 2)
				require.Equal(t, codec.RespTopicNotExist, s.Do(PullRequest("G", "Gone", 0, 0, 0)).Code)
				require.Empty(t, s.Offsets.GroupsOf("T"))
			})
		})
	}
}

// A mirror's copies of the new topic can be in the log before the record of the deletion, and need not begin at offset 0.
func TestLateDeletionOfAMirroredTopicReachesSlave(t *testing.T) {
	t.Parallel()
	for _, first := range []codec.QueueOffset{1, 3, 5} {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			inBothModes(t, "", func(t *testing.T, p *ReplicaPair) {
				m, s := &Site{Instance: p.Master}, p.Slave
				m.CreateTopic("T", 1, 6)
				p.AwaitState()
				for at := range codec.QueueOffset(3) {
					m.Plant("T", "old", at, 0)
				}
				require.NoError(t, m.Store().DeleteTopic("T"))
				m.Plant("T", "new", first, 0)
				end := m.Store().MaxPhyOffset()
				s.Eventually(func() bool { return s.Store().DispatchedWhere() >= end })
				m.MustCall(codec.ReqCleanUnusedTopic, nil, nil) // it records the deletions
				s.Eventually(func() bool { return s.Store().DeletedBefore("T") > 0 && s.Store().MinOffset("T", 0) == first })

				want := []string{"new"}
				if p.FailOver(); p.Guided != nil {
					s.MustSend("T", 0, "", "own")
					want = append(want, "own")
				}
				s.WaitQueue("T", 0, int(first)+len(want))
				for i, b := range []func() *Instance{func() *Instance { return s }, s.Restart} {
					answer, _ := b().Pull("T", 0, first)
					require.Equal(t, want, Bodies(t, answer), "%d: %s", i, answer.Remark)
				}
			})
		})
	}
}

func TestLivingQueueKeepsItsOffsets(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 4, 6)
	b.MustSend("T", 3, "", "before")
	b.CreateTopic("T", 1, 6)
	b.MustCall(codec.ReqCleanUnusedTopic, nil, nil)
	b.MustCall(codec.ReqCleanExpiredConsumeQueue, nil, nil)
	b = b.Restart()
	b.CreateTopic("T", 4, 6)
	b.MustSend("T", 3, "", "after")
	b.RequireQueue("T", 3, "before", "after")
}

// Wherever a crash interrupts a deletion, the topic is whole or gone.
func TestCrashDuringDeletion(t *testing.T) {
	disk, crashes := vfs.NewMem(), make(chan *vfs.MemFS, 100)
	var deleting atomic.Bool
	const conf = "timerWheelEnable=false\n"
	b := Start(t, Setup{Conf: conf, FS: errorfs.Wrap(disk, errorfs.Func(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && deleting.Load() {
			crashes <- disk.CloneAll()
		}
		return nil
	}))})
	b.MustSend("T", 0, "", "old")
	b.WaitQueue("T", 0, 1)
	deleting.Store(true)
	b.RemoveTopic("T")
	deleting.Store(false)
	require.Greater(t, len(crashes), 2)
	for range len(crashes) {
		b, want := Start(t, Setup{Conf: conf, FS: <-crashes}), []string{"new"}
		if b.Topics.Get("T") != nil {
			want = []string{"old", "new"}
		}
		b.MustSend("T", 0, "", "new")
		b.RequireQueue("T", 0, want...)
		b.Stop()
	}
}
