package delivery

import (
	"sync"

	"skylark/internal/clock"
	"skylark/store"
)

const (
	minWindowBytes, maxWindowBytes = 16 << 10, 8 << 20
	// briskMillis is the time within which a window must be filled for the next one to be larger.
	briskMillis = 250
)

// pacer keeps a burst of due messages from outrunning the replicas. Sends would wait behind it, and slaves would drop
// out of the SyncStateSet. The engines fill one window while the one before is copied. As in TCP's slow start, windows
// double while that is quick, and start small again after a pause.
type pacer struct {
	mu          sync.Mutex
	windowBytes int
	filledBytes int
	beganMillis int64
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
	p.mu.Lock()
	defer p.mu.Unlock()
	brisk := now-p.beganMillis <= briskMillis
	if !brisk {
		p.windowBytes = minWindowBytes
	}
	if p.filledBytes += int(put.EndOffset - put.PhyOffset); p.filledBytes < p.windowBytes {
		return
	}
	if brisk {
		p.windowBytes = min(max(2*p.windowBytes, minWindowBytes), maxWindowBytes)
	}
	copied := make(chan struct{})
	p.before, p.copied, p.filledBytes, p.beganMillis = p.copied, copied, 0, now
	if svc.o.Store.Durable(put.EndOffset, 0, func(store.PutStatus) { close(copied) }) {
		close(copied)
	}
}
