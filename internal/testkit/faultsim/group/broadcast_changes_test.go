package group

import (
	"fmt"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// broadcastRun gives f a group whose members have read five messages of one queue. f returns the master for the audit.
func broadcastRun(t *testing.T, f func(a *audience, master *machine) *machine) {
	singleRun(t, majority+syncFlush+guarded, func(r *rig, master *machine) {
		w := newWorld(r)
		a := newAudience(w, master)
		w.audience, a.routed = a, 1
		a.audit(master)
		a.publish(master, 0)
		a.audit(master)
		elapse(time.Second)
		a.audit(f(a, master))
	})
}

func (a *audience) publish(master *machine, queueID int32) {
	for range 5 {
		m := a.add(a.newMessage(plain, topic, queueID))
		h, _ := stored(a.must(master, m.request()))
		a.occupy(slot{topic, queueID, h.QueueOffset}, m)
	}
}

func TestResetReachesABroadcasterWhosePullTimesOut(t *testing.T) {
	broadcastRun(t, func(a *audience, master *machine) *machine {
		a.rewind(at(2))
		a.members[0].loseAnswer(0, false)
		return master
	})
}

func TestResetReachesEachBroadcasterThroughAChangeOfMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		for before, act := range map[string]func(*broadcaster){
			"nobody pulls":      func(*broadcaster) {},
			"one member pulls":  func(b *broadcaster) { b.read(0) },
			"an answer is lost": func(b *broadcaster) { b.loseAnswer(0, true) },
		} {
			t.Run(name+","+before, func(t *testing.T) {
				broadcastRun(t, func(a *audience, master *machine) *machine {
					if n := a.rewind(at(2)); n != len(a.members) {
						a.fatalf("refused without a fault: the reset holds for %d members", n)
					}
					act(a.members[0])
					return change(a.rig, master)
				})
			})
		}
	}
}

func TestResetReachesALatecomerThatDoesNotPullForAWhile(t *testing.T) {
	broadcastRun(t, func(a *audience, master *machine) *machine {
		master = a.failOver(master)
		began := time.Now()
		a.must(master, reset(broadcastGroup, at(2)))
		for _, b := range a.members {
			b.master = master
			b.beat()
			owed := owedReset{to: 2, at: began}
			a.locked(func() { b.queues[0].reset, b.queues[0].due = owed, owed })
		}
		elapse(70 * time.Second)
		return master
	})
}

func TestResetReachesALatecomerThatKnewTheNewMasterAsASlave(t *testing.T) {
	broadcastRun(t, func(a *audience, master *machine) *machine {
		for _, b := range a.members {
			b.client.Drop(master.addr())
			for _, b.master = range a.others(master) {
				b.beat()
			}
		}
		elapse(time.Second)
		began := time.Now()
		a.must(master, reset(broadcastGroup, at(2)))
		master = a.failOver(master)
		for _, b := range a.members {
			b.master = master
			b.beat()
			owed := owedReset{to: 2, at: began}
			a.locked(func() { b.queues[0].reset, b.queues[0].due = owed, owed })
		}
		elapse(70 * time.Second)
		return master
	})
}

func TestResetReachesBroadcastersAtAFormerMaster(t *testing.T) {
	broadcastRun(t, func(a *audience, master *machine) *machine {
		next := a.mustHandOver(master)
		a.awaitSync() // until the former master has become a slave, it refuses changes
		a.operator.master = master
		if n := a.rewind(at(2)); n != len(a.members) {
			a.fatalf("refused without a fault: the reset holds for %d members", n)
		}
		return next
	})
}

func TestBroadcastersReadANewQueueThroughAChangeOfMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			broadcastRun(t, func(a *audience, master *machine) *machine {
				a.must(master, putTopic(topic, queues))
				a.publish(master, 1)
				a.routed = queues
				return change(a.rig, master)
			})
		})
	}
}

