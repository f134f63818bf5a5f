package mirror_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/errorfs"
)

const liteConf = "enableLmq=true\nenableMultiDispatch=true\n"

var promotion = insight.MirrorChange{Action: insight.PromoteMirror}

func sendLite(s *Site, text string) *codec.Command {
	return s.MustSend("Lite", 0, codec.PropLiteTopic+"\x01a\x02", text)
}

func resetTo(s *Site, at codec.QueueOffset) {
	s.T.Helper()
	Permitted(s.T, s.ResetOffset(func(h *codec.ResetOffsetRequestHeader) { h.Group, h.QueueID, h.Offset = "g", 0, &at }))
}

func TestPopsFollowAResetOnTheWayBack(t *testing.T) {
	ordered := func(s *Site) []Popped { return s.PopOrdered("", 9) }
	for scope, pop := range map[string]func(*Site) []Popped{
		"": func(s *Site) []Popped { return s.PopN("T", 9, time.Hour) }, "queue": ordered, "key": ordered} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(scope, ",", restarts), func(t *testing.T) {
				TwoSites(t, "", func(t *testing.T, old, standby *Site) {
					if scope != "" {
						old.SetOrderScope(scope)
					}
					old.SendKeyed("a:0", "b:1", "c:2", "d:3", "e:4")
					for _, m := range pop(old) {
						if m.Body != "3" {
							old.MustAck(m)
						}
					}
					standby.Mirror(old.Creation())
					standby.Mirror(promotion)
					standby.Tell(insight.DeleteMirror)
					resetTo(standby, 1)
					old.Mirror(standby.Creation())
					if restarts {
						old.Instance = old.Kill()
					}
					old.Mirror(promotion)
					require.Equal(t, []string{"1", "2", "3", "4"}, PopTexts(pop(old)))
				})
			})
		}
	}
}

func TestMirrorUndoesNoResetAfterThePromotion(t *testing.T) {
	for name, interrupt := range map[string]func(source, target *Site) (end func()){
		"pause": func(_, target *Site) func() {
			target.Tell(insight.PauseMirror)
			return func() { target.Tell(insight.ResumeMirror) }
		},
		"kill": func(_, target *Site) func() {
			return func() { target.Instance = target.Kill() }
		},
		"restarts": func(source, target *Site) func() {
			source.Stop()
			target.Instance = target.Restart()
			return func() { source.Instance = Start(source.T, source.Setup) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				source.SendN("T", 0, 5)
				source.Commit("g", "T", 0, 5)
				target.Mirror(source.Creation())
				target.Mirror(promotion)
				end := interrupt(source, target)
				resetTo(target, 1)
				end()
				Elapse(SettleTime)
				require.Equal(t, 1, target.OffsetOf("T"))
			})
		})
	}
}

// mirrorReadLiteTopic makes a lite topic that the group has finished, and that expires after a minute only at the target.
func mirrorReadLiteTopic(source, target *Site) (queue string) {
	queue = codec.LiteQueue("Lite", "a")
	source.LimitTopic("Lite", 1, "+message.type=LITE,+lite.topic.expiration=1")
	sendLite(source, "read")
	require.NoError(source.T, source.Offsets.Commit(SinkAddr, "g", queue, 0, 1))
	target.Reconfigure("minLiteTTl=1000\nliteTtlCheckInterval=1000\n")
	target.Mirror(source.Creation())
	return queue
}

func TestExpiryTakesNoNewCopyFromALiteTopic(t *testing.T) {
	TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
		var armed atomic.Bool
		expiring, sent := make(chan struct{}), make(chan struct{})
		target.Setup.FS = errorfs.Wrap(target.Setup.FS, &errorfs.Rule{Ops: errorfs.OpSync, Path: "*/config/*ffset*",
			Hook: func(errorfs.Op) error {
				if armed.Load() && len(target.Offsets.GroupsOf(codec.LiteQueue("Lite", "a"))) == 0 && armed.Swap(false) {
					close(expiring)
					<-sent
				}
				return nil
			}})
		queue := mirrorReadLiteTopic(source, target)
		armed.Store(true)
		<-expiring
		sendLite(source, "unread")
		synctest.Wait()
		close(sent)
		Elapse(SettleTime)
		require.Equal(t, 1, int(target.Store().MaxOffset(queue, 0)))
		require.Equal(t, []string{"unread"}, Texts(target.All(queue, 0)))
	})
}

