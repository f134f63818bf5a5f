package group

import (
	"fmt"
	"testing"
	"time"

	"skylark/codec"
)

func TestHandoverFailsNoRequestOfAConsumer(t *testing.T) {
	singleRun(t, majority, func(r *rig, master *machine) {
		p := popper{group: consumers, topic: topic, invisible: time.Hour}
		const count = 100
		for range 2 * count {
			r.must(master, r.newMessage(plain, topic, 0).request())
		}
		var held []delivery
		for range count {
			held = append(held, r.deliveries(r.must(master, p.pop(1)))...)
		}
		r.must(master, putGroup(pullGroup, 16))
		r.net.add(linkFault{port: replicationPort, delay: 10 * time.Millisecond})
		answers := map[string]func() *codec.Command{"the handover": r.observer.begin(master,
			request(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1, WaitMillis: 3000}, nil))}
		for i, d := range held {
			for kind, req := range map[string]*codec.Command{"pop": p.pop(1), "ack": p.ack(d.receipt),
				"commit": commit(pullGroup, d.at), "lock": lockQueue(codec.ReqLockBatchMQ, fmt.Sprint("g", i), "holder", queue)} {
				answers[fmt.Sprint(kind, " ", i)] = r.observer.begin(master, req)
			}
			elapse(5 * time.Millisecond)
		}
		for what, wait := range answers {
			if answer := wait(); !succeeded(answer) {
				r.failf("refused without a fault: %s: %s", what, outcome(answer))
			}
		}
	})
}

func TestForwardedPopEndsWithItsConnection(t *testing.T) {
	// The consumer leaves while the former master holds its pop, or when that waits at the new master.
	for _, stay := range []time.Duration{2 * time.Millisecond, 2 * time.Second} {
		t.Run(stay.String(), func(t *testing.T) {
			singleRun(t, majority, func(r *rig, old *machine) {
				p := popper{group: consumers, topic: topic, invisible: time.Hour, orderly: true}
				poll := func(wait time.Duration) *codec.Command {
					req := p.pop(1)
					req.SetInt("pollTime", wait.Milliseconds())
					return req
				}
				leaver := r.newSession(r.observerMachine, "leaver")
				leaver.callAt(old, p.pop(1))
				r.net.add(linkFault{port: replicationPort, delay: 10 * time.Millisecond})
				handover := r.observer.begin(old,
					request(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1, WaitMillis: 3000}, nil))
				for end := time.Now().Add(waitLimit); r.runtimeInfo(old)["handoverForwardingTo"] == ""; elapse(time.Millisecond) {
					if time.Now().After(end) {
						r.fatalf("no progress: the handover: %s", outcome(handover()))
					}
				}
				defer leaver.begin(old, poll(10*time.Second))() // the earlier deadline is served first
				answer := r.observer.begin(old, poll(20*time.Second))
				elapse(stay)
				sure(0, leaver.client.Close())
				handover()
				elapse(200 * time.Millisecond)
				m := r.newMessage(plain, topic, 0)
				r.must(old, m.request())
				r.expectExactly("for the consumer that stayed", r.deliveries(answer()), m.body)
			})
		})
	}
}

// The heartbeat has reached the new master while it was a slave, and its log is confirmed only after a second or two.
func TestFirstBroadcasterGetsTheBacklogAtAMasterWhoseLogIsUnconfirmed(t *testing.T) {
	t.Parallel()
	f := func(name string, confirmedBacklog int, pullsAtOnce bool) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush, func(r *rig, old *machine) {
				n := newNewcomers(r, old)
				n.send()
				r.must(old, putGroup(remodelledGroup, 16))
				r.must(old, commit(remodelledGroup, slot{arrivalTopic, 0, 1}))
				c := n.add(old, remodelledGroup, n.credentials())
				for range confirmedBacklog {
					n.send()
				}
				elapse(recordTime)
				r.delayLog(old, lateLog) // the slaves get the next message, but not the news that it is confirmed
				n.send()
				r.delayLog(old, forever)
				r.cutPower(append([]*machine{old}, r.controllers...)...)
				elapse(time.Minute) // so the backlog is older than the consumer
				for _, m := range r.others(old) {
					r.delayLog(m, lateLog)
					c.callAt(m, c.heartbeat())
				}
				for _, m := range r.controllers {
					m.start()
				}
				if c.master = r.awaitMaster(); pullsAtOnce && c.takeQueue() {
					c.pull()
				}
				r.net.heal()
				if master := r.awaitService(); !pullsAtOnce {
					c.client.Drop(master.addr()) // with the end that the broker has noted at the heartbeat
				}
				n.finish()
			})
		})
	}
	f("it pulls at once", 2, true)
	f("the whole backlog is unconfirmed", 0, false)
}
