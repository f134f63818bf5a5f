package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

var retriesOfG, deadOfG = codec.RetryTopic("g"), codec.DLQTopic("g")

// The levels of a send-back.
const asRetry, asDeadLetter = 1, -1

// fail lets the group g fail a new message for each text.
func (s *site) fail(level int32, topic string, texts ...string) {
	for _, text := range texts {
		permitted(s.t, s.sendBack("g", logOffset(s.t, s.mustSend(topic, 0, "", text)), level, nil))
	}
	elapse(settleTime)
}

// unread returns what the group g would get from the first queue of a topic.
func (s *site) unread(topic string) (list []string) {
	at, _ := s.offsets.Query("g", topic, 0)
	for _, rec := range s.all(topic, 0) {
		if rec.QueueOffset >= at && !s.store.Hidden(&rec) {
			list = append(list, string(rec.Body))
		}
	}
	return list
}

func (s *site) divergedCreation(topics ...string) insight.MirrorChange {
	c := s.creation(topics...)
	c.Spec.AcceptDiverged = true
	return c
}

func TestNewMirrorLosesNoRetryBeforeACommonOne(t *testing.T) {
	for _, gone := range []string{"purged", "expired"} {
		for _, direction := range []string{"again", "back"} {
			t.Run(gone+"/"+direction, func(t *testing.T) {
				twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
					source.fail(asRetry, "Other", gone)
					target.fail(asRetry, "Own", "own")
					if gone == "purged" {
						permitted(t, source.purge("Other", everything))
					} else {
						source.overflow()
					}
					source.fail(asRetry, "T", "common")
					source.commit("g", "T", 0, 1)
					source.commit("g", retriesOfG, 0, 2)
					target.mirror(source.creation("T"))
					require.Equal(t, []string{"own", "common"}, target.unread(retriesOfG))
					target.tell(insight.DeleteMirror)
					if direction == "back" {
						source, target = target, source
					}
					target.mirror(source.creation("T"))
					require.Contains(t, target.unread(retriesOfG), "own")
				})
			})
		}
	}
}

func TestNewMirrorCopiesOnlyTheDeadLettersThatAreMissing(t *testing.T) {
	twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
		source.fail(asDeadLetter, "T", "expires here")
		source.commit("g", "T", 0, 1)
		target.mirror(source.creation("T"))
		target.overflow()
		source.fail(asDeadLetter, "T", "common")
		target.tell(insight.DeleteMirror)
		target.fail(asDeadLetter, "Own", "own")
		target.mirror(source.creation("T"))
		target.testBroker = target.kill()
		source.fail(asDeadLetter, "T", "new")
		require.Equal(t, []string{"common", "own", "expires here", "new"}, texts(target.all(deadOfG, 0)))
	})
}

func TestNewMirrorsOffsetPassesRetriesThatBothSidesHide(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.fail(asRetry, "Other", "purged")
		source.fail(asRetry, "T", "read", "unread")
		target.mirror(source.creation())
		target.tell(insight.DeleteMirror)
		permitted(t, source.purge("Other", everything))
		permitted(t, target.purge("Other", everything))
		source.commit("g", retriesOfG, 0, 2)
		target.mirror(source.creation())
		require.Equal(t, []string{"unread"}, target.unread(retriesOfG))
	})
}

func TestNewMirrorLeavesOutRetriesThatBothSidesHaveRead(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.fail(asRetry, "T", "read there", "unread there")
		target.fail(asRetry, "Own", "read here", "unread here")
		source.commit("g", retriesOfG, 0, 1)
		target.commit("g", retriesOfG, 0, 1)
		target.mirror(source.creation())
		require.Equal(t, []string{"unread here", "unread there"}, target.unread(retriesOfG))
	})
}

func TestAcceptDivergedLosesNoDeadLetter(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.fail(asDeadLetter, "T", "first", "second")
		target.fail(asDeadLetter, "T", "own")
		target.mirror(source.divergedCreation())
		require.Equal(t, []string{"own", "first", "second"}, texts(target.all(deadOfG, 0)))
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
			twoSites(t, "", func(t *testing.T, source, target *site) {
				source.fail(asRetry, "T", "first", "second")
				target.fail(asRetry, c.ownTopic, "own")
				source.commit("g", "T", 0, 2)
				if c.read {
					source.commit("g", retriesOfG, 0, 1)
				}
				target.mirror(source.divergedCreation())
				require.Equal(t, c.want, target.unread(retriesOfG))
			})
		})
	}
}

