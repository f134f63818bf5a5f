package timer

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store"
)

// How long the writer of files waits for the CommitLog before it looks again, and before a warning; and how often old
// files of the TimerLog are looked for.
const (
	flushPoll     = 50 * time.Millisecond
	flushWarn     = time.Minute
	cleanInterval = 30 * time.Second
	// metricsInterval is how often the counts are written while the service is busy.
	metricsInterval = 10 * time.Second
)

// snapshot is a state of the service on its way to the files.
type snapshot struct {
	end     codec.PhyOffset // has to be flushed first
	files   []*logFile
	pages   map[int][]byte
	cp      Checkpoint
	mark    mark
	metrics Metrics
	waiting int64 // slots in use
	standby bool
}

// flushLoop writes the files FlushInterval after something changed.
func (s *TimerMessageStore) flushLoop() {
	timer := time.NewTimer(cleanInterval)
	defer timer.Stop()
	cleaned := s.o.Clock.Now()
	complained := time.Time{}
	for {
		select {
		case <-s.stop:
			return
		case <-s.changed:
			if !s.pause(cmp.Or(s.o.Live().FlushInterval, s.o.FlushInterval)) {
				return
			}
			if err := s.flush(s.awaitSafe); err != nil && !errors.Is(err, errStopped) {
				if now := s.o.Clock.Now(); now.Sub(complained) >= complainInterval {
					complained = now
					s.o.Log.Error("timer files not written", "error", err)
				}
			}
		}
		if now := s.o.Clock.Now(); now.Sub(cleaned) >= cleanInterval {
			cleaned = now
			s.clean()
		}
	}
}

// pause is false when the service stops.
func (s *TimerMessageStore) pause(d time.Duration) bool {
	return clock.Sleep(clock.System, d, nil, s.stop)
}

var errStopped = errors.New("timer: stopped")

// awaitSafe logs the progress of a snapshot for the replicas, and waits until what it covers is durable and
// confirmed.
func (s *TimerMessageStore) awaitSafe(snap *snapshot) error {
	if !s.appendProgress(snap) {
		s.mu.Lock()
		s.setDirty()
		s.mu.Unlock()
	}
	for !s.confirmed(snap) {
		if !s.pause(flushPoll) {
			return errStopped
		}
	}
	if snap.standby && s.o.Store.FlushedWhere() < snap.end {
		return errStopped // try a new snapshot later, because the log may be cut during a wait
	}
	return s.awaitFlushed(snap.end)
}

// confirmed reports whether the log that a snapshot covers is confirmed. A standby reads nothing else.
func (s *TimerMessageStore) confirmed(snap *snapshot) bool {
	return s.o.Confirmed == nil || snap.standby || s.o.Confirmed() >= snap.end
}

// awaitFlushed waits until the CommitLog is durable up to end.
func (s *TimerMessageStore) awaitFlushed(end codec.PhyOffset) error {
	s.o.Store.Durable(end, 0, func(store.PutStatus) {}) // with SYNC_FLUSH nobody else may ask for these bytes
	for waited := time.Duration(0); s.o.Store.FlushedWhere() < end; waited += flushPoll {
		if !s.pause(flushPoll) {
			return errStopped
		}
		if waited > 0 && waited%flushWarn == 0 {
			s.o.Log.Warn("timer files wait for the CommitLog to be flushed", "waited", waited)
		}
	}
	return nil
}

// flush writes one state: log, wheel, counts, checkpoint, in this order (see the package comment).
func (s *TimerMessageStore) flush(await func(*snapshot) error) (err error) {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	snap := s.take()
	if snap == nil {
		return nil
	}
	defer func() {
		if err != nil {
			s.giveBack(snap)
		}
	}()
	if s.broken {
		return fmt.Errorf("timer: a sync of the files failed, nothing is written any more until a restart")
	}
	if err := await(snap); err != nil {
		return err
	}
	for _, f := range snap.files {
		if err := f.f.Sync(); err != nil { // the kernel may have dropped the pages: a second sync would lie
			s.broken = true
			return fmt.Errorf("timer: %s: %w", f.name, err)
		}
	}
	if err := s.wf.write(snap.pages); err != nil {
		return err
	}
	// A quiet mark says that the counts are right; after a crash without one they are counted again.
	if now := s.o.Clock.Now(); snap.mark.quiet || now.Sub(s.savedMetrics) >= metricsInterval {
		if err := saveMetrics(s.o.FS, s.metricsName(), &snap.metrics); err != nil {
			return err
		}
		s.savedMetrics = now
	}
	if err := s.writeCheckpoint(snap); err != nil {
		return err
	}
	return s.cf.Sync()
}

func (s *TimerMessageStore) writeCheckpoint(snap *snapshot) error {
	s.cpMu.Lock()
	defer s.cpMu.Unlock()
	s.mu.Lock()
	m := snap.mark
	m.quiet = m.quiet && !s.dirty && !s.active
	s.mu.Unlock()
	if err := s.cf.write(&snap.cp, m); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written, s.wroteMark = snap.cp, m
	return nil
}

