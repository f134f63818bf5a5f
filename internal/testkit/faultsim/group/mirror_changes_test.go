package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/internal/shared/insight"
)

// The operator of a mirror's source changes this topic and this group at random.
const changingTopic, changingGroup = "Changing", "changing"

// changeSource makes a few changes, of which some may fail or be refused.
func (w *mirrored) changeSource() {
	for range 1 + w.rnd.IntN(6) {
		count, first := 1+w.rnd.IntN(3), slot{changingTopic, 0, 0}
		attribute := func(key string) string { return pick(w.rnd, "-"+key, fmt.Sprintf("+%s=%d", key, 1000*count)) }
		send := func() *codec.Command { return w.newMessage(plain, changingTopic, int32(w.rnd.IntN(count))).request() }
		unlimited := body.NewSubscriptionGroupConfig(changingGroup)
		unlimited.Attributes = map[string]string{"-" + rate.ReceiveRate: ""}
		for _, req := range pick(w.rnd, [][]*codec.Command{
			{putTopicWith(changingTopic, count, attribute(rate.SendRate))},
			{putTopicWith(changingTopic, count, attribute("reserve.time"))},
			{send(), send(), send()},
			{purge(changingTopic)},
			{deleteTopic(changingTopic), putTopic(changingTopic, count), send(), send(), send()},
			{putGroup(changingGroup, count), commit(changingGroup, first)},
			{limitGroup(changingGroup, fmt.Sprint(count)), commit(changingGroup, first)},
			{request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, unlimited)},
			{deleteGroup(changingGroup)},
			{putMode(changingGroup, changingTopic, count)},
			{reset(changingGroup, slot{changingTopic, 0, codec.QueueOffset(count - 1)})},
		}...) {
			w.note("%s: %s", codec.RequestCodeName(req.Code), outcome(w.observer.callAt(w.awaitMaster(), req)))
		}
		w.pass(w.upTo(1500 * time.Millisecond))
	}
}

const targetNameServer = "127.0.0.41:9876"

// drawSite returns the settings of one of two sites. They share access control, and each draws its own storage.
func drawSite(seed, site uint64) string {
	settings := majority + syncFlush + expiring + []string{"", "", guarded}[seed%3]
	_, drawn, _ := drawMix(2*seed + site)
	for _, option := range []string{tiered, keyValueQueues, suppression} {
		if strings.Contains(drawn, option) {
			settings += option
		}
	}
	return settings
}

// withTwoSites runs f for the first seed, and for as many more as given.
func withTwoSites(t *testing.T, more uint64, f func(old, standby *world)) {
	for seed := *firstSeed; seed <= *firstSeed+more; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			run(t, seed, 1, drawSite(seed, 0)+registers, func(r *rig) {
				defer r.startNameServer().end(false)
				defer r.startNameServerOn(41).end(false)
				r.withTarget(drawSite(seed, 1)+"namesrvAddr="+targetNameServer+"\n", func(w *mirrored) { f(w.world, w.copy) })
			})
		})
	}
}

// TestMirrorSwitch has a producer follow the routes while both groups fail.
func TestMirrorSwitch(t *testing.T) {
	withTwoSites(t, *seeds/seedsPerMirror, func(old, standby *world) {
		w, user := &mirrored{old, standby}, old.credentials()
		w.must(w.awaitService(), putTopic(changingTopic, 1))
		for _, name := range []string{topic, orderedTopic, probeTopic} {
			standby.must(standby.awaitMaster(), deleteTopic(name))
		}
		w.tell(insight.MirrorChange{Action: insight.CreateMirror,
			Login: &insight.MirrorLogin{AccessKey: user.AccessKey, SecretKey: user.SecretKey},
			Spec:  &insight.MirrorSpec{From: []string{sourceNameServer}, Broker: brokerName, RouteToSource: true}})
		w.tell(insight.MirrorChange{Action: insight.PromoteMirror})
		var sent, got []string
		send := func(to *world) bool {
			m := w.newMessage(plain, changingTopic, 0)
			ok := succeeded(to.observer.callAt(to.awaitMaster(), m.request()))
			if ok {
				sent = append(sent, m.body)
			}
			return ok
		}
		for i, fault := 0, w.rnd.IntN(30); i < 60; i++ {
			if side := pick(w.rnd, old, standby); i == fault {
				side.awaitMaster().kill()
			} else {
				send(side)
			}
			elapse(100 * time.Millisecond)
		}
		w.await("both sites take sends for the target", func() bool { return send(standby) && send(old) })
		for _, d := range standby.readQueue(standby.awaitMaster(), codec.ToolsConsumerGroup, slot{changingTopic, 0, 0}) {
			if slices.Contains(sent, d.body) {
				got = append(got, d.body)
			}
		}
		if !slices.Equal(sent, got) {
			w.failf("switch: sent %v, but the target has %v", sent, got)
		}
	})
}

