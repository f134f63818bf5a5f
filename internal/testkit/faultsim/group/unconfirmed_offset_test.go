package group

import (
	"testing"
	"time"
)

// A pull consumer keeps its offset through a failover. So it must not be told one that rests on unconfirmed records.
func TestPullConsumerIsToldNoOffsetThatAFailoverUndoes(t *testing.T) {
	t.Parallel()
	f := func(name string, prepare, advance func(s *switcher, master *machine)) {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
				s := newSwitcher(r, master)
				s.send()
				prepare(s, master)
				r.delayLog(master, lateLog)
				advance(s, master)
				s.become(pushing)
				s.consume(0)
				s.finish(r.failOver(master))
			})
		})
	}
	f("pop", func(*switcher, *machine) {}, func(s *switcher, master *machine) {
		s.observer.callFor(lateLog/3, master, switchingPops.pop(1))
	})
	f("move of retries", func(s *switcher, master *machine) {
		s.become(pushing)
		s.consume(100)
		s.become(popping)
		s.consume(0)
		elapse(time.Minute)
	}, func(s *switcher, master *machine) {
		key := offsetKey(switchingPops.group, slot{topic: pushRetries})
		for end := time.Now().Add(waitLimit); s.tablesOf(master)[key] != "1"; elapse(lateLog / 3) {
			if time.Now().After(end) {
				s.fatalf("no progress: the retry does not move")
			}
		}
	})
}
