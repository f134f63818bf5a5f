package group

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"skylark/client"
	"skylark/codec"
)

// underLoad runs faults as one episode of the simulation, with all its checks, in both modes of replication.
func underLoad(t *testing.T, faults func(w *world, master *machine)) {
	t.Parallel()
	for name, settings := range map[string]string{"majority": majority, "allAck": allAck} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(2) {
				run(t, seed, 3, settings, func(r *rig) {
					w := newWorld(r)
					w.setUp()
					w.episode(func() { faults(w, w.awaitMaster()) })
					w.finish()
				})
			}
		})
	}
}

// apache/rocketmq#10875: a master that hung with its connections open was never replaced.
func TestHungMasterIsReplaced(t *testing.T) {
	underLoad(t, func(w *world, master *machine) {
		master.pause()
		began := time.Now()
		if w.awaitService(); time.Since(began) > 5*time.Second {
			w.failf("slow: the election took %v", time.Since(began))
		}
	})
}

// apache/rocketmq#8380: the death of a slave caused an election.
func TestDeadSlaveCausesNoElection(t *testing.T) {
	underLoad(t, func(w *world, master *machine) {
		before, slave := w.observer.lookUp(), w.others(master)[0]
		pick(w.rnd, slave.kill, slave.pause, func() { w.cutPower(slave) })()
		w.pass(15 * time.Second)
		if after := w.observer.lookUp(); after.master != master || after.epoch != before.epoch {
			w.failf("needless election: %v is master in epoch %d", after.master, after.epoch)
		}
	})
}

// apache/rocketmq#5663: the controllers take a slave into the SyncStateSet, and the master never hears their
// answer. What it then acknowledged without that slave would be lost with it.
func TestLostAnswerOfTheControllersLosesNothing(t *testing.T) {
	underLoad(t, func(w *world, master *machine) {
		slaves := w.others(master)
		slaves[0].kill()
		w.pass(3 * time.Second)
		for _, c := range w.controllers {
			w.net.add(linkFault{from: c, to: master, delay: forever})
		}
		slaves[0].start()
		w.pass(500 * time.Millisecond)
		w.net.add(linkFault{from: master, to: slaves[0], delay: forever})
		w.pass(w.upTo(8 * time.Second))
		master.kill()
		w.pass(5 * time.Second)
	})
}

// apache/rocketmq#7689: the master and the leading controller come back at once. New messages must not get
// the queue offsets of those that only the old master has.
func TestMasterAndLeaderRestartTogether(t *testing.T) {
	underLoad(t, func(w *world, _ *machine) {
		for range 3 {
			master := w.awaitService()
			w.await("the controllers have a leader", func() bool { return w.observer.leader() != nil })
			leader := w.controllers[w.observer.controller]
			w.delayLog(master, forever)
			w.pass(w.upTo(time.Second))
			master.kill()
			leader.kill()
			elapse(w.upTo(300 * time.Millisecond))
			master.start()
			leader.start()
			w.net.heal()
		}
	})
}

// The master's log has lost its end. It must let a slave be elected, even if nobody has missed it.
func TestMasterThatLostPowerComesBackAtOnce(t *testing.T) {
	underLoad(t, func(w *world, master *machine) {
		w.cutPower(master)
		elapse(w.upTo(time.Second))
		master.start()
		w.pass(10 * time.Second)
	})
}

func TestControllersAreReplacedOneByOne(t *testing.T) {
	underLoad(t, func(w *world, _ *machine) {
		for _, c := range w.controllers {
			w.replace(c)
			w.repairAll()
			w.startClients()
		}
	})
}

// The next master has an empty log, and the old one has to put its message aside to follow it.
func TestFirstMasterDiesWithTheFirstMessage(t *testing.T) {
	t.Parallel()
	run(t, 1, 1, majority, func(r *rig) {
		master := r.awaitMaster()
		r.delayLog(master, forever)
		r.observer.begin(master, putTopic(topic, 1))
		elapse(100 * time.Millisecond)
		r.observer.begin(master, r.newMessage(plain, topic, 0).request())
		elapse(100 * time.Millisecond)
		master.kill()
		r.net.heal()
		next := r.awaitMaster()
		for _, m := range r.others(master) {
			if m != next {
				m.kill()
			}
		}
		master.start()
		r.awaitService()
	})
}

