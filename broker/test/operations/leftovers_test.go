package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// leaveRetry has each kind of consumer of g fail the message "m" of T.
var leaveRetry = map[string]func(*fleet){
	"push": func(f *fleet) {
		Permitted(f, f.a.SendBack("g", LogOffset(f.T, f.a.MustSend("T", 0, "", "m")), 1, nil))
		f.a.Commit("g", "T", 0, 1)
		f.a.Commit("g", codec.RetryTopic("g"), 0, 0)
		Elapse(5 * time.Second)
	},
	"pop": func(f *fleet) {
		f.a.SendKeyed(":m")
		require.Len(f, f.a.PopN("T", 1, time.Second), 1)
		Elapse(5 * time.Second)
	},
}

// beatFor sends heartbeats as clients do.
func beatFor(d time.Duration, beats ...func()) {
	for range d / (30 * time.Second) {
		for _, beat := range beats {
			beat()
		}
		Elapse(30 * time.Second)
	}
}

func (f *fleet) member(p *Peer, id string, model body.MessageModel, typ body.ConsumeType, subs ...string) func() {
	return func() {
		cd := Consumer(f, "g", 1, append(subs, "T *")...)
		cd.MessageModel, cd.ConsumeType = model, typ
		p.Beat(id, cd)
	}
}

func TestRetriesOfAGroupThatBroadcastsBecomeDeadLetters(t *testing.T) {
	for kind, fail := range leaveRetry {
		for _, typ := range []body.ConsumeType{body.ConsumePassively, body.ConsumeActively} {
			t.Run(kind+"/"+string(typ), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					fail(f)
					p := f.a.Dial()
					beat, pull := f.member(p, "all", body.Broadcasting, typ), func() {
						if typ == body.ConsumeActively {
							p.Do(LitePull(0, 1))
						}
					}
					beatFor(9*time.Minute, beat, pull)
					require.Empty(f, f.a.DeadLetters("g"))
					require.EqualValues(f, 1, f.a.LagOf("g"))
					d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(),
						&ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "1s"})
					require.NoError(f, err)
					require.Len(f, d.Findings, 1)
					require.Equal(f, "1 retries are left from clustering consumers", d.Findings[0].Detail)
					beatFor(2*time.Minute, beat, pull)
					require.Equal(f, []string{"m"}, f.a.DeadLetters("g"))
					require.Zero(f, f.a.LagOf("g"))
					f.a.RequireMetrics(map[string]float64{"send_to_dlq_messages_total consumer_group=g": 1})

					f.fails("dlq resend", "group=g", "broadcasts", "resend to the topic instead")
					f.must("dlq resend", "group=g toTopic=true ids="+OffsetMsgID(f.a.Self.StoreHost(),
						f.a.All(codec.DLQTopic("g"), 0)[0].PhyOffset))
					Elapse(time.Second)
					require.Equal(f, []string{"m", "m"}, Texts(f.a.All("T", 0)))
					f.a = f.a.Kill()
					beatFor(12*time.Minute, f.member(f.a.Peer, "all", body.Broadcasting, typ))
					require.Equal(f, []string{"m"}, f.a.DeadLetters("g"))

					retry := codec.RetryTopic("g")
					push, from := f.member(f.a.Peer, "all", body.Clustering, typ, retry+" *"), f.a.Store().MaxOffset(retry, 0)
					push()
					f.must("dlq resend", "group=g")
					beatFor(time.Minute, push)
					answer, _ := f.a.Pull(retry, 0, from)
					require.Equal(f, []string{"m"}, Bodies(f, answer))
					require.Equal(f, "T", Prop(f.T, Records(f, answer.Body)[0], codec.PropRetryTopic))
				})
			})
		}
	}
}

