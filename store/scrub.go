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
	s       *MessageStore
	wakeup  chan struct{}
	running sync.WaitGroup

	passes, position atomic.Int64
}

func newScrubService(s *MessageStore) *scrubService {
	return &scrubService{s: s, wakeup: make(chan struct{}, 1)}
}

func (c *scrubService) start() {
	c.running.Go(c.restoreLost)
	if c.s.o.ScrubBytesPerSecond > 0 {
		c.running.Go(c.run)
	}
}

// close waits for the goroutines, which end with the repairer.
func (c *scrubService) close() { c.running.Wait() }

// wake tells that a range is wanted from the replicas.
func (c *scrubService) wake() {
	select {
	case c.wakeup <- struct{}{}:
	default:
	}
}

func (c *scrubService) restoreLost() {
	r := c.s.repairs
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-c.wakeup:
		}
		for delay := firstRestoreDelay; r.restore(offsetRange{0, math.MaxInt64}) && r.sleep(delay); {
			delay = min(2*delay, maxRestoreDelay)
		}
	}
}

func (c *scrubService) run() {
	o, r := &c.s.o, c.s.repairs
	for wait := min(scrubDelay, o.ScrubInterval); r.sleep(wait); {
		began := o.Clock.Now()
		if err := c.pass(o.ScrubBytesPerSecond); err != nil && r.ctx.Err() == nil {
			c.s.log.Error("the scrubber could not check or repair everything", "err", err)
		}
		wait = max(o.ScrubInterval-o.Clock.Now().Sub(began), min(scrubDelay, o.ScrubInterval))
	}
}

// pass checks what is dispatched when it begins. A rate of 0 is no limit.
func (c *scrubService) pass(bytesPerSecond int64) (failed error) {
	s := c.s
	cuts := s.cl.cuts.Load()
	index := s.index.newAudit()
	defer index.close()
	at, end := int64(0), int64(s.reput.where())
	for at < end && s.repairs.ctx.Err() == nil {
		at = max(at, int64(s.cl.minOffset()))
		reached, err := s.repairs.check(at, end, func(a *audit) {
			c.throttle(a.log, bytesPerSecond, cuts)
			a.visit = func(_ *codec.Record, d *dispatchRecord) bool {
				index.check(d)
				return a.end < at+scrubChunkBytes && len(a.damage) == 0
			}
		})
		switch {
		case s.cl.cuts.Load() != cuts:
			return failed // at is no record boundary any more
		case errors.Is(err, errStoreChanged):
			err = s.repairs.checkAll(offsetRange{at, reached})
		case reached == at: // the file cannot be opened, or has just expired
			reached, index.err = at-at%s.cl.files.fileSize+s.cl.files.fileSize, cmp.Or(err, errStoreChanged)
		}
		if !errors.Is(err, errStoreChanged) && at >= int64(s.cl.minOffset()) {
			failed = cmp.Or(failed, err)
		}
		at = reached
		c.position.Store(at)
	}
	if at < end {
		return s.repairs.ctx.Err()
	}
	if index.finish(); index.cause != nil {
		s.log.Warn("damaged index is rebuilt from the commit log", "file", index.damaged, "reason", index.cause)
		s.index.rebuildFrom(index.damaged)
	}
	c.passes.Add(1)
	return failed
}

// throttle has a reader pause for as long as each read's bytes are worth, and fail once the log has been cut.
func (c *scrubService) throttle(log *logReader, bytesPerSecond int64, cuts uint64) {
	if bytesPerSecond == 0 {
		return
	}
	read, owed := log.read, time.Duration(0)
	log.maxBytes = scrubWindowBytes
	log.read = func(b []byte, offset int64) error {
		if owed += time.Duration(len(b)) * time.Second / time.Duration(bytesPerSecond); owed >= time.Millisecond {
			c.s.repairs.sleep(owed)
			owed = 0
		}
		if c.s.cl.cuts.Load() != cuts {
			return errStoreChanged
		}
		return read(b, offset)
	}
}
