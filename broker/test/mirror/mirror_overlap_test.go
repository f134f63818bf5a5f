package mirror_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/short"
	"skylark/store"
)

var retriesOfG, deadOfG = codec.RetryTopic("g"), codec.DLQTopic("g")

// The levels of a send-back.
const asRetry, asDeadLetter = 1, -1

// fail lets the group g fail a new message for each text.
func fail(s *Site, level int32, topic string, texts ...string) {
	for _, text := range texts {
		Permitted(s.T, s.SendBack("g", LogOffset(s.T, s.MustSend(topic, 0, "", text)), level, nil))
	}
	Elapse(SettleTime)
}

// unread returns what the group g would get from the first queue of a topic.
func unread(s *Site, topic string) (list []string) {
	at, _ := s.Offsets.Query("g", topic, 0)
	for _, rec := range s.All(topic, 0) {
		if rec.QueueOffset >= at && !s.Store().Hidden(&rec) {
			list = append(list, string(rec.Body))
		}
	}
	return list
}

func divergedCreation(s *Site, topics ...string) insight.MirrorChange {
	c := s.Creation(topics...)
	c.Spec.AcceptDiverged = true
	return c
}

func TestNewMirrorLosesNoRetryBeforeACommonOne(t *testing.T) {
	for _, gone := range []string{"purged", "expired"} {
		for _, direction := range []string{"again", "back"} {
			t.Run(gone+"/"+direction, func(t *testing.T) {
				TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
					fail(source, asRetry, "Other", gone)
					fail(target, asRetry, "Own", "own")
					if gone == "purged" {
						Permitted(t, source.Purge("Other", Everything))
					} else {
						source.Overflow()
					}
					fail(source, asRetry, "T", "common")
					source.Commit("g", "T", 0, 1)
					source.Commit("g", retriesOfG, 0, 2)
					target.Mirror(source.Creation("T"))
					require.Equal(t, []string{"own", "common"}, unread(target, retriesOfG))
					target.Tell(insight.DeleteMirror)
					if direction == "back" {
						source, target = target, source
					}
					target.Mirror(source.Creation("T"))
					require.Contains(t, unread(target, retriesOfG), "own")
				})
			})
		}
	}
}

func TestNewMirrorCopiesOnlyTheDeadLettersThatAreMissing(t *testing.T) {
	TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
		fail(source, asDeadLetter, "T", "expires here")
		source.Commit("g", "T", 0, 1)
		target.Mirror(source.Creation("T"))
		target.Overflow()
		fail(source, asDeadLetter, "T", "common")
		target.Tell(insight.DeleteMirror)
		fail(target, asDeadLetter, "Own", "own")
		target.Mirror(source.Creation("T"))
		target.Instance = target.Kill()
		fail(source, asDeadLetter, "T", "new")
		require.Equal(t, []string{"common", "own", "expires here", "new"}, Texts(target.All(deadOfG, 0)))
	})
}

func TestNewMirrorsOffsetPassesRetriesThatBothSidesHide(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		fail(source, asRetry, "Other", "purged")
		fail(source, asRetry, "T", "read", "unread")
		target.Mirror(source.Creation())
		target.Tell(insight.DeleteMirror)
		Permitted(t, source.Purge("Other", Everything))
		Permitted(t, target.Purge("Other", Everything))
		source.Commit("g", retriesOfG, 0, 2)
		target.Mirror(source.Creation())
		require.Equal(t, []string{"unread"}, unread(target, retriesOfG))
	})
}

func TestNewMirrorLeavesOutRetriesThatBothSidesHaveRead(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		fail(source, asRetry, "T", "read there", "unread there")
		fail(target, asRetry, "Own", "read here", "unread here")
		source.Commit("g", retriesOfG, 0, 1)
		target.Commit("g", retriesOfG, 0, 1)
		target.Mirror(source.Creation())
		require.Equal(t, []string{"unread here", "unread there"}, unread(target, retriesOfG))
	})
}

func TestAcceptDivergedLosesNoDeadLetter(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		fail(source, asDeadLetter, "T", "first", "second")
		fail(target, asDeadLetter, "T", "own")
		target.Mirror(divergedCreation(source))
		require.Equal(t, []string{"own", "first", "second"}, Texts(target.All(deadOfG, 0)))
	})
}

