package goruntime

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"skylark/internal/budget"
	"skylark/internal/cgroup"
)

const (
	// Headroom is what the heap may grow by between two collections.
	Headroom = 16 << 20
	// largeHeadroom is where a heap of many topics and queues, which makes little garbage, stops doubling: it grows by half.
	largeHeadroom = 96 << 20
	// MaxPercent is GOGC of a tiny heap: 4 MiB, the runtime's least, times MaxPercent/100 is Headroom.
	MaxPercent = 400
	// minPercent is GOGC of a heap that is mostly connection buffers.
	minPercent = 25
	// MemoryShare is the part of the container's memory that the heap may use. The rest is for the runtime's own
	// structures, for dirty pages of the log, which count for the container too, and for the kernel's socket buffers.
	MemoryShare = 0.6
	// minMemoryLimit: a smaller limit would only make the collector run all the time.
	minMemoryLimit = 16 << 20
)

// Options of Tune.
type Options struct {
	Log *slog.Logger
	// Reserved is the anonymous memory that the process takes outside of the heap, in bytes (the transient store pool).
	Reserved int64
}

// Tuner keeps GOGC in step with the live heap until Close.
type Tuner struct {
	o Options

	mu      sync.Mutex
	percent int
	closed  bool
}

// Tune sets GOGC and GOMEMLIMIT unless the environment does, and says in one line what it chose and why.
func Tune(o Options) *Tuner {
	t := &Tuner{o: o}
	gogc, limit := "GOGC="+os.Getenv("GOGC"), "GOMEMLIMIT="+os.Getenv("GOMEMLIMIT")
	if gogc == "GOGC=" {
		t.percent = MaxPercent
		debug.SetGCPercent(t.percent)
		gogc = fmt.Sprintf("%d, follows the live heap", t.percent)
		t.watch()
	}
	if limit == "GOMEMLIMIT=" {
		limit = "none: no container limit"
		if has, source := cgroup.MemoryLimit("/"); has > 0 {
			n := memoryLimit(has, o.Reserved)
			debug.SetMemoryLimit(n)
			limit = fmt.Sprintf("%d MiB of %d MiB (%s)", n>>20, has>>20, source)
		}
	}
	o.Log.Info("go runtime", "gogc", gogc, "memoryLimit", limit, "gomaxprocs", runtime.GOMAXPROCS(0), "cpus", runtime.NumCPU())
	return t
}

// memoryLimit is GOMEMLIMIT for a container that may use so many bytes.
func memoryLimit(container, reserved int64) int64 {
	return max(int64(float64(container-reserved)*MemoryShare), minMemoryLimit)
}

// percentFor is GOGC for a live heap of so many bytes, of which buffers belong to connections. Buffers earn no headroom:
// they cost nothing to scan, and their budget would mean little if the heap could double. They count twice, for the pooled
// and outgrown ones that the collector also finds alive.
func percentFor(live, buffers uint64) int {
	if live == 0 {
		return MaxPercent
	}
	headroom := max(Headroom, live-min(2*buffers, live))
	headroom = min(headroom, max(largeHeadroom, live/2))
	return int(min(max(headroom*100/live, minPercent), MaxPercent))
}

// watch has step called after each collection. A timer would be too late: buffers can fill in a fraction of a second.
func (t *Tuner) watch() {
	runtime.AddCleanup(new(*byte), func(t *Tuner) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.closed {
			t.watch()
			t.step(liveHeap())
		}
	}, t)
}

// step follows the live heap once it has moved GOGC by a quarter. A change stops all threads for some 20 µs.
func (t *Tuner) step(live uint64) {
	// Thousands of gRPC connections keep more in stacks than in the heap, and the runtime grants stacks headroom too.
	stacks := max(readMetric("/memory/classes/heap/stacks:bytes"), Headroom) - Headroom
	want := percentFor(live, uint64(max(budget.Process.Used(), 0))+stacks/8)
	if want*4 <= t.percent*5 && want*4 >= t.percent*3 {
		return
	}
	t.percent = want
	debug.SetGCPercent(want)
	t.o.Log.Debug("go runtime", "gogc", want, "liveHeapBytes", live)
}

// liveHeap is what the last collection found in use, in bytes.
func liveHeap() uint64 { return readMetric("/gc/heap/live:bytes") }

func readMetric(name string) uint64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// Close ends the following.
func (t *Tuner) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
}
