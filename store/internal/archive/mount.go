package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// The mount point of an absent volume takes writes and deletions without an error, and the next mount undoes them. So a
// listing counts only if it shows the archive that the store has used, and a change only if the directory is still that one.

// UsedName is an object that tells a tier from an unmounted volume, and a file in the store that demands it.
const UsedName = "tiered.used"

// localMarker is that object in the local archive, from when its directory exists. The dot lets it outlast `rm -r compacted/*`,
// which a member of a quorum then mends without an operator.
const localMarker = ".used"

var errUnmounted = errors.New("the archive's directory has no marker or is another one, so its volume may not be mounted")

// mountable is a bucket in a directory; see objstore.Dir.
type mountable interface {
	Exists(name string) error
	Stat() (fs.FileInfo, error)
	Removed() (bool, error)
	Names() ([]string, error)
}

// listing is what a bucket holds.
type listing struct {
	directory *fs.FileInfo // see statDirectory
	lastStamp int64
	segments  []*segment
	markers   map[string]bool
}

// listBucket looks at the segments last, so that they are no older than what vouches for them.
func (a *Archive) listBucket() (found listing, err error) {
	found.directory, found.markers = a.statDirectory(), map[string]bool{}
	if _, found.lastStamp, err = a.readStamps(); err != nil {
		return found, err
	}
	err = a.o.Bucket.List(a.ctx, func(name string, size int64) {
		if s := parseName(name); s != nil {
			s.stored, found.segments = size, append(found.segments, s)
		} else if name == a.marker() || strings.HasSuffix(name, importedSuffix) {
			found.markers[name] = true
		}
	})
	return found, err
}

// marker is the name of the object that an unmounted volume lacks.
func (a *Archive) marker() string {
	if a.compacts() {
		return localMarker
	}
	return UsedName
}

// usedFile exists while the store demands the archive that it has used. An operator removes it to accept another one.
func (a *Archive) usedFile() string { return path.Join(a.local.RootDir, a.Kind()+".used") }

// claim refuses a listing of anything but the archive that the store has used: consumers would skip what that one holds.
func (a *Archive) claim(found listing) error {
	a.claiming.Lock()
	defer a.claiming.Unlock()
	_, err := a.local.FS.Stat(a.usedFile())
	used, marked := err == nil, found.markers[a.marker()]
	if err = errors.Join(base.IgnoreNotExist(err), a.loadStamp()); err != nil {
		return err
	}
	if dir, ok := a.o.Bucket.(mountable); ok && a.compacts() {
		if removed, err := dir.Removed(); err != nil {
			return err
		} else if removed {
			return a.beginAgain(used)
		}
	}
	switch {
	case used && !marked && len(found.segments) == 0:
		return a.refuse("is empty, but was in use")
	case used && a.isOlderCopy(found.lastStamp):
		return a.refuse("is an older copy of the one in use, or another one")
	}
	a.directory.Store(found.directory)
	a.stamps.secured = 0 // that may have been in another directory
	a.claimed.Store(used && marked)
	if used && marked {
		return a.renewStamp()
	}
	if err := a.mark(); !a.compacts() {
		return err
	}
	return nil // a full disk needs the listing to free a log file, and the next put tries again
}

func (a *Archive) refuse(problem string) error {
	a.claimed.Store(true)
	return fmt.Errorf("store: %s storage %s: mount it or correct the settings; to give up what it lacks, remove %s",
		a.Kind(), problem, a.usedFile())
}

// beginAgain is for a local archive whose directory was removed. It is lost, and not down.
func (a *Archive) beginAgain(used bool) error {
	if used {
		if err := errors.Join(a.local.FS.Remove(a.usedFile()), a.local.FS.SyncDir(a.local.RootDir)); err != nil {
			return err
		}
	}
	a.claimed.Store(false)
	a.directory.Store(nil)
	return nil
}

// mark makes the bucket the store's archive. The file that demands it comes last. The caller holds claiming.
func (a *Archive) mark() error {
	err := a.o.Bucket.Put(a.ctx, a.marker(), nil)
	if err == nil {
		a.directory.CompareAndSwap(nil, a.statDirectory()) // the put has made it
		err = a.stamp(true)
	}
	if err == nil {
		if _, err = a.local.FS.Stat(a.usedFile()); errors.Is(err, fs.ErrNotExist) { // a tier's has its numbering
			err = vfs.WriteFileAtomic(a.local.FS, a.usedFile(), nil, false)
		}
	}
	a.claimed.Store(err == nil)
	return err
}

// markLocal marks the local archive before its first object.
func (a *Archive) markLocal() error {
	a.claiming.Lock()
	defer a.claiming.Unlock()
	if a.claimed.Load() {
		return nil
	}
	return a.mark()
}

// statDirectory describes the bucket if that is an existing directory, and is nil otherwise.
func (a *Archive) statDirectory() *fs.FileInfo {
	if dir, ok := a.o.Bucket.(mountable); ok {
		if info, err := dir.Stat(); err == nil {
			return &info
		}
	}
	return nil
}

// moved reports whether the archive's path leads to another directory than the one that was listed.
func (a *Archive) moved() bool {
	was, now := a.directory.Load(), a.statDirectory()
	return was != nil && (now == nil || vfs.Replaced(*was, *now))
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
	return a.putChecked(name, object)
}

// putChecked takes an object back if the directory has turned out to be another one.
func (a *Archive) putChecked(name string, object []byte) error {
	err := a.o.Bucket.Put(a.ctx, name, object)
	if err == nil {
		err = a.checkMounted()
	}
	if errors.Is(err, errUnmounted) {
		err = errors.Join(err, a.o.Bucket.Delete(a.ctx, name))
	}
	return err
}
