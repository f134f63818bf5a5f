package delivery

import (
	"math"
	"sync"
	"sync/atomic"

	"skylark/internal/clock"
	"skylark/store"
)

const (
	minWindowBytes, maxWindowBytes = 16 << 10, 8 << 20
	// burstMillis is the time within which a window is filled during a burst.
	burstMillis = 250
	// queueMillis is how much longer than the quickest one a window may take to be copied.
	queueMillis = 100
)

// pacer keeps a burst of due messages from outrunning the replicas. Sends would wait behind it, and slaves would drop
// out of the SyncStateSet. The engines fill one window while the one before is copied. As in TCP Vegas, windows double
// until they queue up on the link. Each burst starts with a small one.
type pacer struct {
	file atomic.Int64 // the number of the log file with the last delivery

	mu          sync.Mutex
	windowBytes int
	filledBytes int
	beganMillis int64 // since when the window could be filled
	bestMillis  int64 // the quickest copy of this burst
	queued      bool  // the last copy was slower
	// copied and before are closed when the replicas have the last window and the one before, or the wait has timed out.
	copied, before chan struct{}
}

// awaitWindow waits until the engines may append.
func (svc *Service) awaitWindow() {
	p := &svc.pacer
	p.mu.Lock()
	before := p.before
	p.mu.Unlock()
	if before != nil {
		<-before
	}
}

// fillWindow counts what an engine has appended.
func (svc *Service) fillWindow(put *store.PutResult) {
	p, now := &svc.pacer, clock.Steady(svc.o.Clock)
	copied := p.fill(int(put.EndOffset-put.PhyOffset), now)
	if copied == nil {
		return
	}
	done := func(store.PutStatus) {
		p.measure(now, clock.Steady(svc.o.Clock))
		close(copied)
	}
	if svc.o.Store.ChangeDurable(put.EndOffset, 0, done) {
		done(store.PutOK)
	}
}

// fill returns the channel of the window if that is full.
func (p *pacer) fill(bytes int, nowMillis int64) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	burst := p.windowBytes > 0 && nowMillis-p.beganMillis <= burstMillis
	if !burst {
		p.windowBytes, p.bestMillis, p.queued = minWindowBytes, math.MaxInt64, false
	}
	if p.filledBytes += bytes; p.filledBytes < p.windowBytes {
		return nil
	}
	if p.queued {
		p.windowBytes = max(p.windowBytes/2, minWindowBytes)
	} else if burst {
		p.windowBytes = min(2*p.windowBytes, maxWindowBytes)
	}
	p.before, p.copied, p.filledBytes, p.beganMillis = p.copied, make(chan struct{}), 0, nowMillis
	return p.copied
}

// measure notes that a window has been copied.
func (p *pacer) measure(filledMillis, nowMillis int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	took := nowMillis - filledMillis
	p.bestMillis = min(p.bestMillis, took)
	p.queued, p.beganMillis = took-p.bestMillis > queueMillis, nowMillis
}

// recordInEachFile puts the progress into each log file that a burst begins. A slave with a full disk can then delete a
// file for each one that it copies.
func (svc *Service) recordInEachFile(put *store.PutResult) {
	file := int64(put.PhyOffset) / svc.o.Store.LogFileBytes()
	if svc.pacer.file.Swap(file) != file {
		_ = svc.o.Durable.Record() // the state log tries again by itself
	}
}
