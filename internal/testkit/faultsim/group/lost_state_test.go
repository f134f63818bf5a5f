package group

import (
	"fmt"
	"path"
	"strconv"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/vfs"
)

// change rewrites a file in the config directory of a broker that is down.
func (m *machine) change(name string, f func(data []byte) []byte) {
	name = "/store/config/" + name
	sure(0, vfs.WriteFileAtomic(m.disk, name, f(sure(vfs.ReadFile(m.disk, name))), false))
}

// electFirst starts a group that is down so that m becomes its master.
func (r *rig) electFirst(m *machine) {
	m.start()
	if r.has(majority) {
		r.others(m)[0].start()
	}
	if r.awaitMaster() != m {
		r.mustHandOver(r.awaitService())
	}
	for _, other := range r.others(m) {
		other.revive()
	}
	if master := r.awaitSync(); master != m {
		r.fatalf("wrong master: %v in place of %v", master, m)
	}
}

func TestDamagedCheckpointIsRebuiltFromTheLog(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 100)
		r.must(master, commit(consumers, at(10)))
		elapse(longEnough)
		r.must(master, commit(consumers, at(70)))
		r.must(master, lockQueue(codec.ReqLockBatchMQ, consumers, "holder", queue))
		for _, m := range r.brokers {
			m.kill()
		}
		master.change("stateCheckpoint", func(data []byte) []byte { data[len(data)/2] ^= 1; return data })
		r.electFirst(master)
		r.expect(master, offsetKey(consumers, queue), "70")
		if granted(r.must(master, lockQueue(codec.ReqLockBatchMQ, consumers, "rival", queue))) {
			r.failf("two holders: a rival has got the queue")
		}
	})
}

func TestEditedTableOfAnElectedReplicaCountsForNothing(t *testing.T) {
	inBothModes(t, func(r *rig, master *machine) {
		r.fill(master, plain, 100)
		r.must(master, commit(consumers, at(70)))
		elapse(longEnough)
		master.stop()
		for _, m := range r.others(master) {
			m.stop()
		}
		master.change("consumerOffset.json", func([]byte) []byte { return []byte(`{"offsetTable":{}}`) })
		r.electFirst(master)
		r.expect(master, offsetKey(consumers, queue), "70")
	})
}

// A wiped replica joins the set with only the last log file, which has no snapshot, and has the longest log
// when the master dies.
func TestReplicaWithoutStatePassesItsLogOn(t *testing.T) {
	for _, stateInLastFile := range []bool{false, true} {
		t.Run(fmt.Sprint(stateInLastFile), func(t *testing.T) {
			scenario(t, majority+"syncFromLastFile=true\n", func(r *rig, master *machine) {
				r.fill(master, plain, 100)
				r.must(master, commit(consumers, at(70)))
				r.fill(master, plain, 400)
				empty, behind := r.others(master)[0], r.others(master)[1]
				empty.wipe()
				r.net.ignore(codec.ReqFollowState)
				empty.start()
				r.await("the empty replica confirms sends", func() bool { return r.inSet(empty) })
				r.net.add(linkFault{from: master, to: behind, port: replicationPort, delay: forever})
				want := "70"
				if r.fill(master, plain, 1); stateInLastFile {
					r.must(master, commit(consumers, at(80)))
					want = "80"
				}
				master.kill()
				r.net.change(func() { r.net.ignored, r.net.faults = nil, nil })
				if r.awaitService() != behind {
					r.fatalf("wrong master: only %v has the state", behind)
				}
				r.must(behind, putGroup("later", 3))
				if got := len(r.readQueue(behind, consumers, queue)); got != 501 {
					r.failf("lost: the new master has %d of 501 messages", got)
				}
				r.awaitComplete(empty)
				elapse(time.Second)
				for _, m := range []*machine{empty, behind} {
					r.expect(m, offsetKey(consumers, queue), want)
					r.expect(m, "topic "+topic, "1")
					r.expect(m, "group later", "3")
				}
			})
		})
	}
}

// The new master has never had a message of the queue. If it began at 0 again, the group would skip what comes.
func TestQueueKeepsItsNumberingOnAReplicaWithoutItsMessages(t *testing.T) {
	f := func(name, settings, attributes string, count int) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+"syncFromLastFile=true\n"+settings, func(r *rig, master *machine) {
				create, end := putTopic("idle", 1), slot{"idle", 0, codec.QueueOffset(count)}
				create.Set("attributes", attributes)
				r.must(master, create)
				for range count {
					r.must(master, r.newMessage(plain, end.topic, 0).request())
				}
				r.fill(master, plain, 400)
				r.replaceMasterByAnEmptyReplica(master)
				next := r.newMessage(plain, end.topic, 0)
				r.must(r.awaitService(), next.request())
				for range 3 {
					master = r.awaitSync()
					r.expectAll([]string{next.body}, func() []delivery { return r.readQueue(master, consumers, end) })
					r.mustHandOver(master)
				}
			})
		})
	}
	f("files", "", "", 100)
	f("a whole file", "", "", 200)
	f("batches", "", "+queue.type=BatchCQ", 100)
	f("key-value", "storeType=defaultRocksDB\n", "", 100)
}

