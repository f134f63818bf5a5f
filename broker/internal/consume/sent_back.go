package consume

import (
	"maps"
	"sync"

	"skylark/codec"
	"skylark/internal/clock"
)

const (
	// maxSentBack bounds each generation of sentBack, about 100 bytes an entry.
	maxSentBack = 1 << 14
	// repeatMillis is the longest pause before a repetition. After it, a send-back reports a new failure.
	repeatMillis = 60_000
)

// sentBack has the send-backs whose consumers have not been told of their success, and will repeat them.
type sentBack struct {
	mu           sync.Mutex
	newer, older map[sendBackKey]storedCopy
}

type sendBackKey struct {
	group  string
	source codec.PhyOffset
	entry  codec.QueueOffset // in an inner batch
	batch  bool              // all of an inner batch
	dead   bool
}

func (k sendBackKey) target() string {
	if k.dead {
		return codec.DLQTopic(k.group)
	}
	return codec.RetryTopic(k.group)
}

type storedCopy struct {
	at, end   codec.PhyOffset
	storeTime int64
	asked     int64 // steady ms of the last request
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
	c.asked = clock.Steady(svc.o.Clock)
	t.newer[key] = c
	t.mu.Unlock()
	svc.o.Durable.WatchRetry(c.end, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.newer, key)
		delete(t.older, key)
	})
}

// repeat returns the copy of a send-back that was last asked for a moment ago, and notes this request.
func (t *sentBack) repeat(key sendBackKey, now int64) (storedCopy, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, copies := range [...]map[sendBackKey]storedCopy{t.newer, t.older} {
		if c, ok := copies[key]; ok && now-c.asked <= repeatMillis {
			c.asked = now
			copies[key] = c
			return c, true
		}
	}
	return storedCopy{}, false
}

// earlierCopy returns the copy that a repeated send-back has stored before, unless it was deleted, purged or cut off.
func (svc *Service) earlierCopy(key sendBackKey) (storedCopy, bool) {
	c, ok := svc.sentBack.repeat(key, clock.Steady(svc.o.Clock))
	if !ok || c.at < svc.o.Store.DeletedBefore(key.target()) || c.storeTime <= svc.o.Store.Horizon(key.target()).Before {
		return c, false
	}
	raw, err := svc.o.Store.ReadRecord(c.at, nil)
	if err != nil {
		return c, false
	}
	rec, err := codec.ParseRecord(raw, false)
	return c, err == nil && rec.StoreTimestamp == c.storeTime
}

// ForgetSendBacks is called when a group's offsets are reset. A message that fails after that needs another retry.
func (svc *Service) ForgetSendBacks(group string) {
	t := &svc.sentBack
	t.mu.Lock()
	defer t.mu.Unlock()
	ofGroup := func(key sendBackKey, _ storedCopy) bool { return key.group == group }
	maps.DeleteFunc(t.newer, ofGroup)
	maps.DeleteFunc(t.older, ofGroup)
}
