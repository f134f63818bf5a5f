package group

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

const (
	sourceNameServer = "127.0.0.40:9876"
	registers        = "namesrvAddr=" + sourceNameServer + "\n"
	// seedsPerMirror is how many of -seeds count for one of TestMirrorSeeds.
	seedsPerMirror = 16
)

// mirrored is a world and a group that mirrors it. The copy has no clients of its own.
type mirrored struct {
	*world
	copy *world
}

func TestMirrorSeeds(t *testing.T) {
	for seed := *firstSeed; seed <= *firstSeed+*seeds/seedsPerMirror; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			settings := majority + []string{"", syncFlush, guarded}[seed%3]
			run(t, seed, 1, settings+registers, func(r *rig) {
				defer r.startNameServer().end(false)
				r.withTarget(settings, func(w *mirrored) { w.simulate(seed%2 == 1) })
			})
		})
	}
}

// withTarget runs f with a second group on the same network.
func (r *rig) withTarget(settings string, f func(w *mirrored)) {
	target := &rig{t: r.t, rnd: r.rnd, settings: settings, net: r.net, began: r.began, source: r}
	defer target.close()
	target.startGroup(1)
	f(&mirrored{newWorld(r), newWorld(target)})
}

func (r *rig) startNameServer() *machine { return r.startNameServerOn(40) }

func (r *rig) startNameServerOn(host byte) *machine {
	m := r.newMachine("namesrv", host, nameServerPort)
	m.start()
	return m
}

func (w *mirrored) simulate(force bool) {
	w.setUp()
	for _, group := range []string{pullGroup, consumers} { // a group follows once it has an offset
		w.must(w.awaitMaster(), commit(group, at(0)))
	}
	user := w.credentials()
	w.tell(insight.MirrorChange{Action: insight.CreateMirror,
		Login: &insight.MirrorLogin{AccessKey: user.AccessKey, SecretKey: user.SecretKey},
		Spec:  &insight.MirrorSpec{From: []string{sourceNameServer}, Broker: brokerName, Topics: []string{topic, orderedTopic}}})
	for range 2 {
		w.episode(func() {
			w.copy.strike()
			w.mixedFaults()
			w.copy.mixedFaults()
		})
		w.copy.repairAll()
		w.await("the copy is exact", func() bool { return w.agree() && w.status().Connected })
	}
	w.startClients()
	w.pass(time.Second + w.upTo(3*time.Second))
	w.stopClients()
	if force {
		w.loseSource()
	} else {
		w.leaveSource()
	}
	master := w.copy.repairAll()
	w.copy.expectEqualReplicas(master)
	w.moveClients(master)
}

// tell repeats a command until it succeeds, as an operator would.
func (w *mirrored) tell(c insight.MirrorChange) {
	w.await("the mirror takes the command "+string(c.Action), func() bool { return w.order(c) })
}

// order gives a command once, and reports whether it has succeeded.
func (w *mirrored) order(c insight.MirrorChange) bool {
	c.Name = "m"
	req := request(codec.ReqChangeMirror, nil, nil)
	req.Body = sure(json.Marshal(c))
	answer := w.copy.observer.callFor(time.Minute, w.copy.awaitMaster(), req)
	w.note("%s: %s", c.Action, outcome(answer))
	return succeeded(answer)
}

func (w *mirrored) status() (m insight.Mirror) {
	var list insight.MirrorList
	if answer := w.copy.observer.callAt(w.copy.awaitMaster(), request(codec.ReqListMirrors, nil, nil)); succeeded(answer) {
		m = sure(&list, json.Unmarshal(answer.Body, &list)).Mirrors[0]
		w.note("%s", answer.Body)
	}
	return m
}

// agree reports whether the bodies of each queue agree on both sides.
func (w *mirrored) agree() bool {
	w.status()
	for _, queue := range []slot{{topic, 0, 0}, {topic, 1, 0}, {orderedTopic, 0, 0}, retryQueue} {
		var bodies [2][]string
		for i, side := range []*world{w.world, w.copy} {
			for _, d := range side.readQueue(side.awaitMaster(), codec.ToolsConsumerGroup, queue) {
				if d.body != ownBody {
					bodies[i] = append(bodies[i], d.body)
				}
			}
		}
		if !slices.Equal(bodies[0], bodies[1]) {
			w.note("%v differs: %v", queue, bodies)
			return false
		}
	}
	return true
}