func TestBroadcasterKeepsItsStartThroughItsFirstPull(t *testing.T) {
	t.Parallel()
	for name, firstPull := range map[string]func(*broadcaster, *machine){
		"answered":     func(b *broadcaster, _ *machine) { b.read(0) },
		"timed out":    func(b *broadcaster, _ *machine) { b.loseAnswer(0, false) },
		"disconnected": func(b *broadcaster, _ *machine) { b.loseAnswer(0, true) },
		"forwarded": func(b *broadcaster, master *machine) {
			b.audience.publish(b.mustHandOver(master), 0)
			b.master = master
			b.read(0)
		},
		"forwarded without a new route": func(b *broadcaster, master *machine) {
			b.mustHandOver(master)
			for range 3 {
				b.master = master
				b.read(0)
				elapse(beatInterval)
			}
			b.audience.publish(b.awaitSync(), 0)
			b.master = master
			b.read(0)
		},
		"forwarded after a report without the queue": func(b *broadcaster, master *machine) {
			b.audience.publish(b.mustHandOver(master), 0)
			b.client.Drop(master.addr())
			var asked atomic.Bool
			b.report = func() *body.ConsumerRunningInfo {
				info := b.runningInfo()
				if !asked.Swap(true) {
					clear(info.MQTable)
				}
				return info
			}
			for range 4 {
				b.master = master
				b.beat()
				b.master = master
				b.read(0)
				elapse(time.Second)
			}
		},
		"forwarded and timed out": func(b *broadcaster, master *machine) {
			b.audience.publish(b.mustHandOver(master), 0)
			for range 3 {
				b.master = master
				b.loseAnswer(0, false)
				elapse(time.Second)
			}
			b.master = master
			b.read(0)
		},
	} {
		for _, lite := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", lite=", lite), func(t *testing.T) {
				singleRun(t, majority, func(r *rig, master *machine) {
					a := newAudience(newWorld(r), master)
					a.world.audience, a.routed = a, 1
					b := a.members[0]
					b.lite = lite
					b.read(0) // it starts
					elapse(time.Second)
					a.publish(master, 0)
					b.read(0) // it takes the queue at its end
					firstPull(b, master)
					a.audit(r.awaitSync())
				})
			})
		}
	}
}

func TestBroadcasterIsForwardedOnceItHasToldItsStart(t *testing.T) {
	broadcastRun(t, func(a *audience, master *machine) *machine {
		next, b := a.mustHandOver(master), a.members[0]
		a.publish(next, 0)
		b.client.Drop(master.addr())
		for _, want := range []bool{false, true} {
			b.master = master
			b.beat()
			b.master = master
			if answer := b.pull(0, 1); succeeded(answer) != want {
				a.fatalf("wrong answer: the former master says %s", outcome(answer))
			}
			elapse(time.Second)
		}
		return next
	})
}

func TestFailbackRepeatsNothingThatABroadcasterWasForwarded(t *testing.T) {
	singleRun(t, majority+syncFlush+guarded, func(r *rig, former *machine) {
		a := newAudience(newWorld(r), former)
		a.world.audience, a.routed = a, 1
		b := a.members[0]
		b.read(0) // only its first heartbeat
		next := a.mustHandOver(former)
		a.publish(next, 0)
		b.readAt(former)
		forwarded := maps.Clone(b.got)
		id := a.epochs(former).BrokerID
		a.must(next, request(codec.ReqHandover, &codec.HandoverRequestHeader{To: id, WaitMillis: 3000}, nil))
		b.readAt(a.awaitService())
		if len(forwarded) != 5 || !maps.Equal(forwarded, b.got) {
			a.fatalf("wrong answer: the member got %v, and after the failback %v", forwarded, b.got)
		}
	})
}

// readAt lets a member read queue 0 through one broker, whatever the routes say.
func (b *broadcaster) readAt(m *machine) {
	for range 5 {
		b.master = m
		b.beat()
		b.master = m
		b.read(0)
		elapse(time.Second)
	}
}

