package store

import (
	"cmp"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
)

const (
	// scrubWindowBytes is what the scrubber reads between two pauses: about 30 µs of work, too short to show in the
	// latency of sends.
	scrubWindowBytes = 64 << 10
	// scrubChunkBytes of the log are checked before what was found is repaired.
	scrubChunkBytes = 16 << 20
	// scrubDelay after the start the first pass begins.
	scrubDelay = time.Second
	// The replicas are asked for lost records after firstRestoreDelay, then half as often each time.
	firstRestoreDelay = time.Second
	maxRestoreDelay   = time.Minute
)

// scrubService reads the whole log again and again at ScrubBytesPerSecond, compares it with queues and index, and has
// the repairer mend what differs. Beside that it keeps asking the replicas for lost records.
type scrubService struct {
	repairs *repairer
	index   *indexService
	running sync.WaitGroup

	passes, position atomic.Int64
}

func newScrubService(repairs *repairer, x *indexService) *scrubService {
	return &scrubService{repairs: repairs, index: x}
}

func (c *scrubService) start() {
	c.running.Go(c.restoreLost)
	c.running.Go(c.run)
}

// close waits for the goroutines, which end with the repairer.
func (c *scrubService) close() { c.running.Wait() }

func (c *scrubService) restoreLost() {
	r := c.repairs
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.wakeup:
		}
		for delay := firstRestoreDelay; r.restore(offsetRange{0, math.MaxInt64}) && r.sleep(delay); {
			delay = min(2*delay, maxRestoreDelay)
		}
	}
}

func (c *scrubService) run() {
	o, r := c.repairs.o, c.repairs
	for c.awaitRate() > 0 && r.sleep(min(scrubDelay, o.live().ScrubInterval)) {
		began := o.Clock.Now()
		if err := c.pass(true); err != nil && r.ctx.Err() == nil {
			o.Log.Error("the scrubber could not check or repair everything", "err", err)
		}
		for live := (*tuning)(nil); live != o.live(); {
			live = o.live()
			r.sleepUnless(live.outdated(), live.ScrubInterval-scrubDelay-o.Clock.Now().Sub(began))
		}
	}
}

// awaitRate waits while the scrubber is switched off, and returns its rate; 0 if the store closes first.
func (c *scrubService) awaitRate() int64 {
	for {
		live := c.repairs.o.live()
		if live.ScrubBytesPerSecond > 0 {
			return live.ScrubBytesPerSecond
		}
		select {
		case <-live.outdated():
		case <-c.repairs.ctx.Done():
			return 0
		}
	}
}

// counters are the scrubber's and the repairer's figures for the runtime info.
func (c *scrubService) counters() map[string]int64 {
	r := c.repairs
	return map[string]int64{"scrubPasses": c.passes.Load(), "scrubOffset": c.position.Load(),
		"damagedRecords": r.damagedRecords.Load(), "restoredLogBytes": r.restoredBytes.Load(),
		"rebuiltQueueEntries": r.rebuiltEntries.Load()}
}

// pass checks what is dispatched when it begins. Unless throttled it reads as fast as it can.
func (c *scrubService) pass(throttled bool) (failed error) {
	r := c.repairs
	cuts := r.cl.cuts.Load()
	keys := c.index.newAudit()
	defer keys.close()
	at, end := int64(0), int64(r.dispatched())
	for at < end && r.ctx.Err() == nil {
		at = max(at, int64(r.cl.minOffset()))
		reached, err := r.check(at, end, func(a *audit) {
			if throttled {
				c.throttle(a.log, cuts)
			}
			a.visit = func(_ *codec.Record, d *dispatchRecord) bool {
				keys.check(d)
				return a.end < at+scrubChunkBytes && len(a.damage) == 0
			}
		})
		switch {
		case r.cl.cuts.Load() != cuts:
			return failed // at is no record boundary any more
		case errors.Is(err, errStoreChanged):
			err = r.checkAll(offsetRange{at, reached})
		case reached == at: // the file cannot be opened, or has just expired
			reached, keys.err = at-at%r.cl.files.fileSize+r.cl.files.fileSize, cmp.Or(err, errStoreChanged)
		}
		if !errors.Is(err, errStoreChanged) && at >= int64(r.cl.minOffset()) {
			failed = cmp.Or(failed, err)
		}
		at = reached
		c.position.Store(at)
	}
	if at < end {
		return r.ctx.Err()
	}
	if keys.finish(); keys.cause != nil {
		r.o.Log.Warn("damaged index is rebuilt from the commit log", "file", keys.damaged, "reason", keys.cause)
		c.index.rebuildFrom(keys.damaged)
	}
	c.passes.Add(1)
	return failed
}

// throttle has a reader pause for as long as each read's bytes are worth, and fail once the log has been cut.
func (c *scrubService) throttle(log *logReader, cuts uint64) {
	read, owed := log.read, time.Duration(0)
	log.maxBytes = scrubWindowBytes
	log.read = func(b []byte, offset int64) error {
		bytesPerSecond := c.awaitRate()
		if bytesPerSecond == 0 {
			return c.repairs.ctx.Err()
		}
		if owed += time.Duration(len(b)) * time.Second / time.Duration(bytesPerSecond); owed >= time.Millisecond {
			c.repairs.sleep(owed)
			owed = 0
		}
		if c.repairs.cl.cuts.Load() != cuts {
			return errStoreChanged
		}
		return read(b, offset)
	}
}