// ownBody is that of the messages that are sent to the promoted copy.
const ownBody = "own"

// leaveSource promotes the mirror under faults, while delayed messages and transactions are still open.
func (w *mirrored) leaveSource() {
	for i := range 12 {
		m := w.newMessage(timed, orderedTopic, 0)
		m.due = time.Now().Add(time.Duration(i+1) * time.Second)
		w.must(w.awaitService(), m.request())
	}
	w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
	for range 3 {
		w.pass(w.someTime())
		own := w.newMessage(plain, orderedTopic, 0)
		own.body = ownBody
		w.copy.observer.callAt(w.copy.awaitMaster(), own.request())
		w.copy.mixedFaults()
		w.copy.repairAll()
	}
	for len(w.producer.open) > 0 {
		w.producer.decide()
	}
	if !within(2*waitLimit, func() bool { w.producer.serveChecks(); return w.status().SourceIdle }) {
		w.fatalf("no progress: the source is still needed")
	}
	if !w.agree() {
		w.fatalf("mirror: a gap or a duplicate")
	}
}

// loseSource ends the source for good, just after the last acknowledged message could be copied.
func (w *mirrored) loseSource() {
	elapse(20 * time.Millisecond)
	w.cutPower(w.servers()...)
	w.copy.mixedFaults()
	w.copy.repairAll()
	w.tell(insight.MirrorChange{Action: insight.ForceMirror})
	w.copy.mixedFaults()
	for len(w.producer.open) > 0 {
		w.producer.decide()
	}
	w.pass(2 * invisibleTime)
}

// moveClients lets the consumers finish at the copy. They may get again what they have acknowledged.
func (w *mirrored) moveClients(master *machine) {
	w.rig, w.lastLostPop = w.copy.rig, time.Now().Add(forever)
	for _, c := range w.workloads {
		c.rig, c.master = w.rig, master
	}
	clear(w.ackedCopies)
	for at, body := range w.slots {
		if m := w.messages[body]; m == nil || !m.single() || at.topic != topic {
			delete(w.slots, at)
		}
	}
	for _, m := range w.sent {
		m.hiddenUntil = time.Time{}
	}
	w.popConsumer.held = nil
	w.drain(master)
}

// The mirror reads an offset that the source's master cannot confirm, and that master's log is replaced while
// the mirror waits.
func TestMirrorTakesNoOffsetThatAFailoverTookBack(t *testing.T) {
	withMirror(t, func(w *mirrored) {
		r, target, old := w.rig, w.copy, w.awaitMaster()
		r.fill(old, plain, 10)
		r.must(old, commit(consumers, at(1)))
		w.create()
		elapse(longEnough)
		r.delayLog(old, forever)
		defer r.observer.begin(old, commit(consumers, at(9)))()
		r.await("another master", func() bool { return r.awaitMaster() != old })
		r.fill(r.awaitService(), plain, 50)
		r.net.heal()
		for master, i := target.awaitMaster(), 0; i < 50 && !t.Failed(); i++ {
			elapse(100 * time.Millisecond)
			target.expect(master, offsetKey(consumers, queue), "1")
		}
	})
}

// withMirror runs f with a group that is ready to mirror another.
func withMirror(t *testing.T, f func(w *mirrored)) {
	singleRun(t, majority+expiring+registers, func(r *rig, _ *machine) {
		defer r.startNameServer().end(false)
		r.withTarget(majority, f)
	})
}

func (w *mirrored) create() {
	w.tell(insight.MirrorChange{Action: insight.CreateMirror,
		Spec: &insight.MirrorSpec{From: []string{sourceNameServer}, Broker: brokerName, Topics: []string{topic}}})
}

