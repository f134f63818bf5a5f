package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// The mount point of an absent volume takes writes and deletions without an error, and the next mount undoes them. So a
// change of an archive's directory counts only if its marker is there afterwards.

// UsedName is an object that tells a tier from an unmounted volume, and a file in the store that demands it.
const UsedName = "tiered.used"

// The local archive has the same pair, from when its directory exists. The object's dot lets it outlast `rm -r compacted/*`.
const localUsedName, localMarker = CompactedDir + ".used", ".used"

var errUnmounted = errors.New("the archive's directory has no marker or is another one, so its volume may not be mounted")

// mountable is a bucket in a directory; see objstore.Dir.
type mountable interface {
	Exists(name string) error
	Stat() (fs.FileInfo, error)
	Removed() (bool, error)
}

// marker is the name of the object that an unmounted volume lacks.
func (a *Archive) marker() string {
	if a.compacts() {
		return localMarker
	}
	return UsedName
}

func (a *Archive) emptyError(file string) error {
	return fmt.Errorf("store: %s storage is empty, but was in use: mount it or correct the settings; to give up its messages, "+
		"remove %s", a.Kind(), file)
}

// claim is given whether a listing has UsedName and segments. It refuses an empty tier if the store has used one: consumers
// would skip all that the right one holds.
func (a *Archive) claim(marked, filled bool) error {
	file := path.Join(a.local.RootDir, UsedName)
	_, err := a.local.FS.Stat(file)
	used := err == nil
	switch {
	case !used && !errors.Is(err, fs.ErrNotExist):
		return err
	case used && marked && (filled || !a.moved() || !a.expectsSegments()):
		return nil
	case used && !filled:
		return a.emptyError(file)
	}
	if err := a.o.Bucket.Put(a.ctx, UsedName, nil); err != nil || used {
		return err
	}
	return vfs.WriteFileAtomic(a.local.FS, file, nil, false)
}

// directory describes the bucket if that is an existing directory, and is nil otherwise.
func (a *Archive) directory() fs.FileInfo {
	if dir, ok := a.o.Bucket.(mountable); ok {
		if info, err := dir.Stat(); err == nil {
			return info
		}
	}
	return nil
}

// moved reports whether the tier's path leads to another directory than at the last listing. A mount point has a marker of
// its own if a broker has ever begun a tier there.
func (a *Archive) moved() bool {
	if a.compacts() || a.listedDir == nil {
		return false
	}
	now := a.directory()
	return now == nil || vfs.Replaced(a.listedDir, now)
}

// expectsSegments reports whether the tier had a segment that no master has had a reason to delete.
func (a *Archive) expectsSegments() bool {
	a.losses.mu.Lock()
	defer a.losses.mu.Unlock()
	return slices.ContainsFunc(a.knownInTier(nil), func(sp span) bool { return a.stillWanted(sp.segment) })
}

// claimLocal is claim for the local archive. One whose directory was removed is lost and not down, so it begins again.
func (a *Archive) claimLocal(marked, filled bool) error {
	dir, ok := a.o.Bucket.(mountable)
	if !ok {
		return nil
	}
	file := path.Join(a.local.RootDir, localUsedName)
	_, err := a.local.FS.Stat(file)
	used := err == nil
	removed, dirErr := dir.Removed()
	if err = errors.Join(base.IgnoreNotExist(err), dirErr); err != nil {
		return err
	}
	switch {
	case removed && used:
		if err := errors.Join(a.local.FS.Remove(file), a.local.FS.SyncDir(a.local.RootDir)); err != nil {
			return err
		}
	case used && !marked && !filled:
		a.claimed.Store(true)
		return a.emptyError(file)
	}
	if a.claimed.Store(used && marked && !removed); !removed {
		_ = a.markLocal() // a full disk needs the listing to free a log file, and the next put tries again
	}
	return nil
}

// markLocal writes the local archive's marker, and then the file that demands it.
func (a *Archive) markLocal() error {
	a.claiming.Lock()
	defer a.claiming.Unlock()
	if a.claimed.Load() {
		return nil
	}
	err := a.o.Bucket.Put(a.ctx, localMarker, nil)
	if err == nil {
		err = vfs.WriteFileAtomic(a.local.FS, path.Join(a.local.RootDir, localUsedName), nil, false)
	}
	a.claimed.Store(err == nil)
	return err
}

// checkMounted fails if the archive is a directory that lacks its marker, or has moved. It then asks for a listing,
// which names the remedy.
func (a *Archive) checkMounted() error {
	dir, ok := a.o.Bucket.(mountable)
	if !ok || a.compacts() && !a.claimed.Load() {
		return nil
	}
	err := dir.Exists(a.marker())
	if err == nil && a.moved() {
		err = errUnmounted
	}
	if err == nil {
		return nil
	}
	if a.outdated.Store(true); errors.Is(err, fs.ErrNotExist) {
		err = errUnmounted
	}
	return bucketError{err}
}

// putMounted is Bucket.Put, but leaves no object in a mount point, which would then pass for the archive.
func (a *Archive) putMounted(name string, object []byte) error {
	err := a.checkMounted()
	if err == nil && a.compacts() {
		err = a.markLocal()
	}
	if err != nil {
		a.Wake() // an idle archive would not make the listing
		return err
	}
	if err = a.o.Bucket.Put(a.ctx, name, object); err == nil {
		err = a.checkMounted()
	}
	if errors.Is(err, errUnmounted) {
		err = errors.Join(err, a.o.Bucket.Delete(a.ctx, name))
	}
	return err
}
