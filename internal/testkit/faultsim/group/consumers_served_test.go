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

// backlog is what consumers have to work on while their broker takes no messages.
type backlog struct {
	plain, waiting []string
	decisions      []*codec.Command
}

const (
	waitingTopic = "waiting"
	// lateLevel makes the first delay level outlast the onset of a fault.
	lateLevel = "messageDelayLevel=15s\n"
)

func (r *rig) storeBacklog(master *machine, count int) (b backlog) {
	r.must(master, putTopic(waitingTopic, 1))
	b.plain = r.fill(master, plain, 4)
	for range count {
		for _, k := range []kind{delayed, timed} {
			m := r.newMessage(k, waitingTopic, 0)
			m.body, m.due = m.body+strings.Repeat(".", 2000), time.Now().Add(14*time.Second)
			r.must(master, m.request())
			b.waiting = append(b.waiting, m.body)
		}
	}
	for _, decision := range []int32{codec.SysFlagTransactionCommit, codec.SysFlagTransactionRollback} {
		m := r.newMessage(half, waitingTopic, 0)
		b.decisions = append(b.decisions, endTransaction(waitingTopic, r.must(master, m.request()), decision))
		if decision == codec.SysFlagTransactionCommit {
			b.waiting = append(b.waiting, m.body)
		}
	}
	return b
}

// ownRetry is what a consumer sends when its send-back has failed.
func (r *rig) ownRetry(body string) *codec.Command {
	return client.NewSend(r.newMessage(delayed, codec.RetryTopic(consumers), 0).header(), []byte(body))
}

// expectExactly compares the bodies of messages, in any order.
func (r *rig) expectExactly(what string, got []delivery, want ...string) {
	r.t.Helper()
	var bodies []string
	for _, d := range got {
		bodies = append(bodies, d.body)
	}
	if slices.Sort(bodies); !slices.Equal(bodies, slices.Sorted(slices.Values(want))) {
		r.failf("wrong messages: %d %s in place of %d: %.100s", len(got), what, len(want), fmt.Sprint(bodies))
	}
}

// expectConsumersServed makes every kind of change but a producer's send. Each may take a second, as a lock may.
func (r *rig) expectConsumersServed(master *machine, b backlog) {
	r.t.Helper()
	do := func(req *codec.Command) *codec.Command {
		answer := r.observer.callFor(time.Second, master, req)
		if !succeeded(answer) {
			r.fatalf("not served: request %d: %s", req.Code, outcome(answer))
		}
		return answer
	}
	if !granted(do(lockQueue(codec.ReqLockBatchMQ, consumers, "holder", queue))) {
		r.failf("not served: the lock of a free queue")
	}
	for _, req := range append(b.decisions, lockQueue(codec.ReqUnlockBatchMQ, consumers, "holder", queue),
		commit(consumers, at(3)), putGroup("popping", 16), putGroup("ordered", 16), putGroup("gone", 1), reset("gone", at(1)),
		deleteGroup("gone"), putTopic("gone", 1), purge("gone"), deleteTopic("gone"), putMode("popping", topic, 0),
		putOrderScope(keyedPops.group, "key"),
		sendBack(consumers, r.readQueue(master, consumers, queue)[0].phyOffset)) {
		do(req)
	}
	if a := r.observer.callFor(time.Second, master, r.ownRetry("own")); a == nil ||
		!slices.Contains([]int{codec.RespSuccess, codec.RespSlaveNotAvailable, codec.RespFlushSlaveTimeout}, a.Code) {
		r.failf("not served: a consumer's own retry: %s", outcome(a))
	}
	poppers := []popper{{"popping", topic, 5 * time.Second, false}, {"ordered", topic, 5 * time.Second, true},
		{keyedPops.group, topic, 5 * time.Second, true}}
	for _, p := range poppers {
		got := r.deliveries(do(p.pop(4)))
		r.expectExactly("popped", got, b.plain...)
		for _, d := range got[:3] {
			do(p.ack(d.receipt))
		}
	}
	elapse(17 * time.Second)
	for _, p := range poppers {
		got := r.popAll(master, p)
		r.expectExactly("popped again", got, b.plain[3])
		for _, d := range got {
			do(p.ack(d.receipt))
		}
	}
	r.expectExactly("due", r.readQueue(master, consumers, slot{topic: waitingTopic}), b.waiting...)
	r.expectExactly("retries", r.readQueue(master, consumers, slot{topic: codec.RetryTopic(consumers)}), b.plain[0], "own")
}

