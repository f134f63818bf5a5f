package group

import (
	"fmt"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// victim is mostly the master.
func (w *world) victim() *machine {
	if m := w.observer.lookUp().master; m != nil && w.rnd.IntN(3) > 0 {
		return m
	}
	return pick(w.rnd, w.brokers...)
}

// spoilLink delays or cuts some links of one broker.
func (w *world) spoilLink() {
	m := w.victim()
	f := linkFault{from: m,
		port:  pick[uint16](w.rnd, replicationPort, replicationPort, brokerPort, controllerPort, 0),
		delay: pick(w.rnd, 20*time.Millisecond, lateLog, lateLog, 1500*time.Millisecond, forever, forever)}
	if w.rnd.IntN(2) == 0 && f.port != controllerPort {
		f.to = pick(w.rnd, w.others(m)...)
	}
	back := linkFault{f.to, f.from, f.port, f.delay}
	for _, f := range pick(w.rnd, []linkFault{f}, []linkFault{back}, []linkFault{f, back}) {
		w.note("delay %v -> %v, port %d, by %v", f.from, f.to, f.port, f.delay)
		w.net.add(f)
	}
}

// isolate cuts a server off from the other servers. Clients still reach it.
func (r *rig) isolate(m *machine) {
	r.note("isolate %v", m)
	for _, other := range r.servers() {
		r.net.add(linkFault{from: m, to: other, delay: forever}, linkFault{from: other, to: m, delay: forever})
	}
}

// strike does something to one server.
func (w *world) strike() {
	m := w.victim()
	if w.rnd.IntN(6) == 0 {
		m = pick(w.rnd, w.controllers...)
	}
	w.awaitAcknowledgement()
	switch n := w.rnd.IntN(16); {
	case !m.running():
		m.revive()
	case n < 3:
		m.kill()
	case n < 5:
		m.kill()
		m.start()
	case n < 8:
		m.pause()
	case n < 9:
		m.leave()
		m.stop()
	case n < 11:
		w.isolate(m)
	case n < 12:
		w.note("reset the connections of %v", m)
		w.net.reset(m, 0)
	case n < 14 && m.port == brokerPort:
		w.handOverSoon(m)
	default:
		w.loseData(m)
	}
}

// loseData takes a disk, or its cache. A group survives that for one broker and one controller at a time.
func (w *world) loseData(m *machine) {
	if m.port == brokerPort && !w.has(majority) {
		return // it may be the only member of the SyncStateSet
	}
	wipe := w.rnd.IntN(2) == 0 && (m.port == brokerPort || len(w.controllers) > 1)
	if wipe || m.port == brokerPort && !w.has(syncFlush) {
		if slices.ContainsFunc(w.forgetful, func(other *machine) bool { return other.port == m.port }) {
			return
		}
		w.forgetful = append(w.forgetful, m)
	}
	if wipe {
		m.wipe()
	} else {
		w.cutPower(m)
	}
	if w.rnd.IntN(2) == 0 {
		m.start()
	}
}

// handOverSoon starts a handover or a forced election without waiting for it, so that other faults can hit
// it.
func (w *world) handOverSoon(m *machine) {
	w.note("%v is asked to hand over", m)
	wait := w.observer.begin(m, request(codec.ReqHandover,
		&codec.HandoverRequestHeader{To: -1, WaitMillis: 2000}, nil))
	w.working.Go(func() { w.note("the handover of %v: %s", m, outcome(wait())) })
}

// awaitAcknowledgement sometimes waits for the moment at which a client is told of a success.
func (w *world) awaitAcknowledgement() {
	if w.rnd.IntN(2) == 0 {
		select {
		case <-w.acknowledged:
		case <-time.After(300 * time.Millisecond):
		}
	}
}

// pass lets time go by under observation.
func (w *world) pass(d time.Duration) {
	for ; d > 0; d -= 2 * time.Second {
		elapse(min(d, 2*time.Second))
		w.watch()
	}
}

func (w *world) someTime() time.Duration {
	return w.upTo(pick(w.rnd, 5*time.Millisecond, 400*time.Millisecond, 2*time.Second, 5*time.Second))
}

// mixedFaults spoils links and strikes servers. Then it repairs a majority, which has to serve.
func (w *world) mixedFaults() {
	for range w.rnd.IntN(3) {
		w.spoilLink()
		w.pass(w.someTime() / 2)
	}
	for range 1 + w.rnd.IntN(3) {
		w.strike()
		w.perhapsRest()
		w.pass(w.someTime())
	}
	if w.has(majority) {
		w.repairMajority()
	}
}

// killWithLateLog kills a master whose last deliveries of due messages the slaves have not got.
func (w *world) killWithLateLog() {
	master := w.awaitMaster()
	for range 20 {
		m := w.add(w.newMessage(pick(w.rnd, delayed, delayed, timed), topic, 0))
		ok := succeeded(w.observer.callAt(master, m.request()))
		w.locked(func() { m.acknowledged = ok })
		elapse(30 * time.Millisecond)
	}
	w.delayLog(master, lateLog+w.upTo(lateLog))
	elapse(w.upTo(1500 * time.Millisecond))
	master.kill()
	w.perhapsRest()
	w.pass(w.someTime())
}

// strikeWhen waits for some background work of a master whose log is late, and then stops or kills it. The clients rest
// until then, but for meanwhile.
func (w *world) strikeWhen(master *machine, what string, meanwhile func(), begun func() bool) {
	w.delayLog(master, lateLog)
	for i, end := 0, time.Now().Add(moveTime); !begun(); i++ {
		if time.Now().After(end) {
			w.fatalf("no progress: waited %v until %s", moveTime, what)
		}
		if elapse(lateLog); i%16 == 0 {
			meanwhile()
		}
	}
	w.note("%s", what)
	w.startClients()
	elapse(w.upTo(pick(w.rnd, lateLog, 4*lateLog)))
	pick(w.rnd, master.kill, master.kill, master.stop)()
	if w.rnd.IntN(3) == 0 {
		master.start()
	}
	w.pass(w.someTime())
}

// perhapsRest sometimes stops the clients, so that nothing overwrites what they were told just before a
// fault.
func (w *world) perhapsRest() {
	if w.rnd.IntN(3) == 0 {
		w.resting.Store(true)
	}
}

// repairMajority leaves at most one broker and one controller as they are. A server that has lost data does
// not count for a majority.
func (w *world) repairMajority() {
	var left []*machine
	for _, servers := range [][]*machine{w.controllers, w.brokers} {
		out := pick(w.rnd, servers...)
		for _, m := range servers {
			if !m.running() && (out.running() || w.rnd.IntN(2) == 0) {
				out = m
			}
		}
		for _, m := range w.forgetful {
			if m.port == out.port {
				out = m
			}
		}
		if len(servers) > 1 {
			left = append(left, out)
		}
	}
	w.note("repair all but %v", left)
	w.net.change(func() {
		w.net.faults = slices.DeleteFunc(w.net.faults, func(f linkFault) bool {
			return !slices.Contains(left, f.from) && !slices.Contains(left, f.to)
		})
	})
	for _, m := range w.servers() {
		if !slices.Contains(left, m) {
			m.revive()
		}
	}
	w.awaitService()
}

// powerCut stops all servers at once. One broker stays down, or comes back with an empty disk.
func (w *world) powerCut() {
	if w.rnd.IntN(2) == 0 {
		w.spoilLink()
	}
	w.pass(w.someTime())
	lost := w.victim()
	w.awaitAcknowledgement()
	w.cutPower(w.servers()...)
	w.perhapsRest()
	w.net.heal()
	if w.rnd.IntN(2) == 0 {
		lost.wipe()
		w.pass(w.someTime())
		if w.rnd.IntN(2) == 0 {
			lost.start()
		}
	}
	servers := w.servers()
	for _, i := range w.rnd.Perm(len(servers)) {
		if servers[i] != lost {
			elapse(w.someTime() / 4)
			servers[i].start()
		}
	}
	w.awaitService()
}

// onewayCommit kills the master of a healthy group as soon as a one-way commit must have left it.
func (w *world) onewayCommit() {
	master, to := w.awaitMaster(), slot{orderedTopic, 0, codec.QueueOffset(w.rnd.IntN(orderedCount))}
	w.note("one-way commit of %d", to.offset)
	w.observer.oneway(master, commit(onewayGroup, to))
	elapse(onewayTime)
	w.wrote(offsetKey(onewayGroup, to), fmt.Sprint(to.offset), true)
	w.failOver(master)
}

// replace removes a controller from its group and adds it again with an empty disk, while the master fails.
func (w *world) replace(m *machine) {
	w.awaitMaster().kill()
	m.wipe()
	w.forgetful = append(w.forgetful, m)
	w.changeMembers(&body.ControllerMemberChange{Remove: m.name}, len(w.controllers)-1)
	w.changeMembers(&body.ControllerMemberChange{Add: m.name, Address: m.addr()}, len(w.controllers))
	m.start()
	w.awaitService()
}

func (w *world) changeMembers(change *body.ControllerMemberChange, want int) {
	w.note("change the controllers: %+v", *change)
	w.await("the controllers have changed their members", func() bool {
		members := w.observer.leader()
		if members != nil && len(members.Members) != want {
			w.observer.callAt(w.controllers[w.observer.controller], request(codec.ReqControllerMembers, nil, change))
		}
		return members != nil && len(members.Members) == want
	})
}

// repairAll ends every fault and waits until each server counts again.
func (w *world) repairAll() *machine {
	w.note("repair all")
	w.net.heal()
	for _, m := range w.servers() {
		m.disk.SetUsage(nil)
		m.revive()
	}
	w.stopClients()
	if slices.ContainsFunc(w.forgetful, func(m *machine) bool { return m.port == controllerPort }) {
		elapse(3 * time.Second) // until then the leader may report the old member as active
	}
	w.await("all controllers vote", func() bool {
		members := w.observer.leader()
		noVoter := func(m body.ControllerMember) bool { return m.Learner || !m.Active }
		return members != nil && len(members.Members) == len(w.controllers) &&
			!slices.ContainsFunc(members.Members, noVoter)
	})
	w.forgetful = nil
	w.awaitService()
	return w.awaitSync()
}
