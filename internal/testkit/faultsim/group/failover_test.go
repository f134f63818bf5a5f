package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skylark/codec"
)

const (
	topic     = "orders"
	consumers = "shop"
	// lateLog is a delay of the log that does not cost a slave its place in the SyncStateSet.
	lateLog = 300 * time.Millisecond
	// longEnough exceeds every interval at which anything is saved or copied.
	longEnough = 12 * time.Second
)

var queue = slot{topic: topic}

func at(offset int) slot { return slot{topic, 0, codec.QueueOffset(offset)} }

// scenario gives f a group with a topic of one queue and a consumer group. It runs f several times, because
// what a fault does depends on where it falls between the brokers' periodic tasks.
func scenario(t *testing.T, settings string, f func(r *rig, master *machine)) {
	t.Parallel()
	for seed := range uint64(4) {
		run(t, seed, 1, settings, func(r *rig) {
			master := r.awaitService()
			r.must(master, putTopic(topic, 1))
			r.must(master, putGroup(consumers, 16))
			elapse(r.upTo(3 * time.Second))
			f(r, master)
		})
	}
}

// fill stores messages and returns their bodies.
func (r *rig) fill(master *machine, k kind, count int) (bodies []string) {
	r.t.Helper()
	for range count {
		m := r.newMessage(k, topic, 0)
		r.must(master, m.request())
		bodies = append(bodies, m.body)
	}
	return bodies
}

// popAll pops until nothing comes.
func (r *rig) popAll(m *machine, p popper) (all []delivery) {
	for empty := 0; empty < 3; {
		got := r.deliveries(r.observer.callAt(m, p.pop(32)))
		if all = append(all, got...); len(got) == 0 {
			empty++
		}
	}
	return all
}

// expectAll calls receive until it has returned each of the bodies.
func (r *rig) expectAll(bodies []string, receive func() []delivery) {
	r.t.Helper()
	missing := slices.Clone(bodies)
	if !within(2*time.Minute, func() bool {
		for _, d := range receive() {
			missing = slices.DeleteFunc(missing, func(body string) bool { return body == d.body })
		}
		return len(missing) == 0
	}) {
		r.failf("lost: %d of %d messages, the first is %s", len(missing), len(bodies), missing[0])
	}
}

// inBothModes runs a scenario with a quorum and with allAckInSyncStateSet.
func inBothModes(t *testing.T, f func(r *rig, master *machine)) {
	t.Parallel()
	t.Run("majority", func(t *testing.T) { scenario(t, majority, f) })
	t.Run("allAck", func(t *testing.T) { scenario(t, allAck, f) })
}

// atEachMoment runs a scenario for each tenth of a period, so that one run falls just before a periodic
// task.
func atEachMoment(t *testing.T, settings string, period time.Duration, f func(r *rig, master *machine)) {
	t.Parallel()
	for i := range time.Duration(10) {
		run(t, 1, 1, settings, func(r *rig) {
			master := r.awaitService()
			r.must(master, putTopic(topic, 1))
			r.must(master, putGroup(consumers, 16))
			elapse(period * i / 10)
			f(r, master)
		})
	}
}

func TestPoppedMessagesComeAgainWhenTheLogWasLate(t *testing.T) {
	atEachMoment(t, majority, time.Second, func(r *rig, master *machine) {
		bodies, p := r.fill(master, plain, 100), popper{group: consumers, topic: topic, invisible: 5 * time.Second}
		r.delayLog(master, lateLog)
		for range 4 {
			r.observer.begin(master, p.pop(25))
		}
		elapse(lateLog - 10*time.Millisecond)
		master = r.failOver(master)
		r.expectAll(bodies, func() []delivery { return r.popAll(master, p) })
	})
}

func TestDueMessagesAreDeliveredWhenTheLogWasLate(t *testing.T) {
	for _, k := range []kind{delayed, timed} {
		t.Run(string(k), func(t *testing.T) {
			atEachMoment(t, majority, 3*time.Second, func(r *rig, master *machine) {
				var bodies []string
				for range 100 {
					bodies = append(bodies, r.fill(master, k, 1)...)
					elapse(8 * time.Millisecond)
				}
				r.delayLog(master, lateLog)
				elapse(map[kind]time.Duration{delayed: 900 * time.Millisecond, timed: 2500 * time.Millisecond}[k])
				master = r.failOver(master)
				r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
			})
		})
	}
}

