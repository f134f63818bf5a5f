package operations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/testkit/short"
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
		for _, typ := range short.Turn(short.Round(kind, leaveRetry), body.ConsumeActively, body.ConsumePassively) {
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
					require.Equal(f, "1 retry is left from clustering consumers", d.Findings[0].Detail)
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
	others := map[string]func(f *fleet, broadcaster func()){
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
	}
	for name, run := range others {
		for kind, fail := range short.Named(short.Round(name, others), leaveRetry) {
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

// broadcasterAtTheEnd returns the heartbeat of a member that has read the only message of T.
func (f *fleet) broadcasterAtTheEnd() func() {
	p := f.a.Dial()
	p.Serve = func(req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{
			{Topic: "T", BrokerName: "broker-a"}: {CommitOffset: 1}}})
		return resp
	}
	return f.member(p, "all", body.Broadcasting, body.ConsumePassively)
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
				beat := f.broadcasterAtTheEnd()
				beat()
				f.fails("broker retire", retire, "g (unread: 1)")
				beatFor(11*time.Minute, beat)
				f.fails("broker retire", retire, "left behind: g (dead letters: 1)")
			})
		})
	}
}

func TestOpenPopsOfAGroupThatBroadcastsAreLag(t *testing.T) {
	for _, failures := range []int{0, 1} { // the pop is one of the topic, or of its retries
		t.Run(fmt.Sprint(failures), func(t *testing.T) {
			twoBrokers(t, "flushDiskType=SYNC_FLUSH\n", func(f *fleet) {
				f.must("broker join", "name=broker-b grace=0s")
				if failures == 0 {
					f.a.SendKeyed(":m")
				} else {
					leaveRetry["pop"](f)
				}
				require.Len(f, f.a.PopN("T", 1, 5*time.Minute), 1)
				beat := f.broadcasterAtTheEnd()
				beat()
				require.EqualValues(f, 1, f.a.LagOf("g"))
				f.fails("broker retire", "name=broker-a grace=0s wait=1s force=true", "g (unread: 1)")
				for range 9 {
					beatFor(time.Minute, beat)
					require.EqualValues(f, 1, f.a.LagOf("g"))
				}
				beatFor(3*time.Minute, beat)
				require.Equal(f, []string{"m"}, f.a.DeadLetters("g"))
				require.Zero(f, f.a.LagOf("g"))
			})
		})
	}
}

// Java's push consumer can take 30 s to find its retry topic.
func TestRetriesAreLagBeforeTheGroupHasReadAny(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.SendBack("g", LogOffset(f.T, f.a.MustSend("T", 0, "", "m")), 1, nil))
		f.a.Commit("g", "T", 0, 1)
		Elapse(5 * time.Second)
		require.EqualValues(f, 1, f.a.LagOf("g"))
	})
}

func TestPopRetriesAreNoLagOfTheGroupWhoseRetryTopicHasTheirName(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		leaveRetry["pop"](f)
		f.a.CreateGroup("g_T", nil)
		require.Zero(f, f.a.LagOf("g_T"))
		cd := Consumer(f, "g_T", 1, "T *")
		cd.MessageModel = body.Broadcasting
		f.a.Beat("all", cd)
		require.Zero(f, f.a.LagOf("g_T"))
	})
}

// killPopped makes a dead letter of g, which pops the topic.
func (f *fleet) killPopped(topic, text string) {
	Permitted(f, f.a.SendBack("g", LogOffset(f.T, f.a.MustSend(topic, 0, Uniq("id-"+text), text)), -1, nil))
	Elapse(time.Millisecond)
	f.a.MustAck(f.a.PopN(topic, 1, time.Hour)[0])
}

