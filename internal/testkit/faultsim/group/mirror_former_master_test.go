package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// While the source's name servers cannot be reached, a mirror goes on with the last master that they listed.
func TestMirrorTakesNothingFromAFormerMasterOfItsSource(t *testing.T) {
	t.Parallel()
	f := func(name, settings string, promote bool, fail, comeBack func(r *rig, old *machine)) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+registers+settings, func(r *rig, old *machine) {
				names := r.startNameServer()
				defer names.end(false)
				r.withTarget(majority, func(w *mirrored) {
					r.fill(old, plain, 10)
					r.must(old, commit(consumers, at(4)))
					w.create()
					elapse(longEnough)
					for _, m := range w.copy.brokers {
						r.net.add(linkFault{from: names, to: m, delay: forever})
					}
					fail(r, old)
					r.await("another master", func() bool { m := r.observer.lookUp().master; return m != nil && m != old })
					master := r.awaitService()
					r.net.add(linkFault{from: master, to: old, port: replicationPort, delay: forever})
					elapse(25 * time.Second) // a master that is cut off counts on its slaves for haHousekeepingInterval
					missedFrom := time.Now().UnixMilli()
					r.fill(master, plain, 5)
					comeBack(r, old)
					if elapse(time.Minute); promote {
						w.order(insight.MirrorChange{Action: insight.PromoteMirror})
					}
					elapse(2 * time.Minute)
					if m := w.status(); m.Connected || m.SourceIdle || m.CompleteUntil > missedFrom {
						r.failf("silent difference: the mirror lacks 5 messages, and says %+v", m)
					}
					w.copy.expect(w.copy.awaitMaster(), offsetKey(consumers, queue), "4")
					r.net.heal()
					if elapse(2 * time.Minute); len(w.copy.contents(queue)) != 15 {
						r.failf("mirror: a gap or a duplicate")
					}
				})
			})
		})
	}
	kill := func(_ *rig, old *machine) { old.kill() }
	start := func(_ *rig, old *machine) { old.start() }
	f("late", "", false, kill, start)
	f("late, during a promotion", slavesServe, true, kill, start)
	f("wiped", slavesServe, false, func(_ *rig, old *machine) { old.wipe() }, start)
	f("cut off from its group", "", false, (*rig).isolate, func(*rig, *machine) {})
	// Only its settings show the role, as with RocketMQ.
	f("with a fixed role", slavesServe, false, kill, func(_ *rig, old *machine) {
		old.settings = slavesServe + "enableControllerMode=false\nbrokerRole=SLAVE\nbrokerId=9\n"
		old.start()
	})
}

// A slave's log may begin later than its master's, so its first offset does not show what has expired.
func TestMirrorSkipsNothingThatOnlyAFormerMasterLacks(t *testing.T) {
	t.Parallel()
	const count = 400 // more than one log file
	const settings = "slaveReadEnable=true\nsyncFromLastFile=true\noffsetCheckInSlave=true\n"
	singleRun(t, majority+syncFlush+registers+settings, func(r *rig, old *machine) {
		names := r.startNameServer()
		defer names.end(false)
		r.withTarget(majority, func(w *mirrored) {
			r.awaitSync()
			w.create()
			elapse(longEnough)
			for _, m := range w.copy.brokers {
				r.net.add(linkFault{from: names, to: m, delay: forever})
			}
			old.wipe()
			master := r.awaitService()
			r.fill(master, plain, count)
			old.start()
			elapse(time.Minute)
			first := request(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: topic}, nil)
			if offsetIn(r.must(old, first)) == 0 {
				r.fatalf("the former master has the whole queue")
			}
			if !slices.ContainsFunc(w.status().Topics, func(t insight.MirrorTopic) bool {
				return t.Name == topic && len(t.Queues) == 1 && t.Queues[0].Problem != "" && !t.Queues[0].Stopped
			}) {
				r.failf("mirror: the queue waits, and does not say why")
			}
			r.net.heal()
			elapse(2 * time.Minute)
			if got := len(w.copy.contents(queue)); got != count {
				r.failf("mirror: it has %d of %d messages, and says %+v", got, count, w.status())
			}
		})
	})
}

// That master cannot prove its role, but has the last copy of what the mirror lacks.
func TestResumedMirrorCopiesFromAMasterThatHasLostItsGroup(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+registers, func(r *rig, master *machine) {
		defer r.startNameServer().end(false)
		r.withTarget(majority, func(w *mirrored) {
			r.fill(master, plain, 10)
			w.create()
			elapse(longEnough)
			w.tell(insight.MirrorChange{Action: insight.PauseMirror})
			r.fill(master, plain, 5)
			r.cutPower(append(r.others(master), r.controllers...)...)
			elapse(time.Minute)
			w.tell(insight.MirrorChange{Action: insight.ResumeMirror})
			elapse(time.Minute)
			if got, m := len(w.copy.contents(queue)), w.status(); got != 15 || m.Connected {
				r.failf("mirror: it has %d of 15 messages, and says %+v", got, m)
			}
		})
	})
}

