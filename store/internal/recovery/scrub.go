package recovery

import (
	"cmp"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/index"
	"skylark/store/internal/record"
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
	MaxRestoreDelay   = time.Minute
)

// Scrubber reads the whole log again and again at ScrubBytesPerSecond, compares it with queues and index, and has
// the repairer mend what differs. Beside that it keeps asking the replicas for lost records.
type Scrubber struct {
	repairs *Repairer
	index   *index.Service
	running sync.WaitGroup

	passes, position atomic.Int64
}

func NewScrubber(repairs *Repairer, x *index.Service) *Scrubber {
	return &Scrubber{repairs: repairs, index: x}
}

func (c *Scrubber) Start() {
	c.running.Go(c.restoreLost)
	c.running.Go(c.run)
}

// Close waits for the goroutines, which end with the repairer.
func (c *Scrubber) Close() { c.running.Wait() }

func (c *Scrubber) restoreLost() {
	r := c.repairs
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.wakeup:
		}
		for delay := firstRestoreDelay; r.restore(base.Range{From: 0, To: math.MaxInt64}) && r.sleep(delay); {
			delay = min(2*delay, MaxRestoreDelay)
		}
	}
}

func (c *Scrubber) run() {
	o, r := c.repairs.o, c.repairs
	for c.awaitRate() > 0 && r.sleep(min(scrubDelay, o.Live().ScrubInterval)) {
		began := o.Clock.Now()
		if err := c.Pass(true); err != nil && r.ctx.Err() == nil {
			o.Log.Error("the scrubber could not check or repair everything", "err", err)
		}
		for live := (*base.Tuning)(nil); live != o.Live(); {
			live = o.Live()
			r.sleepUnless(live.Outdated(), live.ScrubInterval-scrubDelay-o.Clock.Now().Sub(began))
		}
	}
}

// awaitRate waits while the scrubber is switched off, and returns its rate; 0 if the store closes first.
func (c *Scrubber) awaitRate() int64 {
	for {
		live := c.repairs.o.Live()
		if live.ScrubBytesPerSecond > 0 {
			return live.ScrubBytesPerSecond
		}
		select {
		case <-live.Outdated():
		case <-c.repairs.ctx.Done():
			return 0
		}
	}
}

// Counters are the scrubber's and the repairer's figures for the runtime info.
func (c *Scrubber) Counters() map[string]int64 {
	r := c.repairs
	return map[string]int64{"scrubPasses": c.passes.Load(), "scrubOffset": c.position.Load(),
		"damagedRecords": r.damagedRecords.Load(), "restoredLogBytes": r.restoredBytes.Load(),
		"rebuiltQueueEntries": r.rebuiltEntries.Load()}
}

// Pass checks what is dispatched when it begins. Unless throttled it reads as fast as it can.
func (c *Scrubber) Pass(throttled bool) (failed error) {
	r := c.repairs
	cuts := r.cl.Cuts.Load()
	keys := c.index.NewAudit()
	defer keys.Close()
	at, end := int64(0), int64(r.dispatched())
	for at < end && r.ctx.Err() == nil {
		at = max(at, int64(r.cl.MinOffset()))
		reached, err := r.check(at, end, func(a *Audit) {
			if throttled {
				c.throttle(a.log, cuts)
			}
			a.visit = func(_ *codec.Record, d *record.Dispatch) bool {
				keys.Check(d)
				return a.end < at+scrubChunkBytes && len(a.damage) == 0
			}
		})
		switch {
		case r.cl.Cuts.Load() != cuts:
			return failed // at is no record boundary any more
		case errors.Is(err, base.ErrStoreChanged):
			err = r.checkAll(base.Range{From: at, To: reached})
		case reached == at: // the file cannot be opened, or has just expired
			reached, keys.Err = at-at%r.cl.Files.FileSize+r.cl.Files.FileSize, cmp.Or(err, base.ErrStoreChanged)
		}
		if !errors.Is(err, base.ErrStoreChanged) && at >= int64(r.cl.MinOffset()) {
			failed = cmp.Or(failed, err)
		}
		at = reached
		c.position.Store(at)
	}
	if at < end {
		return r.ctx.Err()
	}
	if keys.Finish(); keys.Cause != nil {
		r.o.Log.Warn("damaged index is rebuilt from the commit log", "file", keys.Damaged, "reason", keys.Cause)
		c.index.RebuildFrom(keys.Damaged)
	}
	c.passes.Add(1)
	return failed
}

// throttle has a reader pause for as long as each read's bytes are worth, and fail once the log has been cut.
func (c *Scrubber) throttle(log *commitlog.Reader, cuts uint64) {
	read, owed := log.Read, time.Duration(0)
	log.MaxBytes = scrubWindowBytes
	log.Read = func(b []byte, offset int64) error {
		bytesPerSecond := c.awaitRate()
		if bytesPerSecond == 0 {
			return c.repairs.ctx.Err()
		}
		if owed += time.Duration(len(b)) * time.Second / time.Duration(bytesPerSecond); owed >= time.Millisecond {
			c.repairs.sleep(owed)
			owed = 0
		}
		if c.repairs.cl.Cuts.Load() != cuts {
			return base.ErrStoreChanged
		}
		return read(b, offset)
	}
}
