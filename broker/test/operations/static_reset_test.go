package operations_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// runningConsumer is a pull consumer of g in the logical queue 1.
type runningConsumer struct {
	*Peer
	model body.MessageModel
	at    codec.QueueOffset
}

func runConsumer(leader *Instance, id string, model body.MessageModel, at codec.QueueOffset) *runningConsumer {
	c, cd := &runningConsumer{leader.Dial(), model, at}, Consumer(leader.T.(*testing.T), "g", 1, "T *")
	cd.ConsumeType, cd.MessageModel = body.ConsumeActively, model
	c.Beat(id, cd)
	return c
}

func (c *runningConsumer) read() (got []string) {
	got, c.at = c.PullOn(1, c.at)
	return got
}

func (c *runningConsumer) autoCommit(at codec.QueueOffset) {
	if c.model == body.Clustering {
		require.NoError(c.T, c.Oneway(Request(codec.ReqUpdateConsumerOffset,
			&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1, CommitOffset: at}, nil)))
		synctest.Wait()
	}
}

func resetTo(b *Instance, millis int64) {
	b.MustCall(codec.ReqInvokeBrokerToResetOffset,
		&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: -1, Timestamp: millis, IsForce: true}, nil)
}

func TestResetLeadsARunningConsumerBackAcrossAMove(t *testing.T) {
	resets := map[string]func(f *fleet, meanwhile func()){
		"leader first":           func(f *fleet, meanwhile func()) { resetTo(f.b, 0); meanwhile(); resetTo(f.a, 0) },
		"leader last":            func(f *fleet, _ func()) { resetTo(f.a, 0); Elapse(5 * time.Second); resetTo(f.b, 0) },
		"only the former broker": func(f *fleet, _ func()) { resetTo(f.a, 0) },
		"group reset":            func(f *fleet, _ func()) { f.must("group reset", "group=g topic=T to=earliest") },
		"one physical queue": func(f *fleet, _ func()) {
			f.a.MustCall(codec.ReqInvokeBrokerToResetOffset,
				&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", Offset: new(codec.QueueOffset)}, nil)
		},
	}
	for name, reset := range resets {
		for _, model := range []body.MessageModel{body.Clustering, body.Broadcasting} {
			for _, want := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d"}} {
				t.Run(fmt.Sprint(name, model, want), func(t *testing.T) {
					twoBrokers(t, "", func(f *fleet) {
						c := movedAfterThree(f)
						if len(want) > 3 {
							c.Send(c.B, "d")
						}
						members := []*runningConsumer{runConsumer(c.B, "one", model, 0)}
						if model == body.Broadcasting {
							members = append(members, runConsumer(c.B, "other", model, 0))
						}
						readAll := func() {
							for _, m := range members {
								m.read()
								m.autoCommit(m.at)
							}
							Elapse(5 * time.Second)
						}
						readAll()
						reset(f, readAll)
						for _, m := range members {
							require.Equal(f, want, m.read())
							require.Empty(f, m.read())
						}
					})
				})
			}
		}
	}
}

// movedAfterThree has a, b and c on A, and an empty queue on B from the logical offset 100.
func movedAfterThree(f *fleet) *StaticCluster {
	c := StaticClusterOf(f.T, f.a, f.b)
	c.B.CreateGroup("g", nil)
	for _, text := range []string{"a", "b", "c"} {
		c.Send(c.A, text)
	}
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	Elapse(2 * time.Second)
	return c
}

func TestResetLeadsAConsumerBackFromAMiddleSegment(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		c.Send(c.A, "e")
		Elapse(2 * time.Second)
		m := runConsumer(c.A, "one", body.Clustering, 100)
		m.autoCommit(100)
		resetTo(c.B, 0)
		resetTo(c.A, 0)
		require.Equal(f, []string{"a", "b", "c", "d", "e"}, m.read())
	})
}

