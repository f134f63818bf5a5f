package archive

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"
)

// maxPause bounds the pause after failed requests to a tier. It begins at roundInterval and doubles.
const maxPause = 30 * time.Second

// bucketError is a failed request to the bucket.
type bucketError struct{ error }

func (e bucketError) Unwrap() error { return e.error }

// backOff is the pause that a failing tier gets.
type backOff struct {
	pause time.Duration
	until time.Time
	cause error
}

// paced runs a job unless the tier has its pause. A job that has uploaded something earns only the shortest one.
func (a *Archive) paced(job func() error) error {
	b := &a.backOff
	if a.local.Clock.Now().Before(b.until) {
		return b.cause
	}
	written := a.written.Load()
	err := job()
	_, failed := errors.AsType[bucketError](err)
	if !failed || a.written.Load() > written {
		b.pause = 0
	}
	if failed && !a.compacts() {
		b.pause = min(max(2*b.pause, roundInterval), maxPause)
		b.until, b.cause = a.local.Clock.Now().Add(b.pause), err
	}
	return err
}

// unsecured is the result of the last attempt to secure a log file.
type unsecured struct {
	cause error
	at    time.Time
}

// holdingLog returns why that attempt has failed, until the next one is overdue. The rounds between two attempts may not
// need the requests that fail, so their success does not show that the archive works. The caller holds work.
func (a *Archive) holdingLog() error {
	if a.local.Clock.Now().Sub(a.unsecured.at) > a.local.Live().CleanResourceInterval+time.Minute {
		a.unsecured.cause = nil // no log file is due any more
	}
	return a.unsecured.cause
}

// uncertainSegments are those whose upload or deletion has failed. The catalog lacks them, but the bucket may have them.
type uncertainSegments struct {
	mu       sync.Mutex
	segments []*segment
}

func (d *uncertainSegments) add(segments ...*segment) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.segments = append(d.segments, segments...)
}

func (d *uncertainSegments) take() (segments []*segment) {
	d.mu.Lock()
	defer d.mu.Unlock()
	segments, d.segments = d.segments, nil
	return segments
}

// settleUncertain reads the last byte of each uncertain segment, and adds those that exist to the catalog.
func (a *Archive) settleUncertain() error {
	segments := a.uncertain.take()
	for i, s := range segments {
		err := a.o.Bucket.ReadAt(a.ctx, s.name(), make([]byte, 1), max(s.stored-1, 0))
		if dir, ok := a.o.Bucket.(interface{ SyncName(name string) error }); ok && err == nil {
			err = dir.SyncName(s.name())
		}
		switch {
		case err == nil:
			a.catalog.add(s)
		case errors.Is(err, io.EOF):
			a.outdated.Store(true) // only a listing tells its length
		case !errors.Is(err, fs.ErrNotExist):
			a.uncertain.add(segments[i:]...)
			return bucketError{fmt.Errorf("store: look for %s: %w", s.name(), err)}
		}
	}
	return nil
}
