// Package usage counts the bytes that each topic has in the log. It reads each record once, in the background, and saves
// a tally for each log file. Sends do nothing for it, and it reads no queue. A store in which nobody has ever asked counts
// nothing.
package usage

import (
	"path"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

const (
	stepBytes = 8 << 20
	// A pass that has run for sprint rests restFactor times as long as it works.
	sprint, restFactor = time.Second, 4
)

// Counter has the totals of a store.
type Counter struct {
	o          *base.Settings
	cl         *commitlog.Log
	dispatched func() codec.PhyOffset
	dir        string
	used       atomic.Bool // dir exists
	wake, stop chan struct{}
	running    sync.WaitGroup

	// of the goroutine
	open *tally // of the file that is counted in part
	cuts uint64

	mu      sync.Mutex // the goroutine reads totals and counted without it
	totals  map[string]int64
	counted base.Range
	passed  chan struct{} // closed by the next pass that begins
}

// New returns a Counter that does nothing before Start.
func New(o *base.Settings, cl *commitlog.Log, dispatched func() codec.PhyOffset) *Counter {
	return &Counter{o: o, cl: cl, dispatched: dispatched, dir: path.Join(o.RootDir, "topicUsage"),
		wake: make(chan struct{}, 1), stop: make(chan struct{}), passed: make(chan struct{})}
}

// Start goes on from the saved tallies.
func (c *Counter) Start() {
	_, err := c.o.FS.Stat(c.dir)
	c.used.Store(err == nil)
	c.KeepUp()
	c.running.Go(func() {
		for {
			select {
			case <-c.stop:
				return
			case <-c.wake:
				c.pass()
			}
		}
	})
}

// Close saves the progress.
func (c *Counter) Close() {
	close(c.stop)
	if c.running.Wait(); c.open != nil && c.cuts == c.cl.Cuts() {
		c.save(c.open)
	}
}

// KeepUp has new records counted while they are still in memory.
func (c *Counter) KeepUp() {
	if c.used.Load() {
		base.Notify(c.wake)
	}
}

// Read passes the bytes by topic to f, which must not keep the map. It waits at most for waitLimit until the count is
// up to date, and returns how much of the log is missing from it.
func (c *Counter) Read(waitLimit time.Duration, f func(totals map[string]int64)) (uncounted int64) {
	end := int64(c.dispatched())
	c.mu.Lock()
	passed := c.passed
	c.mu.Unlock()
	base.Notify(c.wake)
	clock.Sleep(c.o.Clock, waitLimit, passed, c.stop)
	c.mu.Lock()
	defer c.mu.Unlock()
	f(c.totals)
	return max(end-max(c.counted.To, int64(c.cl.MinOffset())), 0)
}

func (c *Counter) pass() {
	c.mu.Lock()
	defer close(c.passed)
	c.passed = make(chan struct{})
	c.mu.Unlock()
	if !c.used.Load() {
		c.used.Store(c.o.FS.MkdirAll(c.dir) == nil) // save reports a failure
	}
	began, end := c.o.Clock.Now(), c.dispatched()
	for {
		stepBegan := c.o.Clock.Now()
		c.dropDeleted()
		at := c.counted.To
		if err := c.step(int64(min(end, c.dispatched()))); err != nil {
			c.o.Log.Warn("disk use of topics not counted", "phyOffset", at, "err", err)
			return
		}
		now := c.o.Clock.Now()
		if c.counted.To == at || now.Sub(began) > sprint &&
			!clock.Sleep(c.o.Clock, restFactor*now.Sub(stepBegan)+time.Millisecond, nil, c.stop) {
			return
		}
	}
}

// dropDeleted takes expired files out of the totals. It starts over if it cannot, or if the log was cut.
func (c *Counter) dropDeleted() {
	cuts, start := c.cl.Cuts(), int64(c.cl.MinOffset())
	valid := c.totals != nil && cuts == c.cuts && c.counted.From <= start && start <= c.counted.To
	if valid && c.counted.From == start {
		return
	}
	for valid && c.counted.From < start {
		t := c.load(c.counted.From)
		if valid = t != nil && t.to == t.from+c.cl.Files.FileSize; valid {
			c.add(t.topics, -1, base.Range{From: t.to, To: c.counted.To})
		}
	}
	if !valid {
		c.mu.Lock()
		c.totals, c.counted, c.open, c.cuts = map[string]int64{}, base.Range{From: start, To: start}, nil, cuts
		c.mu.Unlock()
	}
	c.removeBefore(start)
}

func (c *Counter) add(topics map[string]int64, sign int64, counted base.Range) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, n := range topics {
		if c.totals[topic] += sign * n; c.totals[topic] <= 0 {
			delete(c.totals, topic)
		}
	}
	c.counted = counted
}

// step counts a part of one file, from its saved tally or from its records.
func (c *Counter) step(end int64) (err error) {
	at := c.counted.To
	if at >= end {
		return nil
	}
	fileEnd := at - at%c.cl.Files.FileSize + c.cl.Files.FileSize
	end = min(end, fileEnd)
	if c.open == nil {
		t := c.load(at)
		if t == nil || t.to > end || c.cl.StoreTime(t.last) != t.lastMillis {
			t = &tally{from: at, to: at, topics: map[string]int64{}}
		}
		if c.add(t.topics, 1, base.Range{From: c.counted.From, To: t.to}); t.to == fileEnd {
			return nil
		}
		c.open = t
	}
	sums, added := map[string]*int64{}, map[string]int64{}
	err = c.walk(c.open, end, sums)
	for topic, n := range sums {
		added[topic] = *n
		c.open.topics[topic] += *n
	}
	c.add(added, 1, base.Range{From: c.counted.From, To: c.open.to})
	if c.open.to == fileEnd && c.cuts == c.cl.Cuts() {
		c.save(c.open)
		c.open = nil
	}
	return err
}

// walk moves t over the next records, and adds their sizes to sums. Damage counts for no topic.
func (c *Counter) walk(t *tally, end int64, sums map[string]*int64) (err error) {
	w := c.cl.WalkFrom(codec.PhyOffset(t.to))
	defer w.Release()
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	var d record.Dispatch
	for stop := t.to + stepBytes; t.to < stop; {
		ok, err := w.Next(codec.PhyOffset(end), &d)
		if t.to = min(int64(w.At), t.from+c.cl.Files.FileSize); base.IsCorrupt(err) {
			continue
		} else if !ok {
			return err
		}
		sum := sums[string(d.Topic)]
		if sum == nil {
			sum = new(int64)
			sums[string(d.Topic)] = sum
		}
		*sum += int64(d.Size)
		t.last, t.lastMillis = int64(d.PhyOffset), d.StoreTimestamp
	}
	return nil
}