// listedAsDead returns the ids of the dead letters of g that the list does not mark as resent.
func (f *fleet) listedAsDead() (ids []string) {
	Elapse(time.Second)
	found, err := ops.NewSession(f.target).ListDeadLetters(f.Context(),
		&ops.DeadLetterArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Paging: ops.Paging{Limit: new(200)}})
	require.NoError(f, err)
	for _, d := range found.Items {
		if !d.Resent && !d.ResentSingly {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

func (f *fleet) popAll(topic string) (texts []string) {
	Elapse(time.Second)
	for range 10 {
		texts = append(texts, PopTexts(f.a.PopN(topic, 32, time.Hour))...)
	}
	return texts
}

func TestBulkResendGoesOnAfterLettersWhoseTopicIsGone(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		for _, topic := range []string{"Gone", "Again"} {
			f.a.CreateTopic(topic, 1, 6)
		}
		want := []string{"first"}
		f.killPopped("T", "first")
		f.killPopped("Gone", "lost")
		for i := range 120 { // two steps
			want = append(want, fmt.Sprint(i))
			f.killPopped("T", fmt.Sprint(i))
		}
		f.killPopped("Again", "old")
		f.a.RemoveTopic("Gone")
		f.a.RemoveTopic("Again")
		f.a.CreateTopic("Again", 1, 6)
		f.a.PopN("Again", 1, time.Hour)

		for range 2 {
			p := f.must("dlq resend", "group=g")
			_, partial := f.last.Warnings()
			require.True(f, partial)
			require.Contains(f, f.warnings(), `topic "Gone"`)
			require.ElementsMatch(f, []string{"id-lost", "id-old"}, f.listedAsDead())
			require.Contains(f, p.Steps[0].Note, "id-lost")
			require.Contains(f, p.Steps[1].Note, "id-old", "the new topic of that name gets no retries of the old one")
			require.Equal(f, want, f.popAll("T"))
			want = []string{"later"}
			f.killPopped("T", "later")
		}

		f.fails("dlq resend", "group=g ids=id-lost", "Gone")
		f.a.CreateTopic("Gone", 1, 6)
		f.must("dlq resend", "group=g toTopic=true")
		require.Empty(f, f.listedAsDead())
		f.a.RequireQueue("Gone", 0, "lost")
		f.a.RequireQueue("Again", 0, "old")
		require.Equal(f, want, f.popAll("T"))
		require.Empty(f, f.must("dlq resend", "group=g").Steps)
	})
}

// The POP retries of g have the name of the retry topic of g_T, which this user may not search.
func TestBulkResendPassesNoLetterIfItCouldNotRecognizeTheLaterOnes(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("Gone", 1, 6)
		f.killPopped("T", "first")
		f.killPopped("Gone", "lost")
		f.killPopped("T", "last")
		f.a.RemoveTopic("Gone")
		root, user := f.target.User, Credentials("operator")
		f.must("user create", "user=operator password="+user.SecretKey)
		for _, resource := range []string{"Group:g", "Group:" + codec.ToolsConsumerGroup, "Topic:*", "Cluster:*"} {
			f.must("policy set", "user=operator actions=Sub,Get resource="+resource)
		}
		f.target.User = user
		for range 2 {
			f.fails("dlq resend", "group=g", "id-last", "may have been resent", "g_T")
		}
		require.Equal(f, []string{"first"}, f.popAll("T"))
		f.target.User = root
		f.must("dlq resend", "group=g")
		require.Equal(f, []string{"last"}, f.popAll("T"))
	})
}

// A copy in the topic has a new id, so nothing would tell that the later letters have been published.
func TestBulkResendToTopicsWaitsAtALetterWhoseTopicIsGone(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("Gone", 1, 6)
		f.killPopped("T", "first")
		f.killPopped("Gone", "lost")
		f.killPopped("T", "last")
		f.a.RemoveTopic("Gone")
		for range 2 {
			f.fails("dlq resend", "group=g toTopic=true", "id-lost", "Gone", "create the topic")
			require.ElementsMatch(f, []string{"id-lost", "id-last"}, f.listedAsDead())
		}
		f.a.CreateTopic("Gone", 1, 6)
		f.must("dlq resend", "group=g toTopic=true")
		require.Empty(f, f.listedAsDead())
		f.a.RequireQueue("Gone", 0, "lost")
		require.Equal(f, []string{"first", "last"}, f.popAll("T"))
	})
}

// Java's producer keeps the id of a message object that is sent again, and older brokers give a whole batch one id.
func TestBulkResendTellsLettersWithOneIDApart(t *testing.T) {
	f := func(name string, compressed bool, texts ...string) {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				for _, text := range texts {
					data, sysFlag, err := codec.CompressBody([]byte(text), codec.SysFlagCompressionZlib, 5)
					if require.NoError(f, err); !compressed {
						data, sysFlag = []byte(text), 0
					}
					sent := f.a.Do(SendWith("T", data, func(h *codec.SendMessageHeader) {
						h.SysFlag, h.Properties = sysFlag, codec.Field{Value: []byte(Uniq("id"))}
					}))
					Permitted(f, f.a.SendBack("g", LogOffset(f.T, sent), -1, nil))
					Elapse(time.Millisecond)
					f.a.MustAck(f.a.PopN("T", 1, time.Hour)[0])
				}
				first := f.a.Store().QueueEntries(codec.DLQTopic("g"), 0, 0, 1)[0].PhyOffset
				f.a.MustCall(codec.ReqResendToPop, &codec.ConsumerSendMsgBackRequestHeader{Group: "g", Offset: first}, nil)
				require.Len(f, f.listedAsDead(), len(texts)-1)
				f.must("dlq resend", "group=g")
				require.Len(f, f.popAll("T"), len(texts))
			})
		})
	}
	f("compressed", true, "a", "b", "c")
	f("equal bodies", false, "a", "a", "a")
}

