package broker

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWaitsIgnoreClockSteps(t *testing.T) {
	type steps struct{ before, after time.Duration }
	list := []steps{{-2 * time.Second, 0}, {-time.Hour, 0}, {time.Hour, 0}, {0, -time.Hour}, {0, 100 * time.Hour}}
	eachWaitingKind(t, list, func(t *testing.T, kind string, s steps) {
		if kind == "timer" && s.after != 0 {
			t.Skip("a timer message is due at a time of the wall clock")
		}
		b, c := startWaiting(t, "")
		b.finishLogFile()
		c.Step(s.before)
		got := waitingKinds[kind](b, "")
		c.Step(s.after)
		b.store.DeleteExpiredFiles()
		if elapse(39 * time.Second); !strings.HasSuffix(kind, "half") {
			require.Empty(t, got(b))
		}
		elapse(3 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
		require.Zero(t, b.store.MinPhyOffset(), "no file expires early")
	})
}

// The same happens to a slave that takes over from a master with a faster clock.
func TestStartWithASlowerClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c := startWaiting(t, "")
		b.mustSend("T", 0, "", "popped")
		list, _ := popAnswer(t, b.popAs("g", "T"))
		got := waitingKinds["delay"](b, "")
		c.Step(-time.Hour)
		b = b.kill()
		b.mustAck(list[0])
		elapse(39 * time.Second)
		require.Empty(t, got(b))
		elapse(2 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
	})
}

func TestTimeoutsIgnoreClockSteps(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b, c := startWaiting(t, suppress)
			b.dial().beat("c1", consumer(t, "G", 1, "T *"))
			q := b.self.Queue("T", 0)
			require.Len(t, b.lock("G", "c1", q), 1)
			first := b.mustSend("T", 1, uniq("id"), "m")
			pull := b.begin(pullRequest("g", "T", 0, 0, 20*time.Second))
			pop := b.begin(popRequest("T", 0, 1, time.Minute, 20*time.Second, nil))
			elapse(time.Second)
			c.Step(step)
			elapse(18 * time.Second)
			require.Zero(t, len(pull)+len(pop))
			require.Empty(t, b.lock("G", "c2", q))
			require.Equal(t, []string{"c1"}, b.members("G"))
			sameResult(t, first, b.mustSend("T", 1, uniq("id"), "m"))
			elapse(2 * time.Second)
			require.Equal(t, 2, len(pull)+len(pop))
			elapse(40 * time.Second)
			require.Len(t, b.lock("G", "c2", q), 1)
		})
	}
}
