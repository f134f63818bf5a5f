package state

import (
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	FS    vfs.FS
	Clock clock.Clock
	Log   *slog.Logger
	Store *store.MessageStore
	// ConfigDir holds the checkpoint and the tables' files.
	ConfigDir string
	// Elected means that controllers decide the role. A slave's own changes then count for nothing.
	Elected   bool
	StoreHost func() netip.AddrPort
	// MaxBodyBytes is the largest body that the store takes.
	MaxBodyBytes func() int
	// Poll, if not nil, is called every second while the broker leads, for a table that does not notice its changes.
	Poll func()
}

// Tables are the shared tables by their ids.
type Tables [tableCount]tablelog.Shared

// Log writes and applies the state records of one broker.
type Log struct {
	o       Options
	tables  Tables
	logging atomic.Bool   // the tables are watched
	leading atomic.Bool   // this broker appends
	dirty   atomic.Uint32 // a tableSet: those with changes that were not read yet
	changed chan struct{} // a table has become dirty
	urgent  chan struct{} // somebody waits
	arrived chan struct{} // records can be read

	// mu is held while records are written or applied, and guards all below it. It is never taken on an event loop.
	mu     sync.Mutex
	writer writer
	replica

	queue waitQueue
}

// New returns a Log that is not logging. Open follows.
func New(o Options) *Log {
	return &Log{o: o, changed: make(chan struct{}, 1), urgent: make(chan struct{}, 1), arrived: make(chan struct{}, 1)}
}

// Logging reports whether the broker shares its state through the log. A nil Log does not.
func (l *Log) Logging() bool { return l != nil && l.logging.Load() }

// Leading reports whether changes of the tables are appended to the log.
func (l *Log) Leading() bool { return l.Logging() && l.leading.Load() }

// watch makes the broker logging. mu is held.
func (l *Log) watch() {
	if l.logging.Load() {
		return
	}
	for id, t := range l.tables {
		t.Watch(func() {
			if bit := uint32(1) << id; l.dirty.Load()&bit == 0 {
				l.dirty.Or(bit)
				chans.Notify(l.changed)
			}
		})
	}
	l.logging.Store(true)
}

// takeChanges reads the changes of the dirty tables. mu is held.
func (l *Log) takeChanges() *batch {
	b, dirty := new(batch), tableSet(l.dirty.Swap(0))
	for id := tableCount; id > 0; id-- {
		if dirty.has(id - 1) {
			b[id-1] = l.tables[id-1].Changes()
		}
	}
	if dirty.has(Topics) && !dirty.has(Deletions) { // a topic may have been made again before its deletion was reported
		b[Deletions] = l.tables[Deletions].Changes()
	}
	return b
}

// Lead makes this broker the one that appends. Its tables get the rest of its log first. No other broker may add to that
// log any more.
func (l *Log) Lead() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.logging.Load() {
		l.catchUp()
		l.dropStrays()
		if err := errors.Join(l.retryTables(), l.applyTail()); err != nil {
			return err
		}
	}
	l.writer = writer{pending: l.own, wantSnapshot: !l.HasImage(), end: l.o.Store.MaxPhyOffset()}
	l.own = batch{}
	l.queue.reset(l.writer.end)
	l.leading.Store(true)
	chans.Notify(l.changed)
	return nil
}

// Follow ends Lead. The tables go back to the confirmed state. Nothing may change them as a master does any more.
func (l *Log) Follow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp()
	if l.leading.Swap(false) {
		l.writer, l.stale = writer{}, true
		chans.Notify(l.urgent) // those who wait are refused
	}
	l.report(l.retryTables())
}

// Arrived tells that a state record can be read. It does not wait.
func (l *Log) Arrived() { chans.Notify(l.arrived) }

// CatchUp applies the confirmed records now, unless this broker leads.
func (l *Log) CatchUp() {
	if l.leading.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp()
}

// upkeepInterval is how often a slave's own changes are looked at, and the checkpoint.
const upkeepInterval = time.Second

// Run applies records and saves checkpoints until stop is closed.
func (l *Log) Run(stop <-chan struct{}) {
	t := l.o.Clock.NewTicker(upkeepInterval)
	defer t.Stop()
	for {
		upkeep := false
		select {
		case <-stop:
			return
		case <-l.arrived:
		case <-t.C():
			upkeep = true
		}
		if !l.logging.Load() {
			continue
		}
		l.mu.Lock()
		if l.catchUp(); upkeep {
			if !l.leading.Load() {
				l.settle()
				l.report(l.retryTables())
			} else if l.o.Poll != nil {
				l.o.Poll()
			}
			l.report(l.saveIfDue())
		}
		l.mu.Unlock()
	}
}

// report logs an error unless it is the same as the last one. mu is held.
func (l *Log) report(err error) {
	if err != nil && err.Error() != l.problem {
		l.problem = err.Error()
		l.o.Log.Error("replicated state is not up to date; trying again", "error", err)
	}
}

// Status is what a slave tells its master.
type Status struct {
	// Complete means that the replica needs no snapshot.
	Complete bool
	// ReadFrom is the log offset from which the replica will see a snapshot.
	ReadFrom codec.PhyOffset
}

// Join makes a slave follow the records of a master that is logging.
func (l *Log) Join() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.logging.Load() || l.polling {
		l.polling = false
		l.beginAtEnd()
	}
	l.watch()
}

// Status returns the state of the image.
func (l *Log) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp()
	return Status{Complete: l.HasImage() && !l.o.Store.Backfill().Gap().QueueEnds, ReadFrom: l.o.Store.DispatchedWhere()}
}

// Leave is called on a slave whose master writes no state records. Its tables will be copied in another way, so the
// image says nothing about them any more.
func (l *Log) Leave() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leading.Load() || l.polling && !l.saved.exists {
		return nil
	}
	l.catchUp()
	l.polling = true
	return l.invalidate()
}

// Polling reports whether Leave was called last, so that records are ignored.
func (l *Log) Polling() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.polling
}