// The sites look for idle lite topics at different times.
func TestLiteTopicThatHasExpiredOnlyAtTheTarget(t *testing.T) {
	for name, then := range map[string]func(target *Site){
		"restart": func(target *Site) { target.Instance = target.Restart() },
		"idle":    func(*Site) { Elapse(3 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
				queue := mirrorReadLiteTopic(source, target)
				Elapse(2 * time.Minute)
				require.LessOrEqual(t, int(target.Store().MaxOffset(queue, 0)), 0)
				require.Empty(t, target.Offsets.GroupsOf(queue))
				sendLite(source, "unread")
				Elapse(SettleTime)
				then(target)
				target.Mirror(promotion)
				require.Equal(t, 1, int(target.Store().MaxOffset(queue, 0)))
				require.Equal(t, 0, target.OffsetOf(queue))
			})
		})
	}
}

func TestMirrorOfSomeTopicsCopiesTheDeadLettersOfALiteGroup(t *testing.T) {
	TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
		source.LimitTopic("Lite", 1, "+message.type=LITE")
		sent := sendLite(source, "dead")
		Permitted(t, source.SendBack("g", LogOffset(t, sent), -1, nil))
		require.NoError(t, source.Offsets.Commit(SinkAddr, "g", codec.LiteQueue("Lite", "a"), 0, 1))
		target.Mirror(source.Creation("Lite"))
		require.Equal(t, []string{"dead"}, target.DeadLetters("g"))
	})
}

// After a reset a message fails as it did before, and so its retry looks like the earlier one.
func TestForcedPromotionTakesOverTheRetryOfAReplayedMessage(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		failed := LogOffset(t, source.MustSend("T", 0, Uniq("u"), "fails"))
		source.Commit("g", "T", 0, 1)
		target.Mirror(source.Creation())
		Permitted(t, source.SendBack("g", failed, 3, nil))
		Elapse(11 * time.Second)
		source.Commit("g", codec.RetryTopic("g"), 0, 1)
		Permitted(t, source.SendBack("g", failed, 3, nil))
		Elapse(5 * time.Second)
		source.Stop()
		target.Tell(insight.ForceMirror)
		Elapse(time.Minute)
		require.Equal(t, 1, target.OffsetOf(codec.RetryTopic("g")))
		require.Len(t, target.All(codec.RetryTopic("g"), 0), 2)
	})
}

func TestStoppedGroupBeginsARecreatedTopicAtTheTarget(t *testing.T) {
	for name, early := range map[string]bool{"standby": true, "new mirror": false} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "initPopOffsetByCheckMsgInMem=false\n", func(t *testing.T, source, target *Site) {
				source.SendN("T", 0, 5)
				source.Commit("g", "T", 0, 5)
				if early {
					target.Mirror(source.Creation())
				}
				source.RemoveTopic("T")
				source.CreateTopic("T", 2, 6)
				source.SendN("T", 0, 3)
				if early {
					target.RemoveTopic("T")
					Elapse(SettleTime)
				} else {
					target.Mirror(source.Creation())
				}
				target.Mirror(promotion)
				for _, s := range []*Site{source, target} {
					got, _ := PopAnswer(t, s.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.InitMode = 1 }))
					require.Equal(t, []string{"m0", "m1", "m2"}, PopTexts(got), s.Namesrv)
				}
			})
		})
	}
}

// The consumers had stopped before the old site's reset, so none has taken its mark.
func TestUnusedResetCountsNoMoreOnTheWayBack(t *testing.T) {
	for _, earlier := range []codec.QueueOffset{0, 4} {
		TwoSites(t, "", func(t *testing.T, old, standby *Site) {
			old.SendN("T", 0, 5)
			resetTo(old, earlier)
			standby.Mirror(old.Creation())
			standby.Mirror(promotion)
			standby.Tell(insight.DeleteMirror)
			standby.Commit("g", "T", 0, 2)
			old.Mirror(standby.Creation())
			old.Mirror(promotion)
			require.Equal(t, []string{"m2", "m3", "m4"}, PopTexts(old.PopN("T", 9, time.Hour)))
		})
	}
}

func TestGroupThatIsCreatedAgainBetweenSurveysBeginsAnew(t *testing.T) {
	for mode, want := range [][]string{{"m0", "m1", "m2", "m3"}, {"m1", "m2", "m3"}} {
		TwoSites(t, "initPopOffsetByCheckMsgInMem=false\n", func(t *testing.T, source, target *Site) {
			for i := range 4 {
				source.MustSend("T", 0, "", fmt.Sprint("m", i))
				Elapse(time.Second)
			}
			source.Commit("g", "T", 0, 2)
			target.Mirror(source.Creation())
			require.NoError(t, source.Manage.DeleteGroup("g", true))
			source.CreateGroup("g", nil)
			target.Mirror(promotion)
			got, _ := PopAnswer(t, target.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.InitMode = int32(mode) }))
			require.Equal(t, want, PopTexts(got))
		})
	}
}

