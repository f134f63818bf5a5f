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

// For some seconds, a master that is cut off takes itself for the master, while its successor acknowledges messages.
func TestMirrorCallsNothingCompleteAtAMasterThatWasJustReplaced(t *testing.T) {
	t.Parallel()
	for name, groups := range map[string][]string{"with all rights": nil, "as a consumer": {consumers}} {
		t.Run(name, func(t *testing.T) {
			withCaughtUpMirror(t, groups, func(w *mirrored, old, names *machine) {
				for _, m := range w.others(old) { // the name server goes on listing the old master
					w.net.add(linkFault{from: m, to: names, delay: forever})
				}
				w.isolate(old)
				w.await("another master", func() bool { m := w.observer.lookUp().master; return m != nil && m != old })
				master := w.awaitService()
				w.fill(master, plain, 5)
				missed := time.Now().UnixMilli()
				for range 3 {
					elapse(time.Second)
					w.order(insight.MirrorChange{Action: insight.PromoteMirror})
				}
				elapse(time.Minute)
				if m := w.status(); m.CompleteUntil > missed {
					w.failf("silent difference: the mirror lacks 5 messages, and says %+v", m)
				}
				if succeeded(w.copy.observer.callAt(w.copy.awaitMaster(), w.newMessage(plain, topic, 0).request())) {
					w.failf("silent difference: the topic is promoted without 5 messages")
				}
			})
		})
	}
}

// A Skylark source takes sends to a read-only topic until the mirror has fenced it.
func TestMirrorIsNotPromotedBeforeItsSourceHasConfirmedTheFence(t *testing.T) {
	t.Parallel()
	withCaughtUpMirror(t, nil, func(w *mirrored, master, _ *machine) {
		readOnly := putTopic(topic, 1)
		readOnly.Set("perm", fmt.Sprint(codec.PermRead))
		w.must(master, readOnly)
		takesSends := func(site *world) bool {
			return succeeded(site.observer.callAt(site.awaitMaster(), w.newMessage(plain, topic, 0).request()))
		}
		w.net.ignore(codec.ReqUpdateAndCreateTopic)
		w.order(insight.MirrorChange{Action: insight.PromoteMirror})
		if elapse(3 * time.Minute); takesSends(w.copy) && takesSends(w.world) {
			w.failf("mirror: both sites take sends")
		}
		w.net.ignore(-1)
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		elapse(longEnough)
		if w.failOver(master); !takesSends(w.copy) || takesSends(w.world) {
			w.failf("mirror: the sends have not moved to the target")
		}
	})
}

// The proof of the role needs a record. It goes into the disk's reserve, and a master without slaves cannot give it.
func TestMirrorCopiesFromASourceThatRefusesSends(t *testing.T) {
	t.Parallel()
	f := func(name string, connected bool, fail func(r *rig, master *machine)) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+keepsMessages+registers, func(r *rig, _ *machine) {
				defer r.startNameServer().end(false)
				r.shrinkDisks()
				master := r.awaitService()
				r.withTarget(majority, func(w *mirrored) {
					w.create()
					elapse(longEnough)
					w.tell(insight.MirrorChange{Action: insight.PauseMirror})
					r.fill(master, plain, 5)
					fail(r, master)
					w.tell(insight.MirrorChange{Action: insight.ResumeMirror})
					elapse(time.Minute)
					if got, m := len(w.copy.contents(queue)), w.status(); got != 5 || m.Connected != connected {
						r.failf("mirror: it has %d of 5 messages, and says %+v", got, m)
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