// The deposed master holds requests for a successor that it never reaches, and is then elected itself.
func TestMasterThatIsElectedAgainStopsHoldingRequests(t *testing.T) {
	scenario(t, majority, func(r *rig, old *machine) {
		r.isolate(old)
		var next *machine
		r.await("another master is elected", func() bool { next = r.awaitMaster(); return next != old })
		r.net.heal()
		r.net.add(linkFault{from: old, to: next, port: brokerPort, delay: forever})
		r.await("the old master steps down", func() bool { return r.epochs(old).BrokerID != codec.MasterID })
		next.kill()
		if r.net.heal(); r.awaitMaster() != old {
			r.mustHandOver(r.awaitService())
		}
		r.awaitService()
	})
}

// The winner has a message that nobody else has, and fails before it has passed that on.
func TestMasterThatFailsRightAfterItsElectionIsReplaced(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		bodies := r.fill(master, plain, 10)
		r.delayLog(master, forever)
		r.observer.begin(master, r.newMessage(plain, topic, 0).request())
		elapse(10 * time.Millisecond)
		master.kill()
		master.start()
		master = r.failOver(r.awaitMaster())
		r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

// The slaves have only just joined when the power goes.
func TestNewMembersCountAfterAPowerCut(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		run(t, seed, 1, majority+syncFlush, func(r *rig) {
			master := r.awaitService()
			r.cutPower(r.servers()...)
			for _, m := range append(r.others(master), r.controllers...) {
				m.start()
			}
			r.awaitService()
		})
	}
}

// The winner's last message is on no other replica, and the two others must be enough to replace it.
func TestMasterWithATailOfItsOwnIsReplacedByTheOthers(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		bodies, absent := r.fill(master, plain, 10), r.others(master)[0]
		r.delayLog(master, forever)
		r.observer.begin(master, r.newMessage(plain, topic, 0).request())
		elapse(10 * time.Millisecond)
		absent.stop()
		master.kill()
		if master.start(); r.awaitMaster() != master {
			r.fatalf("wrong master: %v has the longest log", master)
		}
		elapse(3 * time.Second)
		if got := r.readQueue(master, consumers, queue); len(got) > len(bodies) {
			r.failf("shown early: %v is on one replica", got[len(bodies)])
		}
		master.kill()
		r.net.heal()
		absent.start()
		master = r.awaitService()
		r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

// The last confirm offset has not reached the only survivor. Consumers that are ahead of it wait.
func TestMasterWithoutSlavesMovesNoConsumerBack(t *testing.T) {
	scenario(t, majority+syncFlush, func(r *rig, master *machine) {
		absent, survivor := r.others(master)[0], r.others(master)[1]
		absent.stop()
		elapse(3 * time.Second)
		late, bodies := r.fill(master, delayed, 1), r.fill(master, plain, 10)
		r.delayLog(master, forever)
		master.kill()
		if r.net.heal(); r.awaitMaster() != survivor {
			r.fatalf("wrong master: only %v runs", survivor)
		}
		elapse(5 * time.Second)
		if answer := r.observer.callAt(survivor, pull(consumers, at(10))); !foundNothing(answer) {
			r.failf("moved back: a pull behind the last message gets %s", outcome(answer))
		}
		absent.start()
		r.expectAll(append(bodies, late...), func() []delivery { return r.readQueue(survivor, consumers, queue) })
	})
}

// The winner needs a slave in its set before it can show the end of its log.
func TestTakeoverWithAHiddenTailIsQuick(t *testing.T) {
	scenario(t, majority+syncFlush, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		r.delayLog(master, forever)
		began := time.Now()
		if r.failOver(master); time.Since(began) > 200*time.Millisecond {
			r.failf("slow: the takeover took %v", time.Since(began))
		}
	})
}

