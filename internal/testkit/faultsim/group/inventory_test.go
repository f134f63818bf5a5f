package group

import (
	"fmt"
	"testing"
	"time"

	"skylark/codec"
)

// inventoryFile is missing in the store of an earlier release.
const inventoryFile = "/store/archiveInventory"

func (a *archives) stopAll() {
	elapse(longEnough)
	for _, m := range a.brokers {
		m.stop()
	}
}

func TestMembersWithHolesWaitForTheOneThatIsAway(t *testing.T) {
	t.Parallel()
	for _, upgraded := range []bool{false, true} {
		for name, lose := range map[string]func(m *machine){
			"all":       func(m *machine) { sure(0, m.disk.RemoveAll("/store/compacted")) },
			"oldest":    func(m *machine) { sure(0, m.disk.Remove(m.segments(reservedTopic)[0])) },
			"compacted": func(m *machine) { sure(0, m.disk.RemoveAll("/store/compacted/"+compactedTopic)) },
		} {
			t.Run(fmt.Sprint(name, "/upgraded=", upgraded), func(t *testing.T) {
				withArchives(t, majority, func(a *archives, away *machine) {
					a.stopAll()
					for _, m := range a.others(away) {
						if lose(m); upgraded {
							sure(0, m.disk.RemoveAll(inventoryFile))
						}
						m.start()
					}
					a.expectNoMaster(a.others(away)[0], "archive")
					away.start()
					a.expectAt(a.awaitService())
					a.expectEverywhere()
				})
			})
		}
	}
}

func TestRestartForgetsNoHole(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+slowCopy, func(a *archives, master *machine) {
		holed, wiped := a.others(master)[0], a.others(master)[1]
		holed.stop()
		sure(0, holed.disk.RemoveAll("/store/compacted"))
		holed.start()
		a.startCopy(wiped)
		master.kill()
		for _, m := range a.others(master) {
			m.stop()
			m.start()
		}
		a.expectNoMaster(wiped, "archive")
		a.expectEverywhere()
	})
}

// The first offsets of the plain topic were never archived, and that is no hole.
func TestIntactMembersWaitForNobody(t *testing.T) {
	t.Parallel()
	for _, upgraded := range []bool{false, true} {
		withArchives(t, majority+syncFlush, func(a *archives, away *machine) {
			if !upgraded {
				a.fill(away, plain, 5)
				a.expireLog(away)
				a.must(away, putTopicWith(topic, 1, longReserve))
			}
			a.stopAll()
			for _, m := range a.others(away) {
				if upgraded {
					sure(0, m.disk.RemoveAll(inventoryFile))
				}
				m.start()
			}
			began := time.Now()
			if a.expectAt(a.awaitService()); time.Since(began) > resumeLimit {
				a.failf("no service: for %v", time.Since(began))
			}
		})
	}
}

// The member that has the only copy needs a master before it can offer it.
func TestHolesAreNotSkippedWhileTheirLastCopyCatchesUp(t *testing.T) {
	t.Parallel()
	for _, givenUp := range []bool{false, true} {
		withArchives(t, majority+syncFlush, func(a *archives, away *machine) {
			for name := range a.want { // these are only in its log
				m := a.newMessage(plain, name, 0)
				m.key, a.want[name] = m.body, append(a.want[name], m.body)
				a.must(away, m.request())
			}
			away.stop()
			a.expireLog(a.awaitService())
			a.expireLog(a.awaitService())
			a.net.add(linkFault{from: away, port: replicationPort, delay: forever})
			for _, m := range a.others(away) {
				m.stop()
				sure(0, m.disk.RemoveAll("/store/compacted"))
			}
			for _, m := range a.brokers {
				m.start()
			}
			expectPulls := func(code int) {
				master := a.awaitService()
				elapse(time.Minute)
				for name := range a.want {
					if answer := a.observer.callAt(master, pull(consumers, slot{topic: name})); answer == nil || answer.Code != code {
						a.fatalf("archive: a pull of %s at %v gets %s", name, master, outcome(answer))
					}
				}
			}
			for range 2 { // neither the other member nor a restart vouches for the holes
				expectPulls(codec.RespSystemError)
				master := a.awaitService()
				if awaited := a.runtimeInfo(master)["archiveAwaits"]; awaited != away.addr() {
					a.failf("status: %v waits for %q", master, awaited)
				}
				master.stop()
				master.start()
			}
			if givenUp {
				a.allowUncleanElection()
				expectPulls(codec.RespPullOffsetMoved)
			}
			a.net.heal()
			elapse(time.Minute)
			a.expectEverywhere()
		})
	}
}