func TestCommittedTransactionsAreDeliveredOrCheckedWhenTheLogWasLate(t *testing.T) {
	scenario(t, allAck+"haMaxTimeSlaveNotCatchup=15000\n", func(r *rig, master *machine) {
		var bodies []string
		var commits []*codec.Command
		for range 50 {
			m := r.newMessage(half, topic, 0)
			bodies = append(bodies, m.body)
			commits = append(commits, endTransaction(topic, r.must(master, m.request()),
				codec.SysFlagTransactionCommit))
		}
		r.delayLog(master, 10*time.Second)
		for _, req := range commits {
			r.observer.oneway(master, req)
		}
		elapse(9500 * time.Millisecond)
		master = r.failOver(master)
		r.expectAll(bodies, func() []delivery {
			r.must(master, producerHeartbeat())
			r.observer.answerChecks(master, func(string) int32 { return codec.SysFlagTransactionCommit })
			return r.readQueue(master, consumers, queue)
		})
	})
}

// askReplaced writes a request to a paused master and lets that go on after the election. If the answer is
// an error, it repeats the request at the successor, as a client would. It returns the successor.
func (r *rig) askReplaced(old *machine, req func() *codec.Command) *machine {
	r.t.Helper()
	s := r.newSession(r.clients, "client")
	s.callAt(old, producerHeartbeat()) // connects
	old.pause()
	wait := s.begin(old, req())
	master := r.awaitService()
	r.net.add(linkFault{to: old, port: controllerPort, delay: 50 * time.Millisecond},
		linkFault{from: r.controllers[0], to: old, delay: 50 * time.Millisecond}) // the request is read first
	old.resume()
	answer := wait()
	r.note("the old master says: %s", outcome(answer))
	if answer == nil {
		r.failf("silent: a master that cannot confirm must say so")
	}
	r.net.heal()
	if r.awaitSync(); !succeeded(answer) {
		r.must(master, req())
	}
	elapse(longEnough)
	return master
}

func TestSendBackToAReplacedMasterIsNotLost(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		bodies := r.fill(master, plain, 1)
		failed := r.readQueue(master, consumers, queue)[0]
		master = r.askReplaced(master, func() *codec.Command { return sendBack(consumers, failed.phyOffset) })
		r.expectAll(bodies, func() []delivery {
			return r.readQueue(master, consumers, slot{topic: codec.RetryTopic(consumers)})
		})
	})
}

func TestTopicCreatedAtAReplacedMasterIsNotUndone(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		r.askReplaced(master, func() *codec.Command { return putTopic("late", 3) })
		for _, m := range r.brokers {
			r.expect(m, "topic late", "3")
		}
	})
}

func TestUserDeletedAtAReplacedMasterDoesNotComeBack(t *testing.T) {
	scenario(t, majority+guarded, func(r *rig, master *machine) {
		r.must(master, putUser(codec.ReqAuthCreateUser, "leaver", "hush-leaver"))
		r.askReplaced(master, func() *codec.Command { return deleteUser("leaver") })
		for _, m := range r.brokers {
			r.expect(m, "user leaver", "")
		}
	})
}

// Java's mqadmin writes a change to every broker of a cluster, and stops at the first error.
func TestChangesWrittenToEveryReplicaSucceed(t *testing.T) {
	scenario(t, majority+guarded, func(r *rig, master *machine) {
		everywhere := func(req func() *codec.Command, key, want string) {
			for _, i := range r.rnd.Perm(len(r.brokers)) {
				r.must(r.brokers[i], req())
			}
			elapse(longEnough)
			for _, m := range r.brokers {
				r.expect(m, key, want)
			}
		}
		everywhere(func() *codec.Command { return putTopic("wide", 3) }, "topic wide", "3")
		everywhere(func() *codec.Command { return putGroup("wide", 5) }, "group wide", "5")
		everywhere(func() *codec.Command { return deleteGroup("wide") }, "group wide", "")
		everywhere(func() *codec.Command { return deleteTopic("wide") }, "topic wide", "")
	})
}

func TestResetSurvivesAFailover(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 100)
		r.must(master, commit(consumers, at(100)))
		elapse(longEnough)
		r.must(master, reset(consumers, at(0)))
		r.expect(r.failOver(master), offsetKey(consumers, queue), "0")
	})
}

func TestAcknowledgedCommitSurvivesAFailover(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 150)
		for offset := 1; offset <= 150; offset++ {
			elapse(10 * time.Millisecond)
			r.must(master, commit(consumers, at(offset)))
		}
		r.expect(r.failOver(master), offsetKey(consumers, queue), "150")
	})
}