func TestAcceptDivergedPassesOnlyRetriesOfItsTopics(t *testing.T) {
	for name, c := range map[string]struct {
		ownTopic string
		read     bool
		want     []string
	}{
		"accepted":      {"T", true, []string{"second"}},
		"another topic": {"Own", true, []string{"own", "first", "second"}},
		"never read":    {"T", false, []string{"own", "first", "second"}},
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				fail(source, asRetry, "T", "first", "second")
				fail(target, asRetry, c.ownTopic, "own")
				source.Commit("g", "T", 0, 2)
				if c.read {
					source.Commit("g", retriesOfG, 0, 1)
				}
				target.Mirror(divergedCreation(source))
				require.Equal(t, c.want, unread(target, retriesOfG))
			})
		})
	}
}

func TestAcceptDivergedPassesNoLaterRetry(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		failed := LogOffset(t, source.MustSend("T", 0, "", "there"))
		source.Commit("g", "T", 0, 1)
		target.Mirror(divergedCreation(source))
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		fail(target, asRetry, "T", "own")
		target.Stop()
		Permitted(t, source.SendBack("g", failed, asRetry, nil))
		Elapse(SettleTime)
		source.Commit("g", retriesOfG, 0, 1)
		target.Instance = target.Restart()
		Elapse(SettleTime)
		require.Equal(t, []string{"own", "there"}, unread(target, retriesOfG))
	})
}

// The queues here show no message, but their records keep them from beginning where the source's do.
func TestNewMirrorGoesOnBehindPurgedQueues(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		fail(source, asDeadLetter, "T", "a", "b", "c")
		fail(target, asDeadLetter, "T", "own")
		for _, s := range []*Site{source, target} {
			Permitted(t, s.Purge("T", Everything))
			Permitted(t, s.Purge(deadOfG, Everything))
		}
		source.Commit(codec.ToolsConsumerGroup, deadOfG, 0, 3)
		fail(source, asDeadLetter, "T", "new")
		target.Mirror(source.Creation())
		resent, _ := target.Offsets.Query(codec.ToolsConsumerGroup, deadOfG, 0)
		require.LessOrEqual(t, resent, target.All(deadOfG, 0)[0].QueueOffset)
		target.Instance = target.Kill()
		Elapse(SettleTime)
		require.Equal(t, []string{"new"}, target.PullFromZero("T"))
		require.EqualValues(t, 4, target.Store().MaxOffset("T", 0))
		require.Equal(t, []string{"new"}, Texts(target.All(deadOfG, 0)))
	})
}

func TestNewMirrorRefusesAPurgedQueueThatItCannotFill(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		require.NoError(t, source.Store().ContinueQueues([]store.QueueEnd{{Topic: "T", Next: 200_000_000}}, 1))
		source.MustSend("T", 0, "", "new")
		target.SendN("T", 0, 1)
		Elapse(SettleTime)
		Permitted(t, target.Purge("T", Everything))
		require.Contains(t, target.TryMirror(source.Creation()).Remark, "delete the topic here")
		target.RemoveTopic("T")
		target.Mirror(source.Creation())
		requireCopy(t, source, target, "T", 0, 1)
	})
}

func TestNewMirrorSaysWhenItCannotCompare(t *testing.T) {
	for want, remove := range map[string]func(source, target *Site){
		"the source no longer has": func(source, _ *Site) { Permitted(source.T, source.Purge("T", Everything)) },
		"this broker no longer has": func(source, target *Site) {
			source.Commit("g", "T", 0, 2)
			target.Overflow()
		},
	} {
		t.Run(want, func(t *testing.T) {
			TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
				source.SendN("T", 0, 2)
				source.Commit("g", "T", 0, 1)
				target.Mirror(source.Creation("T"))
				target.Tell(insight.DeleteMirror)
				remove(source, target)
				require.Contains(t, target.TryMirror(source.Creation("T")).Remark, want)
				source.MustSend("T", 0, "", "new")
				target.Mirror(divergedCreation(source, "T"))
				require.Contains(t, unread(target, "T"), "new")
				require.EqualValues(t, 3, target.Store().MaxOffset("T", 0))
			})
		})
	}
}

