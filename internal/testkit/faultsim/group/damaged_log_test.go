package group

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// damageRecord spoils the magic code of a record.
func (m *machine) damageRecord(at int64) {
	m.rig.note("damage the record at %d on %v", at, m)
	sure(0, m.disk.Corrupt(logFile(at-at%logFileSize), at%logFileSize+4, 4, func(b []byte) { clear(b) }))
}

// damagedLog is a stopped quorum whose log has a record of every kind, and a consumer that keeps its offset.
type damagedLog struct {
	*rig
	owed    map[string]bool
	retried bool // the open delivery has returned
	from    slot
	half    *codec.Command // the answer to its send
}

// waitingPops have a delivery open when the group stops.
var waitingPops = popper{group: "poppers", topic: "popped", invisible: 5 * time.Second}

// withDamagedLog damages the last record of a topic on the first brokers.
func withDamagedLog(t *testing.T, damagedTopic string, copies int, f func(d *damagedLog)) {
	singleRun(t, majority+syncFlush+guarded, func(r *rig, master *machine) {
		d := &damagedLog{rig: r, owed: map[string]bool{}, from: slot{topic: topic}}
		r.must(master, putTopic(waitingPops.topic, 1))
		r.must(master, putGroup(waitingPops.group, 16))
		r.awaitSync()
		r.observer.callAt(master, waitingPops.pop(1)) // the group starts here
		r.must(master, r.newMessage(plain, waitingPops.topic, 0).request())
		r.must(master, waitingPops.pop(1))
		for _, k := range []kind{plain, plain, delayed, timed, half} {
			m := r.newMessage(k, topic, 0)
			d.owed[m.body], d.half = true, r.must(master, m.request())
		}
		d.stop(r.brokers...)
		records := recordsOf(master, 0, math.MaxInt64)
		for _, at := range slices.Backward(slices.Sorted(maps.Keys(records))) {
			if string(sure(codec.ParseRecord(records[at], false)).Topic) == damagedTopic {
				for _, m := range r.brokers[:copies] {
					m.damageRecord(at)
				}
				f(d)
				return
			}
		}
		r.fatalf("the log has no record of %s", damagedTopic)
	})
}

// stop leaves the damage out of the part of the log that the next start reads.
func (d *damagedLog) stop(machines ...*machine) {
	master := d.awaitService()
	elapse(100 * time.Millisecond)
	for _, m := range machines {
		if m != master {
			m.stop()
		}
	}
	master.stop()
}

// consume lets the producer commit, and the consumers take what they can get, for two minutes.
func (d *damagedLog) consume() {
	for range 12 {
		master := d.awaitService()
		d.observer.callAt(master, endTransaction(topic, d.half, codec.SysFlagTransactionCommit))
		for _, got := range d.readQueue(master, consumers, d.from) {
			delete(d.owed, got.body)
			d.from.offset = got.at.offset + 1
		}
		d.retried = d.retried || len(d.deliveries(d.observer.callAt(master, waitingPops.pop(1)))) > 0
		elapse(10 * time.Second)
	}
}

var damagedTopics = []string{topic, codec.ScheduleTopic, codec.TimerTopic, codec.HalfTopic, waitingPops.topic}

// The two that have the damage serve meanwhile, and are restarted after they have marked the record as lost.
func TestNothingPassesADamagedRecordWhileItsLastCopyIsAway(t *testing.T) {
	t.Parallel()
	for _, name := range damagedTopics {
		t.Run(name, func(t *testing.T) {
			withDamagedLog(t, name, 2, func(d *damagedLog) {
				for range 2 {
					d.brokers[0].start()
					d.brokers[1].start()
					d.consume()
					d.stop(d.brokers[:2]...)
				}
				for _, m := range d.brokers {
					m.start()
				}
				if d.consume(); len(d.owed) > 0 || !d.retried {
					d.fatalf("message lost: %v; the open delivery has returned: %v", d.owed, d.retried)
				}
				d.expectEqualReplicas(d.awaitSync())
			})
		})
	}
}

func TestRecordOfWhichNoReplicaHasACopyIsGivenUp(t *testing.T) {
	t.Parallel()
	for _, name := range damagedTopics {
		t.Run(name, func(t *testing.T) {
			withDamagedLog(t, name, 3, func(d *damagedLog) {
				for _, m := range d.brokers {
					m.start()
				}
				for _, m := range d.brokers {
					d.makeMaster(m)
					if d.consume(); len(d.owed) > 1 {
						d.fatalf("stalled: %v does not deliver %v", m, d.owed)
					}
					d.expectOnlyTheLastOwed(m)
				}
			})
		})
	}
}