// onewayTime is how long a one-way commit may take to reach the replicas.
const onewayTime = 100 * time.Millisecond

func TestOnewayCommitReachesTheReplicasInTime(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		r.observer.oneway(master, commit(consumers, at(7)))
		elapse(onewayTime)
		r.expect(r.failOver(master), offsetKey(consumers, queue), "7")
	})
}

func TestAcknowledgedPopsDoNotComeAgain(t *testing.T) {
	for _, orderly := range []bool{false, true} {
		t.Run(fmt.Sprint("orderly=", orderly), func(t *testing.T) {
			scenario(t, majority, func(r *rig, master *machine) {
				p := popper{consumers, topic, 5 * time.Second, orderly}
				r.fill(master, plain, 60)
				for range 3 {
					got := r.deliveries(r.must(master, p.pop(20)))
					if len(got) != 20 {
						r.fatalf("lost: a pop brings %d of 20 messages", len(got))
					}
					for _, d := range got {
						r.must(master, p.ack(d.receipt))
					}
				}
				master = r.failOver(master)
				var again []delivery
				if within(30*time.Second, func() bool { again = r.popAll(master, p); return len(again) > 0 }) {
					r.failf("came back: %d acknowledged messages", len(again))
				}
			})
		})
	}
}

// The revive offset cannot pass the check point of the returned message, because one before it is still open.
func TestReturnedMessageIsNotReturnedAgain(t *testing.T) {
	atEachMoment(t, majority+"reviveQueueNum=1\nreviveInterval=100\n", time.Second, func(r *rig, master *machine) {
		p := popper{group: consumers, topic: topic, invisible: 5900 * time.Millisecond}
		r.fill(master, plain, 2)
		open := r.deliveries(r.must(master, p.pop(1)))[0]
		p.invisible = 5 * time.Second
		r.must(master, p.pop(1))
		var returned []delivery
		r.await("the message is returned", func() bool { returned = r.popAll(master, p); return len(returned) > 0 })
		r.must(master, p.ack(returned[0].receipt))
		r.must(master, p.ack(open.receipt))
		master = r.failOver(master)
		if within(15*time.Second, func() bool { return len(r.popAll(master, p)) > 0 }) {
			r.failf("came back: an acknowledged message")
		}
	})
}

func TestRepeatedSendAtTheNewMasterIsStoredOnce(t *testing.T) {
	scenario(t, majority+suppression, func(r *rig, master *machine) {
		m := r.newMessage(plain, topic, 0)
		r.must(master, m.request())
		master.kill()
		master = r.awaitMaster()
		elapse(2 * time.Second) // the slave connects; no other message is sent
		r.must(master, m.request())
		if got := r.readQueue(master, consumers, queue); len(got) != 1 {
			r.failf("stored twice: the queue has %d messages", len(got))
		}
	})
}

// The slaves have the message, but their acks are late, so it is in no queue yet when one of them takes
// over.
func TestRepeatedSendThatWasNotConfirmedIsStoredOnce(t *testing.T) {
	settings := majority + "duplicateSuppressionEnable=true\nduplicateWindowMillis=5000\n"
	scenario(t, settings, func(r *rig, master *machine) {
		elapse(longEnough) // all earlier messages leave the window
		m := r.newMessage(plain, topic, 0)
		r.net.add(linkFault{to: master, port: replicationPort, delay: lateLog})
		r.observer.begin(master, m.request())
		elapse(lateLog / 2)
		master = r.failOver(master)
		r.must(master, m.request())
		if got := r.readQueue(master, consumers, queue); len(got) != 1 {
			r.failf("stored twice: the queue has %d messages", len(got))
		}
	})
}

// Java's 5.x clients give a batch a unique key of its own, beside those of its messages.
func TestRepeatedBatchWithItsOwnKeyIsStoredOnce(t *testing.T) {
	scenario(t, majority+suppression, func(r *rig, master *machine) {
		messages := []*outgoing{r.newMessage(batch, topic, 0), r.newMessage(batch, topic, 0)}
		r.must(master, sendBatch(messages, true))
		master = r.failOver(master)
		r.must(master, sendBatch(messages, true))
		if got := r.readQueue(master, consumers, queue); len(got) != len(messages) {
			r.failf("stored twice: the queue has %d messages", len(got))
		}
	})
}

func TestWipedMasterDoesNotEraseOffsets(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 100)
		r.must(master, commit(consumers, at(70)))
		elapse(longEnough)
		master.wipe()
		master.start()
		r.awaitSync()
		elapse(longEnough)
		for _, m := range r.brokers {
			r.expect(m, offsetKey(consumers, queue), "70")
		}
	})
}

