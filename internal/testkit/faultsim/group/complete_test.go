package group

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"skylark/codec"
)

// slowCopy makes the copy of what archived stores take about twenty seconds.
const slowCopy = "archiveCopyBytesPerSecond=2000\n"

func (r *rig) inSet(m *machine) bool {
	cache := r.epochs(m)
	return cache != nil && slices.Contains(r.observer.lookUp().inSync, cache.BrokerID)
}

func (r *rig) awaitComplete(m *machine) {
	r.await(m.name+" is ready", func() bool { return m.process.ready() == nil })
}

func (r *rig) figure(m *machine, key string) int { return sure(strconv.Atoi(r.runtimeInfo(m)[key])) }

func (r *rig) allowUncleanElection() {
	req := request(codec.ReqUpdateControllerConfig, nil, nil)
	req.Body = []byte("enableElectUncleanMaster=true")
	r.must(r.controllers[0], req)
}

// expectNoMaster checks that no time makes an incomplete replica lead, and that it says what it lacks.
func (r *rig) expectNoMaster(m *machine, lacks string) {
	elapse(time.Minute)
	if master := r.observer.lookUp().master; master != nil {
		r.fatalf("wrong master: %v is elected", master)
	}
	if err := m.process.ready(); !strings.Contains(r.runtimeInfo(m)["replicaLacks"], lacks) || err == nil {
		r.fatalf("%v does not say that it lacks the %s: %v", m, lacks, err)
	}
}

// archives is a group with a compacted topic and one that outlasts the log.
type archives struct {
	*rig
	want map[string][]string
}

func withArchives(t *testing.T, settings string, f func(a *archives, master *machine)) {
	singleRun(t, settings+expiring, func(r *rig, master *machine) {
		a := &archives{r, map[string][]string{}}
		a.create(master)
		a.archived(master, 100)
		f(a, master)
	})
}

func (a *archives) create(master *machine) {
	a.must(master, putTopicWith(compactedTopic, 1, compaction))
	a.must(master, putTopicWith(reservedTopic, 1, longReserve))
}

// archived fills both topics, and lets the log expire.
func (a *archives) archived(master *machine, count int) {
	a.sendToBoth(master, count)
	a.expireLog(master)
}

// sendToBoth stores messages in both topics, each with its body as its key.
func (a *archives) sendToBoth(master *machine, count int) {
	for range count {
		for _, name := range []string{compactedTopic, reservedTopic} {
			m := a.newMessage(plain, name, 0)
			m.key, a.want[name] = m.body, append(a.want[name], m.body)
			a.must(master, m.request())
		}
	}
}

func (a *archives) expectAt(master *machine) {
	a.t.Helper()
	for name, want := range a.want {
		var got []string
		for _, d := range a.readQueue(master, consumers, slot{topic: name}) {
			got = append(got, d.body)
		}
		if !slices.Equal(got, want) {
			a.fatalf("archive: %v has %d messages of %s in place of %d: %.200s", master, len(got), name, len(want), fmt.Sprint(got))
		}
	}
}

func (a *archives) expectEverywhere() {
	a.t.Helper()
	for _, m := range a.brokers {
		m.revive()
	}
	for _, m := range a.brokers {
		a.makeMaster(m)
		a.expectAt(m)
	}
}

// startCopy replaces a disk, and returns when a part of the archive is back.
func (a *archives) startCopy(m *machine) {
	m.wipe()
	m.start()
	a.await("the copy is under way", func() bool { return a.inSet(m) && a.figure(m, "archiveCopiedBytes") > 0 })
}

func (m *machine) segments(topic string) (files []string) {
	dir := "/store/compacted/" + topic + "/0"
	for _, name := range sure(m.disk.List(dir)) {
		files = append(files, path.Join(dir, name))
	}
	slices.Sort(files)
	return files
}

func TestArchivesOutliveAbsencesAndAllDisks(t *testing.T) {
	for name, settings := range map[string]string{"quorum": majority + syncFlush + guarded, "allAck": allAck,
		"tier": majority + tiered, "key-value": majority + keyValueQueues, "last file": majority + "syncFromLastFile=true\n"} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, settings, func(a *archives, master *machine) {
				away := a.others(master)[0]
				away.stop()
				a.archived(a.awaitService(), 100)
				away.start()
				a.awaitComplete(away)
				master = a.failOver(master)
				a.expectAt(master)
				for _, m := range append(a.others(away), away) {
					m.wipe()
					m.start()
					a.awaitSync()
				}
				a.expectEverywhere()
			})
		})
	}
}