func TestSingleResendIsListedForALetterWithoutAnOriginID(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic(codec.DLQTopic("g"), 1, 6)
		f.a.MustSend(codec.DLQTopic("g"), 0, Uniq("id")+"\x02RETRY_TOPIC\x01T", "m")
		require.Equal(f, []string{"id"}, f.listedAsDead())
		f.must("dlq resend", "group=g ids=id")
		require.Empty(f, f.listedAsDead())
	})
}

func TestBulkResendTakesNoRetryForAResend(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.SendBack("g", LogOffset(f.T, f.a.MustSend("T", 0, Uniq("id"), "m")), -1, nil))
		Elapse(time.Second)
		require.Len(f, f.a.PopN("T", 1, time.Second), 1)
		Elapse(5 * time.Second)
		f.must("dlq resend", "group=g")
		require.Equal(f, []string{"m", "m"}, f.popAll("T"))
	})
}

func TestBulkResendStopsAtALetterWhoseBrokerIsDown(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("AtB", 1, 6)
		f.a.MustSend(codec.DLQTopic("g"), 0, codec.PropRetryTopic+"\x01AtB", "m")
		Elapse(time.Second)
		p, err := f.plan("dlq resend", "group=g toTopic=true")
		require.NoError(f, err)
		f.b.HangUpAndStop()
		require.Error(f, p.Run(f.Context(), nil))
		f.b = Start(f.T, f.b.Setup)
		Elapse(time.Second)
		f.must("dlq resend", "group=g toTopic=true")
		f.b.RequireQueue("AtB", 0, "m")
	})
}

func TestResetOfAParentPreviewsAndMovesItsLiteTopics(t *testing.T) {
	for _, inBroker := range []string{"true", "false"} {
		twoBrokers(t, "enableLmq=true\nenableMultiDispatch=true\nuseServerSideResetOffset="+inBroker+"\n", func(f *fleet) {
			f.a.LimitTopic("P", 1, "+message.type=LITE")
			Permitted(f, f.a.GroupAttribute("+lite.bind.topic", "P"))
			for range 3 {
				for _, name := range []string{"a", "b"} {
					f.a.MustSend("P", 0, codec.PropLiteTopic+"\x01"+name, "m")
				}
				Elapse(time.Minute)
			}
			a, b := codec.LiteQueue("P", "a"), codec.LiteQueue("P", "b")
			f.a.Commit("g", a, 0, 3)
			reset := func(params string, atA, atB int64, want ...ops.OffsetChange) {
				f.Helper()
				require.Equal(f, want, f.must("group reset", "group=g topic=P "+params).Offsets)
				require.Equal(f, []int64{atA, atB}, []int64{f.a.OffsetOfGroup("g", a, 0), f.a.OffsetOfGroup("g", b, 0)})
			}
			change := func(name string, from, to codec.QueueOffset) ops.OffsetChange {
				return ops.OffsetChange{Broker: "broker-a", LiteTopic: name, From: from, To: to,
					Replayed: int64(max(from-to, 0)), Skipped: int64(max(to-from, 0))}
			}
			reset("to=90s onlyBack=true", 2, -1, change("a", 3, 2), change("b", 0, 0))
			reset("to=150s", 1, 1, change("a", 2, 1), change("b", 0, 1))
			reset("to=latest", 3, 3, change("a", 1, 3), change("b", 1, 3))
			reset("to=earliest", 0, 0, change("a", 3, 0), change("b", 3, 0))
			reset("to=1s", 3, 3, change("a", 0, 3), change("b", 0, 3))

			f.a.Commit("g", "P", 0, 1) // it reads the parent as an ordinary topic too
			reset("to=90s onlyBack=true", 2, 2, change("a", 3, 2), change("b", 3, 2), change("", 1, 1))
			require.EqualValues(f, 1, f.a.OffsetOfGroup("g", "P", 0))
			reset("to=latest", 3, 3, change("a", 2, 3), change("b", 2, 3), change("", 1, 6))
			require.EqualValues(f, 6, f.a.OffsetOfGroup("g", "P", 0))
		})
	}
}