func TestBroadcastingMemberTakesNoRetriesFromClusteringOnes(t *testing.T) {
	retry := codec.RetryTopic("g") + " *"
	for name, run := range map[string]func(f *fleet, broadcaster func()){
		"beside a push consumer": func(f *fleet, broadcaster func()) {
			beatFor(15*time.Minute, f.member(f.a.Dial(), "push", body.Clustering, body.ConsumePassively, retry), broadcaster)
		},
		"beside a lite pull consumer": func(f *fleet, broadcaster func()) {
			beatFor(15*time.Minute, f.member(f.a.Dial(), "lite", body.Clustering, body.ConsumeActively), broadcaster)
		},
		"beside pops without a heartbeat": func(f *fleet, broadcaster func()) {
			f.a.CreateTopic("Other", 1, 6)
			beatFor(15*time.Minute, func() { f.a.PopN("Other", 1, time.Hour) }, broadcaster)
		},
		"beside a push consumer behind a proxy": func(f *fleet, broadcaster func()) {
			f.a.CreateTopic(codec.RetryTopic("g"), 1, 6)
			beatFor(15*time.Minute, func() { f.a.Pull(codec.RetryTopic("g"), 0, 0) }, broadcaster)
		},
		"between two visits of a push consumer": func(f *fleet, broadcaster func()) {
			for range 2 {
				beatFor(8*time.Minute, broadcaster)
				p := f.a.Dial()
				beatFor(30*time.Second, f.member(p, "push", body.Clustering, body.ConsumePassively, retry))
				p.Commit("g", codec.RetryTopic("g"), 0, 0)
				p.Close()
			}
		},
		"for a moment": func(f *fleet, broadcaster func()) {
			broadcaster()
			Elapse(15 * time.Minute)
		},
	} {
		for kind, fail := range leaveRetry {
			t.Run(name+"/"+kind, func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					fail(f)
					run(f, f.member(f.a.Dial(), "all", body.Broadcasting, body.ConsumePassively))
					require.Empty(f, f.a.DeadLetters("g"))
					require.EqualValues(f, 1, f.a.LagOf("g"))
				})
			})
		}
	}
}

func TestRetirementLeavesNoMovedRetryBehind(t *testing.T) {
	const retire = "name=broker-a grace=0s wait=1s force=true"
	for kind, fail := range leaveRetry {
		begin := func(f *fleet) {
			f.must("broker join", "name=broker-b grace=0s")
			fail(f)
			f.fails("broker retire", retire, "g (unread, group offline: 1)")
		}
		t.Run(kind+" to the other", func(t *testing.T) {
			twoBrokers(t, "flushDiskType=SYNC_FLUSH\n", func(f *fleet) {
				begin(f)
				if retry := codec.RetryTopic("g"); kind == "pop" {
					beatFor(time.Minute, f.member(f.a.Peer, "push", body.Clustering, body.ConsumePassively, retry+" *"))
					f.fails("broker retire", retire, "g (unread: 1)")
					f.a.RequireQueue(retry, 0, "m")
					f.a.Commit("g", retry, 0, 1)
				} else {
					require.Empty(f, f.a.PopN("T", 1, time.Hour))
					Elapse(2 * time.Minute)
					f.fails("broker retire", retire, "g (unread, group offline: 1)")
					got := f.a.PopN("T", 2, time.Hour)
					require.Equal(f, []string{"m"}, PopTexts(got))
					f.a.MustAck(got[0])
				}
				require.Empty(f, f.must("broker retire", retire).Remains)
			})
		})
		t.Run(kind+" to broadcast", func(t *testing.T) {
			twoBrokers(t, "flushDiskType=SYNC_FLUSH\n", func(f *fleet) {
				begin(f)
				p := f.a.Dial()
				p.Serve = func(req *codec.Command) *codec.Command { // it has read all of T
					resp := codec.NewResponse(req, codec.RespSuccess, "")
					resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{
						{Topic: "T", BrokerName: "broker-a"}: {CommitOffset: 1}}})
					return resp
				}
				beat := f.member(p, "all", body.Broadcasting, body.ConsumePassively)
				beat()
				f.fails("broker retire", retire, "g (unread: 1)")
				beatFor(11*time.Minute, beat)
				f.fails("broker retire", retire, "left behind: g (dead letters: 1)")
			})
		})
	}
}