func TestResetAroundAMoveReachesEveryMember(t *testing.T) {
	for _, model := range []body.MessageModel{body.Clustering, body.Broadcasting} {
		for _, steps := range []string{"reset begin place", "begin reset place", "reset begin read place",
			"reset release place", "release reset place", "reset release kill place", "reset release take"} {
			t.Run(fmt.Sprint(model, " ", steps), func(t *testing.T) {
				afterAMove(t, func(f *fleet, c *StaticCluster) {
					got := map[string][]string{"one": nil}
					if model == body.Broadcasting {
						got["other"] = nil
					}
					members := map[string]*runningConsumer{}
					for id := range got {
						old := runConsumer(c.B, id, model, 1)
						old.read()
						old.autoCommit(old.at)
						members[id] = runConsumer(c.A, id, model, old.at)
					}
					read := func() {
						for id, m := range members {
							got[id] = append(got[id], m.read()...)
						}
					}
					for step := range strings.FieldsSeq(steps) {
						switch step {
						case "reset":
							resetBoth(c, 0)
						case "begin", "release":
							c.ReleaseFirst = step == "release"
							c.BeginMove(c.B, c.A)
						case "place":
							c.Place(c.A, 200)
						case "take": // the command is interrupted before it tells the former leader
							c.ReleaseFirst = false
							c.Place(c.A, 200)
							Elapse(2 * time.Second)
						case "kill":
							c.B = c.B.Kill()
							Elapse(2 * time.Second)
						case "read":
							read()
						}
					}
					read()
					Elapse(3 * time.Second) // the reset is not handed on twice
					read()
					for id := range members {
						require.Equal(f, []string{"a", "b", "c", "d"}, got[id], id)
					}
				})
			})
		}
	}
}

func TestMoveAfterAResetNeedsNoGroupOnTheNextBroker(t *testing.T) {
	for _, creates := range []bool{true, false} {
		twoBrokers(t, fmt.Sprintln("autoCreateSubscriptionGroup =", creates), func(f *fleet) {
			c := StaticClusterOf(f.T, f.a, f.b)
			c.Send(c.A, "a")
			Elapse(2 * time.Second)
			resetTo(c.A, 0)
			c.BeginMove(c.A, c.B)
			c.Place(c.B, 100)
			resetTo(c.A, 0)
			require.Equal(f, creates, c.B.Groups.Get("g") != nil)
			c.B.CreateGroup("g", nil)
			require.Equal(f, []string{"a"}, resume(f.T, c.B))
		})
	}
}

func TestResetAcrossAMoveOutlastsAKillOfTheLeader(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		m := runConsumer(c.B, "one", body.Clustering, 1)
		m.read()
		m.autoCommit(m.at)
		resetBoth(c, 0)
		leader := c.B.Kill()
		Elapse(2 * time.Second)
		require.Equal(f, []string{"a", "b", "c", "d"}, runConsumer(leader, "one", body.Clustering, m.at).read())
	})
}

func TestResetOfAStaticTopicIsAlwaysMadeInTheBroker(t *testing.T) {
	twoBrokers(t, "useServerSideResetOffset=false\n", func(f *fleet) {
		c := movedAfterThree(f)
		m := runConsumer(c.B, "one", body.Clustering, 0)
		m.read()
		m.autoCommit(m.at)
		resetBoth(c, 0)
		m.autoCommit(m.at)
		require.EqualValues(f, 3, c.A.LagOf("g"))
		require.Equal(f, []string{"a", "b", "c"}, m.read())
	})
}

func TestResetOutlastsTheOldCommitsOfALitePullConsumerBeforeAMove(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		m := runConsumer(c.B, "one", body.Clustering, 2)
		m.autoCommit(2)
		resetBoth(c, 0)
		require.Equal(f, []string{"a", "b", "c", "d"}, m.read())
		m.autoCommit(2)
		require.EqualValues(f, 4, c.A.LagOf("g")+c.B.LagOf("g"), "it may not have polled")
		m.autoCommit(3)
		require.EqualValues(f, 1, c.A.LagOf("g")+c.B.LagOf("g"))
		m.autoCommit(101)
		require.Zero(f, c.A.LagOf("g")+c.B.LagOf("g"))
	})
}

