package produce

import (
	"sync/atomic"
	"time"

	"skylark/internal/latency"
	"skylark/store"
)

// dispatchProbe measures the time from an append to its ConsumeQueue entry, for one sampled message at a time.
type dispatchProbe struct{ at, end atomic.Int64 }

// put starts a measurement unless one is running. now is from Recorder.Now, or 0 if the batch is not sampled.
func (p *dispatchProbe) put(now int64, put *store.PutResult) {
	if now == 0 || put.Status != store.PutOK || p.at.Load() != 0 {
		return
	}
	p.end.Store(int64(put.EndOffset))
	p.at.Store(now)
}

// Dispatched must be called after the store has added ConsumeQueue entries.
func (svc *Service) Dispatched() {
	p := &svc.probe
	at := p.at.Load()
	if at == 0 || int64(svc.o.Store.DispatchedWhere()) < p.end.Load() {
		return
	}
	p.at.Store(0)
	svc.o.Latency.Observe(latency.Send, latency.Dispatch, time.Duration(svc.o.Latency.Now()-at), 1)
}
