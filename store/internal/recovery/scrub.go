package recovery

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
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
	// scrubChunkQueues end a chunk earlier, since each costs a read and a buffer.
	scrubChunkQueues = 8192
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
	closing sync.RWMutex // read-locked by those who check on goroutines of their own

	// suspects has the offset that Suspect was last told of.
	suspects chan int64

	passes, position atomic.Int64
	// The end of the log and when it was first seen; owned by run.
	logEnd  codec.PhyOffset
	logGrew time.Time
}

func NewScrubber(repairs *Repairer, x *index.Service) *Scrubber {
	return &Scrubber{repairs: repairs, index: x, suspects: make(chan int64, 1)}
}

func (c *Scrubber) Start() {
	c.repairs.WaitAgain() // recovery may have taken long
	c.running.Go(c.restoreLost)
	c.running.Go(c.run)
	c.running.Go(c.checkSuspects)
}

// Close waits for the goroutines, which end with the repairer.
func (c *Scrubber) Close() {
	c.closing.Lock()
	defer c.closing.Unlock()
	c.running.Wait()
}

func (c *Scrubber) restoreLost() {
	r := c.repairs
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.wakeup:
		}
		for delay := firstRestoreDelay; r.restore(); {
			if !clock.Sleep(r.o.Clock, delay, r.wakeup, r.ctx.Done()) {
				return
			}
			delay = min(2*delay, MaxRestoreDelay)
		}
	}
}

// Suspect is MessageStore.Suspect.
func (c *Scrubber) Suspect(p codec.PhyOffset) {
	select {
	case c.suspects <- int64(p):
	default: // a slave that cannot go on says so again
	}
}

// checkSuspects checks from the start of the file, because the offset need not be a record boundary of this log.
func (c *Scrubber) checkSuspects() {
	r := c.repairs
	for {
		select {
		case <-r.ctx.Done():
			return
		case p := <-c.suspects:
			log := commitlog.NewReader(r.o, record.CheckLengths)
			file := base.Range{From: log.Files.FileStart(p), To: min(log.Files.FileEnd(p), int64(r.dispatched()))}
			sound := p >= file.To || r.cl.Files.Find(p) == nil || log.Intact(p)
			if log.Files.Close(); sound {
				continue
			}
			if err := r.checkAll(file); err != nil && r.ctx.Err() == nil && !errors.Is(err, base.ErrStoreChanged) {
				r.o.Log.Error("the record at which a slave stands could not be checked or repaired", "phyOffset", p, "err", err)
			}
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
			clock.Sleep(r.o.Clock, live.ScrubInterval-scrubDelay-o.Clock.Now().Sub(began), live.Outdated(), r.ctx.Done())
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
func (c *Scrubber) Pass(throttled bool) error {
	r := c.repairs
	w := scrubWalk{pace: c.pacer(throttled), keys: c.index.NewAudit()}
	defer w.keys.Close()
	if w.To = int64(r.dispatched()); r.queues.Many() {
		w.sums = &entrySums{o: r.o, byFile: make(map[int64]uint64)}
	}
	failed := c.walk(w)
	if w.pace(0) == nil {
		if w.keys.Finish(); w.keys.Cause != nil {
			r.o.Log.Warn("damaged index is rebuilt from the commit log", "file", w.keys.Damaged, "reason", w.keys.Cause)
			c.index.RebuildFrom(w.keys.Damaged)
		}
		if w.sums != nil {
			failed = cmp.Or(failed, c.auditRemainders(w.sums, w.To, w.pace))
		}
	}
	if w.pace(0) != nil {
		return r.ctx.Err()
	}
	c.passes.Add(1)
	return failed
}

// scrubWalk is one walk over a range of the log.
type scrubWalk struct {
	base.Range
	pace func(n int) error
	keys *index.Audit // nil leaves the index out
	sums *entrySums   // unless nil, it takes the place of reading entries

	kept            *keptReaders // unless nil, the chunks share their readers
	trustsDeletions bool         // see Audit
}

// prepare sets up the audit of the chunk that starts at an offset.
func (w *scrubWalk) prepare(a *Audit, at int64) {
	if w.kept != nil {
		w.kept.lend(a)
	}
	read, opened := a.log.Read, a.queues.opened
	a.log.MaxBytes, a.withoutEntries, a.trustsDeletions = scrubWindowBytes, w.sums != nil, w.trustsDeletions
	a.log.Read = func(b []byte, offset int64) error {
		if err := w.pace(len(b)); err != nil {
			return err
		}
		return read(b, offset)
	}
	a.visit = func(_ *codec.Record, d *record.Dispatch) bool {
		if w.keys != nil {
			w.keys.Check(d)
		}
		if w.sums != nil {
			w.sums.addRecord(d, a.deleted)
		}
		return a.end < at+scrubChunkBytes && a.queues.opened < opened+scrubChunkQueues && len(a.damage) == 0
	}
}

func (c *Scrubber) walk(w scrubWalk) (failed error) {
	for at := w.From; at < w.To; c.position.Store(at) {
		reached, err := c.step(w, at)
		if w.pace(0) != nil {
			break // after a cut, at is no record boundary any more
		} else if !errors.Is(err, base.ErrStoreChanged) {
			failed = cmp.Or(failed, err)
		}
		at = reached
	}
	return failed
}

// step checks the chunk that starts at an offset, and returns the start of the next.
func (c *Scrubber) step(w scrubWalk, at int64) (reached int64, err error) {
	r := c.repairs
	at = max(at, int64(r.cl.MinOffset()))
	reached, err = r.check(at, w.To, func(a *Audit) { w.prepare(a, at) })
	switch {
	case w.pace(0) != nil:
	case errors.Is(err, base.ErrStoreChanged):
		err = r.checkAll(base.Range{From: at, To: reached})
	case reached == at: // the file cannot be opened, or has just expired
		if reached = at - at%r.cl.Files.FileSize + r.cl.Files.FileSize; w.keys != nil {
			w.keys.Err = cmp.Or(err, base.ErrStoreChanged)
		}
	}
	if at < int64(r.cl.MinOffset()) {
		return reached, nil
	}
	return reached, err
}

// idleScrubPause is the least pause while nothing is put: a wake-up costs more than the work between two short ones.
const idleScrubPause = 250 * time.Millisecond

func (c *Scrubber) leastPause() time.Duration {
	if end := c.repairs.dispatched(); c.logEnd != end {
		c.logEnd, c.logGrew = end, c.repairs.o.Clock.Now()
	}
	if c.repairs.o.Clock.Now().Sub(c.logGrew) > time.Second {
		return idleScrubPause
	}
	return time.Millisecond
}

// pacer returns a function that pauses for as long as n bytes are worth, and fails once the log has been cut or the store
// closes.
func (c *Scrubber) pacer(throttled bool) func(n int) error {
	r := c.repairs
	cuts, owed := r.cl.Cuts(), time.Duration(0)
	return func(n int) error {
		if throttled && n > 0 {
			if owed += time.Duration(n) * time.Second / time.Duration(max(c.awaitRate(), 1)); owed >= c.leastPause() {
				r.sleep(owed)
				owed = 0
			}
		}
		if r.cl.Cuts() != cuts {
			return base.ErrStoreChanged
		}
		return r.ctx.Err()
	}
}