// Clients take the address for the master's for up to 30 s. Told 0 or "no offset", they would repeat or skip messages.
func TestWipedMasterMakesUpNoOffset(t *testing.T) {
	inBothModes(t, func(r *rig, old *machine) {
		r.fill(old, plain, 100)
		r.must(old, commit(consumers, at(70)))
		r.net.add(linkFault{from: r.failOver(old), to: old, port: replicationPort, delay: time.Minute})
		old.wipe()
		old.start()
		elapse(2 * time.Second)
		query := func(group string) *codec.Command {
			return request(codec.ReqQueryConsumerOffset,
				&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: topic}, nil)
		}
		if answer := r.observer.callAt(old, query(consumers)); answer == nil || answer.Code != codec.RespServiceNotAvailable {
			r.failf("without the state: %s", outcome(answer))
		}
		r.net.heal()
		elapse(2 * time.Minute)
		r.awaitSync()
		if got := r.must(old, query(consumers)).Get("offset"); got != "70" {
			r.failf("with the state, the offset is %s", got)
		}
		r.must(old, query("new"))
	})
}

func TestReturningSlaveDoesNotReviveTheOffsetOfADeletedGroup(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		bodies := r.fill(master, plain, 100)
		r.must(master, commit(consumers, at(100)))
		elapse(longEnough)
		slave := r.others(master)[0]
		slave.stop()
		r.must(master, deleteGroup(consumers))
		slave.start()
		r.awaitSync()
		r.must(master, putGroup(consumers, 16))
		p := popper{group: consumers, topic: topic, invisible: time.Hour}
		first := r.deliveries(r.must(master, p.pop(10)))
		elapse(longEnough)
		r.expectAll(bodies, func() []delivery { return append(r.popAll(master, p), first...) })
	})
}

// afterEachMove runs a scenario in which the master is killed, and one in which it hands over.
func afterEachMove(t *testing.T, f func(r *rig, master *machine, move func() *machine)) {
	t.Parallel()
	t.Run("kill", func(t *testing.T) {
		scenario(t, majority, func(r *rig, master *machine) {
			f(r, master, func() *machine { return r.failOver(master) })
		})
	})
	t.Run("handover", func(t *testing.T) {
		scenario(t, majority, func(r *rig, master *machine) {
			f(r, master, func() *machine { return r.mustHandOver(master) })
		})
	})
}

func (r *rig) mustHandOver(master *machine) *machine {
	r.t.Helper()
	if !r.handOver(master) {
		r.fatalf("refused without a fault: the handover of %v", master)
	}
	return r.awaitService()
}

func TestQueueLockStaysWithItsHolder(t *testing.T) {
	afterEachMove(t, func(r *rig, master *machine, move func() *machine) {
		locks := func(client string) bool {
			return granted(r.must(master, lockQueue(codec.ReqLockBatchMQ, consumers, client, queue)))
		}
		if !locks("holder") {
			r.fatalf("refused without a fault: the lock of a free queue")
		}
		if master = move(); locks("rival") {
			r.fatalf("two holders: the rival got the lock")
		}
		if !locks("holder") {
			r.fatalf("lock lost: the holder cannot renew it")
		}
		if elapse(61 * time.Second); !locks("rival") {
			r.failf("lock stuck: it does not expire")
		}
	})
}

func TestOrderlyMessageStaysWithItsHolder(t *testing.T) {
	afterEachMove(t, func(r *rig, master *machine, move func() *machine) {
		bodies, p := r.fill(master, plain, 2), popper{consumers, topic, time.Minute, true}
		held := r.deliveries(r.must(master, p.pop(1)))[0]
		master = move()
		if got := r.popAll(master, p); len(got) > 0 {
			r.failf("two holders: a second consumer got %s", got[0].body)
		}
		r.must(master, p.ack(held.receipt))
		if got := r.popAll(master, p); len(got) != 1 || got[0].body != bodies[1] {
			r.failf("out of order: after the first message came %v", got)
		}
	})
}