func TestArchiveIsCopiedWhateverTheSettings(t *testing.T) {
	setPerm := func(a *archives, perm int64) {
		for name := range a.want {
			req := putTopic(name, 1)
			req.SetInt("perm", perm)
			a.must(a.awaitService(), req)
		}
	}
	for name, later := range map[string]string{"no permission": "", "tier turned on": tiered,
		"compaction turned off": "enableCompaction=false\n", "longer log": "fileReservedTime=2000\n"} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority, func(a *archives, _ *machine) {
				a.settings += later
				setPerm(a, codec.PermWrite)
				for _, m := range a.brokers {
					m.wipe()
					m.start()
					a.awaitSync()
				}
				setPerm(a, codec.PermRead|codec.PermWrite)
				a.expectEverywhere()
			})
		})
	}
}

func TestCopyResumesFromAnyMember(t *testing.T) {
	withArchives(t, majority+syncFlush+slowCopy, func(a *archives, master *machine) {
		copier, source := a.others(master)[0], a.others(master)[1]
		a.startCopy(copier)
		elapse(8 * time.Second)
		left := a.figure(copier, "archiveCopyRemainingBytes")
		source.kill()
		a.cutPower(copier)
		copier.start()
		began := time.Now()
		a.awaitComplete(copier)
		copied := a.figure(copier, "archiveCopiedBytes")
		if copied == 0 || copied > left || time.Since(began) < time.Duration(copied)*time.Second/2000 {
			a.failf("copy: %d bytes were left, and %d came in %v", left, copied, time.Since(began))
		}
		a.expectEverywhere()
	})
}

func TestCopyingMemberConfirmsSendsAndDoesNotLead(t *testing.T) {
	for name, mode := range map[string]string{"async": majority, "sync": majority + syncFlush + guarded, "allAck": allAck} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, mode+slowCopy, func(a *archives, master *machine) {
				copier, other := a.others(master)[0], a.others(master)[1]
				a.startCopy(copier)
				id := a.epochs(copier).BrokerID
				for to, req := range map[*machine]*codec.Command{
					master: request(codec.ReqHandover, &codec.HandoverRequestHeader{To: id}, nil),
					a.controllers[0]: request(codec.ReqControllerElectMaster, &codec.ElectMasterRequestHeader{
						ClusterName: "DefaultCluster", BrokerName: brokerName, BrokerID: id, DesignateElect: true}, nil),
				} {
					if answer := a.observer.callAt(to, req); answer == nil || !strings.Contains(answer.Remark, "before its log") {
						a.fatalf("%v does not refuse an incomplete master: %s", to, outcome(answer))
					}
				}
				a.net.add(linkFault{from: master, to: other, port: replicationPort, delay: forever})
				a.want[topic] = a.fill(master, plain, 10)
				began := time.Now()
				if next := a.failOver(master); next != other || time.Since(began) > 2*time.Second {
					a.fatalf("wrong master: %v after %v", next, time.Since(began))
				}
				a.expectAt(other)
				a.expectEverywhere()
			})
		})
	}
}

func TestIncompleteSurvivorsWait(t *testing.T) {
	for name, mode := range map[string]string{"quorum": majority, "allAck": allAck} {
		for _, unclean := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/unclean=", unclean), func(t *testing.T) {
				withArchives(t, mode+slowCopy, func(a *archives, master *machine) {
					for _, m := range a.others(master) {
						a.startCopy(m)
					}
					master.kill()
					if a.expectNoMaster(a.others(master)[0], "archived messages"); unclean {
						a.allowUncleanElection()
						a.archived(a.awaitService(), 1)
					}
					master.start()
					elapse(time.Minute)
					a.expectEverywhere() // even what was given up comes back with its last copy
				})
			})
		}
	}
}

// Each member has lost other segments, and none has a record of that.
func TestMembersFillEachOthersHoles(t *testing.T) {
	withArchives(t, majority, func(a *archives, _ *machine) {
		for i, m := range a.brokers {
			m.stop()
			for name := range a.want {
				for j, file := range m.segments(name) {
					if j%3 != i {
						sure(0, m.disk.Remove(file))
					}
				}
			}
		}
		for _, m := range a.brokers {
			m.start()
		}
		a.expectAt(a.awaitService())
		a.expectEverywhere()
	})
}

