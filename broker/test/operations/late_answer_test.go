package operations_test

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
)

// reachA restarts broker-b, which then reaches broker-a through dial.
func (f *fleet) reachA(dial client.DialerFunc) {
	a := f.a.Self.Addr.Text
	f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == a {
			return dial(ctx, network, addr)
		}
		return f.setup.Network.Dial(ctx, addr)
	})
	f.b = f.b.Restart()
	Elapse(time.Minute)
}

// spreadUnanswered gives broker-b the topic T with three messages in each of two queues. broker-a answers only in answer.
func (f *fleet) spreadUnanswered() (answer func()) {
	link := &cable{dial: f.setup.Network.Dial}
	f.reachA(link.DialContext)
	link.setCut(true)
	f.b.CreateTopic("T", 2, 6)
	f.b.SendN("T", 0, 3)
	f.b.SendN("T", 1, 3)
	Elapse(time.Second)
	return func() {
		link.setCut(false)
		Elapse(15 * time.Second)
	}
}

func TestAnswerBetweenAnOffsetQueryAndTheFirstPullSkipsNothing(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.beginOnA("pulls")
		answer := f.spreadUnanswered()
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPullingAt(f, "pulls", 0, func(p *Peer) codec.QueueOffset {
			answer()
			var end codec.OffsetResponseHeader
			require.NoError(f, codec.DecodeHeader(p.Call(codec.ReqGetMaxOffset,
				&codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil), &end))
			return end.Offset
		}))
	})
}

func TestGroupThatBeginsOneQueueBeforeTheAnswerMissesNothingInTheOthers(t *testing.T) {
	for name, prepare := range map[string]func(*fleet){
		"the topic spreads":       func(*fleet) {},
		"the topic is made again": func(f *fleet) { f.must("topic delete", "topic=T") },
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.beginOnA("pops")
				prepare(f)
				answer, all := f.spreadUnanswered(), []string{"m0", "m1", "m2"}
				require.Equal(f, all, beginPopping(f, "pops", 0))
				answer()
				require.Equal(f, all, beginPopping(f, "pops", 1))
			})
		})
	}
}

// ACL 1.0 denies with the code of any other exception.
func TestRocketMQBrokerThatDeniesThisOneKeepsNoQuestionOpen(t *testing.T) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
		f.must("topic delete", "topic=T")
		var questions, requests atomic.Int32
		deny := func(_ *client.Conn, req *codec.Command) *codec.Command {
			if req.Code == codec.ReqGetTopicConfig {
				questions.Add(1)
			}
			requests.Add(1)
			return codec.NewResponse(req, codec.RespSystemError,
				"org.apache.rocketmq.acl.common.AclException: No accessKey is configured")
		}
		f.reachA(func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			client.NewConn(far, client.Options{Handler: deny, Log: slog.New(slog.DiscardHandler)})
			return near, nil
		})
		f.b.CreateTopic("T", 1, 6)
		f.b.SendN("T", 0, 3)
		Elapse(time.Minute)
		assert.EqualValues(f, 1, questions.Load())
		requests.Store(0)
		Elapse(time.Minute)
		assert.Zero(f, requests.Load(), "the question about the restart is closed too")
		require.Equal(f, []string{"m2"}, beginPopping(f, "new", 0))
	})
}

func TestTopicThatIsDeletedDuringItsRegistrationLeavesNoPrecaution(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.HangUpAndStop()
		var deletes atomic.Bool
		s := f.b.Setup
		s.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := s.Network.Dial(ctx, addr)
			return tapped{conn, func([]byte) {
				if addr == fleetNamesrv && deletes.CompareAndSwap(true, false) {
					_, err := f.b.Topics.Delete("Brief")
					assert.NoError(f, err)
				}
			}}, err
		})
		f.b = Start(f, s)
		Elapse(time.Minute + time.Second)
		deletes.Store(true)
		f.b.CreateTopic("Brief", 1, 6)
		require.Nil(f, f.b.Topics.Get("Brief"))
		Elapse(time.Minute)
		require.Zero(f, f.b.Stale.UnansweredSince())
	})
}

