package ops

import (
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/rate"
	"skylark/internal/shared/insight"

	"github.com/stretchr/testify/require"
)

var noon = time.Date(2030, 1, 31, 12, 0, 0, 0, time.FixedZone("", 8*3600))

func TestParseTime(t *testing.T) {
	for text, age := range map[string]time.Duration{"now": 0, "90m": 90 * time.Minute, "-2d": 48 * time.Hour,
		"2030-01-31": 12 * time.Hour, "2030-01-31 11:00": time.Hour, "2030-01-31T03:00:00Z": time.Hour,
		"2030-01-31#11:59:59:250": 750 * time.Millisecond, "1896062399000": time.Second} {
		got, err := ParseTime(text, noon)
		require.NoError(t, err, text)
		require.Equal(t, age, noon.Sub(got), text)
	}
	for _, text := range []string{"", "-", "1896062399", "-5", "+1h", "yesterday", "2030-02-30", "1969-01-01", "900000h"} {
		_, err := ParseTime(text, noon)
		require.Equal(t, Invalid, KindOf(err), text)
	}
}

// Brokers take a negative time for the end of a queue, so a reset to it would skip everything.
func FuzzParseTime(f *testing.F) {
	f.Add("2030-01-31#11:59:59:250")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := ParseTime(text, noon); err == nil {
			require.GreaterOrEqual(t, got.UnixMilli(), int64(0))
		}
	})
}

func TestALongStallIsToldInMinutes(t *testing.T) {
	var d Diagnosis
	d.addStuck([]Progress{{awaited: true, stalled: 45 * time.Second}}, time.Second)
	d.addStuck([]Progress{{awaited: true, stalled: 591 * time.Second}}, time.Second)
	require.Equal(t, "no progress for at least 45.0 s", d.Findings[0].Detail)
	require.Equal(t, "no progress for 9 minutes", d.Findings[1].Detail)
}

func TestDiagnose(t *testing.T) {
	// The queue has a lag of 100, and then gets in and finishes out messages.
	f := func(in, out, retries int64, change func(*Group, *Progress), want ...Cause) {
		t.Helper()
		before := &Group{Queues: []Progress{{End: 100, Lag: 100, busy: true}}}
		after := &Group{Members: []Member{{}}, ownersKnown: true, OutRate: float64(out),
			Queues: []Progress{{End: codec.QueueOffset(100 + in), Lag: 100 + in - out, Owner: "c", busy: true}}}
		change(after, &after.Queues[0])
		var got []Cause
		for _, finding := range diagnose(before, after, time.Second, retries).Findings {
			got = append(got, finding.Cause)
		}
		require.Equal(t, want, got)
	}
	plain := func(*Group, *Progress) {}
	f(500, 480, 20, plain, Healthy)
	f(50, 10, 0, plain, SlowConsumers)
	f(0, 10, 0, plain, CatchingUp)
	openFor := func(millis int64) func(*Group, *Progress) {
		return func(_ *Group, q *Progress) {
			q.ByKey = &insight.KeyOrder{Blocked: []insight.BlockedKey{{OpenMillis: millis, Waiting: q.Lag - 1}}}
		}
	}
	f(50, 10, 0, openFor(999), SlowConsumers)
	f(50, 10, 0, openFor(1000), BlockedKeys)
	f(0, 100, 5000, plain, RetryStorm)
	f(5, 0, 0, func(g *Group, _ *Progress) { g.Members = nil }, NoConsumer)
	f(0, 100, 0, func(g *Group, _ *Progress) { g.Members = nil }, Healthy)
	f(5, 0, 0, func(g *Group, _ *Progress) { g.Config.Enabled = new(false) }, Disabled)
	f(5, 0, 0, func(g *Group, q *Progress) { g.Conflict, q.Owner = "a and b", "" }, UnequalSubscriptions, UnownedQueue)
	f(5, 0, 0, func(_ *Group, q *Progress) { q.Owner, q.Popped = "", true }, SlowConsumers)
	f(5, 0, 0, func(_ *Group, q *Progress) { q.Ordered = true }, StuckOrderedMessage)
	f(5, 0, 0, func(_ *Group, q *Progress) { q.Ordered, q.busy = true, false }, SlowConsumers)
	f(5, 0, 0, func(g *Group, q *Progress) { g.Conflict, q.busy = "a and b", false }, UnequalSubscriptions)
	f(5, 0, 0, func(_ *Group, q *Progress) { q.InFlight, q.busy = q.Lag, false }, Healthy)
	f(5, 0, 0, func(_ *Group, q *Progress) { q.InFlight, q.busy, q.LagSeconds = q.Lag, false, 60 }, SlowConsumers)
	f(50, 10, 5000, func(_ *Group, q *Progress) { q.Popped, q.InFlight = true, q.Lag }, RetryStorm)
	held := func(g *Group, q *Progress) {
		g.limits, q.Ordered = map[string]rate.Usage{"": {PerSecond: 10, Held: 1}}, true
	}
	f(50, 10, 0, held, RateLimited)
	f(5, 0, 0, held, RateLimited)
	f(0, 100, 0, held, Healthy)
	f(50, 10, 0, func(g *Group, _ *Progress) { g.limits = map[string]rate.Usage{"": {PerSecond: 99}} }, SlowConsumers)
	f(5, 1, 0, func(_ *Group, q *Progress) { q.Ordered = true }, SlowConsumers)
}