func TestLastCopyOfAnArchiveSurvivesALongAbsence(t *testing.T) {
	withArchives(t, majority, func(a *archives, master *machine) {
		for _, m := range a.brokers {
			m.stop()
		}
		for _, m := range a.others(master) {
			sure(0, m.disk.RemoveAll("/store/compacted"))
			m.start()
		}
		a.allowUncleanElection()
		a.archived(a.awaitService(), 10)
		master.start()
		elapse(longEnough)
		a.expectEverywhere()
	})
}

func TestDamagedSegmentIsTakenFromAnotherMember(t *testing.T) {
	withArchives(t, majority, func(a *archives, master *machine) {
		copier, source := a.others(master)[0], a.others(master)[1]
		for i, m := range []*machine{master, source} {
			for name := range a.want {
				sure(0, m.disk.Corrupt(m.segments(name)[i], 0, 500, func(b []byte) { clear(b) }))
			}
		}
		copier.wipe()
		copier.start()
		a.awaitSync()
		for name := range a.want {
			sure(0, copier.disk.Remove(copier.segments(name)[2]))
		}
		a.expectAfterWaits()
	})
}

// expectAfterWaits makes each member the master. Its consumers may have to wait, and must skip nothing.
func (a *archives) expectAfterWaits() {
	for _, m := range a.brokers {
		a.makeMaster(m)
		for name, want := range a.want {
			next := slot{topic: name}
			a.expectAll(want, func() []delivery {
				got := a.readQueue(m, consumers, next)
				if len(got) > 0 {
					next.offset = got[len(got)-1].at.offset + 1
				}
				return got
			})
		}
	}
}

func TestUnreadableSegmentIsTakenFromAnotherMember(t *testing.T) {
	withArchives(t, majority+syncFlush+guarded, func(a *archives, _ *machine) {
		elapse(10 * time.Minute) // every member compacts, and empties its cache
		for i, m := range a.brokers {
			for name := range a.want {
				sure(0, m.disk.Spoil(m.segments(name)[i/2], 0)) // only the last member has the first segment left
			}
		}
		a.expectAfterWaits()
	})
}

// The new disk may hold the last readable copy of the other segments soon.
func TestNewDiskGetsTheSegmentsAfterOneThatNoMemberCanRead(t *testing.T) {
	for _, name := range []string{compactedTopic, reservedTopic} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority+syncFlush+guarded, func(a *archives, master *machine) {
				elapse(10 * time.Minute) // every member compacts, and empties its cache
				copier := a.others(master)[0]
				for _, m := range a.others(copier) {
					sure(0, m.disk.Spoil(m.segments(name)[1], 0))
				}
				copier.wipe()
				copier.start()
				elapse(time.Minute)
				for topic := range a.want {
					want := len(master.segments(topic))
					if topic == name && topic == compactedTopic { // its segments are taken in order
						want = 1
					} else if topic == name {
						want--
					}
					if got, _ := copier.disk.List("/store/compacted/" + topic + "/0"); len(got) != want {
						a.failf("copy: %v has %d segments of %s, want %d", copier, len(got), topic, want)
					}
				}
				if copier.process.ready() == nil {
					a.fatalf("%v is ready although it lacks a segment", copier)
				}
				if _, err := copier.disk.Stat("/store/logGap"); err != nil {
					a.fatalf("%v has closed its gap although it lacks a segment", copier)
				}
				sure(0, master.disk.Spoil(master.segments(name)[1])) // the error passes
				a.awaitComplete(copier)
				a.expectAfterWaits()
			})
		})
	}
}

func TestNewDiskGetsTheLastSegmentAfterManyThatNoMemberCanRead(t *testing.T) {
	withArchives(t, majority, func(a *archives, master *machine) {
		a.archived(master, 100)
		elapse(10 * time.Minute)
		copier, count := a.others(master)[0], len(master.segments(reservedTopic))
		for _, m := range a.others(copier) {
			for _, file := range m.segments(reservedTopic)[:count-1] {
				sure(0, m.disk.Spoil(file, 0))
			}
		}
		copier.wipe()
		copier.start()
		elapse(time.Minute)
		if got, _ := copier.disk.List("/store/compacted/" + reservedTopic + "/0"); len(got) != 1 || count < 10 {
			a.failf("copy: %v has %d of %d segments, want 1 of at least 10", copier, len(got), count)
		}
	})
}