// Mirrors come and go in both directions, while a group fails and reads messages on both sides.
func TestMirrorsInTurnLoseNoRetry(t *testing.T) {
	for seed := uint64(40); seed < short.Pick[uint64](42, 46); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			TwoSites(t, smallLogConf, func(t *testing.T, a, b *Site) {
				rnd, read := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}
				b.CreateTopic("T", 2, 6)
				b.CreateGroup("g", nil)
				for turn := range 16 {
					if rnd.IntN(3) == 0 {
						a, b = b, a
					}
					switch text := fmt.Sprint("m", turn); rnd.IntN(10) {
					case 0, 1, 2:
						fail(a, asRetry, "Own", text)
					case 3:
						fail(a, asRetry, text, text)
						Permitted(t, a.Purge(text, Everything))
					case 4:
						a.Overflow()
					case 5:
						at, _ := a.Offsets.Query("g", retriesOfG, 0)
						all := a.All(retriesOfG, 0)
						if i := slices.IndexFunc(all, func(r codec.Record) bool { return r.QueueOffset >= at }); i >= 0 {
							read[string(all[i].Body)] = true
							a.Commit("g", retriesOfG, 0, all[i].QueueOffset+1)
						}
					default:
						owed := slices.DeleteFunc(append(unread(a, retriesOfG), unread(b, retriesOfG)...),
							func(text string) bool { return read[text] })
						a.Commit("g", "T", 0, 0)
						b.Mirror(a.Creation("T"))
						require.Subset(t, unread(b, retriesOfG), owed, "turn %d", turn)
						b.Tell(insight.DeleteMirror)
					}
				}
			})
		})
	}
}

func TestAcceptDivergedLeavesOutNoOpenPop(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		for _, s := range []*Site{source, target} {
			s.CreateTopic("One", 1, 6)
			s.MustSend("One", 0, "", s.Namesrv)
		}
		synctest.Wait()
		open := source.PopN("One", 1, time.Hour)
		require.Equal(t, 1, source.OffsetOf("One"))
		require.Contains(t, target.TryMirror(divergedCreation(source)).Remark, "must have passed it")
		source.MustAck(open[0])
		Permitted(t, target.TryMirror(divergedCreation(source)))
	})
}

func TestAcceptDivergedRefusesWherePopsAreHidden(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.MustSend("T", 0, "", "there")
		target.MustSend("T", 0, "", "own")
		source.Commit("g", "T", 0, 1)
		c := divergedCreation(source, "T")
		c.Spec.Groups, c.Spec.PopHoldMillis = []string{"g"}, 1000
		require.Contains(t, target.TryMirror(c).Remark, "--pop-hold 0s only if no group uses POP or gRPC")
		c.Spec.PopHoldMillis = 0
		Permitted(t, target.TryMirror(c))
	})
}

func TestAcceptDivergedTakesOverNoLaterTopic(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(divergedCreation(source))
		target.MustSend("Later", 0, "", "own")
		source.MustSend("Later", 0, "", "there")
		source.Commit("g", "Later", 0, 1)
		Elapse(SettleTime)
		require.Equal(t, []string{"own"}, unread(target, "Later"))
		require.Contains(t, fmt.Sprint(target.MirrorStatus().Warnings), "it already has other messages")
	})
}

func TestAcceptDivergedPassesNoPopRetryOfAnotherTopic(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		retries := codec.PopRetryTopicV1("Own", "g")
		source.CreateTopic(retries, 1, 6)
		source.Plant(retries, "there", 0, 0)
		target.CreateTopic(retries, 1, 6)
		target.Plant(retries, "own", 0, 0)
		source.Commit("g", retries, 0, 1)
		target.Mirror(divergedCreation(source))
		require.Contains(t, unread(target, retries), "own")
	})
}

func TestAcceptDivergedCountsGroupsThatOnlyTheTargetHas(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.MustSend("T", 0, "", "there")
		target.MustSend("T", 0, "", "own")
		target.CreateGroup("g", nil)
		target.Commit("g", "T", 0, 1)
		require.Contains(t, target.TryMirror(divergedCreation(source)).Remark, "the group g reads it only here")
		Permitted(t, source.Purge("T", Everything))
		Permitted(t, target.TryMirror(divergedCreation(source))) // nothing is left out now
	})
}

func TestAcceptDivergedReadsPopsAfterSlowChecks(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		for _, s := range []*Site{source, target} {
			s.CreateTopic("T", 100, 6)
			s.MustSend("T", 99, "", s.Namesrv)
		}
		target.MoveAway()
		c := divergedCreation(source)
		c.Spec.PopHoldMillis = 1000
		Permitted(t, target.TryMirror(c))
	})
}

func TestAcceptDivergedPassesNoRetryForOneThatWasPurgedUnread(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		fail(source, asRetry, "T", "first")
		fail(target, asRetry, "T", "own")
		source.Commit("g", "T", 0, 1)
		source.Commit("g", retriesOfG, 0, 0)
		Permitted(t, source.Purge(retriesOfG, Everything))
		target.Mirror(divergedCreation(source))
		source.Commit("g", retriesOfG, 0, 1)
		Elapse(SettleTime)
		require.Equal(t, []string{"own"}, unread(target, retriesOfG))
	})
}
