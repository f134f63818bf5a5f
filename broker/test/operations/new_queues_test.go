package operations_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/short"
	"skylark/internal/vfs"
)

// spreads are the ways in which topic T comes to broker-b, other than broker join.
var spreads = map[string]func(*fleet){
	"updateTopic": func(f *fleet) { f.b.CreateTopic("T", 2, 6) },
	"the other broker is down": func(f *fleet) {
		f.a.HangUpAndStop()
		f.b.CreateTopic("T", 2, 6)
		Elapse(15 * time.Second)
		f.a = Start(f, f.a.Setup)
	},
	"the other broker is down for a second": func(f *fleet) {
		f.b.CreateTopic("Earlier", 1, 6) // so that broker-b has seen broker-a in the list of brokers
		Elapse(11 * time.Second)
		f.a.HangUpAndStop()
		f.b.CreateTopic("T", 2, 6)
		Elapse(time.Second)
		f.a = Start(f, f.a.Setup)
	},
	"both restart meanwhile": func(f *fleet) {
		f.a.HangUpAndStop()
		f.b.CreateTopic("T", 2, 6)
		f.b.MustSend("T", 0, "", "kept")
		f.b = f.b.Kill()
		f.a = Start(f, f.a.Setup)
	},
}

// later starts the brokers again after two hours, which would take long with their timers running.
func (f *fleet) later() {
	f.a.HangUpAndStop()
	f.b.HangUpAndStop()
	Elapse(2 * time.Hour)
	f.a, f.b = Start(f, f.a.Setup), Start(f, f.b.Setup)
}

func TestStoppedGroupBeginsANewBrokerAtItsFirstMessage(t *testing.T) {
	for name, spread := range spreads {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.a.CreateTopic("T", 2, 6)
				f.a.Commit("g", "T", 1, 0)
				f.broadcaster("c", body.ConsumePassively)
				spread(f)
				Elapse(15 * time.Second)
				f.b.SendN("T", 1, 3)
				f.later()
				f.a.CreateGroup("late", nil)
				f.a.Commit("late", "T", 0, 0)
				Elapse(15 * time.Second)

				require.Zero(f, f.b.OffsetOfGroup("g", "T", 1))
				require.EqualValues(f, -1, f.b.OffsetOfGroup("all", "T", 1), "a broadcasting group commits nothing")
				fromMax := func(h *codec.PopMessageRequestHeader) { h.InitMode, h.QueueID = codec.ConsumeInitModeMax, 1 }
				require.Equal(f, []string{"m0", "m1", "m2"}, Bodies(f, f.b.PopAs("g", "T", fromMax)))
				require.Equal(f, []string{"m2"}, Bodies(f, f.b.PopAs("late", "T", fromMax)), "a later group starts at the end")
			})
		})
	}
}

func TestStoppedConsumersBeginATopicThatSpreadInALongOutage(t *testing.T) {
	for _, known := range []bool{false, true} {
		t.Run(fmt.Sprint("broker-b has seen broker-a=", known), func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.Commit("g", "T", 0, 0)
				p := f.broadcaster("c", body.ConsumePassively).Peer
				pullOne(p, "T", 0)
				if p.Close(); known {
					f.b.CreateTopic("Earlier", 1, 6)
					Elapse(15 * time.Second)
				}
				f.a.HangUpAndStop()
				f.b.CreateTopic("T", 2, 6)
				f.b.MustSend("T", 1, "", "in the outage")
				Elapse(15 * time.Second)
				f.b.HangUpAndStop()
				Elapse(5 * time.Hour)
				f.b = Start(f, f.b.Setup)
				Elapse(2 * time.Minute)
				f.a = Start(f, f.a.Setup)
				Elapse(15 * time.Second)
				require.Equal(f, map[int32]codec.QueueOffset{0: 0, 1: 0}, f.b.Offsets.Offsets("g", "T"))
				require.Equal(f, []string{"in the outage"}, restarted{"c", body.ConsumePassively, keptFile}.read(f, f.b))

				f.a.CreateGroup("late", nil)
				f.a.Commit("late", "T", 0, 0)
				f.later()
				Elapse(15 * time.Second)
				require.Empty(f, f.b.Offsets.Offsets("late", "T"), "a broker is asked once")
			})
		})
	}
}

func TestTopicThatASendCreatesGetsTheGroupsOfItsOtherBrokers(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.Commit("g", "T", 0, 0)
		f.a.CreateGroup("deleted", nil)
		f.a.Commit("deleted", "T", 0, 0)
		f.must("group delete", "group=deleted keepOffsets=true")
		f.b.MustSend("T", 0, "", "x")
		Elapse(time.Second)
		require.Nil(f, f.b.Groups.Get("deleted"))
		require.Zero(f, f.b.OffsetOfGroup("g", "T", 0))
		require.EqualValues(f, 1, f.b.LagOf("g"))
		f.fails("broker retire", "name=broker-b grace=0s wait=5s", "g (unread, group offline: 1)")
		f.must("group delete", "group=g")
		require.Equal(f, []string{"deleted"}, f.b.Offsets.GroupsOf("T"))
	})
}

