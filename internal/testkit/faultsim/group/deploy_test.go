package group

import (
	"fmt"
	"slices"
	"time"

	"skylark/broker/lock"
	"skylark/codec"
)

var deployPops = popper{group: "deploying", topic: "Deploying", invisible: 2 * time.Second, orderly: true}

// deploy is a group that has both an orderly pull consumer and ordered pops, as it does while one kind replaces the other.
type deploy struct {
	*rig
	*session
	end codec.QueueOffset
	// pulling says which kind is taking over. The other one still tries now and then.
	pulling bool
	// next is, for each key, the message after the one that the application has applied last.
	next [keyedKeys]codec.QueueOffset
	// reached is the highest value of next so far.
	reached [keyedKeys]codec.QueueOffset
	// late means that a commit or an ack got no answer. If it arrives during a replay, the group jumps to where it was.
	late bool
	held []heldMessage

	puller  string // its client id, or "" once it has unlocked
	pullers int
	until   time.Time         // the puller may rely on its lock
	at      codec.QueueOffset // where it pulls, or -1
}

// newDeploy has its own random numbers, so a seed's other choices do not depend on it.
func newDeploy(r *rig, master *machine) *deploy {
	d := &deploy{rig: r, session: r.newSeededSession(r.clients, "deploy", r.credentials(), r.seed)}
	r.must(master, putTopicWith(deployPops.topic, 1, longReserve))
	r.must(master, putOrderScope(deployPops.group, pick(d.session.rnd, "key", "key", "queue")))
	r.must(master, commit(deployPops.group, d.slot(0)))
	for key := range codec.QueueOffset(keyedKeys) {
		d.next[key], d.reached[key] = key, key
	}
	d.refill(master)
	return d
}

func (d *deploy) slot(at codec.QueueOffset) slot { return slot{deployPops.topic, 0, at} }

func (d *deploy) refill(master *machine) {
	const count = 20 * keyedKeys
	d.must(master, sendKeyed(deployPops.topic, count))
	d.end += count
}

func (d *deploy) step() {
	d.held = slices.DeleteFunc(d.held, func(h heldMessage) bool { return !time.Now().Before(h.until) })
	switch n, locked := d.session.rnd.IntN(16), time.Now().Before(d.until); {
	case n < 2:
		d.pulling = !d.pulling
	case n == 2, d.pulling && !locked && (n < 12 || len(d.held) == 0):
		d.lock()
	case n == 3:
		d.pop(1)
	case d.pulling && locked:
		d.pull()
	case !d.pulling && d.puller != "":
		d.unlock()
	case n > 6 && len(d.held) > 0:
		d.acknowledge(pick(d.session.rnd, d.held...).at.offset % keyedKeys)
	default:
		d.pop(pick(d.session.rnd, 1, 3, 12))
	}
}

// apply is the application. After a replay it must get the later messages of the key again, too.
func (d *deploy) apply(at codec.QueueOffset) {
	key := at % keyedKeys
	d.session.note("applies offset %d", at)
	if at > d.reached[key] || at > d.next[key] && !d.late {
		d.failf("skipped in a deploy: offset %d comes before %d", at, d.next[key])
	}
	d.next[key], d.reached[key] = at+keyedKeys, max(d.reached[key], at+keyedKeys)
}

func (d *deploy) pop(count int) {
	began := time.Now()
	for _, m := range d.deliveries(d.call(deployPops.pop(count), "pop")) {
		if d.session.note("got offset %d", m.at.offset); time.Now().Before(d.until) {
			d.failf("two holders in a deploy: offset %d is popped while the queue is locked", m.at.offset)
		}
		d.held = append(d.held, heldMessage{m, began.Add(deployPops.invisible)})
	}
}

func (d *deploy) acknowledge(key codec.QueueOffset) {
	i := firstHeld(d.held, key)
	h := d.held[i]
	d.held = slices.Delete(d.held, i, i+1)
	if time.Now().Before(h.until) {
		d.apply(h.at.offset)
		d.late = d.call(deployPops.ack(h.receipt), fmt.Sprint("ack ", h.at.offset)) == nil || d.late
	}
}

// lock uses a new client id after each unlock, so a late unlock releases nothing.
func (d *deploy) lock() {
	if d.puller == "" {
		d.pullers++
		d.puller = fmt.Sprint("puller-", d.pullers)
	}
	began := time.Now()
	if !granted(d.call(lockQueue(codec.ReqLockBatchMQ, deployPops.group, d.puller, d.slot(0)), "lock by "+d.puller)) {
		return
	}
	d.session.note("holds the queue")
	if i := slices.IndexFunc(d.held, func(h heldMessage) bool { return time.Now().Before(h.until) }); i >= 0 {
		d.failf("two holders in a deploy: the queue is locked while offset %d is held", d.held[i].at.offset)
	}
	if !began.Before(d.until) {
		d.at = -1
	}
	d.until = began.Add(lockTime)
}

// unlock is repeated until it succeeds, so that pops need not wait for the lock to expire.
func (d *deploy) unlock() {
	d.until = time.Time{}
	if succeeded(d.call(lockQueue(codec.ReqUnlockBatchMQ, deployPops.group, d.puller, d.slot(0)), "unlock by "+d.puller)) {
		d.puller = ""
	}
}

// pull applies a few messages, and mostly commits them.
func (d *deploy) pull() {
	if d.at < 0 {
		answer := d.call(queryOffset(deployPops.group, d.slot(0)), "ask for the offset")
		if !succeeded(answer) {
			return
		}
		d.at = offsetIn(answer)
	}
	got := d.deliveries(d.call(pull(deployPops.group, d.slot(d.at)), fmt.Sprint("pull from ", d.at)))
	if len(got) == 0 || !time.Now().Before(d.until) {
		return
	}
	for _, m := range got[:min(len(got), 1+d.session.rnd.IntN(9))] {
		d.apply(m.at.offset)
		d.at = m.at.offset + 1
	}
	if d.session.rnd.IntN(4) > 0 {
		d.late = d.call(commit(deployPops.group, d.slot(d.at)), fmt.Sprint("commit ", d.at)) == nil || d.late
	}
}

// finish goes on without faults for a while, and then pops the rest. Each key must end on its last message.
func (d *deploy) finish(master *machine) {
	d.master = master
	for range 40 {
		d.step()
		elapse(250 * time.Millisecond)
	}
	if d.puller != "" {
		d.unlock()
	}
	if !within(lock.MaxLiveTime+waitLimit, func() bool { // a late request may have locked the queue again
		for d.pop(32); len(d.held) > 0; {
			d.acknowledge(d.held[0].at.offset % keyedKeys)
		}
		answer := d.callAt(master, queryOffset(deployPops.group, d.slot(0)))
		return succeeded(answer) && offsetIn(answer) == d.end
	}) {
		d.fatalf("no progress: the pops do not finish after a deploy")
	}
	if first := slices.Min(d.reached[:]); first < d.end {
		d.failf("skipped in a deploy: the offset has passed %d", first)
	} else if first := slices.Min(d.next[:]); first < d.end && !d.late {
		d.failf("skipped in a deploy: a key ends on an earlier message than %d", first)
	}
	if !within(lock.MaxLiveTime+waitLimit, func() bool { d.lock(); return time.Now().Before(d.until) }) {
		d.fatalf("no progress: the puller gets no lock after the pops")
	}
	d.unlock()
	d.next, d.late = d.reached, false
	d.refill(master)
}