func TestResetThatOnlyGoesBackSkipsNothingAfterAMove(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		f.must("group reset", "group=g topic=T onlyBack=true to="+time.Now().Format(time.RFC3339))
		require.Equal(f, []string{"b", "c", "d"}, resume(f.T, c.B))
	})
}

func TestReplayAcrossAMoveLeavesNoLag(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		m := runConsumer(c.B, "one", body.Clustering, 1)
		m.read()
		m.autoCommit(m.at)
		resetBoth(c, 0)
		c.Send(c.B, "e")
		require.Equal(f, []string{"a", "b", "c", "d", "e"}, m.read())
		m.autoCommit(m.at)
		require.Zero(f, c.A.LagOf("g")+c.B.LagOf("g"))
	})
}

func resetQueue(b *Instance, id int32, to codec.QueueOffset) *codec.Command {
	return b.Call(codec.ReqInvokeBrokerToResetOffset,
		&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: id, Offset: &to}, nil)
}

func TestResetOfAFormerBrokerIsPassedOnWhateverItsOffsetWas(t *testing.T) {
	t.Run("repeated after a failure", func(t *testing.T) {
		afterAMove(t, func(f *fleet, c *StaticCluster) {
			m := runConsumer(c.B, "one", body.Clustering, 1)
			m.read()
			m.autoCommit(m.at)
			c.B.HangUpAndStop()
			require.Contains(f, resetQueue(c.A, 0, 1).Remark, "the reset has not reached broker-b")
			leader := Start(f.T, c.B.Setup)
			Elapse(2 * time.Second)
			Permitted(f, resetQueue(c.A, 0, 1))
			require.Equal(f, []string{"b", "c", "d"}, runConsumer(leader, "one", body.Clustering, m.at).read())
		})
	})
	t.Run("broadcasting, which commits nothing", func(t *testing.T) {
		afterAMove(t, func(f *fleet, c *StaticCluster) {
			m := runConsumer(c.B, "one", body.Broadcasting, 0)
			m.read()
			for to, want := range [][]string{{"a", "b", "c", "d"}, {"b", "c", "d"}, {"c", "d"}} {
				Permitted(f, resetQueue(c.A, 0, codec.QueueOffset(to)))
				require.Equal(f, want, m.read())
			}
		})
	})
}

func TestResetCrossesAnEmptySegment(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := movedAfterThree(f)
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		c.Send(c.A, "d")
		Elapse(2 * time.Second)
		m := runConsumer(c.A, "one", body.Clustering, 0)
		m.read()
		m.autoCommit(m.at)
		Permitted(f, resetQueue(c.B, 2, 0))
		require.Empty(f, m.read(), "that has not moved the group")
		Permitted(f, resetQueue(c.A, 0, 1))
		require.Equal(f, []string{"b", "c", "d"}, m.read())
	})
}

// litePoll is a pull of Java's lite pull consumer.
func litePoll(at codec.QueueOffset) *codec.Command {
	req := PullWith("g", "T", 1, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagLitePull|codec.PullFlagSuspend, 20_000
	})
	req.Language = codec.LanguageJava
	return req
}