// take makes a snapshot, nil when nothing has changed.
func (s *TimerMessageStore) take() *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.dirty {
		return nil
	}
	s.dirty = false
	offset, readTime := int64(s.takenIn()), s.readTime
	version := s.written.DataVersion
	m := mark{phy: s.since, valid: true, seal: s.sealWheel()}
	if s.rebuilding() { // a crash repeats the rebuild
		offset, readTime, m.seal = int64(s.again.until), s.again.before, s.rebuildSeal(s.again.oldest)
	} else if until := s.replacedUntil.Load(); until > 0 && readTime <= until {
		m.seal = s.rebuildSeal(m.seal.oldest)
	}
	if s.since < 0 {
		m.phy, m.quiet = s.o.Store.MaxPhyOffset(), !s.active
	}
	return &snapshot{end: s.end, files: s.log.unsynced(), pages: s.wheel.snapshot(), metrics: s.metrics.clone(), mark: m,
		waiting: int64(s.wheel.used), standby: !s.delivers,
		cp: Checkpoint{LastReadTimeMs: readTime, LastTimerLogFlushPos: s.log.end, LastTimerQueueOffset: offset,
			MasterTimerQueueOffset: offset, DataVersion: version.Next(s.o.Clock.Millis(), version.StateVersion)}}
}

// giveBack has the next snapshot contain what this one could not write.
func (s *TimerMessageStore) giveBack(snap *snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range snap.files {
		f.dirty = true
	}
	for p := range snap.pages {
		s.wheel.dirty[p] = true
	}
	s.setDirty()
}

// begin is called before something is done that the checkpoint does not tell: it has to say from where on to look for
// deliveries after a crash. It is written once for each time that the service begins to be busy, and needs no sync: a
// power cut that takes it leaves an older one, from which the look is longer.
func (s *TimerMessageStore) begin() {
	if s.marked || s.standby != nil {
		return
	}
	s.cpMu.Lock()
	defer s.cpMu.Unlock()
	s.mu.Lock()
	s.active = true // from here on no checkpoint says that nothing goes on
	cp, m := s.written, s.wroteMark
	if !m.valid || m.quiet {
		m = mark{phy: s.o.Store.MaxPhyOffset(), valid: true, seal: m.seal}
		if s.since >= 0 {
			m.phy = s.since
		}
	}
	s.mu.Unlock()
	if m != s.wroteMark { // written under cpMu only
		if err := s.cf.write(&cp, m); err != nil {
			s.o.Log.Error("timer checkpoint not marked, a kill may deliver messages twice", "error", err)
			return
		}
		s.mu.Lock()
		s.wroteMark = m
		s.mu.Unlock()
	}
	s.marked = true
}

// rest is called when there is nothing to do: the next checkpoint may say so. The caller holds mu.
func (s *TimerMessageStore) rest() {
	if s.marked {
		s.marked, s.active = false, false
		s.setDirty()
	}
}

// opened notes that messages are about to be delivered one by one; the caller holds mu.
func (s *TimerMessageStore) opened() {
	if s.since < 0 {
		s.since = s.o.Store.MaxPhyOffset()
	}
}

// settled notes that the numbers of the checkpoint tell everything again; the caller holds mu.
func (s *TimerMessageStore) settled() {
	if !s.slotOpen && len(s.late) == 0 && len(s.begun) == 0 {
		s.since = -1
	}
}

// clean removes leading files of the TimerLog, never the last, whose messages have expired.
func (s *TimerMessageStore) clean() {
	least := s.o.Store.MinPhyOffset()
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	for {
		s.mu.Lock()
		var f *logFile
		if len(s.log.files) > 1 {
			f = s.log.files[0]
			s.wheel.each(func(_ int64, sl slot) {
				if sl.first < s.log.files[1].from {
					f = nil
				}
			})
		}
		s.mu.Unlock()
		if f == nil {
			return
		}
		u, ok, err := s.log.lastUnit(f)
		if err == nil && ok && u.phy >= least && u.phy < s.o.Store.MaxPhyOffset() {
			return
		}
		if err == nil {
			s.mu.Lock()
			s.log.files = append([]*logFile(nil), s.log.files[1:]...)
			s.mu.Unlock()
			err = s.log.remove(f)
		}
		if err != nil {
			s.o.Log.Error("old timer log file not deleted", "error", err)
			return
		}
		s.o.Log.Info("file deleted", "file", f.name)
	}
}

// Save writes the files after Close, when the store has been closed too and everything is flushed, and closes them.
func (s *TimerMessageStore) Save() error {
	if !s.loaded {
		return nil
	}
	s.loaded = false
	err := s.flush(func(snap *snapshot) error {
		if !s.confirmed(snap) || snap.standby && s.o.Store.FlushedWhere() < snap.end {
			return errStopped // the last checkpoint stays
		}
		if flushed := s.o.Store.FlushedWhere(); flushed < snap.end {
			return fmt.Errorf("timer: files not written: messages up to %d were used, %d is flushed",
				snap.end, flushed)
		}
		return nil
	})
	if errors.Is(err, errStopped) {
		err = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(err, s.cf.Close(), s.wf.close(), s.log.close())
}