// restart keeps the client id and the stored offsets.
func (b *broadcaster) restart(at *machine) {
	b.client.Drop(at.addr())
	elapse(time.Second)
	b.locked(func() { b.created, b.version = time.Now(), time.Now().UnixMilli() })
}

func TestLiteBroadcasterKeepsAnIdleQueueWhenItRestartsAtAFormerMaster(t *testing.T) {
	singleRun(t, majority+syncFlush+guarded, func(r *rig, master *machine) {
		a := newAudience(newWorld(r), master)
		a.world.audience, a.routed, a.members = a, 1, a.members[:1]
		b := a.members[0]
		b.lite = true
		b.readAt(master)
		next := a.mustHandOver(master)
		a.publish(next, 0)
		b.restart(master)
		b.locked(func() { b.queues[0].hasOffset = false })
		if b.readAt(master); len(b.got) != 5 {
			a.fatalf("broadcast lost: the member has got %d of 5 messages", len(b.got))
		}
	})
}

// startAtFormerMaster gives f a lite member that started after a handover and before five messages. It must get them.
func startAtFormerMaster(t *testing.T, f func(b *broadcaster, former, next *machine)) {
	singleRun(t, majority, func(r *rig, former *machine) {
		a := newAudience(newWorld(r), former)
		a.world.audience, a.routed = a, 1
		b, next := a.members[0], a.mustHandOver(former)
		b.lite = true
		b.restart(former)
		b.rebalance()
		elapse(time.Second)
		a.publish(next, 0)
		elapse(time.Second)
		if f(b, former, next); len(b.got) != 5 {
			a.fatalf("broadcast lost: the member has got %d of 5 messages", len(b.got))
		}
	})
}

// pullAfterQuery asks one broker for the end of queue 0, unless the member has an offset, and pulls at another.
func (b *broadcaster) pullAfterQuery(asked, pulled *machine) {
	q := &b.queues[0]
	had := q.hasOffset
	if !had {
		end := b.callAt(asked, request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: topic}, nil))
		sure(fmt.Sscan(end.Get("offset"), &q.next))
	}
	b.master, q.hasOffset = pulled, true
	answer := b.pull(0, 1)
	q.hasOffset = had
	b.follow(q, answer)
}

func TestFormerMasterWaitsOnlyAWhileForAHeartbeat(t *testing.T) {
	startAtFormerMaster(t, func(b *broadcaster, former, _ *machine) {
		for range 45 {
			b.pullAfterQuery(former, former)
			elapse(time.Second)
		}
	})
}

func TestLiteBroadcasterLeavesAFormerMasterBetweenQueryAndPull(t *testing.T) {
	startAtFormerMaster(t, func(b *broadcaster, former, next *machine) {
		b.pullAfterQuery(former, next)
		b.readAt(next)
	})
}

// The group has broadcast, has then been clustering, and changes back while its master does.
func TestFirstBroadcasterGetsTheBacklogThroughAChangeOfMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		for _, lite := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", lite=", lite), func(t *testing.T) {
				singleRun(t, majority+syncFlush+guarded, func(r *rig, master *machine) {
					a := newAudience(newWorld(r), master)
					a.world.audience, a.routed = a, 1
					earlier, first := a.members[0], a.members[1]
					earlier.readAt(master)
					for _, offset := range []int{0, 5} {
						a.must(master, commit(broadcastGroup, at(offset)))
						a.publish(master, 0)
					}
					elapse(3 * time.Minute)
					first.lite, first.report = lite, func() *body.ConsumerRunningInfo {
						info := first.runningInfo()
						for _, q := range info.MQTable {
							q.CommitOffset = -1 // it has no offset file
						}
						return info
					}
					if first.readAt(change(r, master)); len(first.got) != 5 || first.got[at(5)].IsZero() {
						a.fatalf("broadcast lost: the member has got %v, and not the last 5 messages", first.got)
					}
				})
			})
		}
	}
}