func TestLitePullConsumerFinishesAReplayBeforeAMove(t *testing.T) {
	for _, after := range [][]string{{}, {"d"}, {"d", "e"}} {
		for _, polls := range []bool{true, false} {
			t.Run(fmt.Sprint(after, polls), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					c, old := movedAfterThree(f), codec.QueueOffset(3)
					for i, text := range after {
						c.Send(c.B, text)
						old = codec.QueueOffset(101 + i)
					}
					m := runConsumer(c.B, "one", body.Clustering, 0)
					m.read()
					m.autoCommit(old)
					resetBoth(c, 0)
					answer := m.Do(litePoll(m.at))
					for answer.Code == codec.RespPullOffsetMoved {
						answer = m.Do(litePoll(0))
					}
					require.Equal(f, []string{"a"}, Bodies(t, answer))
					rest := m.Begin(litePoll(1))
					Elapse(5 * time.Second)
					m.autoCommit(old)
					require.Empty(f, rest)
					lag, wait := 3+len(after), 15*time.Second
					if polls {
						m.autoCommit(1)
						lag, wait = 0, 2*time.Second
					}
					require.Equal(f, []string{"b", "c"}, Bodies(t, AwaitFor(t, rest, wait)))
					m.at = 3
					require.Len(f, m.read(), len(after))
					Elapse(time.Minute)
					m.autoCommit(old)
					require.EqualValues(f, lag, c.A.LagOf("g")+c.B.LagOf("g"))
				})
			})
		}
	}
}

// The consumer has gone back and fetched a part of the replay, but commits its old offset until it polls.
func TestMoveDuringAReplayOutlastsTheOldCommitsOfALitePullConsumer(t *testing.T) {
	for _, releaseFirst := range []bool{false, true} {
		for _, old := range []codec.QueueOffset{2, 3, 101} {
			t.Run(fmt.Sprint(releaseFirst, old), func(t *testing.T) {
				afterAMove(t, func(f *fleet, c *StaticCluster) {
					fetchFirst := func(m *runningConsumer, from codec.QueueOffset) {
						answer := m.Do(litePoll(from))
						for answer.Code == codec.RespPullOffsetMoved {
							answer = m.Do(litePoll(0))
						}
						require.Equal(f, "a", Bodies(t, answer)[0])
					}
					lag := func() int64 { return c.A.LagOf("g") + c.B.LagOf("g") }
					m := runConsumer(c.B, "one", body.Clustering, 1)
					m.read()
					m.autoCommit(old)
					resetBoth(c, 0)
					fetchFirst(m, m.at)
					c.ReleaseFirst = releaseFirst
					c.BeginMove(c.B, c.A)
					c.Place(c.A, 200)

					m = runConsumer(c.A, "one", body.Clustering, 0)
					m.autoCommit(old)
					require.EqualValues(f, 4, lag())
					fetchFirst(m, 1)
					m.autoCommit(old)
					require.EqualValues(f, 4, lag(), "it may not have polled")
					c.Send(c.A, "e")
					require.Equal(f, []string{"a", "b", "c", "d", "e"}, m.read())
					m.autoCommit(m.at)
					require.Zero(f, lag())
				})
			})
		}
	}
}

// A tool's reset reaches the leader once for each segment, and the consumer may follow each time.
func TestRepeatedResetStillOutlastsTheOldCommitsOfALitePullConsumer(t *testing.T) {
	for _, at := range []codec.QueueOffset{0, 1} {
		t.Run(fmt.Sprint("next pull at ", at), func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				c := movedAfterThree(f)
				m := runConsumer(c.B, "one", body.Clustering, 0)
				m.read()
				m.autoCommit(3)
				resetTo(c.A, 0)
				require.Equal(f, codec.RespPullOffsetMoved, m.Do(litePoll(m.at)).Code)
				resetTo(c.B, 0)
				answer := m.Do(litePoll(at))
				for answer.Code != codec.RespSuccess {
					answer = m.Do(litePoll(0))
				}
				m.autoCommit(3)
				require.EqualValues(f, 3, c.A.LagOf("g"), "it has not polled")
			})
		})
	}
}

