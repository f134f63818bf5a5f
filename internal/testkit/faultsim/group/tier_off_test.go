package group

import (
	"strings"
	"testing"
	"time"

	"skylark/codec"
)

const lacksTier = "settings of the tiered storage"

func (m *machine) startWithoutTier() {
	all := m.rig.settings
	defer func() { m.rig.settings = all }()
	m.rig.settings = strings.Replace(all, tiered, "", 1)
	m.start()
}

// forgetTier leaves only what an earlier release knew of the tier.
func (m *machine) forgetTier() {
	sure(0, m.disk.Remove("/store/tiered.inventory"))
	sure(0, m.disk.Remove("/store/tiered.expected"))
}

// forgetTierSettings checks that no consumer skips while a member runs without them.
func (w *world) forgetTierSettings() {
	m := pick(w.rnd, w.others(w.repairAll())...)
	pick(w.rnd, m.kill, m.stop, m.wipe)()
	m.startWithoutTier()
	w.await("it is in the set", func() bool { return w.inSet(m) })
	elapse(w.upTo(10 * time.Second))
	w.handOver(w.awaitService())
	w.expectNoSkip(w.awaitService())
	m.kill()
	m.start()
}

func TestMemberWithoutTheTiersSettingsCannotLead(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(a *archives, m *machine){
		"restart":  func(_ *archives, m *machine) { m.kill() },
		"new disk": func(_ *archives, m *machine) { m.wipe() },
		"upgrade": func(_ *archives, m *machine) {
			m.stop()
			m.forgetTier()
		},
		"long absence": func(a *archives, m *machine) {
			m.stop()
			a.expireLog(a.awaitService())
			a.expireLog(a.awaitService())
		},
	} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority+syncFlush+tiered, func(a *archives, master *machine) {
				m := a.others(master)[0]
				event(a, m)
				m.startWithoutTier()
				elapse(10 * time.Second)
				a.await("it names its lack", func() bool { return strings.Contains(a.runtimeInfo(m)["replicaLacks"], lacksTier) })
				a.await("it is in the set", func() bool { return a.inSet(m) })
				master.kill()
				a.await("the third leads", func() bool { return a.observer.lookUp().master == a.others(master)[1] })
				a.expectAt(a.awaitService())
				a.cutPower(m, a.others(master)[1])
				m.startWithoutTier()
				a.expectNoMaster(m, lacksTier)
				m.stop()
				a.expectEverywhere()
			})
		})
	}
}

func TestMemberLosesTheTiersSettingsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(a *archives, m *machine){
		"the others are older": func(a *archives, _ *machine) { a.actAsEarlierRelease() },
		"the others are down":  func(a *archives, m *machine) { a.cutPower(a.others(m)...) },
		"new disk": func(a *archives, m *machine) {
			m.wipe()
			a.actAsEarlierRelease()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withArchives(t, majority+syncFlush+tiered, func(a *archives, master *machine) {
				m := a.others(master)[0]
				m.stop()
				m.forgetTier()
				event(a, m)
				m.startWithoutTier()
				if within(time.Minute, func() bool { return m.process.ready() == nil }) {
					a.fatalf("%v is ready without its tier", m)
				}
				if lacks := a.runtimeInfo(m)["replicaLacks"]; !strings.Contains(lacks, lacksTier) {
					a.fatalf("%v does not wait for its tier: %q", m, lacks)
				}
				m.stop()
				a.actAsThisRelease()
				a.expectEverywhere()
			})
		})
	}
}

func TestRollingUpgradeThatDropsTheTiersSettingsSkipsNothing(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush+tiered, func(a *archives, master *machine) {
		a.actAsEarlierRelease()
		for _, m := range append(a.others(master), master) {
			m.stop()
			if m.forgetTier(); m == master {
				a.actAsThisRelease()
			}
			m.startWithoutTier()
			elapse(10 * time.Second)
		}
		elapse(time.Minute)
		for _, m := range a.brokers {
			if lacks := a.runtimeInfo(m)["replicaLacks"]; !strings.Contains(lacks, lacksTier) {
				a.fatalf("%v does not wait for its tier: %q", m, lacks)
			}
		}
		a.cutPower(a.brokers...)
		a.expectEverywhere()
	})
}