// Recovery makes the newest queue entries again, and cannot tell all queues that a damaged record belongs to.
func TestReplicaThatRecoveredADamagedRecordLeadsOnlyWithItsCopy(t *testing.T) {
	t.Parallel()
	for _, copies := range []int{2, 3} {
		singleRun(t, majority+syncFlush+guarded+keyValueQueues, func(r *rig, master *machine) {
			r.awaitSync()
			_, at := stored(r.must(master, r.newMessage(plain, topic, 0).request()))
			r.awaitService()
			elapse(10 * time.Millisecond)
			r.cutPower(r.brokers...)
			for _, m := range r.brokers[:copies] {
				m.damageRecord(int64(at))
			}
			r.brokers[0].start()
			r.brokers[1].start()
			if elapse(5 * time.Minute); r.servingMaster(r.observer.lookUp()) != nil {
				r.fatalf("wrong master: one serves without the record at %d", at)
			}
			r.brokers[2].start()
			if elapse(2 * time.Minute); copies == 3 {
				r.awaitSync()
				return
			}
			for _, m := range r.brokers {
				r.makeMaster(m)
				r.must(m, r.newMessage(plain, topic, 0).request())
			}
			if got := r.readQueue(r.awaitSync(), consumers, slot{topic: topic}); len(got) != 4 {
				r.fatalf("message lost: the queue has %d of 4", len(got))
			}
		})
	}
}

// The master has not noticed the damage, so the new disk gets bytes that are no record, or that name no queue.
func TestNewDiskGetsPastDamageInTheMastersLog(t *testing.T) {
	t.Parallel()
	for field, position := range map[string]int64{"far size": 1, "size": 3, "magic code": 5, "offset": 35, "body length": 87} {
		for _, bit := range []byte{2, 16, 128} {
			t.Run(fmt.Sprint(field, "/", bit), func(t *testing.T) {
				singleRun(t, majority+syncFlush+"scrubBytesPerSecond=0\n", func(r *rig, master *machine) {
					r.awaitSync()
					r.must(master, r.newMessage(plain, topic, 0).request())
					_, at := stored(r.must(master, r.newMessage(plain, topic, 0).request()))
					r.awaitService()
					r.awaitService()
					r.awaitSync()
					sure(0, master.disk.Corrupt(logFile(0), int64(at)+position, 1, func(b []byte) { b[0] ^= bit }))
					copier := r.others(master)[0]
					copier.wipe()
					copier.start()
					r.awaitComplete(copier)
					r.makeMaster(copier)
					r.must(copier, r.newMessage(plain, topic, 0).request())
					if got := r.readQueue(copier, consumers, slot{topic: topic}); len(got) != 3 {
						r.fatalf("message lost: the queue has %d of 3", len(got))
					}
				})
			})
		}
	}
}

// No checksum covers these fields, and only the master has a queue entry that contradicts them. A record at offset 0 would
// pass for the start of a recreated topic, and one at the end of the other queue would take the place of its next message.
func TestReplicaCopiesNoRecordThatNamesTheWrongQueue(t *testing.T) {
	t.Parallel()
	for field, other := range map[string]slot{"queue id": {topic: topic, queueID: 1}, "topic": {topic: "orderr"}} {
		for _, offset := range []int{0, 1, 2} {
			for disk, leave := range map[string]func(*machine){"new": (*machine).wipe, "old": (*machine).stop} {
				t.Run(fmt.Sprint(field, "/", offset, "/", disk), func(t *testing.T) {
					singleRun(t, majority+syncFlush+"scrubBytesPerSecond=0\n", func(r *rig, master *machine) {
						copyMisplacedRecord(r, master, other, offset, leave)
					})
				})
			}
		}
	}
}