// The commit after the last message of a segment may be the old one.
func TestOldCommitAtTheEndOfASegmentProvesNoReplay(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := movedAfterThree(f)
		m := runConsumer(c.B, "one", body.Clustering, 0)
		m.read()
		m.autoCommit(3)
		Permitted(f, resetQueue(c.A, 0, 2))
		answer := m.Do(litePoll(m.at))
		for answer.Code == codec.RespPullOffsetMoved {
			answer = m.Do(litePoll(2))
		}
		require.Equal(f, []string{"c"}, Bodies(t, answer))
		m.autoCommit(3)
		require.EqualValues(f, 1, c.A.LagOf("g"))
	})
}

func TestOldCommitAfterTheFirstMessageOfAReplayProvesNothing(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := movedAfterThree(f)
		m := runConsumer(c.B, "one", body.Clustering, 0)
		m.read()
		m.autoCommit(1)
		resetBoth(c, 0)
		answer := m.Do(litePoll(m.at))
		for answer.Code == codec.RespPullOffsetMoved {
			answer = m.Do(litePoll(0))
		}
		require.Equal(f, "a", Bodies(t, answer)[0])
		m.autoCommit(1)
		require.EqualValues(f, 3, c.A.LagOf("g"))
	})
}

func TestResetIsNeverPassedOnForwards(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		f.target.Broker = "broker-a"
		f.must("group reset", "group=g topic=T onlyBack=true to="+time.Now().Format(time.RFC3339))
		require.Equal(f, []string{"b", "c", "d"}, resume(f.T, c.B))
	})
}

func TestResetThatOnlyGoesBackSkipsNothingWithoutServerSideResets(t *testing.T) {
	twoBrokers(t, "useServerSideResetOffset=false\n", func(f *fleet) {
		c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
		Elapse(2 * time.Second)
		runConsumer(c.A, "one", body.Clustering, 1)
		runConsumer(c.B, "one", body.Clustering, 1)
		f.must("group reset", "group=g topic=T onlyBack=true to="+time.Now().Format(time.RFC3339))
		require.Equal(f, []string{"b", "c", "d"}, resume(f.T, c.B))
	})
}

func TestResetToAfterAMoveReplaysNothingBeforeIt(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		Elapse(2 * time.Second)
		m := runConsumer(c.A, "one", body.Broadcasting, 0)
		resetBoth(c, 0)
		require.Equal(f, []string{"a", "b", "c", "d"}, m.read())
		Elapse(time.Hour)
		m = runConsumer(c.A, "one", body.Broadcasting, m.at)
		for _, millis := range []int64{-1, time.Now().UnixMilli()} {
			resetTo(c.A, millis)
			require.Empty(f, m.read())
		}
	})
}

func TestResetToTheEndStrikesNoLaterSeek(t *testing.T) {
	for _, committed := range []codec.QueueOffset{1, 101} {
		for _, kill := range []string{"never", "before the commit", "after the commit"} {
			t.Run(fmt.Sprint("from ", committed, ", killed ", kill), func(t *testing.T) {
				afterAMove(t, func(f *fleet, c *StaticCluster) {
					killFormer := func(when string) {
						if synctest.Wait(); when == kill {
							f.a = f.a.Kill()
							Elapse(2 * time.Second)
						}
					}
					c.B.Commit("g", "T", 1, committed)
					resetBoth(c, -1)
					killFormer("before the commit")
					c.B.PullOn(1, 101)
					c.B.PullOn(1, 101)
					c.B.Commit("g", "T", 1, 101)
					killFormer("after the commit")
					got, _ := c.B.PullOn(1, 0)
					require.Equal(f, []string{"a", "b", "c", "d"}, got)
				})
			})
		}
	}
}

func TestResetOfOneQueueCrossesAMoveWithoutServerSideResets(t *testing.T) {
	twoBrokers(t, "useServerSideResetOffset=false\n", func(f *fleet) {
		c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
		Elapse(2 * time.Second)
		c.B.Commit("g", "T", 1, 101)
		f.target.Broker = "broker-a"
		f.must("group reset", "group=g topic=T queue=0 toOffset=1")
		require.Equal(f, []string{"b", "c", "d"}, resume(f.T, c.B))
	})
}