func TestTierThatAnEarlierReleaseTurnedOffStaysOff(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush+tiered, func(a *archives, _ *machine) {
		a.cutPower(a.brokers...)
		a.settings = strings.Replace(a.settings, tiered, "", 1)
		for _, m := range a.brokers {
			m.forgetTier()
			m.start()
		}
		delete(a.want, reservedTopic)
		a.expectEverywhere()
		a.expireLog(a.awaitSync())
		a.cutPower(a.brokers...)
		for _, m := range a.brokers[1:] { // the third is not needed again
			m.start()
		}
		a.expectAt(a.awaitService())
	})
}

func (r *rig) giveSlavesATier(master *machine) {
	r.settings += tiered
	for _, m := range r.others(master) {
		m.stop()
		m.start()
		r.awaitSync()
	}
}

func TestTierThatNeverHadAMessageCanBeTakenBack(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		r.expireLog(master)
		r.giveSlavesATier(master)
		for _, m := range r.others(master) {
			elapse(time.Minute)
			m.stop()
			m.startWithoutTier()
		}
		elapse(time.Minute)
		r.expireLog(r.awaitSync())
	})
}

func TestMasterKeepsItsLogAsSoonAsASlaveHasATier(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		r.giveSlavesATier(master)
		master.backdate(r.rollLog(master))
		if elapse(2 * time.Minute); sure(master.disk.List("/store/commitlog"))[0] != strings.Repeat("0", 20) {
			r.fatalf("archive: %v has deleted its log", master)
		}
	})
}

func TestMasterWithoutTheTiersSettingsStopsConsumers(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		r.net.ignore(codec.ReqListArchive)
		r.giveSlavesATier(master)
		r.must(master, putTopic("Tiered", 1))
		r.must(master, r.newMessage(plain, "Tiered", 0).request())
		r.expireLog(master)
		r.net.change(func() { r.net.ignored = nil })
		elapse(time.Minute)
		answer := r.observer.callAt(master, pull(consumers, slot{topic: "Tiered"}))
		if answer == nil || !strings.Contains(answer.Remark, lacksTier) {
			r.fatalf("archive: a pull of a tiered message gets %s", outcome(answer))
		}
	})
}

func TestTierIsTurnedOnMemberByMember(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring, func(r *rig, master *machine) {
		m := r.newMessage(plain, "Tiered", 0)
		a := &archives{r, map[string][]string{"Tiered": {m.body}}}
		r.must(master, putTopic("Tiered", 1))
		r.must(master, m.request())
		r.settings += tiered
		for _, next := range append(r.others(master), master) {
			next.stop()
			next.start()
			elapse(time.Minute)
			end := r.rollLog(r.awaitSync())
			for _, member := range r.brokers {
				member.backdate(end)
			}
			elapse(time.Minute)
			if next != master { // it must remember the others' tier when nobody answers
				r.cutPower(r.brokers...)
				master.startWithoutTier()
				master.backdate(end)
				if elapse(2 * time.Minute); !master.backdate(end) {
					r.fatalf("archive: %v has deleted its log", master)
				}
			}
			a.expectEverywhere()
		}
		r.expireLog(r.awaitSync())
		a.expectEverywhere()
	})
}

func TestMemberThatLosesTheTiersSettingsKeepsItsLog(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush+expiring+tiered, func(r *rig, master *machine) {
		end := r.rollLog(master)
		elapse(5 * time.Second)
		r.cutPower(r.servers()...)
		master.backdate(end)
		master.startWithoutTier()
		if elapse(2 * time.Minute); sure(master.disk.List("/store/commitlog"))[0] != strings.Repeat("0", 20) {
			r.fatalf("archive: %v has deleted its log", master)
		}
	})
}

func TestOperatorGivesUpATier(t *testing.T) {
	t.Parallel()
	withArchives(t, majority+syncFlush+tiered, func(a *archives, _ *machine) {
		restartAll := func() {
			a.cutPower(a.brokers...)
			for _, m := range a.brokers {
				m.startWithoutTier()
			}
		}
		restartAll()
		elapse(time.Minute)
		for _, m := range a.brokers {
			if lacks := a.runtimeInfo(m)["replicaLacks"]; !strings.Contains(lacks, lacksTier) || m.process.ready() == nil {
				a.fatalf("%v does not wait for its tier: %q", m, lacks)
			}
			a.must(m, skipLostRequest())
		}
		a.awaitSync()
		elapse(time.Second)
		restartAll() // without the setting
		delete(a.want, reservedTopic)
		a.expectEverywhere()
	})
}
