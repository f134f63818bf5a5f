package group

import (
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// resumeLimit is how long one fault in a healthy group may stop sends and consumption.
const resumeLimit = 15 * time.Second

var probePops = popper{group: "probers", topic: probeTopic, invisible: invisibleTime}

// consumes reports whether a broker serves a pop, its ack, a lock and a commit. The probe topic must have a backlog.
func (w *world) consumes(m *machine) bool {
	got := w.deliveries(w.observer.callAt(m, probePops.pop(1)))
	return len(got) > 0 && succeeded(w.observer.callAt(m, probePops.ack(got[0].receipt))) &&
		granted(w.observer.callAt(m, lockQueue(codec.ReqLockBatchMQ, probePops.group, "prober", queue))) &&
		succeeded(w.observer.callAt(m, commit(probePops.group, slot{topic: orderedTopic})))
}

// expectService returns the master once sends and consumption have resumed, which they must within resumeLimit.
func (w *world) expectService() (m *machine) {
	if !within(resumeLimit, func() bool {
		m = w.servingMaster(w.observer.lookUp())
		return m != nil && succeeded(w.observer.callAt(m, w.newMessage(plain, probeTopic, 0).request())) && w.consumes(m)
	}) {
		w.fatalf("no service: a connected majority with room has not served for %v", resumeLimit)
	}
	return m
}

// partition cuts some links of one broker, while the controllers go on hearing it. The other two must serve.
func (w *world) partition() {
	m := w.victim()
	peers, ports := w.others(m), []uint16{replicationPort, brokerPort}[:1+w.rnd.IntN(2)]
	if w.rnd.IntN(3) == 0 {
		peers = []*machine{pick(w.rnd, peers...)}
	}
	inward := w.rnd.IntN(2) == 0
	w.note("cut the ports %v between %v and %v; inward: %v", ports, m, peers, inward)
	for _, peer := range peers {
		for _, port := range ports {
			f := linkFault{from: m, to: peer, port: port, delay: forever}
			if inward {
				f.from, f.to = peer, m
			}
			w.net.add(f)
		}
	}
	w.expectService()
	w.pass(w.someTime())
	w.expectService()
}

// fullDisks fills one disk, which must stop nobody, or all, which must stop only producers.
func (w *world) fullDisks() {
	full := pick(w.rnd, []*machine{w.victim()}, w.brokers)
	for master, i := w.awaitService(), 0; i < 20; i++ {
		w.must(master, w.newMessage(plain, probeTopic, 0).request())
	}
	w.note("the disks of %v are full", full)
	for _, m := range full {
		m.disk.SetUsage(new(vfs.NewDiskUsage(100<<30, 7<<30, 7<<30)))
	}
	if w.pass(2*time.Second + w.someTime()); len(full) == 1 {
		w.expectService()
		return
	}
	if w.rnd.IntN(2) == 0 {
		w.awaitMaster().kill()
	}
	if !within(resumeLimit, func() bool { return w.consumes(w.awaitMaster()) }) {
		w.fatalf("no consumption: full disks stop the consumers")
	}
}

// plannedHandover moves the role while messages come due. None of them may arrive twice.
func (w *world) plannedHandover() {
	master := w.awaitMaster()
	var due []*message
	for range 40 {
		m := w.add(w.newMessage(pick(w.rnd, delayed, timed, timed), topic, 0))
		ok := succeeded(w.observer.callAt(master, m.request()))
		w.locked(func() { m.acknowledged = ok })
		due = append(due, m)
		elapse(50 * time.Millisecond)
	}
	elapse(w.upTo(2 * time.Second))
	w.mustHandOver(master)
	w.stopClients()
	w.pass(7 * time.Second)
	copies := map[string]int{}
	for _, d := range w.readQueue(w.awaitService(), codec.ToolsConsumerGroup, queue) {
		copies[d.body]++
	}
	if i := slices.IndexFunc(due, func(m *message) bool { return copies[m.body] > 1 }); i >= 0 {
		w.failf("repeated by a handover: %s", due[i].body)
	}
}

// retireAndReturn closes the group for producers. It must stay closed through a failover, until it is opened again.
func (w *world) retireAndReturn() {
	enter := func(p insight.Phase) *codec.Command {
		return request(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(p)}, nil)
	}
	master := w.awaitService()
	w.must(master, enter(insight.Leaving))
	w.must(master, enter(insight.Closed))
	w.pass(w.someTime())
	pick(w.rnd, master.kill, master.stop)()
	w.await("the next master takes changes", func() bool {
		master = w.awaitMaster()
		return succeeded(w.observer.callAt(master, putGroup(probePops.group, 16)))
	})
	if succeeded(w.observer.callAt(master, w.newMessage(plain, probeTopic, 0).request())) {
		w.failf("retirement undone: %v takes messages", master)
	}
	w.must(master, enter(insight.Serving))
	w.expectService()
}