// The first copy was in the hidden tail, which the next master did not have.
func TestRepeatedSendThatADeposedMasterHasCutIsStored(t *testing.T) {
	singleRun(t, majority+suppression, func(r *rig, master *machine) {
		cut := r.newMessage(plain, topic, 0)
		r.serveUnconfirmedTerm(master, cut, func() {})
		r.must(master, cut.request())
		r.expectAll([]string{cut.body}, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

// A send that waits for no slave is stored before the master has started its transactions. The next half message gets the
// same queue offset.
func TestHalfMessageThatADeposedMasterHasCutIsForgotten(t *testing.T) {
	singleRun(t, majority, func(r *rig, master *machine) {
		r.serveUnconfirmedTerm(master, r.newMessage(plain, topic, 0), func() {
			h := r.newMessage(half, probeTopic, 0).header()
			h.Properties.Value = bytes.Replace(h.Properties.Value, []byte("WAIT\x01true"), []byte("WAIT\x01false"), 1)
			elapse(2 * time.Second) // until then it holds requests
			r.must(master, client.NewSend(h, []byte("cut")))
		})
		kept := r.newMessage(half, topic, 0)
		r.must(master, endTransaction(topic, r.must(master, kept.request()), codec.SysFlagTransactionCommit))
		r.expectAll([]string{kept.body}, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

// serveUnconfirmedTerm has the master elected again with a tail that no slave gets, and calls during in that term. It
// is then deposed and cut, and gets the role back without a restart.
func (r *rig) serveUnconfirmedTerm(master *machine, tail *outgoing, during func()) {
	absent := r.others(master)[0]
	r.delayLog(master, forever)
	r.observer.begin(master, tail.request())
	elapse(10 * time.Millisecond)
	absent.stop()
	master.kill()
	if master.start(); r.awaitMaster() != master {
		r.fatalf("wrong master: %v has the longest log", master)
	}
	during()
	elapse(2 * time.Second)
	master.pause()
	absent.start()
	next := r.awaitService()
	r.net.heal()
	r.fill(next, plain, 3)
	master.resume()
	r.awaitSync()
	for _, m := range r.others(master) {
		if m != next {
			m.stop()
			elapse(2 * time.Second)
		}
	}
	if r.mustHandOver(next) != master {
		r.fatalf("wrong master: only %v could take over", master)
	}
}

// The first winner has written behind the log that its successor shows, so it has all of that log.
func TestEarlierWinnerSucceedsAMasterThatNoSlaveHasJoined(t *testing.T) {
	singleRun(t, majority, func(r *rig, first *machine) {
		second, behind := r.others(first)[0], r.others(first)[1]
		r.net.add(linkFault{to: behind, port: replicationPort, delay: forever})
		bodies := r.fill(first, plain, 10)
		r.net.add(linkFault{port: replicationPort, delay: forever})
		first.kill()
		second.pause()
		if first.start(); r.awaitMaster() != first {
			r.fatalf("wrong master: %v has the longest log", first)
		}
		elapse(100 * time.Millisecond)
		first.kill()
		if second.resume(); r.awaitMaster() != second {
			r.fatalf("wrong master: %v has the longest log", second)
		}
		second.kill()
		r.net.heal()
		first.start()
		master := r.awaitService()
		r.expectAll(bodies, func() []delivery { return r.readQueue(master, consumers, queue) })
	})
}

// The new master asks a controller that has just died to add a slave, which dies too. The old master can still join it.
func TestMasterWhoseRequestIsLostWithItsSlaveTakesTheOtherSlave(t *testing.T) {
	singleRun(t, majority, func(r *rig, first *machine) {
		r.net.add(linkFault{port: replicationPort, delay: forever})
		first.kill()
		second := r.awaitMaster()
		third := slices.DeleteFunc(r.others(first), func(m *machine) bool { return m == second })[0]
		r.net.heal()
		r.net.add(linkFault{from: second, port: controllerPort, delay: forever})
		elapse(time.Second)
		third.kill()
		r.net.reset(second, 0)
		r.net.heal()
		first.start()
		if master := r.awaitService(); master != second {
			r.fatalf("wrong master: %v was never deposed", second)
		}
	})
}

// The master cannot tell whether one slave has replaced the other in the set, so neither counts. Then the newcomer dies.
func TestMasterWhoseExchangeOfSlavesIsInDoubtServesWithEither(t *testing.T) {
	singleRun(t, majority, func(r *rig, master *machine) {
		member, newcomer := r.others(master)[0], r.others(master)[1]
		newcomer.kill()
		r.await("the set has shrunk", func() bool { return len(r.observer.lookUp().inSync) == 2 })
		r.net.ignore(codec.ReqControllerAlterSyncStateSet)
		member.kill()
		newcomer.start()
		elapse(5 * time.Second)
		newcomer.kill()
		member.start()
		elapse(5 * time.Second)
		r.net.ignore(-1)
		r.awaitService()
	})
}
