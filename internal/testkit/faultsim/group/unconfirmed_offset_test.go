package group

import (
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// A pull consumer keeps its offset through a failover. So it must not be told one that rests on unconfirmed records.
func TestPullConsumerIsToldNoOffsetThatAFailoverUndoes(t *testing.T) {
	t.Parallel()
	f := func(name string, prepare, advance func(s *switcher, master *machine)) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
				s := newSwitcher(r, master)
				s.send()
				prepare(s, master)
				r.delayLog(master, lateLog)
				advance(s, master)
				s.become(pushing)
				s.consume(0)
				s.finish(r.failOver(master))
			})
		})
	}
	f("pop", func(*switcher, *machine) {}, func(s *switcher, master *machine) {
		s.observer.callFor(lateLog/3, master, switchingPops.pop(1))
	})
	f("move of retries", func(s *switcher, master *machine) {
		s.become(pushing)
		s.consume(100)
		s.become(popping)
		s.consume(0)
		elapse(time.Minute)
	}, func(s *switcher, master *machine) {
		key := offsetKey(switchingPops.group, slot{topic: pushRetries})
		for end := time.Now().Add(waitLimit); s.tablesOf(master)[key] != "1"; elapse(lateLog / 3) {
			if time.Now().After(end) {
				s.fatalf("no progress: the retry does not move")
			}
		}
	})
}

// Told that its group has no offset, a consumer begins at the end of the queue.
func TestLateSlaveTellsTheOffsetsThatTheMasterHasConfirmed(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		r.fill(master, plain, 10)
		r.awaitSync()
		slave := r.others(master)[0]
		r.net.add(linkFault{from: master, to: slave, port: replicationPort, delay: lateLog})
		for _, want := range []int{3, 7, 2} {
			r.must(master, commit(consumers, at(want)))
			if got := offsetIn(r.must(slave, queryOffset(consumers, queue))); int(got) != want {
				r.fatalf("offset undone: the slave answers %d for %d", got, want)
			}
		}
	})
}

// slavesServe lets consumers pull from slaves.
const slavesServe = "slaveReadEnable=true\n"

func TestReplicaWithoutAMasterTellsOffsetsOnlyToThoseWhoCanPullThere(t *testing.T) {
	t.Parallel()
	f := func(name, settings string, restart, tellsStored bool) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush+settings, func(r *rig, master *machine) {
				r.fill(master, plain, 10)
				r.must(master, putGroup("late", 2))
				r.must(master, commit(consumers, at(3)))
				elapse(longEnough)
				slave := r.others(master)[0]
				r.net.add(linkFault{from: master, to: slave, port: replicationPort, delay: time.Hour})
				r.must(master, commit("late", at(5)))
				r.cutPower(append(r.others(slave), r.controllers...)...)
				if restart {
					slave.kill()
					slave.start()
				}
				elapse(2 * time.Second)
				if answer := r.observer.callAt(slave, queryOffset("late", queue)); answer == nil ||
					answer.Code != codec.RespServiceNotAvailable {
					r.failf("offset undone: for a commit that it has missed, the replica answers %s", outcome(answer))
				}
				answer := r.observer.callAt(slave, queryOffset(consumers, queue))
				if answer == nil || succeeded(answer) != tellsStored || tellsStored && offsetIn(answer) != 3 {
					r.failf("for an offset that it has, the replica answers %s", outcome(answer))
				}
			})
		})
	}
	f("slave", "", false, false)
	f("slave that serves pulls", slavesServe, false, true)
	f("restarted without a role", slavesServe, true, false)
}

// The queue has moved here from another broker, which truly has no offset of the group.
func TestSlaveWithoutAMasterDeniesNoOffsetInAStaticQueue(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+registers+slavesServe, func(r *rig, master *machine) {
		defer r.startNameServer().end(false)
		r.startStranger()
		const name, movedAt = "static", 10_000
		segments := []body.LogicQueueMappingItem{{BrokerName: "broker-b", EndOffset: -1},
			{Gen: 1, BrokerName: brokerName, LogicOffset: movedAt, EndOffset: -1}}
		for _, host := range []struct {
			*machine
			name string
		}{{r.stranger.machine, "broker-b"}, {master, brokerName}} {
			create := putTopic(name, 1)
			create.Code, create.Body = codec.ReqUpdateAndCreateStaticTopic, sure(body.Encode(&body.TopicQueueMappingDetail{
				TopicQueueMappingInfo: body.TopicQueueMappingInfo{Topic: name, Scope: codec.MetadataScopeGlobal,
					BrokerName: host.name, Epoch: 1, TotalQueues: 1},
				HostedQueues: map[int32][]body.LogicQueueMappingItem{0: segments}}))
			r.must(host.machine, create)
		}
		r.must(master, putGroup("late", 2))
		elapse(time.Minute)
		for range 2 {
			r.must(master, r.newMessage(plain, name, 0).request())
		}
		query := queryOffset("late", slot{topic: name})
		query.Set("setZeroIfNotFound", "false")
		slave := r.others(master)[0]
		if answer := r.observer.callAt(slave, query.Clone()); answer == nil || answer.Code != codec.RespQueryNotFound {
			r.fatalf("before the first commit, the slave answers %s", outcome(answer))
		}
		r.net.add(linkFault{from: master, to: slave, port: replicationPort, delay: time.Hour})
		r.must(master, commit("late", slot{name, 0, movedAt + 1}))
		r.cutPower(append(r.others(slave), r.controllers...)...)
		elapse(2 * time.Second)
		if answer := r.observer.callFor(10*time.Second, slave, query); answer == nil ||
			answer.Code != codec.RespServiceNotAvailable {
			r.failf("offset undone: for a commit that it has missed, the slave answers %s", outcome(answer))
		}
	})
}
