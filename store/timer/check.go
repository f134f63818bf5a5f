package timer

import (
	"fmt"
	"slices"

	"skylark/store"
)

// Check reports whether the timer's files fit the settings in o. It writes nothing and does not use o.Store, so a broker
// calls it before it opens the message store. A mismatch is store.ErrCorrupt.
func Check(o Options) error {
	s := New(o)
	cp, m, _, err := s.cf.load()
	if err != nil {
		return err
	}
	return s.check(&cp, m.seal)
}

func (s *TimerMessageStore) check(cp *Checkpoint, sl seal) error {
	if info, err := s.o.FS.Stat(s.wf.name); err == nil && info.Size() > s.wf.size {
		return wheelSizeError(s.wf.name, info.Size(), s.wf.size)
	}
	files, err := listLog(s.o.FS, s.logDir())
	if err != nil {
		return err
	}
	size := s.o.MappedFileSizeTimerLog
	// A wrong length is damage, not a wrong setting, if the seal or another file confirms the setting, or if the
	// power went while the first file was made.
	if len(files) > 0 && (cp.LastTimerLogFlushPos > 0 || files[0].size > size) && sl.logFileSize != size &&
		!slices.ContainsFunc(files, func(e logEntry) bool { return e.size == size }) {
		return settingError(fmt.Sprintf("timer: %s: the file has %d bytes, mappedFileSizeTimerLog is %d; restore the setting, "+
			"or remove %s to have it rebuilt from the commit log", files[0].name, files[0].size, size, s.logDir()))
	}
	precision := s.precision
	switch {
	case sl.present && sl.digest != 0:
		precision = sl.precision
	case !sl.present && len(files) > 0:
		if precision, err = s.inferPrecision(cp, files); err != nil {
			return err
		}
	}
	if precision != s.precision { // the slots would be misread
		return settingError(fmt.Sprintf("timer: %s: messages wait in it with timerPrecisionMs=%d, the setting is %d; "+
			"restore the setting until they are delivered", s.wf.name, precision, s.precision))
	}
	return nil
}

// settingError reports intact files that do not fit a setting. It matches store.ErrCorrupt without having its text.
type settingError string

func (e settingError) Error() string { return string(e) }
func (e settingError) Unwrap() error { return store.ErrCorrupt }

// inferPrecision derives the precision of unsealed files from the latest slot, which holds the time of its last unit divided
// by the precision. It returns the configured precision if nothing waits or the two do not match.
func (s *TimerMessageStore) inferPrecision(cp *Checkpoint, files []logEntry) (int64, error) {
	w, err := loadWheel(s.o.FS, s.wf.name, 1, s.o.WheelSlots, 0)
	if err != nil {
		return 0, err
	}
	var latest slot
	w.each(func(_ int64, sl slot) {
		if sl.step > latest.step {
			latest = sl
		}
	})
	i := slices.IndexFunc(files, func(e logEntry) bool {
		return e.from <= latest.last && latest.last-e.from <= e.size-unitBytes
	})
	if latest.step == 0 || i < 0 {
		return s.precision, nil
	}
	f, err := s.o.FS.Open(files[i].name)
	if err != nil {
		return 0, fmt.Errorf("timer: %w", err)
	}
	defer f.Close()
	b := make([]byte, unitBytes)
	if _, err := f.ReadAt(b, latest.last-files[i].from); err == nil {
		if u, ok := parseUnit(b); ok && u.due > 0 && u.due >= cp.LastReadTimeMs && u.due%latest.step == 0 {
			return u.due / latest.step, nil
		}
	}
	return s.precision, nil
}

func wheelSizeError(name string, size, want int64) error {
	return fmt.Errorf("timer: %w: %s has %d bytes, a timer wheel has %d; remove it to have it rebuilt from the commit log",
		store.ErrCorrupt, name, size, want)
}