func TestAcceptDivergedPassesNoLaterRetry(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		failed := logOffset(t, source.mustSend("T", 0, "", "there"))
		source.commit("g", "T", 0, 1)
		target.mirror(source.divergedCreation())
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		target.fail(asRetry, "T", "own")
		target.stop()
		permitted(t, source.sendBack("g", failed, asRetry, nil))
		elapse(settleTime)
		source.commit("g", retriesOfG, 0, 1)
		target.testBroker = target.restart()
		elapse(settleTime)
		require.Equal(t, []string{"own", "there"}, target.unread(retriesOfG))
	})
}

// The queues here show no message, but their records keep them from beginning where the source's do.
func TestNewMirrorGoesOnBehindPurgedQueues(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.fail(asDeadLetter, "T", "a", "b", "c")
		target.fail(asDeadLetter, "T", "own")
		for _, s := range []*site{source, target} {
			permitted(t, s.purge("T", everything))
			permitted(t, s.purge(deadOfG, everything))
		}
		source.commit(codec.ToolsConsumerGroup, deadOfG, 0, 3)
		source.fail(asDeadLetter, "T", "new")
		target.mirror(source.creation())
		resent, _ := target.offsets.Query(codec.ToolsConsumerGroup, deadOfG, 0)
		require.LessOrEqual(t, resent, target.all(deadOfG, 0)[0].QueueOffset)
		target.testBroker = target.kill()
		elapse(settleTime)
		require.Equal(t, []string{"new"}, target.pullFromZero("T"))
		require.EqualValues(t, 4, target.store.MaxOffset("T", 0))
		require.Equal(t, []string{"new"}, texts(target.all(deadOfG, 0)))
	})
}

func TestNewMirrorRefusesAPurgedQueueThatItCannotFill(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		require.NoError(t, source.store.ContinueQueues([]store.QueueEnd{{Topic: "T", Next: 200_000_000}}, 1))
		source.mustSend("T", 0, "", "new")
		target.sendN("T", 0, 1)
		elapse(settleTime)
		permitted(t, target.purge("T", everything))
		require.Contains(t, target.tryMirror(source.creation()).Remark, "delete the topic here")
		target.deleteT()
		target.mirror(source.creation())
		requireCopy(t, source, target, "T", 0, 1)
	})
}

func TestNewMirrorSaysWhenItCannotCompare(t *testing.T) {
	for want, remove := range map[string]func(source, target *site){
		"the source no longer has": func(source, _ *site) { permitted(source.t, source.purge("T", everything)) },
		"this broker no longer has": func(source, target *site) {
			source.commit("g", "T", 0, 2)
			target.overflow()
		},
	} {
		t.Run(want, func(t *testing.T) {
			twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
				source.sendN("T", 0, 2)
				source.commit("g", "T", 0, 1)
				target.mirror(source.creation("T"))
				target.tell(insight.DeleteMirror)
				remove(source, target)
				require.Contains(t, target.tryMirror(source.creation("T")).Remark, want)
				source.mustSend("T", 0, "", "new")
				target.mirror(source.divergedCreation("T"))
				require.Contains(t, target.unread("T"), "new")
				require.EqualValues(t, 3, target.store.MaxOffset("T", 0))
			})
		})
	}
}

// Mirrors come and go in both directions, while a group fails and reads messages on both sides.
func TestMirrorsInTurnLoseNoRetry(t *testing.T) {
	for seed := uint64(40); seed < 46; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			twoSites(t, smallLogConf, func(t *testing.T, a, b *site) {
				rnd, read := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}
				b.createTopic("T", 2, 6)
				b.createGroup("g", nil)
				for turn := range 16 {
					if rnd.IntN(3) == 0 {
						a, b = b, a
					}
					switch text := fmt.Sprint("m", turn); rnd.IntN(10) {
					case 0, 1, 2:
						a.fail(asRetry, "Own", text)
					case 3:
						a.fail(asRetry, text, text)
						permitted(t, a.purge(text, everything))
					case 4:
						a.overflow()
					case 5:
						at, _ := a.offsets.Query("g", retriesOfG, 0)
						all := a.all(retriesOfG, 0)
						if i := slices.IndexFunc(all, func(r codec.Record) bool { return r.QueueOffset >= at }); i >= 0 {
							read[string(all[i].Body)] = true
							a.commit("g", retriesOfG, 0, all[i].QueueOffset+1)
						}
					default:
						owed := slices.DeleteFunc(append(a.unread(retriesOfG), b.unread(retriesOfG)...),
							func(text string) bool { return read[text] })
						a.commit("g", "T", 0, 0)
						b.mirror(a.creation("T"))
						require.Subset(t, b.unread(retriesOfG), owed, "turn %d", turn)
						b.tell(insight.DeleteMirror)
					}
				}
			})
		})
	}
}

