package consume

import (
	"sync"

	"skylark/codec"
)

// maxSentBack bounds each generation of sentBack, about 100 bytes an entry.
const maxSentBack = 1 << 14

// sentBack has the send-backs whose consumers have not been told of their success, and will repeat them.
type sentBack struct {
	mu           sync.Mutex
	newer, older map[sendBackKey]storedCopy
}

type sendBackKey struct {
	group  string
	source codec.PhyOffset
	entry  codec.QueueOffset // in an inner batch
	dead   bool
}

type storedCopy struct {
	at, end   codec.PhyOffset
	storeTime int64
}

// rememberCopy keeps the copy that a send-back has stored, unless it is confirmed in time.
func (svc *Service) rememberCopy(key sendBackKey, c storedCopy) {
	if !svc.o.Durable.Required() {
		return
	}
	t := &svc.sentBack
	t.mu.Lock()
	if t.newer == nil || len(t.newer) >= maxSentBack {
		t.newer, t.older = map[sendBackKey]storedCopy{}, t.newer
	}
	t.newer[key] = c
	t.mu.Unlock()
	svc.o.Durable.WatchRetry(c.end, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.newer, key)
		delete(t.older, key)
	})
}

// earlierCopy returns the end of the copy that a repeated send-back has stored before, or 0.
func (svc *Service) earlierCopy(key sendBackKey) codec.PhyOffset {
	t := &svc.sentBack
	t.mu.Lock()
	c, ok := t.newer[key]
	if !ok {
		c, ok = t.older[key]
	}
	t.mu.Unlock()
	if !ok {
		return 0
	}
	raw, err := svc.o.Store.ReadRecord(c.at, nil)
	if err != nil {
		return 0
	}
	if rec, err := codec.ParseRecord(raw, false); err != nil || rec.StoreTimestamp != c.storeTime {
		return 0 // the log was cut under another master
	}
	svc.rememberCopy(key, c)
	return c.end
}
