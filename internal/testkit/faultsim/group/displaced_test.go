package group

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"skylark/codec"
)

// loseSegments restarts members without the segments of the compacted topic that pick selects.
func (a *archives) loseSegments(members []*machine, pick func([]string) []string) {
	for _, m := range members {
		m.stop()
	}
	settings := a.settings
	a.settings += "skipLostArchives=true\n"
	for _, m := range members {
		for _, name := range pick(m.segments(compactedTopic)) {
			sure(0, m.disk.Remove(name))
		}
		m.start()
	}
	a.settings = settings
	a.allowUncleanElection()
	a.awaitService()
	elapse(time.Minute)
	req := request(codec.ReqUpdateControllerConfig, nil, nil)
	req.Body = []byte("enableElectUncleanMaster=false")
	a.must(a.controllers[0], req)
}

// upgrade restarts the group, with the given members as an earlier release leaves them.
func (a *archives) upgrade(members []*machine) {
	for _, m := range a.brokers {
		if m.process != nil {
			m.stop()
		}
	}
	for _, m := range members {
		sure(0, m.disk.RemoveAll(inventoryFile))
	}
	a.actAsThisRelease()
	for _, m := range a.brokers {
		m.start()
	}
	elapse(4 * time.Minute)
}

func (a *archives) expectNothingDisplaced(m *machine) {
	if names, _ := m.disk.List("/store/compacted.displaced/" + compactedTopic); len(names) > 0 {
		a.failf("archive: %v still keeps displaced segments of the queues %v", m, names)
	}
}

func TestPullFromAMasterWithAHoleKeepsTheLastCopy(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush, func(a *archives, master *machine) {
		away := a.others(master)[0]
		elapse(longEnough)
		away.stop()
		a.archived(master, 30)
		a.expireLog(master)
		a.loseSegments(a.others(away), func(all []string) []string { return all[1:2] })
		a.actAsEarlierRelease()
		settings := a.settings
		a.settings += "archiveCopyBytesPerSecond=2000\n"
		for seconds := range 4 { // each pull ends at another place
			away.start()
			elapse(time.Duration(5+4*seconds) * time.Second)
			away.kill()
		}
		a.settings = settings
		away.start()
		a.awaitComplete(away)
		elapse(time.Minute)
		a.upgrade(a.others(away))
		a.expectEverywhere()
		a.expectNothingDisplaced(away)
	})
}

func TestDisplacedSegmentsBringNoDeletedKeyBack(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush, func(a *archives, master *machine) {
		away := a.others(master)[0]
		elapse(longEnough)
		away.stop()
		deletion := a.newMessage(plain, compactedTopic, 0)
		deletion.key, deletion.body, a.want[compactedTopic] = a.want[compactedTopic][0], "", a.want[compactedTopic][1:]
		a.must(master, deletion.request())
		a.archived(master, 130)
		elapse(time.Minute)
		a.actAsEarlierRelease()
		away.start()
		a.awaitComplete(away)
		a.makeMaster(away)
		a.must(away, skipLostRequest())
		elapse(time.Minute)
		a.expectAt(away)
		a.upgrade(a.others(away))
		a.expectEverywhere()
		a.expectNothingDisplaced(away)
	})
}

func TestLastCopyIsNotTakenForADeletedTopic(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush, func(a *archives, master *machine) {
		away := a.others(master)[0]
		elapse(longEnough)
		away.stop()
		old, others := len(master.segments(compactedTopic)), a.others(away)
		inFirst := offsetsBefore(master.segments(compactedTopic)[1])
		a.archived(master, 30)
		a.expireLog(master)
		a.loseSegments(others, func(all []string) []string { return all[1:old] })
		a.actAsEarlierRelease()
		for range others { // each pulls from the other, and then takes its role
			source := a.awaitService()
			m := others[1-slices.Index(others, source)]
			m.stop()
			sure(0, m.disk.RemoveAll("/store/compacted/"+compactedTopic))
			m.start()
			a.awaitComplete(m)
			elapse(longEnough)
			a.must(m, skipLostRequest())
			source.stop()
			source.start()
			a.awaitComplete(source)
			if a.awaitService() != m {
				a.fatalf("wrong master: %v has not taken over", m)
			}
		}
		master = a.awaitService()
		for range inFirst { // so that the pulled copies keep none of the old records
			update := a.newMessage(plain, compactedTopic, 0)
			update.key = a.want[compactedTopic][0]
			a.want[compactedTopic] = append(a.want[compactedTopic][1:], update.body)
			a.must(master, update.request())
		}
		a.archived(master, 130)
		elapse(time.Minute)
		a.upgrade(others)
		a.expectEverywhere()
		a.expectNothingDisplaced(away)
	})
}

func offsetsBefore(segment string) int {
	first, _, _ := strings.Cut(path.Base(segment), "-")
	return sure(strconv.Atoi(first))
}