// startFixed starts a broker without controllers. A slave is told of its master, the first broker.
func (r *rig) startFixed(m *machine, role string) {
	defer func(settings string) { r.settings = settings }(r.settings)
	r.settings += fmt.Sprintf("enableControllerMode=false\nbrokerRole=%s\nbrokerId=%d\n", role, slices.Index(r.brokers, m))
	m.start()
	if master := r.brokers[0]; m != master {
		r.must(m, request(codec.ReqExchangeBrokerHAInfo, &codec.ExchangeHAInfoHeader{MasterAddress: master.addr(),
			MasterHAAddress: fmt.Sprint(master.ip, ":", replicationPort)}, nil))
		elapse(longEnough)
	}
}

// withFixedMaster is singleRun with one broker, which has a fixed role.
func withFixedMaster(t *testing.T, role, settings string, f func(r *rig, master *machine)) {
	run(t, 1, 1, settings, func(r *rig) {
		for _, m := range r.brokers {
			m.wipe()
		}
		master := r.brokers[0]
		r.startFixed(master, role)
		r.must(master, putTopic(topic, 1))
		r.must(master, putGroup(consumers, 16))
		f(r, master)
	})
}

func TestFixedMasterServesConsumersWithoutItsSlave(t *testing.T) {
	for name, fault := range map[string]func(*machine){"stopped": (*machine).stop, "hung": (*machine).pause} {
		for _, settings := range []string{"", syncFlush + guarded, "totalReplicas=2\ninSyncReplicas=2\n"} {
			t.Run(name, func(t *testing.T) {
				withFixedMaster(t, "SYNC_MASTER", lateLevel+settings, func(r *rig, master *machine) {
					slave := r.brokers[1]
					r.startFixed(slave, "SLAVE")
					b := r.storeBacklog(master, 50)
					fault(slave)
					r.expectConsumersServed(master, b)
					if succeeded(r.observer.callAt(master, r.newMessage(plain, topic, 0).request())) {
						r.failf("not refused: a send without a slave")
					}
					if slave.resume(); !slave.running() {
						r.startFixed(slave, "SLAVE")
					}
					elapse(longEnough)
					if d := r.tablesOf(slave).differences(r.tablesOf(master)); len(d) > 0 {
						r.failf("wrong state: the slave differs in %q", d)
					}
					r.delayLog(master, lateLog) // changes wait for the slave again
					r.must(master, commit(consumers, at(4)))
					elapse(time.Millisecond)
					r.expect(slave, offsetKey(consumers, queue), "4")
				})
			})
		}
	}
}

func TestRepeatedSendBackIsStoredOnce(t *testing.T) {
	for name, fault := range map[string]func(*machine){"killed": (*machine).kill, "hung": (*machine).pause} {
		for _, settings := range []string{majority, majority + syncFlush, allAck + "minInSyncReplicas=2\n"} {
			t.Run(name, func(t *testing.T) {
				singleRun(t, settings, func(r *rig, master *machine) {
					body := r.fill(master, plain, 1)[0]
					failed := r.readQueue(master, consumers, queue)[0].phyOffset
					for _, m := range r.others(master) {
						fault(m)
					}
					for range 3 {
						r.expectRefusal(master, sendBack(consumers, failed), "not confirmed")
						r.expectRefusal(master, r.ownRetry(body), "")
					}
					for _, m := range r.others(master) {
						m.revive()
					}
					master = r.awaitService()
					for _, want := range [][]string{{body}, {body, body}} { // after a success it is a new failure
						r.must(master, sendBack(consumers, failed))
						elapse(2 * time.Second)
						r.expectExactly("retries", r.readQueue(master, consumers, slot{topic: codec.RetryTopic(consumers)}), want...)
					}
				})
			})
		}
	}
}
