package group

import (
	"fmt"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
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
				c.master = r.electUnconfirmed(old, func() {
					elapse(time.Minute) // so the backlog is older than the consumer
					for _, m := range r.others(old) {
						c.callAt(m, c.heartbeat())
					}
				})
				if pullsAtOnce && c.takeQueue() {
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

// The consumer has the end of the queue from the old master, and the new one does not show the last message yet.
func TestFirstPullBehindAnUnconfirmedMessageIsLedBack(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{remodelledGroup, "late"} {
		t.Run(kind, func(t *testing.T) {
			singleRun(t, majority+syncFlush, func(r *rig, old *machine) {
				n := newNewcomers(r, old)
				n.send()
				r.must(old, putGroup(remodelledGroup, 16))
				r.must(old, commit(remodelledGroup, slot{arrivalTopic, 0, 1}))
				elapse(recordTime)
				c := n.add(old, kind, n.credentials())
				if kind == remodelledGroup {
					n.send() // its backlog
				}
				earlier := r.newSession(r.observerMachine, "earlier") // for a second connection, no broker notes an end
				for _, m := range r.brokers {
					earlier.callAt(m, c.heartbeat())
					c.callAt(m, c.heartbeat())
				}
				n.send()
				elapse(recordTime)
				r.delayLog(old, lateLog)
				n.send()
				r.delayLog(old, forever)
				c.at = offsetIn(c.callAt(old, askForEnd(arrivalTopic)))
				if c.master = r.electUnconfirmed(old); offsetIn(r.must(c.master, askForEnd(arrivalTopic))) >= c.at {
					r.fatalf("the new master shows the last message too early")
				}
				c.pull()
				r.net.heal()
				r.awaitService()
				n.finish()
			})
		})
	}
}

func TestGroupBeginsAHiddenQueueAtItsUnconfirmedMessage(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, old *machine) {
		hiding, hidden := putTopicWith(growingTopic, 2, longReserve), slot{growingTopic, 1, 0}
		hiding.SetInt("readQueueNums", 1)
		r.must(old, hiding)
		r.must(old, putGroup(stoppedPulls, 16))
		r.delayLog(old, lateLog)
		r.must(old, r.newMessage(plain, growingTopic, hidden.queueID).request())
		r.delayLog(old, forever)
		master := r.electUnconfirmed(old)
		r.must(master, queryOffset(stoppedPulls, slot{topic: growingTopic}))
		for _, req := range []*codec.Command{commit(stoppedPulls, slot{topic: growingTopic}),
			putTopicWith(growingTopic, 2, longReserve)} {
			r.observer.callAt(master, req) // it fails for lack of a slave, but its change stays
		}
		r.net.heal()
		r.must(r.awaitService(), putTopicWith(growingTopic, 2, longReserve))
		elapse(time.Minute)
		s := r.newSession(r.observerMachine, "returning")
		s.callAt(master, pushHeartbeat(s.name, stoppedPulls, body.Clustering, growingTopic))
		hidden.offset = 1 // it has found no offset, and starts at the end
		if answer := s.callAt(master, longPoll(stoppedPulls, hidden)); foundNothing(answer) || skipsTo(answer) != 0 {
			r.failf("start skipped: a first pull at the end gets %s", outcome(answer))
		}
	})
}

// The old master fails while it asks the other replica group for its consumers, so the new one asks again.
func TestBroadcasterOfAnotherBrokerBeginsATopicAtItsUnconfirmedMessage(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+registers, func(r *rig, old *machine) {
		defer r.startNameServer().end(false)
		r.startStranger()
		other := r.stranger.machine
		n := &newcomers{rig: r, topic: arrivalTopic, session: r.newSession(r.clients, "arrivals")}
		c := n.add(old, remodelledGroup, n.credentials())
		c.callAt(other, c.heartbeat())
		elapse(time.Minute)
		c.client.Drop(other.addr())
		r.net.add(linkFault{from: old, to: other, delay: forever})
		r.must(old, putTopicWith(arrivalTopic, 1, longReserve))
		r.delayLog(old, lateLog)
		n.send()
		r.delayLog(old, forever)
		r.electUnconfirmed(old)
		elapse(recordTime)
		r.net.heal()
		r.awaitService()
		elapse(2 * time.Minute)
		n.finish()
	})
}

// electUnconfirmed replaces a master by one whose log reaches its slave late. meanwhile runs while there is no master.
func (r *rig) electUnconfirmed(old *machine, meanwhile ...func()) *machine {
	r.cutPower(append([]*machine{old}, r.controllers...)...)
	for _, f := range meanwhile {
		f()
	}
	for _, m := range r.others(old) {
		r.delayLog(m, lateLog)
	}
	for _, m := range r.controllers {
		m.start()
	}
	return r.awaitMaster()
}
