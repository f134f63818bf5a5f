package index

import (
	"slices"
	"sync"

	"skylark/codec"
	"skylark/store/internal/record"
)

// maxHandoverKeys bounds the keys that wait, 24 bytes each. What does not fit is read from the log again.
const maxHandoverKeys = 1 << 17

// handover passes keys from the dispatch, which has each record in the CPU's cache, to the service, which by then has not.
type handover struct {
	run keyCollector // of the current run; owned by the dispatch

	mu       sync.Mutex
	keys     []indexKey // of all records in [from, to)
	from, to codec.PhyOffset
}

// Note takes the keys of a record that was dispatched. d.Scan has been called.
func (x *Service) Note(d *record.Dispatch) {
	if d.Indexed() {
		x.handover.run.addScanned(d)
	}
}

// Dispatched ends a run in which every record of [from, to) was noted.
func (x *Service) Dispatched(from, to codec.PhyOffset) {
	h := &x.handover
	h.mu.Lock()
	if h.to != from || len(h.keys) >= maxHandoverKeys {
		h.keys, h.from = h.keys[:0], from
	}
	h.keys, h.to = append(h.keys, h.run.keys...), to
	h.mu.Unlock()
	if h.run.keys = h.run.keys[:0]; cap(h.run.keys) > maxHandoverKeys {
		h.run.keys = nil
	}
}

// take exchanges an empty list for the keys of the records from at on, and returns their end. That is at if it has none.
func (h *handover) take(at codec.PhyOffset, empty []indexKey) ([]indexKey, codec.PhyOffset) {
	h.mu.Lock()
	keys, to := h.keys, h.to
	if at < h.from || at >= to {
		h.mu.Unlock()
		return empty, at
	}
	h.keys, h.from = empty, to
	h.mu.Unlock()
	return slices.DeleteFunc(keys, func(k indexKey) bool { return k.phyOffset < int64(at) }), to
}

func (h *handover) forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.keys, h.from, h.to = h.keys[:0], 0, 0
}