func TestSlavesThatWereDownElectAMaster(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		bodies, slaves := r.fill(master, plain, 10), r.others(master)
		slaves[0].stop()
		slaves[1].stop()
		elapse(3 * time.Second)
		master.kill()
		slaves[0].start()
		slaves[1].start()
		master = r.awaitService()
		r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

func TestSlavesWhoseLogStalledElectAMaster(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		bodies := r.fill(master, plain, 10)
		r.delayLog(master, forever)
		r.observer.begin(master, r.newMessage(plain, topic, 0).request())
		elapse(time.Second + r.upTo(2*time.Second))
		master = r.failOver(master)
		r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

func TestHungSlaveDelaysNoSend(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		r.others(master)[0].pause()
		for range 50 {
			began := time.Now()
			if r.fill(master, plain, 1); time.Since(began) > 20*time.Millisecond {
				r.fatalf("slow: a send took %v", time.Since(began))
			}
			elapse(100 * time.Millisecond)
		}
	})
}

// A slave asks for the ends of the master's log before it connects, but can do without the answer.
func TestSlavesConnectToAMasterThatLeavesAQueryUnanswered(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		r.net.ignore(codec.ReqGetBrokerRuntimeInfo)
		r.net.reset(master, replicationPort)
		elapse(time.Second)
		r.awaitService()
	})
}

func TestSyncFlushSurvivesAPowerCutAndTheLossOfOne(t *testing.T) {
	scenario(t, majority+syncFlush, func(r *rig, master *machine) {
		bodies := r.fill(master, plain, 20)
		r.must(master, commit(consumers, at(15)))
		r.cutPower(r.servers()...)
		for _, m := range append(r.others(master), r.controllers...) {
			m.start()
		}
		master = r.awaitService()
		r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
		r.expect(master, offsetKey(consumers, queue), "15")
	})
}

func TestTakeoverDoesNotReadTheWholeLog(t *testing.T) {
	const messages = 4000
	afterEachMove(t, func(r *rig, master *machine, move func() *machine) {
		timer := r.newMessage(timed, topic, 0)
		timer.due = time.Now().Add(time.Hour)
		r.must(master, timer.request())
		for range messages / 100 {
			var all []*outgoing
			for range 100 {
				all = append(all, r.newMessage(batch, topic, 0))
			}
			r.must(master, sendBatch(all, false))
		}
		elapse(longEnough)
		r.readFiles.Clear()
		move()
		elapse(time.Second)
		read := 0
		for range r.readFiles.Range {
			read++
		}
		if files := sure(master.disk.List(logDir)); read > len(files)/4 {
			r.failf("slow: the takeover has read %d of %d log files", read, len(files))
		}
	})
}

func TestIdleGroupWritesNothing(t *testing.T) {
	scenario(t, majority+guarded, func(r *rig, master *machine) {
		for _, k := range []kind{plain, delayed, timed} {
			r.fill(master, k, 3)
		}
		r.must(master, putGroup("pull", 16))
		r.must(master, commit("pull", at(2)))
		elapse(longEnough)
		p := popper{group: consumers, topic: topic, invisible: time.Second}
		for _, d := range r.popAll(master, p) {
			r.must(master, p.ack(d.receipt))
		}
		r.expectIdle(r.mustHandOver(master), 2*time.Minute, func() {})
	})
}

// The slaves have the record that withdraws a topic, and the master dies before it hears so.
func TestDeletionThatItsMasterDidNotFinishLeavesNothing(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		r.must(master, commit(consumers, at(7)))
		r.net.add(linkFault{to: master, port: replicationPort, delay: forever})
		r.observer.begin(master, deleteTopic(topic))
		elapse(100 * time.Millisecond)
		old := master
		master = r.failOver(old)
		r.must(master, putTopic(topic, 1))
		bodies := r.fill(master, plain, 1)
		old.start()
		for range 2 {
			if got := r.readQueue(master, consumers, queue); len(got) != 1 || got[0].body != bodies[0] {
				r.failf("inherited: the new topic has %v", got)
			}
			r.expect(master, offsetKey(consumers, queue), "")
			master = r.mustHandOver(r.awaitSync())
		}
	})
}

// The holder dies, and later the master. The lock runs out while the others cannot elect a new one.
func TestLockExpiresWhileThereIsNoMaster(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		r.must(master, lockQueue(codec.ReqLockBatchMQ, consumers, "holder", queue))
		elapse(50 * time.Second)
		master.kill()
		r.isolate(r.others(master)[0])
		elapse(25 * time.Second)
		if !granted(r.must(r.failOver(master), lockQueue(codec.ReqLockBatchMQ, consumers, "next", queue))) {
			r.failf("lock stuck: it has begun anew without a renewal")
		}
	})
}

