package messaging_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
)

func TestWaitsIgnoreClockSteps(t *testing.T) {
	type steps struct{ before, after time.Duration }
	list := []steps{{-2 * time.Second, 0}, {-time.Hour, 0}, {time.Hour, 0}, {0, -time.Hour}, {0, 100 * time.Hour}}
	EachWaitingKind(t, list, func(t *testing.T, kind string, s steps) {
		if kind == "timer" && s.after != 0 {
			t.Skip("a timer message is due at a time of the wall clock")
		}
		b, c := StartWaiting(t, "")
		b.FinishLogFile()
		c.Step(s.before)
		got := WaitingKinds[kind](b, "")
		c.Step(s.after)
		b.Store().DeleteExpiredFiles()
		if Elapse(39 * time.Second); !strings.HasSuffix(kind, "half") {
			require.Empty(t, got(b))
		}
		Elapse(3 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
		require.Zero(t, b.Store().MinPhyOffset(), "no file expires early")
	})
}

// The same happens to a slave that takes over from a master with a faster clock.
func TestStartWithASlowerClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c := StartWaiting(t, "")
		b.MustSend("T", 0, "", "popped")
		list, _ := PopAnswer(t, b.PopAs("g", "T"))
		got := WaitingKinds["delay"](b, "")
		c.Step(-time.Hour)
		b = b.Kill()
		b.MustAck(list[0])
		Elapse(39 * time.Second)
		require.Empty(t, got(b))
		Elapse(2 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
	})
}

func TestTimeoutsIgnoreClockSteps(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b, c := StartWaiting(t, Suppress)
			b.Dial().Beat("c1", Consumer(t, "G", 1, "T *"))
			q := b.Self.Queue("T", 0)
			require.Len(t, b.Lock("G", "c1", q), 1)
			first := b.MustSend("T", 1, Uniq("id"), "m")
			pull := b.Begin(PullRequest("g", "T", 0, 0, 20*time.Second))
			pop := b.Begin(PopRequest("T", 0, 1, time.Minute, 20*time.Second, nil))
			Elapse(time.Second)
			c.Step(step)
			Elapse(18 * time.Second)
			require.Zero(t, len(pull)+len(pop))
			require.Empty(t, b.Lock("G", "c2", q))
			require.Equal(t, []string{"c1"}, b.Members("G"))
			sameResult(t, first, b.MustSend("T", 1, Uniq("id"), "m"))
			Elapse(2 * time.Second)
			require.Equal(t, 2, len(pull)+len(pop))
			Elapse(40 * time.Second)
			require.Len(t, b.Lock("G", "c2", q), 1)
		})
	}
}