func TestAwaitedGroupBeginsAtTheSameMessageAtTheTarget(t *testing.T) {
	TwoSites(t, "initPopOffsetByCheckMsgInMem=false\n", func(t *testing.T, source, target *Site) {
		source.MustSend("T", 0, "", "older")
		Elapse(time.Second)
		source.Stale.Await(time.Now().UnixMilli(), []stale.Subscriber{{Group: "g", Topic: "T"}})
		source.SendN("T", 0, 2)
		target.Mirror(source.Creation())
		target.Mirror(promotion)
		got, _ := PopAnswer(t, target.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.InitMode = 1 }))
		require.Equal(t, []string{"m0", "m1"}, PopTexts(got))
	})
}

// A slow read or reset holds the same.
func TestKeptLiteTopicsStillTakeCopies(t *testing.T) {
	TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
		queue := mirrorReadLiteTopic(source, target)
		defer target.Receive.Lite().Keep()()
		sendLite(source, "next")
		Elapse(SettleTime)
		require.Equal(t, []string{"read", "next"}, Texts(target.All(queue, 0)))
	})
}

func TestGroupThatLosesItsOffsetsInTurnIsOwedFromTheEarliest(t *testing.T) {
	TwoSites(t, "initPopOffsetByCheckMsgInMem=false\n", func(t *testing.T, source, target *Site) {
		for _, text := range []string{"read", "a", "b"} {
			source.MustSend("T", 0, "", text)
			Elapse(time.Second)
		}
		source.MustSend("T", 1, "", "later")
		source.Commit("g", "T", 0, 1)
		source.Commit("g", "T", 1, 1)
		target.Mirror(source.Creation())
		for _, id := range []int32{1, 0} {
			source.Offsets.Clear("g", "T", id)
			Elapse(SettleTime)
		}
		target.Mirror(promotion)
		got, _ := PopAnswer(t, target.PopAs("g", "T", func(h *codec.PopMessageRequestHeader) { h.InitMode = 1 }))
		require.Subset(t, PopTexts(got), []string{"a", "b"})
	})
}

// A crash in between would leave a consumer with neither, and it would begin at the end.
func TestGroupIsOwedItsMessagesBeforeItLosesItsOffsets(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		var armed, hadOffset atomic.Bool
		target.Setup.FS = errorfs.Wrap(target.Setup.FS, &errorfs.Rule{Ops: errorfs.OpSync, Path: "*/config/staleOffsets*",
			Hook: func(errorfs.Op) error {
				if armed.Swap(false) {
					hadOffset.Store(len(target.Offsets.Offsets("g", "T")) > 0)
				}
				return nil
			}})
		target.Instance = target.Restart()
		source.SendN("T", 0, 4)
		source.Commit("g", "T", 0, 2)
		target.Mirror(source.Creation())
		armed.Store(true)
		source.Offsets.DeleteGroup("g")
		Elapse(SettleTime)
		require.Empty(t, target.Offsets.Offsets("g", "T"))
		require.True(t, hadOffset.Load())
	})
}

func TestKillUndoesNoResetOfAGroupThatHasFollowedSinceThePromotion(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 5)
		source.Commit("g", "T", 0, 1)
		target.Mirror(source.Creation())
		target.Mirror(promotion)
		source.Commit("g", "T", 0, 5)
		Elapse(SettleTime)
		require.Equal(t, 5, target.OffsetOf("T"))
		resetTo(target, 2)
		target.Instance = target.Kill()
		Elapse(SettleTime)
		require.Equal(t, 2, target.OffsetOf("T"))
	})
}

func TestLiteGroupThatIsCreatedAgainBeginsAnew(t *testing.T) {
	for _, pauses := range []bool{false, true} {
		TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
			queue := mirrorReadLiteTopic(source, target)
			require.Equal(t, 1, target.OffsetOf(queue))
			if pauses {
				target.Tell(insight.PauseMirror)
			}
			require.NoError(t, source.Manage.DeleteGroup("g", true))
			source.CreateGroup("g", nil)
			if pauses {
				target.Tell(insight.ResumeMirror)
			}
			target.Mirror(promotion)
			require.Empty(t, target.Offsets.GroupsOf(queue))
		})
	}
}