// The replica with the longest log has no snapshot, and the other has missed the queue's messages. Only the tier knows of
// them, and it got them after the last listing.
func TestQueueGoesOnBehindUploadsThatNoReplicaKnows(t *testing.T) {
	singleRun(t, majority+tiered+"syncFromLastFile=true\n", func(r *rig, master *machine) {
		r.must(master, putTopic("idle", 1))
		r.awaitSync()
		empty, behind := r.others(master)[0], r.others(master)[1]
		elapse(time.Second)
		behind.stop()
		uploaded, next := r.newMessage(plain, "idle", 0), r.newMessage(plain, "idle", 0)
		r.must(master, uploaded.request())
		r.fill(master, plain, 400)
		empty.wipe()
		r.net.ignore(codec.ReqFollowState)
		empty.start()
		r.await("the upload", func() bool {
			names, _ := r.tier.List("/tier/idle/0")
			return len(names) > 0
		})
		master.kill()
		r.net.change(func() { r.net.ignored = nil })
		behind.start()
		r.expectNoMaster(empty, "snapshot")
		r.allowUncleanElection()
		if r.awaitMaster() != empty {
			r.fatalf("wrong master: %v has the longest log", empty)
		}
		r.await("the send succeeds", func() bool { return succeeded(r.observer.callAt(empty, next.request())) })
		r.expectAll([]string{uploaded.body, next.body}, func() []delivery {
			return r.readQueue(empty, consumers, slot{"idle", 0, 0})
		})
	})
}

func TestReplicaWithASnapshotTakesOverWithoutAListing(t *testing.T) {
	singleRun(t, majority+tiered+"syncFromLastFile=true\n", func(r *rig, master *machine) {
		r.fill(master, plain, 400)
		empty, other := r.others(master)[0], r.others(master)[1]
		empty.wipe()
		empty.start()
		elapse(longEnough)
		r.awaitSync()
		other.stop()
		elapse(time.Second)
		began := time.Now()
		r.mustHandOver(master)
		if r.awaitService() != empty || time.Since(began) >= listTime {
			r.failf("no quick takeover: %v after %v", empty, time.Since(began))
		}
	})
}

// replaceMasterByAnEmptyReplica also restarts that replica before it gets the role.
func (r *rig) replaceMasterByAnEmptyReplica(master *machine) {
	empty, other := r.others(master)[0], r.others(master)[1]
	for _, end := range []func(){empty.wipe, empty.kill} {
		end()
		empty.start()
		elapse(time.Second)
		r.awaitSync()
	}
	other.stop()
	elapse(time.Second)
	r.mustHandOver(master)
	other.start()
}

// The records that a slave has missed have expired, and no later one shows it the gap.
func TestSlaveThatMissedExpiredRecordsGetsASnapshot(t *testing.T) {
	scenario(t, majority, func(r *rig, master *machine) {
		r.fill(master, plain, 100)
		r.must(master, commit(consumers, at(10)))
		late := r.others(master)[0]
		elapse(time.Second)
		end := r.epochs(late).MaxOffset
		late.stop()
		r.must(master, commit(consumers, at(70)))
		for range 800 {
			r.must(master, r.newMessage(plain, probeTopic, 0).request())
		}
		elapse(longEnough)
		for _, name := range sure(master.disk.List(logDir)) {
			sure(0, master.disk.Chtimes(path.Join(logDir, name), time.Now().AddDate(0, -1, 0)))
		}
		r.must(master, request(codec.ReqDeleteExpiredCommitLog, nil, nil))
		r.await("the log expires", func() bool {
			return sure(strconv.ParseInt(r.runtimeInfo(master)["commitLogMinOffset"], 10, 64)) > int64(end)+1<<16
		})
		late.start()
		r.awaitSync()
		elapse(3 * time.Second)
		r.expect(late, offsetKey(consumers, queue), "70")
	})
}

// The slave knows the holder, but the renewals since are in log files that have expired.
func TestSnapshotRenewsTheLocksOfASlave(t *testing.T) {
	scenario(t, majority+expiring, func(r *rig, master *machine) {
		renew := lockQueue(codec.ReqLockBatchMQ, consumers, "holder", queue)
		late := r.others(r.awaitSync())[0]
		r.must(master, renew)
		elapse(time.Second)
		late.pause()
		r.isolate(late)
		for range 3 {
			elapse(20 * time.Second)
			r.must(master, renew)
		}
		renewed := time.Now()
		r.expireLog(master)
		r.net.heal()
		late.resume()
		r.makeMaster(late)
		if granted(r.must(late, lockQueue(codec.ReqLockBatchMQ, consumers, "rival", queue))) {
			r.failf("two holders: a rival has got the queue %v after its renewal", time.Since(renewed))
		}
	})
}
