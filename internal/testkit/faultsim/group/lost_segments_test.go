package group

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/vfs"
)

// loseObjects takes some of reservedTopic's objects out of the tier, by their place in the queue. restore puts them back.
func (r *rig) loseObjects(chosen func(place int) bool) (restore func()) {
	dir, backup := path.Join("/tier", reservedTopic, "0"), map[string][]byte{}
	names, _ := r.tier.List(dir) // there is none before the first upload
	for place, name := range slices.Sorted(slices.Values(names)) {
		file := path.Join(dir, name)
		if data, err := vfs.ReadFile(r.tier, file); err == nil && chosen(place) && r.tier.Remove(file) == nil {
			r.note("the tier loses %s", name)
			backup[file] = data
		}
	}
	return func() {
		for file, data := range backup {
			sure(0, vfs.MkdirAllSync(r.tier, dir))
			sure(0, vfs.WriteFileAtomic(r.tier, file, data, false))
			r.relistedAt = time.Now().Add(time.Minute)
		}
	}
}

// tierLosesObjects checks that a consumer waits at them, whatever happens to the members meanwhile.
func (w *world) tierLosesObjects() {
	defer w.loseObjects(func(int) bool { return w.rnd.IntN(2) == 0 })()
	w.mixedFaults()
	w.expectNoSkip(w.repairAll())
}

func (w *world) expectNoSkip(master *machine) {
	for i, d := range w.readQueue(master, codec.ToolsConsumerGroup, slot{topic: reservedTopic}) {
		if d.at.offset != codec.QueueOffset(i) {
			w.fatalf("archived message lost: %v skips from offset %d to %v", master, i, d.at)
		}
	}
}

// loseSegment removes the first segment of reservedTopic from every member. restore puts it back on the master.
func (a *archives) loseSegment() (restore func()) {
	elapse(longEnough) // for the inventories
	file := a.brokers[0].segments(reservedTopic)[0]
	backup := sure(vfs.ReadFile(a.brokers[0].disk, file))
	for _, m := range a.brokers {
		sure(0, m.disk.Remove(m.segments(reservedTopic)[0]))
		m.stop()
	}
	for _, m := range a.brokers {
		m.start()
	}
	a.awaitSync()
	return func() {
		sure(0, vfs.WriteFileAtomic(a.awaitService().disk, file, backup, false))
		elapse(2 * time.Minute) // for its listing, and the others' comparison
	}
}

func TestEveryMasterStopsAtALostSegment(t *testing.T) {
	t.Parallel()
	losses := map[string]func(a *archives) (restore func()){
		tiered: func(a *archives) func() { return a.loseObjects(func(place int) bool { return place == 0 }) },
		"":     (*archives).loseSegment,
	}
	for name, event := range map[string]func(a *archives, m *machine){
		"restart":  func(_ *archives, m *machine) { m.kill() },
		"new disk": func(_ *archives, m *machine) { m.wipe() },
		"new disk and restart": func(a *archives, m *machine) {
			m.wipe()
			m.start()
			a.awaitComplete(m)
			a.cutPower(m)
		},
		"long absence": func(a *archives, m *machine) {
			m.stop()
			a.expireLog(a.awaitService())
			a.expireLog(a.awaitService())
		},
	} {
		for settings, lose := range losses {
			t.Run(fmt.Sprint(name, "/tier=", settings != ""), func(t *testing.T) {
				withArchives(t, majority+syncFlush+settings, func(a *archives, master *machine) {
					a.archived(master, 10)
					restore := lose(a)
					for _, m := range a.brokers {
						event(a, m)
						m.start()
						a.awaitSync()
					}
					for _, m := range a.brokers {
						a.makeMaster(m)
						elapse(2*listTime + time.Second)
						answer := a.observer.callAt(m, pull(consumers, slot{topic: reservedTopic}))
						if answer == nil || !strings.Contains(answer.Remark, "skipLostArchives") {
							a.fatalf("archive: a pull of a lost segment at %v gets %s", m, outcome(answer))
						}
					}
					restore()
					a.expectEverywhere()
				})
			})
		}
	}
}

func TestNewDiskLearnsOfALossThatItsOwnCopyReveals(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush, func(a *archives, master *machine) {
		a.archived(master, 10)
		copier := a.others(master)[0]
		copier.wipe()
		for _, m := range a.others(copier) {
			sure(0, m.disk.Remove(m.segments(reservedTopic)[0]))
		}
		copier.start()
		a.makeMaster(copier)
		answer := a.observer.callAt(copier, pull(consumers, slot{topic: reservedTopic}))
		if answer == nil || !strings.Contains(answer.Remark, "skipLostArchives") {
			a.fatalf("archive: a pull of a lost segment gets %s", outcome(answer))
		}
	})
}