func TestLiteTopicWaitsAtTheTargetForASubscriberThatHasNeverPopped(t *testing.T) {
	TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
		queue := codec.LiteQueue("Lite", "a")
		source.LimitTopic("Lite", 1, "+message.type=LITE,+lite.topic.expiration=1")
		Permitted(t, source.GroupAttribute("+lite.bind.topic", "Lite"))
		sendLite(source, "unread")
		target.Reconfigure("minLiteTTl=1000\nliteTtlCheckInterval=1000\n")
		target.Mirror(source.Creation())
		for range 6 {
			Permitted(t, source.CallJSON(codec.ReqLiteSubscriptionCtl, nil, &body.LiteSubscriptionCtlRequestBody{
				SubscriptionSet: []*body.LiteSubscription{
					{Action: body.LiteCompleteAdd, ClientID: "c", Group: "g", Topic: "Lite", LiteTopicSet: []string{"a"}}}}))
			Elapse(30 * time.Second)
		}
		require.Equal(t, []string{"unread"}, Texts(target.All(queue, 0)))
		Elapse(10 * time.Minute) // the subscription ends
		require.LessOrEqual(t, int(target.Store().MaxOffset(queue, 0)), 0)
	})
}

// The old site's offset stands at its open message, and its pops know the later one as acknowledged.
func TestPopsFollowAResetToTheirOldOffsetOnTheWayBack(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, old, standby *Site) {
				old.SetOrderScope(scope)
				old.SendKeyed("a:0", "b:1", "c:2", "d:3", "e:4")
				for _, m := range old.PopOrdered("", 9) {
					if m.Body != "3" {
						old.MustAck(m)
					}
				}
				standby.Mirror(old.Creation())
				standby.Mirror(promotion)
				standby.Tell(insight.DeleteMirror)
				resetTo(standby, 3)
				old.Mirror(standby.Creation())
				old.Mirror(promotion)
				require.Equal(t, []string{"3", "4"}, PopTexts(old.PopOrdered("", 9)))
			})
		})
	}
}

func TestPopsFollowAResetOnTheWayBackToAQuorum(t *testing.T) {
	for _, to := range []codec.QueueOffset{1, 3} {
		for _, scope := range []string{"queue", "key"} {
			t.Run(fmt.Sprint(scope, ",", to), func(t *testing.T) {
				TwoSites(t, "", func(t *testing.T, old, standby *Site) {
					old.HangUpAndStop()
					g := StartGuidedOn(t, old.Setup.Network, old.Setup.Namesrv)
					replicas := g.VirtualQuorum(old.Setup.Network, old.Setup.Conf, 21912)
					old.Instance = replicas[0]
					old.CreateTopic("T", 2, 6)
					old.SetOrderScope(scope)
					old.SendKeyed("a:0", "b:1", "c:2", "d:3", "e:4")
					for _, m := range old.PopOrdered("", 9) {
						if m.Body != "3" {
							old.MustAck(m)
						}
					}
					Elapse(SettleTime)
					standby.Mirror(old.Creation())
					standby.Mirror(promotion)
					standby.Tell(insight.DeleteMirror)
					resetTo(standby, to)
					old.Mirror(standby.Creation())
					old.HangUpAndStop()
					leads := func(b *Instance) bool { return !b.Self.IsSlave() }
					replicas[1].Eventually(func() bool { return slices.ContainsFunc(replicas[1:], leads) })
					old.Instance = replicas[1+slices.IndexFunc(replicas[1:], leads)]
					g.InSync(old.Instance, 2)
					Elapse(SettleTime)
					old.Mirror(promotion)
					require.Equal(t, []string{"0", "1", "2", "3", "4"}[to:], PopTexts(old.PopOrdered("", 9)))
				})
			})
		}
	}
}

// An expiry takes the offsets at the source with it. The copies are younger, so they expire later.
func TestFinishedLiteTopicStaysFinishedWhenItExpiresAtTheSource(t *testing.T) {
	TwoSites(t, liteConf, func(t *testing.T, source, target *Site) {
		source.LimitTopic("Lite", 1, "+message.type=LITE,+lite.topic.expiration=1")
		Permitted(t, source.GroupAttribute("+lite.bind.topic", "Lite"))
		Permitted(t, source.GroupAttribute("+lite.sub.wildcard", "true"))
		source.Reconfigure("minLiteTTl=1000\nliteTtlCheckInterval=1000\n")
		queue := codec.LiteQueue("Lite", "a")
		sendLite(source, "read")
		require.NoError(t, source.Offsets.Commit(SinkAddr, "g", queue, 0, 1))
		target.Reconfigure("minLiteTTl=180000\nliteTtlCheckInterval=1000\n")
		target.Mirror(source.Creation())
		Elapse(2 * time.Minute)
		require.LessOrEqual(t, int(source.Store().MaxOffset(queue, 0)), 0)
		assert.Equal(t, []string{"g"}, target.Offsets.GroupsOf(queue), "a promotion would repeat the message")
		Elapse(10 * time.Minute)
		require.LessOrEqual(t, int(target.Store().MaxOffset(queue, 0)), 0)
	})
}
