package faultsim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seeds     = flag.Uint64("seeds", 36, "how many seeds to run")
	firstSeed = flag.Uint64("seed", 1, "the first seed")
)

const stepsPerSeed = 60

// actions are what a step can be, each with its weight.
var actions = []struct {
	weight int
	run    func(w *world)
}{
	{30, (*world).sendSome}, {8, (*world).pullAll}, {8, (*world).popSome}, {4, (*world).sendBack}, {4, (*world).decide},
	{10, func(w *world) { w.wait(time.Duration(w.rnd.IntN(4000)) * time.Millisecond) }},
	{2, (*world).stopAndStart}, {2, (*world).kill}, {2, (*world).cutPower}, {2, (*world).cutPowerSoon},
	{2, (*world).failSync}, {3, (*world).damage}, {1, (*world).fillDisk}, {2, (*world).stepClock},
	{2, (*world).expire}, {1, (*world).recreateTopic},
}

func TestSeeds(t *testing.T) {
	count := *seeds
	if testing.Short() {
		count = min(count, 6)
	}
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulate(t, seed) })
		})
	}
}

func simulate(t *testing.T, seed uint64) {
	w := newWorld(t, seed)
	defer w.close()
	w.shortRetention = (seed%9 == 1 || seed%9 == 3) && w.archive != retained // half of them with purges
	w.start()
	for _, topic := range topics {
		w.createTopic(topic)
	}
	var choices []func(w *world)
	for _, a := range actions {
		choices = append(choices, slices.Repeat([]func(w *world){a.run}, a.weight)...)
	}
	if w.archive != noArchive {
		choices = append(choices, slices.Repeat([]func(w *world){(*world).expireIntoFault}, 5)...)
	}
	if seed%3 == 0 { // purges excuse many messages, so most seeds have none
		choices = append(choices, slices.Repeat([]func(w *world){(*world).purge}, 3)...)
	}
	if w.shortRetention {
		choices = append(choices, slices.Repeat([]func(w *world){(*world).stayDown}, 4)...)
	}
	for range stepsPerSeed {
		pick(w, choices)(w)
		if w.wait(time.Millisecond); w.afterCut.Load() != nil || w.rnd.IntN(5) == 0 && w.ailing() {
			w.cure()
		}
	}
	w.drain()
}

// drain ends the faults and lets the consumers catch up.
func (w *world) drain() {
	w.cure()
	w.note("drain")
	w.clock.Step(time.Duration(w.latestWall-min(w.latestWall, w.clock.Millis())) * time.Millisecond)
	for w.undecided() != nil {
		w.decide()
	}
	for round := 0; round < 4 || round < 40 && len(w.owed()) > 0; round++ {
		w.wait(longestDelay / 3)
		w.pullAll()
		w.popAll(1)
	}
	w.cutPower()
	w.pullAll()
	if owed := w.owed(); len(owed) > 0 {
		w.t.Fatalf("not delivered: %s", strings.Join(owed, "; "))
	}
}

func pick[T any](w *world, from []T) T { return from[w.rnd.IntN(len(from))] }