// The new topic begins where the copy ends, so the last copy seems to have expired. No survey tells the queue otherwise.
func TestMirrorAppendsNothingOfATopicThatWasCreatedAgain(t *testing.T) {
	t.Parallel()
	f := func(name string, around func(w *mirrored, master *machine, recreate func())) {
		t.Run(name, func(t *testing.T) {
			withMirror(t, func(w *mirrored) {
				master := w.awaitMaster()
				old := w.fill(master, plain, 3)
				w.create()
				elapse(longEnough)
				around(w, master, func() {
					w.must(master, deleteTopic(topic))
					w.must(master, putTopic(topic, 1))
					w.fill(master, plain, 3)
					elapse(time.Second)
					w.must(master, purge(topic))
					elapse(time.Second)
					w.fill(master, plain, 2)
				})
				elapse(time.Minute)
				stopped := slices.ContainsFunc(w.status().Topics, func(t insight.MirrorTopic) bool {
					return t.Name == topic && len(t.Queues) == 1 && t.Queues[0].Stopped
				})
				if got := w.copy.contents(queue); !slices.Equal(got, old) || !stopped {
					w.failf("mirror: it has %v in place of %v, and says %+v", got, old, w.status())
				}
			})
		})
	}
	f("resumed at a master that has lost its group", func(w *mirrored, master *machine, recreate func()) {
		w.tell(insight.MirrorChange{Action: insight.PauseMirror})
		recreate()
		w.cutPower(append(w.others(master), w.controllers...)...)
		elapse(time.Minute)
		w.tell(insight.MirrorChange{Action: insight.ResumeMirror})
	})
	f("running, with pulls that succeed before a survey", func(w *mirrored, master *machine, recreate func()) {
		w.net.garble(codec.ReqGetAllConsumerOffset)
		w.net.add(linkFault{from: w.copy.awaitMaster(), to: master, delay: forever},
			linkFault{from: master, to: w.copy.awaitMaster(), delay: forever})
		elapse(time.Minute)
		recreate()
		w.net.heal()
	})
}

// withCaughtUpMirror runs f with a mirror that has copied 10 messages. groups are those of --groups.
func withCaughtUpMirror(t *testing.T, groups []string, f func(w *mirrored, master, names *machine)) {
	singleRun(t, majority+syncFlush+registers, func(r *rig, master *machine) {
		names := r.startNameServer()
		defer names.end(false)
		r.withTarget(majority, func(w *mirrored) {
			r.fill(master, plain, 10)
			r.must(master, commit(consumers, at(4)))
			w.tell(insight.MirrorChange{Action: insight.CreateMirror, Spec: &insight.MirrorSpec{
				From: []string{sourceNameServer}, Broker: brokerName, Topics: []string{topic}, Groups: groups}})
			elapse(longEnough)
			f(w, master, names)
		})
	})
}

// withEitherRights is withCaughtUpMirror without and with --groups.
func withEitherRights(t *testing.T, f func(w *mirrored, master, names *machine)) {
	for name, groups := range map[string][]string{"with all rights": nil, "as a consumer": {consumers}} {
		t.Run(name, func(t *testing.T) { withCaughtUpMirror(t, groups, f) })
	}
}

// replaceUnnoticed returns the successor of a master that is cut off. For some seconds, that one still takes itself for the
// master, and the name server goes on listing it.
func (w *mirrored) replaceUnnoticed(old, names *machine) *machine {
	for _, m := range w.others(old) {
		w.net.add(linkFault{from: m, to: names, delay: forever})
	}
	w.isolate(old)
	w.await("another master", func() bool { m := w.observer.lookUp().master; return m != nil && m != old })
	return w.awaitMaster()
}

// failSurveys lasts until the next call of garble.
func (w *mirrored) failSurveys() {
	w.net.garble(codec.ReqGetAllConsumerOffset, codec.ReqQueryConsumerOffset)
}

// takesSends reports whether the master of one of the two sites takes a message.
func (w *mirrored) takesSends(site *world) bool {
	return succeeded(site.observer.callAt(site.awaitMaster(), w.newMessage(plain, topic, 0).request()))
}

