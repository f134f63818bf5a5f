package manage

import (
	"runtime"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

const (
	// A search lets other goroutines have its P so often while the log grows, and otherwise. That costs more than offering
	// the core, since it wakes a thread.
	busyTurn, quietTurn = 50 * time.Microsecond, 500 * time.Microsecond
	// Once others have had crowdedShare of its time, a search rests after each wait that exceeds crowdedWait. A core that
	// never idles does not take work from the other ones.
	crowdedShare, crowdedWait, crowdedRest = 0.6, 300 * time.Microsecond, 10 * time.Millisecond
	// leastShare is the part of a core that a search takes even on a saturated host.
	leastShare = 0.05
)

// giveWay returns a search.Slice.Pace that offers the core to other threads. Linux lets a thread that wakes on a busy core
// wait for milliseconds, and a search that sleeps in between is even preferred to it. A lower priority is no way out
// either: the collector would wait for a thread that does not run.
func giveWay(ck clock.Clock, logEnd func() codec.PhyOffset) func(elapsed time.Duration) {
	var given, scheduled time.Duration
	end := logEnd()
	return func(elapsed time.Duration) {
		if float64(elapsed-given) < leastShare*float64(elapsed) {
			return
		}
		began := ck.Now()
		yieldCore()
		if turn := elapsed - scheduled; turn >= quietTurn || turn >= busyTurn && logEnd() != end {
			scheduled, end = elapsed, logEnd()
			runtime.Gosched()
		}
		if float64(given) > crowdedShare*float64(elapsed) && ck.Now().Sub(began) > crowdedWait {
			clock.Sleep(ck, crowdedRest, nil, nil)
		}
		given += ck.Now().Sub(began)
	}
}
