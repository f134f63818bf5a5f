package group

import (
	"testing"
	"time"

	"skylark/codec"
)

// The master dies after it has recorded the end of a transaction, and before it has recorded its progress.
func TestSettledTransactionKeepsNoLogOnASlave(t *testing.T) {
	for wait := 100 * time.Millisecond; wait < 7*time.Second; wait += 1500 * time.Millisecond {
		t.Run(wait.String(), func(t *testing.T) {
			singleRun(t, majority+expiring, func(r *rig, master *machine) {
				answer := r.must(master, r.newMessage(half, topic, 0).request())
				r.observer.oneway(master, endTransaction(topic, answer, codec.SysFlagTransactionCommit))
				elapse(wait)
				r.expireLog(r.failOver(master))
			})
		})
	}
}

func TestLeaderThatHearsNoBrokersGivesWay(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		run(t, seed, 3, majority, func(r *rig) {
			master := r.awaitService()
			elapse(longEnough)
			r.observer.leader()
			leader := r.controllers[r.observer.controller]
			for _, m := range r.others(master)[:1+seed%2] {
				r.net.add(linkFault{from: m, to: leader, delay: forever})
			}
			if m := r.others(master)[0]; seed == 2 { // it cannot even register
				m.kill()
				m.start()
			}
			master.kill()
			began := time.Now()
			if r.awaitService(); time.Since(began) > resumeLimit {
				r.failf("no service: for %v", time.Since(began))
			}
		})
	}
}

func TestMasterWhoseSlavesAllLagIsReplaced(t *testing.T) {
	t.Parallel()
	run(t, 1, 1, majority, func(r *rig) {
		w := newWorld(r)
		w.setUp()
		w.episode(func() {
			slow := w.awaitMaster()
			w.delayLog(slow, 1500*time.Millisecond)
			w.await("another master", func() bool { return w.awaitMaster() != slow })
			w.expectService()
		})
	})
}

// A master that took its slaves for non-voters would drop both from the set, and nobody could replace it.
func TestRestartedControllerLeavesTheQuorumIntact(t *testing.T) {
	t.Parallel()
	for down := time.Duration(0); down < 3*time.Second; down += 100 * time.Millisecond {
		t.Run(down.String(), func(t *testing.T) {
			singleRun(t, majority, func(r *rig, master *machine) {
				r.controllers[0].kill()
				r.delayLog(master, forever)
				r.net.add(linkFault{to: master, port: replicationPort, delay: forever})
				r.observer.callFor(2*time.Second, master, r.newMessage(plain, topic, 0).request())
				elapse(down)
				r.controllers[0].start()
				r.awaitService()
			})
		})
	}
}

// A broker counts on votes only when every controller has answered it. Until then it would drop both slaves too.
func TestControllerThatStartsAfterTheBrokersCompletesTheQuorumAtOnce(t *testing.T) {
	t.Parallel()
	for _, late := range []time.Duration{0, 5 * time.Second} {
		t.Run(late.String(), func(t *testing.T) {
			run(t, 1, 3, majority+syncFlush, func(r *rig) {
				r.awaitService()
				r.controllers[2].kill()
				for _, m := range r.brokers {
					m.stop()
					m.start()
					r.awaitSync()
				}
				old := r.settledMaster()
				elapse(late)
				r.controllers[2].start()
				elapse(time.Second)
				r.delayLog(old, forever)
				defer r.observer.begin(old, r.newMessage(plain, probeTopic, 0).request())()
				r.expectSuccessor(old, outageLimit)
			})
		})
	}
}

func TestLeaderThatHearsOneSlaveOfAnUnreachableMasterGivesWay(t *testing.T) {
	t.Parallel()
	for _, port := range []uint16{replicationPort, brokerPort} {
		run(t, 1, 3, majority+syncFlush, func(r *rig) {
			master := r.settledMaster()
			r.observer.leader()
			r.net.add(linkFault{from: r.others(master)[0], to: r.controllers[r.observer.controller], delay: forever})
			r.closePorts(master, port)
			r.expectSuccessor(master, resumeLimit)
		})
	}
}