// copyMisplacedRecord has a record of another queue name the first queue of the usual topic while one replica is away.
func copyMisplacedRecord(r *rig, master *machine, other slot, offset int, leave func(*machine)) {
	r.must(master, putTopic(other.topic, 2))
	r.awaitSync()
	copier, usual := r.others(master)[0], slot{topic: topic}
	leave(copier)
	want := map[slot][]string{}
	var places []codec.PhyOffset
	for _, to := range []slot{usual, usual, other, other, other, usual} {
		m := r.newMessage(plain, to.topic, to.queueID)
		_, at := stored(r.must(master, m.request()))
		want[to], places = append(want[to], m.body), append(places, at)
	}
	elapse(time.Minute)
	at, position := int64(places[2+offset]), queueIDEnd
	if other.topic != topic {
		position = bytes.Index(recordsOf(master, 0, math.MaxInt64)[at], []byte(other.topic)) + len(other.topic) - 1
	}
	sure(0, master.disk.Corrupt(logFile(0), at+int64(position), 1, func(b []byte) { b[0] ^= 1 }))
	copier.start()
	r.awaitComplete(copier)
	r.makeMaster(copier)
	for from, bodies := range want {
		var got []string
		for _, d := range r.readQueue(copier, consumers, from) {
			got = append(got, d.body)
		}
		if !slices.Equal(got, bodies) {
			r.fatalf("message lost: %v has %v of %v", from, got, bodies)
		}
	}
	r.expectEqualReplicas(r.awaitSync())
}

// The record is at the end of the log, where no checkpoint says that it was confirmed.
func TestDamagedStateRecordLosesNoChange(t *testing.T) {
	t.Parallel()
	for _, damaged := range [][]int{{0}, {1}, {2}, {0, 1}, {0, 2}, {1, 2}} {
		t.Run(fmt.Sprint(damaged), func(t *testing.T) {
			singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
				r.awaitSync()
				r.must(master, putTopic("newest", 1))
				elapse(10 * time.Millisecond)
				r.cutPower(r.brokers...)
				for at, record := range recordsOf(master, 0, math.MaxInt64) {
					for _, i := range damaged {
						if bytes.Contains(record, []byte("newest")) {
							r.brokers[i].damageRecord(at)
						}
					}
				}
				for _, m := range r.brokers {
					m.start()
				}
				r.must(r.awaitService(), r.newMessage(plain, "newest", 0).request())
				r.expectEqualReplicas(r.awaitSync())
			})
		})
	}
}

// expectOnlyTheLastOwed checks that messages of all kinds still arrive.
func (d *damagedLog) expectOnlyTheLastOwed(master *machine) {
	lost := maps.Clone(d.owed)
	for _, k := range []kind{plain, delayed, timed, half} {
		m := d.newMessage(k, topic, 0)
		d.owed[m.body], d.half = true, d.must(master, m.request())
	}
	if d.consume(); !maps.Equal(d.owed, lost) {
		d.fatalf("stalled: %v does not deliver %v", master, d.owed)
	}
}

func TestOperatorGivesUpADamagedRecordWhoseLastCopyIsAway(t *testing.T) {
	t.Parallel()
	withDamagedLog(t, topic, 2, func(d *damagedLog) {
		d.brokers[0].start()
		d.brokers[1].start()
		if d.consume(); len(d.owed) != 4 {
			d.fatalf("message skipped: the consumer lacks only %v", d.owed)
		}
		d.must(d.awaitService(), skipLostRequest())
		if d.consume(); len(d.owed) != 1 {
			d.fatalf("stalled: the consumer lacks %v", d.owed)
		}
	})
}

// withUnknownQueueEnd starts two brokers that find the same damaged record while they recover.
func withUnknownQueueEnd(t *testing.T, f func(r *rig)) {
	singleRun(t, majority+syncFlush+guarded+keyValueQueues, func(r *rig, master *machine) {
		r.awaitSync()
		_, at := stored(r.must(master, r.newMessage(plain, topic, 0).request()))
		r.must(master, r.newMessage(plain, topic, 0).request()) // or the damage would pass for a torn tail
		elapse(100 * time.Millisecond)
		for _, m := range r.brokers {
			m.kill()
		}
		elapse(time.Minute) // the controllers give the master up
		for _, m := range r.brokers[:2] {
			m.damageRecord(int64(at))
			m.start()
		}
		elapse(time.Minute)
		f(r)
	})
}

func TestReplicaSaysThatItAwaitsADamagedRecord(t *testing.T) {
	t.Parallel()
	withUnknownQueueEnd(t, func(r *rig) {
		for _, m := range r.brokers[:2] {
			if err := m.process.ready(); err == nil || !strings.Contains(err.Error(), "lacks damaged records") {
				r.fatalf("%v does not say what it lacks: %v", m, err)
			}
		}
	})
}