// hearNoOffset returns the connection of a push consumer that has been told that its group has no offset in queue 0.
func hearNoOffset(f *fleet, group string) *Peer {
	member := subscribe(f, Consumer(f, group, 1, "T *"), 0)
	require.Equal(f, codec.RespQueryNotFound, member.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{
		ConsumerGroup: group, Topic: "T", SetZeroIfNotFound: new(false)}, nil).Code)
	return member
}

// nextAfter returns where a consumer goes on after its polls of queue 0.
func nextAfter(member *Peer, group string, polls ...codec.QueueOffset) (next codec.QueueOffset) {
	for _, at := range polls {
		_, h := member.Pulled(member.Do(pollAt(group, 0, at)))
		next = h.NextBeginOffset
	}
	return next
}

func TestAnswerBeforeAFirstPullOnAnotherConnectionSkipsNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		polls []codec.QueueOffset
		want  codec.QueueOffset
	}{
		"it pulls at the end":      {[]codec.QueueOffset{3}, 0},
		"the first answer is lost": {[]codec.QueueOffset{3, 3}, 0},
		"it has followed":          {[]codec.QueueOffset{3, 0, 3}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.beginOnA("G")
				answer := f.spreadUnanswered()
				member := hearNoOffset(f, "G")
				member.AskEnd()
				member.Close()
				answer()
				require.Equal(f, tc.want, nextAfter(subscribe(f, Consumer(f, "G", 1, "T *"), 0), "G", tc.polls...))
			})
		})
	}
}

// Members that start together may both take a queue, and the first then drops what it has pulled.
func TestMemberThatIsOvertakenAtItsStartBeginsWhereTheOtherHas(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		first, second := hearNoOffset(f, "new"), hearNoOffset(f, "new")
		first.AskEnd()
		require.EqualValues(f, 2, nextAfter(first, "new", 2))
		f.b.SendN("T", 0, 3)
		second.AskEnd()
		require.EqualValues(f, 2, nextAfter(second, "new", 5))
		require.EqualValues(f, 2, nextAfter(second, "new", 5), "the first answer was lost")
		require.EqualValues(f, 5, nextAfter(second, "new", 2, 5))
	})
}

func TestPullThatBringsAnOffsetAndWaitsForItsSubscriptionIsNotLedBack(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.b.CreateGroup("G", nil)
		f.b.Commit("G", "T", 0, 0)
		member := subscribe(f, Consumer(f, "G", 1, "T *"), 0)
		answer := member.Begin(PullWith("G", "T", 0, 2, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.SuspendTimeoutMillis = codec.PullFlagSuspend|codec.PullFlagCommitOffset, 100
			h.Subscription, h.SubVersion, h.CommitOffset = nil, 2, 2
		}))
		member.Beat("c", Consumer(f, "G", 2, "T *"))
		_, h := member.Pulled(<-answer)
		require.EqualValues(f, 2, h.NextBeginOffset)
	})
}

// The former master answers the heartbeats, so the new one knows no member.
func TestFirstPullThroughAFormerMasterSkipsNothing(t *testing.T) {
	oneQuorum(t, func(m *staticModel) {
		f := &fleet{T: m.T, b: m.c.A}
		f.b.CreateTopic("T", 1, 6)
		f.b.CreateGroup("G", nil)
		f.b.SendN("T", 0, 3)
		member, rival := hearNoOffset(f, "G"), hearNoOffset(f, "G")
		member.AskEnd()
		require.NoError(f, f.b.Offsets.StartAtBeginning("G", "T", []int32{0})) // as another broker's answer does
		root := &Guided{Client: client.New(client.Options{Dialer: m.guided.Dialer, Credentials: Credentials("root")})}
		defer func() { require.NoError(f, root.Client.Close()) }()
		_, err := root.HandOver(3)
		require.NoError(f, err)
		m.guided.InSync(m.replicas[0][2], 3)
		require.True(f, f.b.Self.IsSlave())
		require.EqualValues(f, 0, nextAfter(member, "G", 3))
		require.EqualValues(f, 3, nextAfter(member, "G", 0, 3))
		require.EqualValues(f, 0, nextAfter(rival, "G", 3))
		require.EqualValues(f, 3, nextAfter(rival, "G", 0))
		require.EqualValues(f, 3, nextAfter(member, "G", 3), "another member's first pull leads it back no more")
	})
}
