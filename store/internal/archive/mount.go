package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"skylark/internal/vfs"
)

// The mount point of an absent volume takes writes and deletions without an error, and the next mount undoes them. So a change
// of a tier's directory counts only if UsedName is there afterwards.

// UsedName is an object that tells a tier from an unmounted volume, and a file in the store that demands it.
const UsedName = "tiered.used"

var errUnmounted = errors.New("the tier's directory has no " + UsedName + ", so its volume may not be mounted")

// claim is given whether a listing has UsedName and segments. It refuses an empty tier if the store has used one: consumers
// would skip all that the right one holds.
func (a *Archive) claim(marked, filled bool) error {
	file := path.Join(a.local.RootDir, UsedName)
	_, err := a.local.FS.Stat(file)
	used := err == nil
	switch {
	case !used && !errors.Is(err, fs.ErrNotExist):
		return err
	case used && marked:
		return nil
	case used && !filled:
		return fmt.Errorf("store: tiered storage is empty, but was in use: mount it or correct the settings; to give up "+
			"its messages, remove %s", file)
	}
	if err := a.o.Bucket.Put(a.ctx, UsedName, nil); err != nil || used {
		return err
	}
	return vfs.WriteFileAtomic(a.local.FS, file, nil, false)
}

// checkMounted fails if the tier is a directory that lacks UsedName. It then asks for a listing, which names the remedy.
func (a *Archive) checkMounted() error {
	dir, ok := a.o.Bucket.(interface{ Exists(name string) error })
	if !ok || a.compacts() {
		return nil
	}
	err := dir.Exists(UsedName)
	if err == nil {
		return nil
	}
	if a.outdated.Store(true); errors.Is(err, fs.ErrNotExist) {
		err = errUnmounted
	}
	return bucketError{err}
}

// putMounted is Bucket.Put, but leaves no object in a mount point, which would then pass for the tier.
func (a *Archive) putMounted(name string, object []byte) error {
	err := a.checkMounted()
	if err != nil {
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