// TestMirrorChanges moves a topic to a second group and back, while its settings change and both groups fail.
func TestMirrorChanges(t *testing.T) {
	const mostSeeds = 60 // each takes several seconds, and `make sim` has an hour for all tests
	withTwoSites(t, min(*seeds/seedsPerMirror, mostSeeds-1), func(old, standby *world) {
		(&mirrored{old, standby}).moveWithChanges(insight.PromoteMirror)
		(&mirrored{standby, old}).moveWithChanges(pick(old.rnd, insight.PromoteMirror, insight.ForceMirror))
	})
}

func (w *mirrored) moveWithChanges(promotion insight.MirrorAction) {
	const timerTopic, delay = "Timers", 90 * time.Second
	w.copy.must(w.copy.awaitService(), deleteTopic(timerTopic)) // on the way back, it has diverged
	w.prepareSource()
	there := w.tablesOf(w.awaitMaster())
	for key, own := range w.copy.tablesOf(w.copy.awaitMaster()) { // a group without offsets has not moved, and would stay
		if name, ok := strings.CutPrefix(key, "whole group "); ok && isChanging(name) && there[key] != own {
			w.copy.must(w.copy.awaitMaster(), deleteGroup(name))
		}
	}
	w.must(w.awaitService(), putTopic(timerTopic, 1))
	user := w.credentials()
	w.await("the mirror is created", func() bool {
		_, _, err := w.copy.run("mirror create", "m", "--from="+w.nameServer(), "--topics="+changingTopic+"*,"+timerTopic,
			"--sourceAccessKey="+user.AccessKey, "--sourceSecretKey="+user.SecretKey, fmt.Sprint("--copyUsers=", w.has(guarded)))
		w.note("mirror create: %v", err)
		for name := range w.copy.changingTopics() { // retention may have left nothing to compare
			if err != nil && strings.Contains(err.Error(), "topic "+name+":") {
				w.copy.must(w.copy.awaitService(), deleteTopic(name))
			}
		}
		return err == nil
	})
	w.reconcile()
	w.administer()
	w.prepareSource()
	timer, boots := w.newMessage(timed, timerTopic, 0), w.boots()
	timer.due, timer.body = time.Now().Add(delay), "timer of "+w.nameServer()
	w.must(w.awaitService(), timer.request())
	for range 3 {
		w.copy.strike()
		w.changeSource()
		w.mixedFaults()
		w.repairAll()
		w.reconcile()
	}
	if w.rnd.IntN(2) == 0 && time.Until(timer.due) > 20*time.Second {
		for range 4 {
			w.copy.rollLog(w.copy.awaitService())
		}
		w.copy.limitLog()
		w.copy.noteExpired()
	}
	w.tell(insight.MirrorChange{Action: promotion})
	w.copy.mixedFaults()
	w.copy.repairAll()
	elapse(max(time.Until(timer.due), 0) + 2*time.Second)
	w.await("the source is no longer needed", func() bool { m := w.status(); return m.SourceIdle || m.Ended })
	copies := func(site *world) []delivery {
		all := site.readQueue(site.awaitMaster(), codec.ToolsConsumerGroup, slot{timerTopic, 0, 0})
		return slices.DeleteFunc(all, func(d delivery) bool { return d.body != timer.body })
	}
	// A power cut can make the source repeat a roll, and so the timer. The mirror must add no repeat of its own.
	if got := copies(w.copy); w.boots() == boots || len(got) < 2 || len(got) != len(copies(w.world)) {
		w.expectExactly("timers", got, timer.body)
	}
	if differences := w.differences(); len(differences) > 0 {
		w.failf("changed by the promotion: %v", differences)
	}
	w.tell(insight.MirrorChange{Action: insight.DeleteMirror})
}

// boots counts how often the brokers' machines have got power.
func (r *rig) boots() (n int) {
	for _, m := range r.brokers {
		n += m.boots
	}
	return n
}