// tapped shows what is written to a connection.
type tapped struct {
	net.Conn
	see func([]byte)
}

func (c tapped) Write(p []byte) (int, error) {
	c.see(p)
	return c.Conn.Write(p)
}

func TestOnlyTheBrokerThatHasNotAnsweredIsAskedAgain(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		var cut atomic.Bool
		var requests atomic.Int32
		s := f.a.Setup
		s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-c\n"
		s.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			if cut.Load() && addr == f.b.Self.Addr.Text {
				return nil, errors.New("no route to host")
			}
			conn, err := s.Network.Dial(ctx, addr)
			return tapped{conn, func(p []byte) { requests.Add(int32(bytes.Count(p, []byte("Spread")))) }}, err
		})
		cut.Store(true)
		c := Start(f, s)
		for i := range 20 {
			for _, b := range []*Instance{f.a, f.b, c} {
				b.CreateTopic(fmt.Sprint("Spread", i), 1, 6)
			}
		}
		f.b.CreateGroup("g", nil)
		f.b.Commit("g", "Spread0", 0, 0)
		Elapse(15 * time.Second)
		f.a.CreateGroup("late", nil)
		f.a.Commit("late", "Spread0", 0, 0)
		requests.Store(0)
		Elapse(10 * time.Second)
		assert.EqualValues(f, 1, requests.Load(), "one lookup finds that the broker is still silent")

		cut.Store(false)
		Elapse(10 * time.Second)
		require.Equal(f, []string{"g"}, c.Offsets.GroupsOf("Spread0"), "a later group starts at the end")
	})
}

func TestStaticTopicGainsAQueueOnANewBroker(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.Do(StaticRequest(f.T, "S", 1, 2, nil)))
		f.a.Commit("g", "S", 0, 0)
		spread := func(_ *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
			added, moved := d.HostedQueues[0][0], d.HostedQueues[1][0]
			added.BrokerName, moved.BrokerName, moved.Gen, moved.LogicOffset = "broker-b", "broker-b", 1, 1000
			d.BrokerName, d.TotalQueues = "broker-b", 3
			d.HostedQueues = map[int32][]body.LogicQueueMappingItem{1: {d.HostedQueues[1][0], moved}, 2: {added}}
		}
		Permitted(f, f.b.Do(StaticRequest(f.T, "S", 2, 2, spread)))
		Elapse(time.Second)
		require.Equal(f, map[int32]codec.QueueOffset{0: 0}, f.b.Offsets.Offsets("g", "S"), "not in the queue that has moved")
		require.Zero(f, f.b.OffsetOfGroup("g", "S", 2))
	})
}

// restarted is a broadcasting consumer of the group "all" that has just started, and has no offset in queue 1 of T.
type restarted struct {
	id    string
	kind  body.ConsumeType
	older olderQueue
}

// olderQueue is what a consumer says about queue 0 of broker-a.
type olderQueue int

const (
	keptFile olderQueue = iota
	noOffset
	unlisted // as when that broker is down, or the client is a lite pull consumer of Java 4
)

// read calls the next of its remedies after a pull that fails.
func (c restarted) read(f *fleet, b *Instance, remedies ...func()) []string {
	return c.run(f, b, false, remedies...)
}

// run is read. With pullsFirst, the consumer sends its heartbeat only when a pull is refused.
func (c restarted) run(f *fleet, b *Instance, pullsFirst bool, remedies ...func()) (got []string) {
	p, data, created := b.Dial(), Consumer(f, "all", time.Now().UnixMilli(), "T *"), time.Now().UnixMilli()
	defer p.Close()
	data.MessageModel, data.ConsumeType = body.Broadcasting, c.kind
	info := &body.ConsumerRunningInfo{SubscriptionSet: data.SubscriptionDataSet,
		MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{b.Self.Queue("T", 1): {CommitOffset: -1}},
		Properties: map[string]string{body.RunningConsumeType: string(c.kind), "messageModel": string(body.Broadcasting),
			"consumeFromWhere": string(body.FromLastOffset), body.RunningConsumerStartTimestamp: fmt.Sprint(created)}}
	switch c.older {
	case keptFile:
		info.MQTable[f.a.Self.Queue("T", 0)] = &body.ProcessQueueInfo{}
	case noOffset:
		info.MQTable[f.a.Self.Queue("T", 0)] = &body.ProcessQueueInfo{CommitOffset: -1}
	}
	p.Serve = func(req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(info)
		return resp
	}
	if !pullsFirst {
		p.Beat(c.id, data)
	}
	var end codec.OffsetResponseHeader
	require.NoError(f, codec.DecodeHeader(p.Call(codec.ReqGetMaxOffset,
		&codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: 1}, nil), &end))
	for at, pulls := end.Offset, 0; ; pulls++ {
		answer, h := p.Pulled(p.Do(PullWith("all", "T", 1, at, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagSuspend, 1000
			if c.kind == body.ConsumeActively {
				h.SysFlag |= codec.PullFlagLitePull
			}
		})))
		if answer.Code == codec.RespSystemError && len(remedies) > 0 {
			remedies[0]()
			remedies = remedies[1:]
			continue
		} else if answer.Code == codec.RespSubscriptionNotExist && pullsFirst {
			p.Beat(c.id, data)
			pullsFirst = false
			continue
		}
		if got, at = append(got, Bodies(f, answer)...), h.NextBeginOffset; answer.Code == codec.RespPullNotFound {
			return got
		}
		require.Less(f, pulls, 5, answer.Remark)
	}
}

