package roster

import "skylark/internal/shared/insight"

// maxAwaited is how many readers are added between two calls of EndBurst before a burst begins.
const maxAwaited = 64

// The marks of a burst say that readers are served whose entries may not be saved. The removal of a mark is saved and
// replicated with those entries, so a mark that outlasts its broker is a gap.
var masterBurst, slaveBurst = insight.Reader{Client: "burst"}, insight.Reader{Client: "slave burst"}

// StandIn returns the entry to wait for in place of e: during a burst its mark, and else e. Each wait rewrites the file,
// which would slow down a tool that scans thousands of topics. StandIn does not wait.
func (t *Table) StandIn(e *Entry, onSlave bool) *Entry {
	if t.added.Load() <= maxAwaited || e.Saved() {
		return e
	} else if onSlave {
		return t.Note(slaveBurst, nil, true)
	}
	return t.Note(masterBurst, nil, false)
}

// EndBurst removes this broker's marks. It may wait.
func (t *Table) EndBurst() {
	t.naming.Lock()
	defer t.naming.Unlock()
	t.added.Store(0)
	for _, mark := range []insight.Reader{masterBurst, slaveBurst} {
		if e := t.get(mark); e != nil && !e.lasting.Load() {
			t.remove(mark, e)
		}
	}
}

// HasGap reports whether the table has been full, its files were damaged, or a broker has failed during a burst.
func (t *Table) HasGap(onSlave bool) bool {
	mark := t.get(masterBurst)
	return t.get(gap) != nil || !onSlave && mark != nil && mark.lasting.Load()
}
