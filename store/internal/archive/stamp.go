package archive

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/internal/objstore"
	"skylark/internal/persist"
)

// A copy of an archive's directory has its marker too, as has a mount point in which an archive once began. A stamp tells
// them apart. It is an empty object with a number in its name, which only grows, and the store remembers the last one that
// it wrote. The number is at least the end of the secured log, so a replica's stamp also vouches for the others.
// An object store has no stamps, because its lifecycle rules could delete them.

const stampRetryInterval = 30 * time.Second

var errOlderCopy = errors.New("the archive's directory is an older copy")

// stampState is guarded by claiming.
type stampState struct {
	saved    int64 // the highest number that this store has seen in its archive, or 0
	loaded   bool
	secured  int64     // the end of the log that was secured since the last listing
	failedAt time.Time // zero unless the last attempt has failed
}

func (a *Archive) stampFile() persist.File[int64] {
	return persist.File[int64]{FS: a.local.FS, Path: path.Join(a.local.RootDir, a.Kind()+".stamp"), Parse: parseSealed[int64]}
}

// loadStamp reads the saved number once.
func (a *Archive) loadStamp() error {
	if a.stamps.loaded {
		return nil
	}
	switch saved := a.stampFile().Read(persist.Main); {
	case saved.Unreadable():
		return fmt.Errorf("store: %s cannot be read; if that lasts, remove it: %w", a.stampFile().Path, saved.Err)
	case saved.Damaged:
		a.warnUnstamped(saved.Err)
	case saved.Err == nil:
		a.stamps.saved = saved.Value
	}
	a.stamps.loaded = true
	return nil
}

// readStamps returns the numbers of the directory's stamps by name, and the highest.
func (a *Archive) readStamps() (stamps map[string]int64, last int64, err error) {
	dir, ok := a.o.Bucket.(mountable)
	if !ok {
		return nil, 0, nil
	}
	stamps = map[string]int64{}
	names, err := dir.Names()
	for _, name := range names {
		if parts := strings.Split(name, "."); len(parts) == 3 && strings.HasPrefix(name, objstore.StampPrefix) {
			if number, err := strconv.ParseUint(parts[1], 10, 62); err == nil {
				stamps[name], last = int64(number), max(last, int64(number))
			}
		}
	}
	return stamps, last, err
}

// isOlderCopy judges a directory by its last stamp. A member of a quorum takes any local archive: it knows what that lacks,
// and copies it from the others.
func (a *Archive) isOlderCopy(last int64) bool {
	_, directory := a.o.Bucket.(mountable)
	return directory && last < a.stamps.saved && (!a.compacts() || !a.stopsAtLoss())
}

// stamp outdates every copy of the directory that exists now. It takes an older copy only if accept is set. The caller holds
// claiming.
func (a *Archive) stamp(accept bool) error {
	if _, directory := a.o.Bucket.(mountable); !directory {
		return nil
	}
	earlier, last, err := a.readStamps()
	if err != nil {
		return err
	}
	if !accept && a.isOlderCopy(last) {
		a.outdated.Store(true) // the listing names the remedy
		return errOlderCopy
	}
	a.stamps.saved = max(a.stamps.saved, last)
	next := max(a.stamps.secured, a.stamps.saved+1)
	// Another replica may choose the same number, and its stamp must stay if this one is taken back.
	err = a.putChecked(fmt.Sprint(objstore.StampPrefix, next, ".", rand.Text()[:8]), nil)
	for _, name := range slices.Sorted(maps.Keys(earlier)) {
		if err == nil || earlier[name] < last { // a failed put may leave its stamp too
			_ = a.o.Bucket.Delete(a.ctx, name) // or else with the next stamp
		}
	}
	if err == nil {
		a.stamps.saved = next
		a.noteStamp(writeSealed(a.stampFile(), next))
	}
	return err
}

// noteStamp has a failed attempt repeated. Nothing waits for that, because a full disk needs its log files to go.
func (a *Archive) noteStamp(err error) {
	if err == nil {
		a.stamps.failedAt = time.Time{}
		return
	}
	if a.stamps.failedAt.IsZero() {
		a.warnUnstamped(err)
	}
	a.stamps.failedAt = a.local.Clock.Now()
}

// renewStamp fails only for an older copy. The caller holds claiming.
func (a *Archive) renewStamp() error {
	if !a.claimed.Load() {
		return nil
	}
	if err := a.stamp(false); errors.Is(err, errOlderCopy) {
		return bucketError{err}
	} else if err != nil {
		a.noteStamp(err)
	}
	return nil
}

// stampSecured follows each success of secure.
func (a *Archive) stampSecured(end int64) error {
	a.claiming.Lock()
	defer a.claiming.Unlock()
	a.stamps.secured = end
	return a.renewStamp()
}

// retryStamp is part of each round.
func (a *Archive) retryStamp() error {
	a.claiming.Lock()
	defer a.claiming.Unlock()
	if at := a.stamps.failedAt; at.IsZero() || a.local.Clock.Now().Sub(at) < stampRetryInterval {
		return nil
	}
	return a.renewStamp()
}

func (a *Archive) warnUnstamped(err error) {
	a.local.Log.Warn("an older copy of the archive may pass for it", "archive", a.Kind(), "err", err)
}
