package group

import (
	"testing"
)

// No member can prove alone that it has no hole, and the log of one ends too early for it to list its archive.
func TestUpgradedGroupServesThoughOneMemberIsBehind(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]string{"quorum": majority, "allAck": allAck} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, mode, func(a *archives, master *machine) {
				a.fill(master, plain, 5)
				a.expireLog(master)
				a.must(master, putTopicWith(topic, 1, longReserve))
				elapse(longEnough)
				a.others(master)[0].stop()
				elapse(longEnough)
				a.fill(a.awaitService(), plain, 1)
				elapse(longEnough)
				for _, m := range []*machine{a.others(master)[1], master} {
					m.stop()
				}
				for _, m := range a.brokers {
					sure(0, m.disk.RemoveAll(inventoryFile))
					m.start()
				}
				a.expectAt(a.awaitService())
				a.expectEverywhere()
			})
		})
	}
}
