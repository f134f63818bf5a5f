package group

import (
	"strings"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/vfs"
)

func (a *archives) actAsEarlierRelease() { a.net.garble(codec.ReqListArchive) }

func (a *archives) actAsThisRelease() { a.net.garble() }

// inHole lies in the second segment.
var inHole = slot{topic: compactedTopic, offset: 25}

// withHiddenHoles gives f a stopped group as release 0baa829 could leave it. Two members have pulled the compacted topic
// from a master that lacked a segment, and have compacted it. Only good has all messages.
func withHiddenHoles(t *testing.T, f func(a *archives, good *machine)) {
	withArchives(t, majority+syncFlush, func(a *archives, good *machine) {
		a.stopAll()
		file := good.segments(compactedTopic)[1]
		segment := sure(vfs.ReadFile(good.disk, file))
		settings := a.settings
		a.settings += "skipLostArchives=true\n"
		for _, m := range a.brokers {
			for _, name := range m.segments(compactedTopic) {
				if m != good || name == file {
					sure(0, m.disk.Remove(name))
				}
			}
			m.start()
		}
		a.makeMaster(good)
		a.actAsEarlierRelease()
		for _, m := range a.others(good) {
			m.stop()
			sure(0, m.disk.RemoveAll("/store/compacted/"+compactedTopic))
			m.start()
			a.awaitComplete(m)
		}
		elapse(time.Minute)
		a.stopAll()
		sure(0, vfs.WriteFileAtomic(good.disk, file, segment, false))
		for _, m := range a.brokers {
			sure(0, m.disk.RemoveAll(inventoryFile))
		}
		a.settings = settings
		a.actAsThisRelease()
		f(a, good)
	})
}

func (a *archives) expectPullsToWaitFor(away *machine) {
	master := a.awaitService()
	elapse(time.Minute)
	answer := a.observer.callAt(master, pull(consumers, inHole))
	if answer == nil || answer.Code != codec.RespSystemError || !strings.Contains(answer.Remark, away.addr()) {
		a.fatalf("archive: a pull at %v gets %s", master, outcome(answer))
	}
	if awaited := a.runtimeInfo(master)["archiveAwaits"]; awaited != away.addr() {
		a.failf("status: %v waits for %q", master, awaited)
	}
}

func TestHoleInsideACompactedSegmentIsNotSkipped(t *testing.T) {
	t.Parallel()
	startOthers := func(a *archives, good *machine) {
		for _, m := range a.others(good) {
			m.start()
		}
	}
	for name, event := range map[string]func(a *archives, good *machine){
		"the last copy is away": func(a *archives, good *machine) {
			for range 2 {
				startOthers(a, good)
				a.expectPullsToWaitFor(good)
				for _, m := range a.others(good) {
					m.stop()
				}
			}
		},
		"it misses a part of the log": func(a *archives, good *machine) {
			startOthers(a, good)
			a.archived(a.awaitService(), 30)
			a.expireLog(a.awaitService())
		},
		"it returns under an earlier release": func(a *archives, good *machine) {
			startOthers(a, good)
			a.expireLog(a.awaitService())
			a.expireLog(a.awaitService())
			a.actAsEarlierRelease()
			a.must(a.awaitService(), skipLostRequest())
			good.start()
			a.awaitComplete(good)
			a.makeMaster(good)
			a.expectAt(good)
			a.actAsThisRelease()
		},
		"it dies during the merge": func(a *archives, good *machine) {
			a.settings += "archiveCopyBytesPerSecond=500\n"
			good.start()
			startOthers(a, good)
			elapse(15 * time.Second)
			good.kill()
			a.expectPullsToWaitFor(good)
		},
		"a member copies the hole": func(a *archives, good *machine) {
			startOthers(a, good)
			a.expectPullsToWaitFor(good)
			m := a.others(good)[0]
			m.stop()
			sure(0, m.disk.RemoveAll("/store/compacted"))
			m.start()
			a.expectPullsToWaitFor(good)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHiddenHoles(t, func(a *archives, good *machine) {
				event(a, good)
				for _, m := range a.brokers {
					m.revive()
				}
				elapse(3 * time.Minute)
				a.expectEverywhere()
			})
		})
	}
}

func TestFirstUpgradedMemberServesAllThatItsMasterDid(t *testing.T) {
	t.Parallel()
	withHiddenHoles(t, func(a *archives, good *machine) {
		a.actAsEarlierRelease()
		good.start()
		elapse(longEnough)
		for _, m := range a.others(good) {
			m.start()
		}
		a.makeMaster(good)
		elapse(longEnough)
		good.kill()
		a.expectAt(a.awaitService())
	})
}

func TestDamageInTheLastGoodCopyIsNotMendedByAHole(t *testing.T) {
	t.Parallel()
	withHiddenHoles(t, func(a *archives, good *machine) {
		file := good.segments(compactedTopic)[1]
		segment := sure(vfs.ReadFile(good.disk, file))
		sure(0, vfs.WriteFileAtomic(good.disk, file, append(make([]byte, 100), segment[100:]...), false))
		for _, m := range a.brokers {
			m.start()
		}
		a.makeMaster(a.others(good)[0])
		a.expectPullsToWaitFor(good)
		good.stop()
		sure(0, vfs.WriteFileAtomic(good.disk, file, segment, false))
		good.start()
		elapse(time.Minute)
		a.expectEverywhere()
	})
}

func TestPulledCopyIsNotMergedWithADeletedTopic(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush, func(a *archives, master *machine) {
		away, pulled := a.others(master)[0], a.others(master)[1]
		elapse(longEnough)
		away.stop()
		a.must(master, deleteTopic(compactedTopic))
		a.create(master)
		a.want[compactedTopic] = nil
		deletion := a.newMessage(plain, compactedTopic, 0)
		deletion.key, deletion.body = "gone", ""
		a.must(master, deletion.request())
		a.archived(master, 130)
		a.actAsEarlierRelease()
		pulled.wipe()
		pulled.start()
		a.awaitComplete(pulled)
		elapse(longEnough)
		master.stop()
		a.actAsThisRelease()
		away.start()
		elapse(time.Minute)
		a.expectEverywhere()
	})
}

func TestProvenCopyEndsTheWaitForADeadMember(t *testing.T) {
	t.Parallel()
	withHiddenHoles(t, func(a *archives, good *machine) {
		holed := a.others(good)[0]
		good.start()
		holed.start()
		elapse(time.Minute)
		if awaited := a.runtimeInfo(holed)["archiveAwaits"]; awaited != "" {
			a.failf("status: %v waits for %s", holed, awaited)
		}
		good.kill()
		a.others(good)[1].start()
		elapse(time.Minute)
		a.expectAt(a.awaitService())
	})
}

func skipLostRequest() *codec.Command {
	req := request(codec.ReqUpdateBrokerConfig, nil, nil)
	req.Body = []byte("skipLostArchives=true")
	return req
}

func TestOperatorGivesUpAMemberThatWasNeverCompared(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(a *archives){
		"enableElectUncleanMaster": func(a *archives) { a.allowUncleanElection() },
		"skipLostArchives":         func(a *archives) { a.must(a.awaitService(), skipLostRequest()) },
	} {
		t.Run(name, func(t *testing.T) {
			withHiddenHoles(t, func(a *archives, good *machine) {
				for _, m := range a.others(good) {
					m.start()
				}
				a.expectPullsToWaitFor(good)
				giveUp(a)
				elapse(longEnough)
				a.must(a.awaitService(), pull(consumers, inHole))
				good.start()
				elapse(3 * time.Minute)
				a.expectEverywhere()
			})
		})
	}
}
