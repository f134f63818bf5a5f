package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skylark/client"
	"skylark/codec"
)

// masterChanges replace a master and return its successor.
var masterChanges = map[string]func(r *rig, master *machine) *machine{
	"handover": (*rig).mustHandOver,
	"kill":     (*rig).failOver,
	"stop": func(r *rig, master *machine) *machine {
		master.stop()
		return r.awaitService()
	},
	"restart": func(r *rig, master *machine) *machine {
		master.stop()
		master.start()
		return r.awaitService()
	},
	"two handovers": func(r *rig, master *machine) *machine {
		r.mustHandOver(master)
		return r.mustHandOver(r.awaitSync())
	},
}

func TestChangeOfMasterRepeatsNoWaitingMessage(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		for _, k := range []kind{timed, delayed, half, plain} { // plain ones are popped, and wait for their return
			t.Run(fmt.Sprint(name, ",", k), func(t *testing.T) {
				singleRun(t, majority, func(r *rig, master *machine) {
					var bodies []string
					p := popper{group: consumers, topic: topic, invisible: 5 * time.Second}
					r.net.add(linkFault{port: replicationPort, delay: 2 * time.Millisecond})
					for range 300 {
						m := r.newMessage(k, topic, 0)
						switch answer := r.must(master, m.request()); k {
						case half:
							r.must(master, endTransaction(topic, answer, codec.SysFlagTransactionCommit))
						case plain:
							r.must(master, p.pop(1))
						}
						bodies = append(bodies, m.body)
						elapse(7 * time.Millisecond)
					}
					if k == plain {
						elapse(3 * time.Second)
					}
					master = change(r, master)
					r.must(master, producerHeartbeat())
					elapse(longEnough)
					r.observer.answerChecks(master, func(string) int32 { return codec.SysFlagTransactionCommit })
					elapse(time.Second)
					if p.invisible = time.Hour; k == plain {
						r.expectExactly("returned", r.popAll(master, p), bodies...)
					} else {
						r.expectExactly("due", r.readQueue(master, consumers, queue), bodies...)
					}
				})
			})
		}
	}
}

// The master changes while a burst is being delivered, at the pace of the slaves.
func TestChangeOfMasterDuringABurstRepeatsNothing(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"handover", "stop", "kill"} {
		for _, k := range []kind{timed, delayed} {
			t.Run(fmt.Sprint(name, ",", k), func(t *testing.T) {
				singleRun(t, majority+"forceVerifyPropCRC=true\n", func(r *rig, master *machine) {
					var bodies []string
					due := time.Now().Add(time.Second)
					for range 400 {
						m := r.newMessage(k, topic, 0)
						m.body, m.due = m.body+strings.Repeat(".", 2000), due
						m.id %= 7 // producers reuse ids
						r.must(master, m.request())
						bodies = append(bodies, m.body)
					}
					r.delayLog(master, 30*time.Millisecond)
					for i := 0; i < 1000 && len(r.readQueue(master, consumers, queue)) == 0; i++ {
						elapse(5 * time.Millisecond)
					}
					master = masterChanges[name](r, master)
					elapse(longEnough)
					r.expectExactly("due", r.readQueue(master, consumers, queue), bodies...)
				})
			})
		}
	}
}

func TestUnconfirmedPopCostsNoAttemptAtTheNextMaster(t *testing.T) {
	t.Parallel()
	for _, orderly := range []bool{false, true} {
		for _, wait := range []time.Duration{100 * time.Millisecond, 5 * time.Second} { // before and after the pop fails
			for _, then := range []string{"", "handover", "restart"} {
				t.Run(fmt.Sprint("orderly=", orderly, ",", wait, ",", then), func(t *testing.T) {
					singleRun(t, majority, func(r *rig, old *machine) {
						r.must(old, putGroup(consumers, 0))
						bodies, p := r.fill(old, plain, 10), popper{consumers, topic, 30 * time.Second, orderly}
						r.net.add(linkFault{to: old, port: replicationPort, delay: forever}) // the slaves get the pop
						if succeeded(r.observer.callFor(wait, old, p.pop(10))) {
							r.fatalf("not refused: a pop that no slave has confirmed")
						}
						master := r.failOver(old)
						if then != "" {
							old.start()
							master = masterChanges[then](r, r.awaitSync())
						}
						elapse(40 * time.Second)
						answer := r.observer.callAt(master, p.pop(32))
						r.expectExactly("popped", r.firstAttempts(answer), bodies...)
						if counts := answer.Get("orderCountInfo"); orderly && counts != "0 0 0" {
							r.failf("attempt lost: the counts are %q", counts)
						}
					})
				})
			}
		}
	}
}