func TestSegmentThatNoMemberCanMendHoldsUpNothingElse(t *testing.T) {
	for name, spoil := range map[string]func(m *machine, file string) error{
		"unreadable": func(m *machine, file string) error { return m.disk.Spoil(file, 0) },
		"damaged":    func(m *machine, file string) error { return m.disk.Corrupt(file, 0, 500, func(b []byte) { clear(b) }) },
	} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority, func(a *archives, master *machine) {
				elapse(time.Minute) // empties the caches
				sure(0, master.disk.Spoil(master.segments(reservedTopic)[0], 0))
				for _, m := range a.others(master) {
					sure(0, spoil(m, m.segments(reservedTopic)[0]))
				}
				a.readQueue(master, consumers, slot{topic: reservedTopic})
				sure(0, master.disk.Remove(master.segments(compactedTopic)[1]))
				a.readQueue(master, consumers, slot{topic: compactedTopic})
				elapse(2 * time.Minute)
				delete(a.want, reservedTopic)
				a.expectAt(master)

				copied := a.figure(master, "archiveCopiedBytes")
				elapse(2 * time.Minute)
				if more := a.figure(master, "archiveCopiedBytes") - copied; more > 0 {
					a.failf("copy: %d more bytes", more)
				}
			})
		})
	}
}

func TestNothingComesBackThatWentDuringAnAbsence(t *testing.T) {
	deleteAll := func(a *archives, master *machine) {
		for name := range a.want {
			a.must(master, deleteTopic(name))
			a.want[name] = nil
		}
	}
	again := func(count int) func(*archives, *machine) {
		return func(a *archives, master *machine) {
			deleteAll(a, master)
			a.create(master)
			a.archived(master, count)
		}
	}
	for name, change := range map[string]func(*archives, *machine){
		"deleted": deleteAll, "shorter": again(30), "as long": again(100), "longer": again(130),
		"plain": func(a *archives, master *machine) {
			deleteAll(a, master)
			a.must(master, putTopic(compactedTopic, 1))
			a.must(master, putTopic(reservedTopic, 1))
			a.archived(master, 130)
			a.want = map[string][]string{compactedTopic: nil, reservedTopic: nil}
		},
		"purged": func(a *archives, master *machine) {
			for name := range a.want {
				a.must(master, purge(name))
				a.want[name] = nil
			}
			a.archived(master, 5)
		},
		"key deleted": func(a *archives, master *machine) {
			m := a.newMessage(plain, compactedTopic, 0)
			m.key, m.body, a.want[compactedTopic] = a.want[compactedTopic][0], "", a.want[compactedTopic][1:]
			a.must(master, m.request())
		},
	} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority, func(a *archives, master *machine) {
				away := a.others(master)[0]
				away.stop()
				change(a, master)
				a.expireLog(master)
				elapse(longEnough)
				a.expectEverywhere()
			})
		})
	}
}

// The slave that is asked first lacks the segment from which the key has gone.
func TestNoKeyComesBackThroughAMemberWithAHole(t *testing.T) {
	withArchives(t, majority+"archiveCopyBytesPerSecond=500\n", func(a *archives, master *machine) {
		away, holed := a.others(master)[0], a.others(master)[1]
		away.stop()
		m := a.newMessage(plain, compactedTopic, 0)
		m.key, m.body, a.want[compactedTopic] = a.want[compactedTopic][0], "", a.want[compactedTopic][1:]
		a.must(master, m.request())
		a.expireLog(master)
		elapse(longEnough)
		holed.stop()
		sure(0, holed.disk.Remove(holed.segments(compactedTopic)[0]))
		holed.start()
		away.start()
		elapse(time.Minute)
		a.expectEverywhere()
	})
}

// No other member vouches for the segments of the one that was away, and the settings no longer archive their topic locally.
func TestEarlierArchiveIsJudgedByTheTier(t *testing.T) {
	for _, madeAgain := range []bool{false, true} {
		t.Run(fmt.Sprint("made again=", madeAgain), func(t *testing.T) {
			withArchives(t, majority, func(a *archives, away *machine) {
				for _, m := range a.brokers {
					m.stop()
				}
				a.settings += tiered
				for _, m := range a.others(away) {
					sure(0, m.disk.RemoveAll("/store/compacted/"+reservedTopic))
					m.start()
				}
				a.allowUncleanElection()
				master := a.awaitService()
				if madeAgain {
					a.must(master, deleteTopic(reservedTopic))
					a.create(master)
					a.want[reservedTopic] = nil
				}
				a.archived(master, 130)
				away.start()
				elapse(longEnough)
				a.expectEverywhere()
			})
		})
	}
}