func TestStoppedBroadcasterBeginsNewQueuesAtTheirFirstMessages(t *testing.T) {
	static := func(f *fleet, queues int32) {
		Permitted(f, f.a.Do(StaticRequest(f.T, "T", int64(queues), queues, nil)))
	}
	changes := map[string]func(*fleet) **Instance{
		"more queues":        func(f *fleet) **Instance { f.a.CreateTopic("T", 2, 6); return &f.a },
		"more static queues": func(f *fleet) **Instance { static(f, 1); static(f, 2); return &f.a },
	}
	for name, spread := range spreads {
		changes[name] = func(f *fleet) **Instance { spread(f); return &f.b }
	}
	for name, change := range changes {
		for _, kind := range short.Turn(short.Round(name, changes), body.ConsumePassively, body.ConsumeActively) {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					for _, id := range []string{"c", "unlisted", "inherited"} {
						p := f.broadcaster(id, kind).Peer
						pullOne(p, "T", 0)
						p.Close()
					}
					Elapse(10 * time.Second)
					b := change(f)
					Elapse(15 * time.Second)
					for _, text := range []string{"old", "recent"} {
						f.later()
						(*b).MustSend("T", 1, "", text)
					}
					Elapse(3 * time.Minute)
					*b = (*b).Kill()
					all := []string{"old", "recent"}
					require.Equal(f, all, restarted{"c", kind, keptFile}.read(f, *b))
					require.Equal(f, all, restarted{"unlisted", kind, unlisted}.read(f, *b))
					require.Empty(f, restarted{"new", kind, keptFile}.read(f, *b))
					if kind == body.ConsumeActively { // it stores an offset only after a message
						require.Equal(f, all, restarted{"inherited", kind, noOffset}.read(f, *b))
						return
					}
					require.Equal(f, []string{"recent"}, restarted{"inherited", kind, noOffset}.read(f, *b))
					require.Equal(f, all, restarted{"c", kind, keptFile}.read(f, *b), "it may have been killed")
					startPusher(f.T, *b, "c", body.FromLastOffset).settle()
					require.Empty(f, restarted{"c", kind, noOffset}.read(f, *b), "it has begun the queue since")
				})
			})
		}
	}
}

func TestStoppedBroadcasterGetsWhatWasSentBeforeAQueueBecameReadable(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		p := f.broadcaster("c", body.ConsumePassively).Peer
		pullOne(p, "T", 0)
		p.Close()
		Elapse(10 * time.Second)
		f.a.MustCall(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: "T", ReadQueueNums: 1,
			WriteQueueNums: 2, Perm: 6, DefaultTopic: codec.AutoCreateTopicKey, TopicFilterType: "SINGLE_TAG"}, nil)
		f.a.MustSend("T", 1, "", "hidden")
		Elapse(time.Second)
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "readable")
		Elapse(3 * time.Minute)
		require.Equal(f, []string{"hidden", "readable"}, restarted{"c", body.ConsumePassively, keptFile}.read(f, f.a))
	})
}

func TestStoppedBroadcasterBeginsAQueueThatWasAddedJustBeforeAPowerCut(t *testing.T) {
	for name, resize := range map[string]func(*fleet, int32){
		"plain":  func(f *fleet, n int32) { f.a.CreateTopic("T", n, 6) },
		"static": func(f *fleet, n int32) { Permitted(f, f.a.Do(StaticRequest(f.T, "T", int64(n), n, nil))) },
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				resize(f, 1)
				f.a.HangUpAndStop()
				var atRegistration atomic.Pointer[vfs.MemFS]
				s, next := f.a.Setup, f.a.Setup
				s.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
					conn, err := s.Network.Dial(ctx, addr)
					return tapped{conn, func(p []byte) {
						if bytes.Contains(p, []byte(`"readQueueNums":2,`)) {
							atRegistration.CompareAndSwap(nil, s.FS.(*vfs.MemFS).CrashClone(1))
						}
					}}, err
				})
				f.a = Start(f, s)
				p := f.broadcaster("c", body.ConsumePassively).Peer
				pullOne(p, "T", 0)
				p.Close()
				Elapse(10 * time.Second)
				resize(f, 2)
				f.a.HangUpAndStop()
				next.FS = atRegistration.Load()
				f.a = Start(f, next)
				f.a.MustSend("T", 1, "", "first")
				Elapse(3 * time.Minute)
				require.Equal(f, []string{"first"}, restarted{"c", body.ConsumePassively, keptFile}.read(f, f.a))
			})
		})
	}
}
