package archive

import (
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"skylark/internal/persist"
)

// A copy of an archive's directory has its marker too, as has a mount point in which an archive once began. A stamp tells
// them apart. It is an empty object with a number in its name, which only grows, and the store remembers the last one that
// it wrote. The number is at least the end of the secured log, so a replica's stamp also vouches for the others.
// An object store has no stamps, because its lifecycle rules could delete them.

// stampPrefix has no leading dot, so that `mv *` takes the stamp along.
const stampPrefix = "stamp."

var errOlderCopy = errors.New("the archive's directory is an older copy")

// stampState is guarded by claiming.
type stampState struct {
	saved   int64 // the last number that this store wrote, or 0
	loaded  bool
	secured int64 // the end of the log that was secured last
	owed    bool  // the last attempt has failed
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

// readStamps returns the directory's stamps and their highest number.
func (a *Archive) readStamps() (stamps []string, last int64, err error) {
	dir, ok := a.o.Bucket.(mountable)
	if !ok {
		return nil, 0, nil
	}
	names, err := dir.Names()
	for _, name := range names {
		if parts := strings.Split(name, "."); len(parts) == 3 && strings.HasPrefix(name, stampPrefix) {
			if number, err := strconv.ParseUint(parts[1], 10, 62); err == nil {
				stamps, last = append(stamps, name), max(last, int64(number))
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
	next := max(a.stamps.secured, last+1, a.stamps.saved+1)
	// Another replica may choose the same number, and its stamp must stay if this one is taken back.
	if err := a.putChecked(fmt.Sprint(stampPrefix, next, ".", rand.Text()[:8]), nil); err != nil {
		return err
	}
	a.stamps.saved = next
	for _, name := range earlier {
		_ = a.o.Bucket.Delete(a.ctx, name) // or else with the next stamp
	}
	return writeSealed(a.stampFile(), next)
}

// renewStamp fails only for an older copy. Otherwise the next round tries again, because a full disk needs its log files to
// go. The caller holds claiming.
func (a *Archive) renewStamp() error {
	if !a.claimed.Load() {
		return nil
	}
	err := a.stamp(false)
	if errors.Is(err, errOlderCopy) {
		return bucketError{err}
	}
	if err != nil && !a.stamps.owed {
		a.warnUnstamped(err)
	}
	a.stamps.owed = err != nil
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
	if !a.stamps.owed {
		return nil
	}
	return a.renewStamp()
}

func (a *Archive) warnUnstamped(err error) {
	a.local.Log.Warn("an older copy of the archive may pass for it", "archive", a.Kind(), "err", err)
}