// The pauses of a queue grow while the source is down. They must not outlast the mirror's own.
func TestMirrorCopiesAsSoonAsItIsConnected(t *testing.T) {
	withMirror(t, func(w *mirrored) {
		w.create()
		for outage := 2 * time.Second; outage < 7*time.Second; outage += 400 * time.Millisecond {
			for _, m := range w.brokers {
				m.kill()
			}
			elapse(outage)
			master := w.repairAll()
			w.await("the mirror is connected", func() bool { return w.status().Connected })
			w.must(master, w.newMessage(plain, topic, 0).request())
			if elapse(20 * time.Millisecond); w.copy.endOf(queue) != w.endOf(queue) {
				w.fatalf("mirror: a queue still pauses after an outage of %v", outage)
			}
		}
	})
}

// leaveInRemovedQueue stores a message beyond the reach of the quick search for removed queues.
func (w *mirrored) leaveInRemovedQueue() {
	const queues = 1000
	master := w.awaitMaster()
	w.must(master, putTopic(topic, queues))
	w.must(master, w.newMessage(plain, topic, queues-1).request())
	w.must(master, putTopic(topic, 2))
}

func TestStandbyReportsARemovedQueue(t *testing.T) {
	for name, steps := range map[string]func(w *mirrored){
		"before the mirror":  func(w *mirrored) { w.leaveInRemovedQueue(); w.create() },
		"between two rounds": func(w *mirrored) { w.create(); elapse(longEnough); w.leaveInRemovedQueue() },
	} {
		t.Run(name, func(t *testing.T) {
			withMirror(t, func(w *mirrored) {
				w.net.garble(codec.ReqListMirrors)
				steps(w)
				for _, wait := range []time.Duration{time.Minute, longEnough} {
					elapse(wait)
					if w.net.garble(); !slices.Equal(w.status().Omitted, []string{topic}) {
						w.fatalf("silent difference: the removed queue is not reported")
					}
					w.net.garble(codec.ReqListMirrors, codec.ReqQueryConsumeQueue) // the next master must remember it
					w.copy.awaitMaster().kill()
				}
			})
		})
	}
}

func TestMirrorIsUnprovenUntilItHasSearchedForRemovedQueues(t *testing.T) {
	withMirror(t, func(w *mirrored) {
		w.leaveInRemovedQueue()
		w.net.garble(codec.ReqListMirrors, codec.ReqQueryConsumeQueue) // like RocketMQ, the source lists no removed queues
		w.create()
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		elapse(2 * time.Minute)
		w.net.garble() // the mirror does not ask for that list again
		if m := w.status(); !m.Unproven || m.SourceIdle {
			w.fatalf("mirror: a failed search is not shown")
		}
		elapse(time.Minute)
		if m := w.status(); m.SourceIdle || !slices.Equal(m.Omitted, []string{topic}) {
			w.fatalf("silent difference: the removed queue is not reported")
		}
	})
}

// withMessagesBack runs f when the mirror has reported expired messages that a failover of the source has brought back.
func withMessagesBack(t *testing.T, f func(w *mirrored)) {
	withMirror(t, func(w *mirrored) {
		old := w.awaitMaster()
		w.fill(old, plain, 3)
		end := w.rollLog(old)
		w.await("they expire on the master alone", func() bool { w.rollLog(old); elapse(time.Second); return !old.backdate(end) })
		w.create()
		elapse(longEnough)
		if m := w.status(); len(m.Omitted) > 0 || len(w.copy.contents(queue)) > 0 {
			w.fatalf("mirror: it does not begin where the source does")
		}
		old.kill()
		w.await("the topic is reported", func() bool { return slices.Equal(w.status().Omitted, []string{topic}) })
		f(w)
	})
}

func TestPromotionHidesNoMessagesThatAreBack(t *testing.T) {
	withMessagesBack(t, func(w *mirrored) {
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		if elapse(time.Minute); !slices.Equal(w.status().Omitted, []string{topic}) {
			w.fatalf("silent difference: the promotion has ended the report")
		}
	})
}

func TestMirrorReportsExpiredMessagesThatAFailoverBringsBack(t *testing.T) {
	withMessagesBack(t, func(w *mirrored) {
		w.copy.must(w.copy.awaitMaster(), purge(topic))
		w.await("a purge gives them up", func() bool { return len(w.status().Omitted) == 0 })
		w.copy.must(w.copy.awaitMaster(), deleteTopic(topic))
		w.await("it is copied anew", func() bool { return len(w.copy.contents(queue)) == 3 && len(w.status().Omitted) == 0 })
	})
}
