package stats

import (
	"slices"
	"sync/atomic"

	"skylark/codec/body"
)

// Sizes of the windows: Java keeps 7 samples of 10 s, 7 of 10 min and 25 of 1 h.
const (
	minuteSamples = 7
	hourSamples   = 7
	daySamples    = 25
)

type pair struct{ sum, times int64 }

// note is the value of a counter from a tick on.
type note struct {
	tick int
	pair
}

// item is one counter of one name and key. All but the counter belong to the manager's lock.
type item struct {
	Counter
	last pair // of the last note
	// notes are the changes at which a window begins or will begin, the oldest first. An idle counter gets no new ones.
	notes      []note
	table      map[string]*item // that has it
	key, group string
	index      int // in Manager.all

	series atomic.Pointer[Series] // only of TopicPutNums and GroupGetNums
}

// ticks counts the samples and keeps their times, the same for all items.
type ticks struct {
	n int // of 10 s
	// The times in ms of each window's samples, the oldest first.
	minuteAt, hourAt, dayAt []int64
}

func newTicks(now int64) *ticks {
	times := func(w window) []int64 { return slices.Repeat([]int64{now}, w.samples) }
	return &ticks{minuteAt: times(minuteWindow), hourAt: times(hourWindow), dayAt: times(dayWindow)}
}

// turn notes the time of a sample; sample does the same for an item afterwards.
func (t *ticks) turn(now int64) {
	t.n++
	for step, times := range map[int][]int64{1: t.minuteAt, minutesPer: t.hourAt, hoursPer: t.dayAt} {
		if t.n%step == 0 {
			copy(times, times[1:])
			times[len(times)-1] = now
		}
	}
}

// window is a span that moves in steps of so many ticks.
type window struct{ step, samples int }

var minuteWindow, hourWindow, dayWindow = window{1, minuteSamples}, window{minutesPer, hourSamples},
	window{hoursPer, daySamples}

// begin is the tick of the oldest sample at tick now.
func (w window) begin(now int) int { return (now/w.step - w.samples + 1) * w.step }

// needs reports whether the window has a sample in the ticks [from, to).
func (w window) needs(from, to, now int) bool { return (to-1)/w.step*w.step >= max(from, w.begin(now)) }

// sample notes the item's counter at the tick that turn has just begun.
func (it *item) sample(t *ticks) {
	now := it.pair()
	if now == it.last {
		return
	}
	kept := it.notes[:0]
	for i, n := range it.notes {
		to := t.n
		if i+1 < len(it.notes) {
			to = it.notes[i+1].tick
		}
		if minuteWindow.needs(n.tick, to, t.n) || hourWindow.needs(n.tick, to, t.n) || dayWindow.needs(n.tick, to, t.n) {
			kept = append(kept, n)
		}
	}
	it.notes, it.last = append(kept, note{t.n, now}), now
}

// at is the counter's value at the begin of a window.
func (it *item) at(w window, t *ticks) (p pair) {
	for _, n := range it.notes {
		if n.tick <= w.begin(t.n) {
			p = n.pair
		}
	}
	return p
}

// minSpanMillis keeps the rate of a counter that has just begun from being a spike.
const minSpanMillis = 10_000

// view is what happened between the oldest note of a window and now.
func view(first, now pair, at, nowMillis int64) *body.BrokerStatsItem {
	v := &body.BrokerStatsItem{Sum: now.sum - first.sum}
	v.TPS = float64(v.Sum) * 1000 / float64(max(nowMillis-at, minSpanMillis))
	if n := now.times - first.times; n > 0 {
		v.AvgPT = float64(v.Sum) / float64(n)
	}
	return v
}

func (it *item) data(t *ticks, now int64) body.BrokerStatsData {
	p := it.pair()
	minute, hour, day := it.at(minuteWindow, t), it.at(hourWindow, t), it.at(dayWindow, t)
	return body.BrokerStatsData{
		StatsMinute: view(minute, p, t.minuteAt[0], now),
		StatsHour:   view(hour, p, t.hourAt[0], now),
		StatsDay:    view(day, p, t.dayAt[0], now),
	}
}