// The retries of blocked keys can use up the limit. Nothing is finished then, and some messages are always in flight.
func TestALimitThatBlockedKeysUseUpIsNotBlamedOnTheHandler(t *testing.T) {
	f := func(end codec.QueueOffset, want ...Cause) {
		t.Helper()
		group := func(held int64) *Group {
			return &Group{Members: []Member{{}}, limits: map[string]rate.Usage{"": {PerSecond: 1, Held: held}},
				Queues: []Progress{{End: end, Lag: int64(end), InFlight: 1, Popped: true, Ordered: true, busy: true, delivered: 1,
					ByKey: &insight.KeyOrder{Blocked: []insight.BlockedKey{{Failures: 3}}}}}}
		}
		var got []Cause
		for _, finding := range diagnose(group(0), group(5), time.Second, 0).Findings {
			got = append(got, finding.Cause)
		}
		require.Equal(t, want, got)
	}
	f(100, RateLimited, BlockedKeys)
	f(1, BlockedKeys)
}

// Work on another topic does not show that a handler is slow: the consumers' user may have lost its rights to this one.
func TestATopicThatNobodyPopsIsNotBlamedOnTheHandler(t *testing.T) {
	f := func(served, waiting, advice string) {
		t.Helper()
		group := func(end codec.QueueOffset) *Group {
			return &Group{Name: "g", Members: []Member{{}}, Queues: []Progress{{Topic: served, End: end, Popped: true},
				{Topic: waiting, Queue: 1, End: 100, Lag: 100, Popped: true}}}
		}
		require.Contains(t, diagnose(group(0), group(5), time.Second, 0).Findings[0].Advice, advice)
	}
	f("T", "T", "handler")
	f("T", "%RETRY%g_T", "handler")
	f("T", "%RETRY%g+T", "handler")
	f("T", "%RETRY%g", "handler")
	f("%LMQ%$T$a", "%LMQ%$T$b", "handler")
	f("U", "T", "access denied")
	f("U", "%RETRY%g_T", "access denied")
}

func TestAHungHandlerOfTheLastMessageIsNamed(t *testing.T) {
	for age, want := range map[float64]Cause{29: SlowConsumers, 30: StuckMessage} {
		g := &Group{Members: []Member{{}}, Queues: []Progress{{Committed: 7, End: 8, Lag: 1, InFlight: 1, LagSeconds: age,
			Owner: "c", busy: true, firstHeld: 7, held: 1}}}
		require.Equal(t, want, diagnose(g, g, time.Second, 0).Findings[0].Cause)
	}
}

// No text panics as the value of any parameter, and the arguments that come of it can be checked.
func FuzzParams(f *testing.F) {
	f.Add("a=b,c")
	f.Add("-1")
	f.Fuzz(func(t *testing.T, text string) {
		for _, op := range Catalog() {
			args := op.NewArgs()
			for _, p := range Params(args) {
				_ = p.Set(text)
			}
			_ = checkParams(args)
		}
		if perm, err := parsePerm(text); err == nil {
			require.Zero(t, perm&^readWrite)
		}
	})
}
