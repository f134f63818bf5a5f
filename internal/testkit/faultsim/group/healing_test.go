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