func TestOperatorGivesUpAnUnknownQueueEnd(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(r *rig){
		"enableElectUncleanMaster": (*rig).allowUncleanElection,
		"skipLostArchives for a while": func(r *rig) {
			for _, value := range []string{"true", "false"} {
				for _, m := range r.brokers[:2] {
					req := skipLostRequest()
					req.Body = []byte("skipLostArchives=" + value)
					r.must(m, req)
				}
				elapse(time.Minute)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withUnknownQueueEnd(t, func(r *rig) {
				giveUp(r)
				master := r.awaitService()
				r.must(master, r.newMessage(plain, topic, 0).request())
				r.awaitComplete(master)
			})
		})
	}
}

func TestDiagnosisNamesTheDamagedRecord(t *testing.T) {
	t.Parallel()
	withDamagedLog(t, topic, 2, func(d *damagedLog) {
		causes := func() (list []ops.Cause) {
			d.consume()
			master, c := d.awaitService(), ops.NewClient(d.observerMachine.newProcess(), time.Minute)
			defer c.Close()
			d.must(master, commit(consumers, d.from))
			s := ops.NewSession(ops.Target{Client: c, Direct: master.addr(), User: d.credentials()})
			args := ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: consumers}, Window: "5s"}
			for _, f := range sure(s.DiagnoseGroup(d.t.Context(), &args)).Findings {
				list = append(list, f.Cause)
			}
			return list
		}
		d.brokers[0].start()
		d.brokers[1].start()
		if got := causes(); !slices.Contains(got, "damaged-record") {
			d.fatalf("the diagnosis of the wait is %v", got)
		}
		d.brokers[2].start()
		if got := causes(); slices.Contains(got, "damaged-record") {
			d.fatalf("the diagnosis after the repair is %v", got)
		}
	})
}

func TestGroupBeginsANewQueueAtItsDamagedFirstMessage(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+"initPopOffsetByCheckMsgInMem=false\n", func(r *rig, master *machine) {
		pop := func(group string, queueID int32) int {
			p := popper{group: group, topic: "grown", invisible: time.Hour}
			return len(r.deliveries(r.observer.callAt(master, p.pop(32, func(h *codec.PopMessageRequestHeader) {
				h.QueueID, h.InitMode = queueID, 1 // from the end
			}))))
		}
		r.must(master, putTopic("grown", 2))
		r.must(master, putGroup("early", 16))
		r.must(master, putGroup("late", 16))
		pop("early", 0)
		_, at := stored(r.must(master, r.newMessage(plain, "grown", 1).request()))
		r.must(master, r.newMessage(plain, "grown", 1).request())
		away := r.damageWithOneAway(master, int64(at))
		if early, late := pop("early", 1), pop("late", 1); early != 0 || late != 1 {
			r.fatalf("message skipped: the groups that joined before and after it get %d and %d", early, late)
		}
		away.start()
		if elapse(time.Minute); pop("early", 1) != 2 {
			r.fatalf("message lost: the group does not get the whole queue")
		}
	})
}

// A pop visits every queue of its topic, and holds a queue's lock while it reads.
func TestDamagedRecordDoesNotSlowThePopsOfOtherQueues(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		r.must(master, putTopic(waitingPops.topic, 2))
		r.must(master, putGroup(waitingPops.group, 16))
		_, at := stored(r.must(master, r.newMessage(plain, waitingPops.topic, 0).request()))
		r.damageWithOneAway(master, int64(at))
		for range 10 {
			r.must(master, r.newMessage(plain, waitingPops.topic, 1).request())
			began := time.Now()
			if got := r.deliveries(r.must(master, waitingPops.pop(32))); len(got) != 1 || time.Since(began) > 50*time.Millisecond {
				r.fatalf("stalled: a pop gets %d messages in %v", len(got), time.Since(began))
			}
		}
	})
}

// damageWithOneAway stops a slave, which it returns, and spoils a record on the two brokers that still run.
func (r *rig) damageWithOneAway(master *machine, at int64) *machine {
	r.awaitSync()
	slaves := slices.DeleteFunc(slices.Clone(r.brokers), func(m *machine) bool { return m == master })
	slaves[0].stop()
	master.damageRecord(at)
	slaves[1].damageRecord(at)
	return slaves[0]
}