func TestAcceptDivergedLeavesOutNoOpenPop(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		for _, s := range []*site{source, target} {
			s.createTopic("One", 1, 6)
			s.mustSend("One", 0, "", s.namesrv)
		}
		synctest.Wait()
		open := source.popN("One", 1, time.Hour)
		require.Equal(t, 1, source.offsetOf("One"))
		require.Contains(t, target.tryMirror(source.divergedCreation()).Remark, "must have passed it")
		source.mustAck(open[0])
		permitted(t, target.tryMirror(source.divergedCreation()))
	})
}

func TestAcceptDivergedRefusesWherePopsAreHidden(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.mustSend("T", 0, "", "there")
		target.mustSend("T", 0, "", "own")
		source.commit("g", "T", 0, 1)
		c := source.divergedCreation("T")
		c.Spec.Groups, c.Spec.PopHoldMillis = []string{"g"}, 1000
		require.Contains(t, target.tryMirror(c).Remark, "--pop-hold 0s only if no group uses POP or gRPC")
		c.Spec.PopHoldMillis = 0
		permitted(t, target.tryMirror(c))
	})
}

func TestAcceptDivergedTakesOverNoLaterTopic(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.divergedCreation())
		target.mustSend("Later", 0, "", "own")
		source.mustSend("Later", 0, "", "there")
		source.commit("g", "Later", 0, 1)
		elapse(settleTime)
		require.Equal(t, []string{"own"}, target.unread("Later"))
		require.Contains(t, fmt.Sprint(target.mirrorStatus().Warnings), "it already has other messages")
	})
}

func TestAcceptDivergedPassesNoPopRetryOfAnotherTopic(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		retries := codec.PopRetryTopicV1("Own", "g")
		source.createTopic(retries, 1, 6)
		source.plant(retries, "there", 0, 0)
		target.createTopic(retries, 1, 6)
		target.plant(retries, "own", 0, 0)
		source.commit("g", retries, 0, 1)
		target.mirror(source.divergedCreation())
		require.Contains(t, target.unread(retries), "own")
	})
}

func TestAcceptDivergedCountsGroupsThatOnlyTheTargetHas(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.mustSend("T", 0, "", "there")
		target.mustSend("T", 0, "", "own")
		target.createGroup("g", nil)
		target.commit("g", "T", 0, 1)
		require.Contains(t, target.tryMirror(source.divergedCreation()).Remark, "the group g reads it only here")
		permitted(t, source.purge("T", everything))
		permitted(t, target.tryMirror(source.divergedCreation())) // nothing is left out now
	})
}

func TestAcceptDivergedReadsPopsAfterSlowChecks(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		for _, s := range []*site{source, target} {
			s.createTopic("T", 100, 6)
			s.mustSend("T", 99, "", s.namesrv)
		}
		target.moveAway()
		c := source.divergedCreation()
		c.Spec.PopHoldMillis = 1000
		permitted(t, target.tryMirror(c))
	})
}

func TestAcceptDivergedPassesNoRetryForOneThatWasPurgedUnread(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.fail(asRetry, "T", "first")
		target.fail(asRetry, "T", "own")
		source.commit("g", "T", 0, 1)
		source.commit("g", retriesOfG, 0, 0)
		permitted(t, source.purge(retriesOfG, everything))
		target.mirror(source.divergedCreation())
		source.commit("g", retriesOfG, 0, 1)
		elapse(settleTime)
		require.Equal(t, []string{"own"}, target.unread(retriesOfG))
	})
}