func TestPromotionDoesNotBeginAtAMasterThatWasJustReplaced(t *testing.T) {
	t.Parallel()
	withEitherRights(t, func(w *mirrored, old, names *machine) {
		w.replaceUnnoticed(old, names)
		w.fill(w.awaitService(), plain, 5)
		for range 3 {
			if elapse(time.Second); w.order(insight.MirrorChange{Action: insight.PromoteMirror}) {
				w.failf("mirror: a promotion has begun that cannot end")
			}
		}
		if elapse(time.Minute); w.takesSends(w.copy) {
			w.failf("silent difference: the topic is promoted without 5 messages")
		}
	})
}

func TestPromotionDoesNotEndAtAMasterThatWasJustReplaced(t *testing.T) {
	t.Parallel()
	withEitherRights(t, func(w *mirrored, old, names *machine) {
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		w.failSurveys()
		elapse(longEnough) // an unconfirmed record in the log would hold the surveys up too
		w.replaceUnnoticed(old, names)
		w.net.garble()
		if elapse(time.Minute); w.takesSends(w.copy) {
			w.failf("silent difference: the topic is promoted, and the source's master was not asked")
		}
		w.net.heal()
		w.await("the promotion ends", func() bool { return w.takesSends(w.copy) })
	})
}

// The source is switched off on that word.
func TestMoveIsNotFinishedAtAMasterThatWasJustReplaced(t *testing.T) {
	t.Parallel()
	withEitherRights(t, func(w *mirrored, old, names *machine) {
		over := func() bool { m := w.status(); return m.SourceIdle || m.Unproven }
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		elapse(longEnough)
		w.failSurveys()
		elapse(time.Minute)
		w.replaceUnnoticed(old, names)
		if w.net.garble(); within(time.Minute, over) {
			w.failf("silent difference: the move is over, and the source's master was not asked")
		}
		w.net.heal()
		w.await("the move is over", over)
	})
}

// handover --drain waits until the log is still.
func TestMirrorWritesNothingToAnIdleSource(t *testing.T) {
	t.Parallel()
	withEitherRights(t, func(w *mirrored, master, _ *machine) {
		expectStill := func(when string) {
			elapse(time.Minute)
			before := w.epochs(master).MaxOffset
			if elapse(time.Minute); w.epochs(master).MaxOffset != before {
				w.failf("mirror: the source's log grows %s", when)
			}
		}
		expectStill("before the promotion")
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		w.await("the move is over", func() bool { m := w.status(); return m.SourceIdle || m.Unproven })
		expectStill("after the move")
	})
}

// A Skylark source takes sends to a read-only topic until the mirror has fenced it.
func TestMirrorIsNotPromotedBeforeItsSourceHasConfirmedTheFence(t *testing.T) {
	t.Parallel()
	withCaughtUpMirror(t, nil, func(w *mirrored, master, _ *machine) {
		readOnly := putTopic(topic, 1)
		readOnly.Set("perm", fmt.Sprint(codec.PermRead))
		w.must(master, readOnly)
		w.net.ignore(codec.ReqUpdateAndCreateTopic)
		w.order(insight.MirrorChange{Action: insight.PromoteMirror})
		if elapse(3 * time.Minute); w.takesSends(w.copy) && w.takesSends(w.world) {
			w.failf("mirror: both sites take sends")
		}
		w.net.ignore(-1)
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		elapse(longEnough)
		if w.failOver(master); !w.takesSends(w.copy) || w.takesSends(w.world) {
			w.failf("mirror: the sends have not moved to the target")
		}
	})
}

// Only a promotion needs a record at the source. That goes into the disk's reserve, but a master without slaves fails.
func TestMirrorCopiesFromASourceThatRefusesSends(t *testing.T) {
	t.Parallel()
	f := func(name string, promotes bool, fail func(r *rig, master *machine)) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+keepsMessages+registers, func(r *rig, _ *machine) {
				defer r.startNameServer().end(false)
				r.shrinkDisks()
				master := r.awaitService()
				r.withTarget(majority, func(w *mirrored) {
					r.fill(master, plain, 5)
					fail(r, master)
					w.create()
					elapse(time.Minute)
					if got, m := len(w.copy.contents(queue)), w.status(); got != 5 || !m.Connected {
						r.failf("mirror: it has %d of 5 messages, and says %+v", got, m)
					}
					w.order(insight.MirrorChange{Action: insight.PromoteMirror})
					if elapse(time.Minute); w.takesSends(w.copy) != promotes {
						r.failf("mirror: the topic must be promoted only with a proof: %+v", w.status())
					}
				})
			})
		})
	}
	f("with a full disk", true, func(r *rig, master *machine) {
		r.must(master, putTopic(bulkTopic, 1))
		r.sendUntilFull(master, plain)
	})
	f("without slaves", false, func(r *rig, master *machine) { r.cutPower(r.others(master)...) })
}