func TestParkedPopWakesWhenADamagedRecordIsBack(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		r.must(master, putTopic(waitingPops.topic, 1))
		r.must(master, putGroup(waitingPops.group, 16))
		_, at := stored(r.must(master, r.newMessage(plain, waitingPops.topic, 0).request()))
		away, began := r.damageWithOneAway(master, int64(at)), time.Now()
		answer := r.observer.begin(master, waitingPops.pop(1, func(h *codec.PopMessageRequestHeader) { h.PollTime = 30_000 }))
		elapse(time.Second)
		away.start()
		if got := r.deliveries(answer()); len(got) != 1 || time.Since(began) > 20*time.Second {
			r.fatalf("stalled: a parked pop gets %d messages in %v", len(got), time.Since(began))
		}
	})
}

// slaveWithOldOffset returns the only running replica. It has lost the record that moved the consumers from 1 to 2.
func (r *rig) slaveWithOldOffset(master *machine, name string) *machine {
	for range 2 {
		r.must(master, r.newMessage(plain, name, 0).request())
	}
	r.must(master, commit(consumers, slot{name, 0, 1}))
	elapse(time.Minute)
	_, from := stored(r.must(master, r.newMessage(plain, name, 0).request()))
	r.must(master, commit(consumers, slot{name, 0, 2}))
	elapse(1500 * time.Millisecond) // the slaves save that it is confirmed, but not yet their offsets
	r.cutPower(r.brokers...)
	slave := r.others(master)[0]
	for at, record := range recordsOf(slave, 0, math.MaxInt64) {
		if at > int64(from) && bytes.Contains(record, []byte(codec.StateTopic)) {
			slave.damageRecord(at)
		}
	}
	slave.start()
	elapse(5 * time.Second)
	return slave
}

// A consumer keeps the answer, and would repeat all that its group has finished since.
func TestReplicaWithADamagedStateRecordTellsNoOldOffset(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		r.awaitSync()
		slave := r.slaveWithOldOffset(master, topic)
		query := request(codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: consumers, Topic: topic}, nil)
		if answer := r.observer.callAt(slave, query); answer == nil || answer.Code != codec.RespServiceNotAvailable {
			r.fatalf("offset undone: the replica answers %v", answer)
		}
		for _, m := range r.others(slave) {
			m.start()
		}
		if at := offsetIn(r.must(r.awaitService(), query)); at != 2 {
			r.fatalf("offset undone: the master answers %d", at)
		}
	})
}

func TestReplicaWithADamagedStateRecordTellsNoOldOffsetOfAStaticTopic(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		r.awaitSync()
		create := putTopic("static", 2)
		create.Code, create.Body = codec.ReqUpdateAndCreateStaticTopic, sure(body.Encode(&body.TopicQueueMappingDetail{
			TopicQueueMappingInfo: body.TopicQueueMappingInfo{Topic: "static", Scope: codec.MetadataScopeGlobal,
				BrokerName: brokerName, Epoch: 1, TotalQueues: 1},
			HostedQueues: map[int32][]body.LogicQueueMappingItem{0: {{BrokerName: brokerName, QueueID: 1, EndOffset: -1}}}}))
		r.must(master, create)
		slave := r.slaveWithOldOffset(master, "static")
		for id, logical := range []bool{true, false} { // both name the same queue
			answer := r.observer.callAt(slave, request(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{
				TopicHeader: codec.TopicHeader{Logical: &logical}, ConsumerGroup: consumers, Topic: "static",
				QueueID: int32(id)}, nil))
			if answer == nil || answer.Code != codec.RespServiceNotAvailable {
				r.fatalf("offset undone: with logical=%v the replica answers %v", logical, answer)
			}
		}
	})
}

// An orderly consumer of Java 4 pulls at -1 after its offset query has failed, and commits the offset that it is moved to.
func TestReplicaWithADamagedStateRecordMovesNoPullToAnOldOffset(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+"slaveReadEnable=true\n", func(r *rig, master *machine) {
		r.awaitSync()
		slave, unplaced := r.slaveWithOldOffset(master, topic), slot{topic, 0, -1}
		answer := r.observer.callAt(slave, pull(consumers, unplaced))
		if answer == nil || answer.Code != codec.RespServiceNotAvailable {
			r.fatalf("offset undone: the replica answers %v", answer)
		}
		for _, m := range r.others(slave) {
			m.start()
		}
		if at := skipsTo(r.observer.callAt(r.awaitService(), pull(consumers, unplaced))); at != 2 {
			r.fatalf("offset undone: the master moves the pull to %d", at)
		}
	})
}
