//go:build interop && linux

package failover

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var zero = time.Unix(1000, 0)

func at(ms int) time.Time { return zero.Add(time.Duration(ms) * time.Millisecond) }

func TestTurns(t *testing.T) {
	f := func(want int, acks ...ack) {
		t.Helper()
		got, shown := turnsOf(acks)
		require.Equal(t, want, got, shown)
	}
	by := func(addr string, start, end int) ack { return ack{addr: addr, start: at(start), end: at(end)} }
	f(0)
	f(1, by("a", 0, 1), by("a", 2, 3))
	f(2, by("a", 0, 1), by("b", 2, 3), by("b", 4, 5))
	f(1, by("a", 0, 3), by("b", 1, 4)) // either may have been first
	f(2, by("a", 0, 1), by("a", 2, 9), by("b", 3, 4), by("b", 5, 6))
	f(3, by("a", 0, 1), by("b", 2, 3), by("a", 4, 5))
	f(3, by("a", 4, 5), by("b", 2, 3), by("a", 0, 1)) // in any order
}

func TestGap(t *testing.T) {
	f := func(want int, from, to int, ends ...int) {
		t.Helper()
		var acks []ack
		for _, e := range ends {
			acks = append(acks, ack{end: at(e)})
		}
		require.Equal(t, time.Duration(want)*time.Millisecond, gap(acks, at(from), at(to)))
	}
	f(10, 0, 10)
	f(6, 0, 10, 2, 8)
	f(7, 0, 10, 7, 8)
	f(8, 0, 10, 1, 2)
	f(5, 10, 20, 3, 15, 22)
}

func TestFirstDifference(t *testing.T) {
	f := func(want int64, a, b map[int64][]byte, end int64) {
		t.Helper()
		require.Equal(t, want, firstDifference(a, b, end))
	}
	a := map[int64][]byte{0: []byte("abcd"), 4: []byte("efgh")}
	f(-1, a, a, 8)
	f(-1, a, map[int64][]byte{4: []byte("efgh")}, 8)
	f(6, a, map[int64][]byte{0: []byte("abcd"), 4: []byte("ef..")}, 8)
	f(-1, a, map[int64][]byte{0: []byte("abcd"), 4: []byte("ef..")}, 6)
}

func TestSetbacks(t *testing.T) {
	r := newRecord()
	now := time.Now()
	r.faultAt = now
	r.commits = []commit{{0, 10, now.Add(-9 * time.Second)}, {0, 20, now.Add(-4 * time.Second)}, {0, 30, now.Add(time.Second)},
		{1, 99, now.Add(-time.Minute)}}
	r.found(0, 20, now)
	r.found(0, 30, now.Add(time.Minute))
	require.Empty(t, r.setbacks)
	r.found(0, 12, now.Add(time.Minute))
	require.Equal(t, []setback{{queue: 0, had: 30, got: 12, lost: 4 * time.Second}}, r.setbacks)
}

func TestReceivedAgain(t *testing.T) {
	a := &audit{c: &cluster{}, r: newRecord(), logs: map[place]string{{0, 0}: "k", {0, 1}: "k"}}
	a.r.receive("k") // its ack fails
	for range 2 {
		a.r.receive("k")
		a.r.settle("k")
	}
	a.receivedAgain()
	require.Empty(t, a.f.wrong)
	a.r.receive("k")
	a.receivedAgain()
	require.Len(t, a.f.wrong, 1)
}

// Every fault comes before one comes twice, and a seed gives the same ones.
func TestDeck(t *testing.T) {
	c := &cluster{controllers: make([]*server, 3), net: &network{tc: true}}
	draw := func() (names []string) {
		d := &deck{rng: rand.New(rand.NewPCG(7, 0))}
		for range faults {
			names = append(names, d.draw(c).name)
		}
		return names
	}
	names := draw()
	require.Equal(t, names, draw())
	var all []string
	for i := range faults {
		all = append(all, faults[i].name)
	}
	require.ElementsMatch(t, all, names)
	one := &cluster{controllers: make([]*server, 1), net: &network{}}
	d := &deck{rng: rand.New(rand.NewPCG(7, 0))}
	for range 3 * len(faults) {
		require.Empty(t, d.draw(one).skip(one))
	}
}

func TestLedger(t *testing.T) {
	var g ledger
	g.add(&stream{lanes: 1, ordered: true}, "T", nil)
	for _, line := range []string{"C T/0/0/0", "S T/0/0/1 1", "C T/0/0/1", "S T/0/1/0 2", "S T/0/2/0 3", "S T/0/3/0 4",
		"C T/0/3/0", "C T/0/3/0", "C T/0/3/0", "C T/0/1/0", "E a timeout"} {
		require.NoError(t, g.line(strings.Fields(line)))
	}
	require.Error(t, g.line([]string{"C", "T/1/0/0"}))
	require.Equal(t, tally{acked: 4, disordered: 1, resent: 1, redelivered: 2}, g.sum(nil))
	require.NoError(t, g.sent(g.ahead(0)))
	require.Error(t, g.sent(g.ahead(1)))
	require.ErrorContains(t, g.delivered(g.ahead(0)), "1 from T/0/2 on")
}

func TestUnserved(t *testing.T) {
	f := func(kind string, first int, stored map[int64]string, want ...int) {
		t.Helper()
		l := &lane{stream: &stream{name: kind}, acks: []ack{{key: "T/0/0/0"}, {key: "T/0/1/0", at: place{offset: 1}}}}
		require.Equal(t, want, l.unserved(first, 2, stored))
	}
	f("kept", 0, map[int64]string{0: "T/0/0/0", 1: "T/0/1/0"})
	f("kept", 0, map[int64]string{1: "T/0/1/0"}, 0)
	f("kept", 0, map[int64]string{1: "T/0/0/0", 2: "T/0/1/0"}, 0, 1) // renumbered
	f("ordered", 1, map[int64]string{1: "T/0/1/0"})
	f("compacted", 0, map[int64]string{1: "T/0/1/0"})
	f("compacted", 0, map[int64]string{0: "T/0/0/0", 4: "T/0/4/0"}, 1)
	f("compacted", 0, nil, 0, 1)
}