func TestLockOfAClientThatHasLeftStaysFree(t *testing.T) {
	scenario(t, majority+"queueLockReleaseOnClose=true\n", func(r *rig, master *machine) {
		r.must(master, lockQueue(codec.ReqLockBatchMQ, consumers, "holder", queue))
		r.must(master, request(codec.ReqUnregisterClient,
			&codec.UnregisterClientRequestHeader{ClientID: "holder", ConsumerGroup: consumers}, nil))
		if !granted(r.must(r.failOver(master), lockQueue(codec.ReqLockBatchMQ, consumers, "next", queue))) {
			r.failf("lock stuck: it is back with the client that has left")
		}
	})
}

// A send would wait behind all that the engines have appended.
func TestDueMessagesDoNotOutrunTheSlaves(t *testing.T) {
	t.Parallel()
	for _, k := range []kind{delayed, timed} {
		run(t, 1, 1, allAck+"haMaxTimeSlaveNotCatchup=15000\n", func(r *rig) {
			master := r.awaitService()
			r.must(master, putTopic(topic, 1))
			r.must(master, putGroup(consumers, 16))
			var bodies []string
			for range 1000 {
				m := r.newMessage(k, topic, 0)
				r.observer.begin(master, m.request())
				bodies = append(bodies, m.body)
			}
			elapse(100 * time.Millisecond)
			copied := r.epochs(master).MaxOffset
			r.delayLog(master, forever)
			elapse(3500 * time.Millisecond)
			if ahead := r.epochs(master).MaxOffset - copied; ahead == 0 || ahead > 64<<10 {
				r.failf("outrun: the master is %d bytes ahead with %s messages", ahead, k)
			}
			r.net.heal()
			r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
		})
	}
}

func TestDueMessagesFillALinkWithALongDelay(t *testing.T) {
	singleRun(t, majority, func(r *rig, master *machine) {
		const count = 1500
		for range count {
			m := r.newMessage(delayed, topic, 0)
			m.body += strings.Repeat("x", 1000)
			r.observer.begin(master, m.request())
		}
		elapse(100 * time.Millisecond)
		r.delayLog(master, lateLog)
		if elapse(5 * time.Second); len(r.readQueue(master, consumers, queue)) != count {
			r.failf("slow: the messages have not all come due")
		}
	})
}

// A tool makes the topic again before the new master has a slave, and so before it can finish the deletion.
func TestTopicThatIsMadeAgainDuringATakeoverInheritsNothing(t *testing.T) {
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		r.must(master, commit(consumers, at(7)))
		r.net.add(linkFault{to: master, port: replicationPort, delay: forever})
		r.observer.begin(master, deleteTopic(topic))
		elapse(100 * time.Millisecond)
		r.net.add(linkFault{port: replicationPort, delay: forever})
		master.kill()
		master = r.awaitMaster()
		elapse(1500 * time.Millisecond)
		r.observer.callAt(master, putTopic(topic, 1))
		r.net.heal()
		master = r.awaitService()
		r.must(master, putTopic(topic, 1))
		bodies := r.fill(master, plain, 1)
		if got := r.readQueue(master, consumers, queue); len(got) != 1 || got[0].body != bodies[0] {
			r.failf("inherited: the new topic has %v", got)
		}
		r.expect(master, offsetKey(consumers, queue), "")
	})
}

// The new master finds the deletion behind messages of the topic that it has not put into their queue yet.
func TestDeletionInAHiddenTailEmptiesTheQueue(t *testing.T) {
	scenario(t, majority+syncFlush, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		elapse(longEnough)
		r.fill(master, plain, 1)
		r.must(master, deleteTopic(topic))
		r.cutPower(r.brokers...)
		for _, m := range r.others(master) {
			m.start()
		}
		master = r.awaitService()
		r.must(master, putTopic(topic, 1))
		bodies := r.fill(master, plain, 1)
		if got := r.readQueue(master, consumers, queue); len(got) != 1 || got[0].body != bodies[0] {
			r.failf("inherited: the new topic has %v", got)
		}
	})
}

// The new master has restarted, so it has heard of no master that writes state records.
func TestWithdrawnTopicIsNotMadeAgainFromItsMessages(t *testing.T) {
	singleRun(t, majority, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		elapse(time.Second)
		r.net.add(linkFault{to: master, port: replicationPort, delay: forever})
		r.observer.begin(master, deleteTopic(topic))
		elapse(100 * time.Millisecond)
		for _, m := range r.brokers {
			m.kill()
		}
		r.net.heal()
		for _, m := range r.others(master) {
			m.start()
		}
		r.expect(r.awaitService(), "topic "+topic, "")
	})
}