func TestConfirmedPopCostsAnAttemptAtTheNextMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority, func(r *rig, master *machine) {
				r.must(master, putGroup(consumers, 0))
				bodies := r.fill(master, plain, 3)
				r.must(master, popper{group: consumers, topic: topic, invisible: 5 * time.Second}.pop(3))
				elapse(200 * time.Millisecond)
				master = change(r, master)
				elapse(longEnough)
				r.expectExactly("dead", r.readQueue(master, consumers, slot{topic: codec.DLQTopic(consumers)}), bodies...)
			})
		})
	}
}

func TestUnconfirmedPopCostsNoAttemptWhenItsMasterIsElectedAgain(t *testing.T) {
	for _, end := range []func(*machine){(*machine).kill, (*machine).stop} {
		singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
			r.must(master, putGroup(consumers, 0))
			bodies, p := r.fill(master, plain, 10), popper{group: consumers, topic: topic, invisible: 10 * time.Second}
			r.delayLog(master, forever)
			r.observer.callFor(100*time.Millisecond, master, p.pop(10))
			for _, m := range r.others(master) {
				m.kill()
			}
			end(master)
			r.net.heal()
			master.start()
			r.others(master)[0].start()
			master = r.awaitService()
			elapse(2 * longEnough)
			r.expectExactly("popped", r.firstAttempts(r.observer.callAt(master, p.pop(32))), bodies...)
		})
	}
}

func TestSlaveThatIsPromotedByHandRepeatsNothing(t *testing.T) {
	for _, end := range []func(*machine){(*machine).kill, (*machine).stop} {
		withFixedMaster(t, "SYNC_MASTER", "", func(r *rig, master *machine) {
			slave := r.brokers[1]
			r.startFixed(slave, "SLAVE")
			var bodies []string
			for range 200 {
				bodies = append(bodies, r.fill(master, pick(r.rnd, timed, delayed), 1)...)
				elapse(21 * time.Millisecond)
			}
			end(master)
			slave.stop()
			master.disk = slave.disk
			r.startFixed(master, "ASYNC_MASTER")
			elapse(longEnough)
			r.expectExactly("due", r.readQueue(master, consumers, queue), bodies...)
		})
	}
}

// A producer that sends one message object many times in a millisecond makes messages that are equal in every field.
func TestChangeOfMasterDeliversEachOfEqualMessages(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"stop", "kill"} {
		for _, k := range []kind{timed, delayed} {
			t.Run(fmt.Sprint(name, ",", k), func(t *testing.T) {
				singleRun(t, majority, func(r *rig, master *machine) {
					m := r.newMessage(k, topic, 0)
					m.body, m.due = m.body+strings.Repeat(".", 500), time.Now().Add(time.Second)
					h := m.header()
					h.BornTimestamp = time.Now().UnixMilli()
					for range 300 {
						r.must(master, client.NewSend(h, []byte(m.body)))
					}
					r.delayLog(master, 600*time.Millisecond)
					for i := 0; i < 1000 && len(r.readQueue(master, consumers, queue)) < 100; i++ {
						elapse(500 * time.Millisecond)
					}
					master = masterChanges[name](r, master)
					r.net.heal()
					elapse(longEnough)
					r.expectExactly("due", r.readQueue(master, consumers, queue), slices.Repeat([]string{m.body}, 300)...)
				})
			})
		}
	}
}
