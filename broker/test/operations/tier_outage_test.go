package operations_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/testkit/errorfs"
)

const archiving = ExpiringConf + TieredConf + "mappedFileSizeCommitLog=65536\ninitPopOffsetByCheckMsgInMem=false\n"

// archiveAddedQueue adds queue 1 to T, moves its three messages to the tier, and restarts broker-a while the tier is down.
func (f *fleet) archiveAddedQueue() (heal func()) {
	f.a.CreateTopic("T", 2, 6)
	f.a.SendN("T", 1, 3)
	f.a.RollAndExpire()
	Elapse(3 * time.Minute)
	f.a.HangUpAndStop()
	f.a, heal = startWithoutTier(f, f.a.Setup)
	return heal
}

func startWithoutTier(f *fleet, s Setup) (b *Instance, heal func()) {
	var up atomic.Bool
	s.FS = errorfs.Wrap(s.FS, &errorfs.Rule{Ops: ^errorfs.Kind(0), Hook: func(op errorfs.Op) error {
		if up.Load() || !strings.HasPrefix(op.Path, "/tier") {
			return nil
		}
		return errors.New("the tier is down")
	}})
	b = Start(f, s)
	Elapse(time.Second)
	return b, func() { up.Store(true); Elapse(2 * time.Minute) }
}

func TestTierOutageMakesNoGroupSkipAQueue(t *testing.T) {
	popAdded := func(f *fleet) *codec.Command {
		return f.a.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.QueueID, h.Order = 1, true })
	}
	for name, meanwhile := range map[string]func(*fleet){
		"pull": func(f *fleet) {
			h := &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1}
			require.Equal(f, "0", f.a.Call(codec.ReqQueryConsumerOffset, h, nil).Get("offset"))
		},
		"pop":        func(f *fleet) { popAdded(f) },
		"pop by key": func(f *fleet) { f.a.SetOrderScope("key"); f.a.Commit("g", "T", 1, 0); popAdded(f) },
		"reset": func(f *fleet) {
			Permitted(f, f.a.ResetOffset(func(h *codec.ResetOffsetRequestHeader) { h.Group, h.Timestamp = "g", 1 }))
		},
		"drain": func(f *fleet) { f.fails("topic update", shrinkToOne, "3 unread messages") },
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, archiving, func(f *fleet) {
				f.a.Commit("g", "T", 0, 0)
				heal := f.archiveAddedQueue()
				meanwhile(f)
				heal()
				require.Equal(f, []string{"m0", "m1", "m2"}, Bodies(f, popAdded(f)))
			})
		})
	}
}

func TestTierOutageMakesNoBroadcasterSkipAQueue(t *testing.T) {
	for _, kind := range []body.ConsumeType{body.ConsumePassively, body.ConsumeActively} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			twoBrokers(t, archiving, func(f *fleet) {
				p := f.broadcaster("c", kind).Peer
				pullOne(p, "T", 0)
				p.Close()
				Elapse(10 * time.Second)
				heal := f.archiveAddedQueue()
				require.Empty(f, restarted{"new", kind, keptFile}.read(f, f.a))
				require.Equal(f, []string{"m0", "m1", "m2"}, restarted{"c", kind, keptFile}.read(f, f.a, heal))
			})
		})
	}
}

func TestBrokerThatReturnsWithoutItsTierOwesNoHistory(t *testing.T) {
	twoBrokers(t, archiving, func(f *fleet) {
		f.b.CreateTopic("T", 2, 6)
		f.b.MustSend("T", 1, "", "old")
		f.b.RollAndExpire()
		f.later()
		f.b.HangUpAndStop()
		f.beginOnA("pops")
		f.b, _ = startWithoutTier(f, f.b.Setup)
		f.b.SendN("T", 1, 3)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 1))
	})
}

func TestTierOutageCallsNoMessageExpired(t *testing.T) {
	twoBrokers(t, archiving, func(f *fleet) {
		heal := f.archiveAddedQueue()
		heal()
		at := Records(f, f.a.Do(PullRequest("g", "T", 1, 0, 0)).Body)[0].PhyOffset
		f.a.HangUpAndStop()
		f.a, heal = startWithoutTier(f, f.a.Setup)
		require.Equal(f, protocol.Unreadable, protocol.CauseOf(f.a.SendBack("g", at, -1, nil)))
		heal()
		Permitted(f, f.a.SendBack("g", at, -1, nil))
		require.Equal(f, protocol.Expired, protocol.CauseOf(f.a.SendBack("g", at+1, -1, nil)))
		Elapse(time.Second)
		require.Equal(f, []string{"m0"}, Texts(f.a.All(codec.DLQTopic("g"), 0)))
	})
}

func TestTierOutageDeniesNoSendBack(t *testing.T) {
	twoBrokers(t, archiving, func(f *fleet) {
		f.a.AddUser("reader", "Topic:T Sub", "Group:g Sub")
		f.a.AddUser("stranger", "Topic:U Sub", "Group:g Sub")
		f.archiveAddedQueue()()
		at := Records(f, f.a.Do(PullRequest("g", "T", 1, 0, 0)).Body)[0].PhyOffset
		f.a.HangUpAndStop()
		b, heal := startWithoutTier(f, f.a.Setup)
		for _, user := range []string{"reader", "stranger"} {
			refusal := b.As(user).SendBack("g", at, -1, nil)
			require.Equal(f, protocol.Unreadable, protocol.CauseOf(refusal), refusal.Remark)
			require.NotContains(f, refusal.Remark, "the tier is down", "such errors name the files of any topic")
		}
		require.NotContains(f, string(b.Call(codec.ReqGetAuditLog, nil, nil).Body), "CONSUMER_SEND_MSG_BACK")
		heal()
		Forbidden(f, b.As("stranger").SendBack("g", at, -1, nil))
		Permitted(f, b.As("reader").SendBack("g", at, -1, nil))
	})
}

// Segments without a queue cast doubt on every log offset, which must not last in a healthy broker.
func TestMessagesExpireBesideADeletedTopic(t *testing.T) {
	twoBrokers(t, archiving, func(f *fleet) {
		f.a.CreateTopic("U", 2, 6)
		f.a.SendN("U", 1, 3)
		f.archiveAddedQueue()()
		for i, step := range []func(){
			func() { f.a.Manage.CleanExpiredQueues() },
			func() { f.a.MustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "U"}, nil) },
			func() { f.a.CreateTopic("U", 1, 6) },
			func() { f.a = f.a.Restart() },
		} {
			step()
			Elapse(time.Second)
			answer := f.a.SendBack("g", 1, -1, nil)
			require.Equal(f, protocol.Expired, protocol.CauseOf(answer), "step %d: %s", i, answer.Remark)
		}
	})
}
