package archive

import (
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"skylark/internal/persist"
)

// A copy of an archive's directory has its marker too, as has a mount point in which an archive once began. A stamp tells
// them apart. It is an empty object with a number in its name, which only grows, and the store remembers the last one that
// it wrote. The number is at least the end of the secured log, so a replica's stamp also vouches for the others.

// stampPrefix has no leading dot, so that `mv *` takes the stamp along.
const stampPrefix = "#stamp."

func stampName(stamp int64) string { return stampPrefix + strconv.FormatInt(stamp, 10) }

func parseStamp(name string) (stamp int64, ok bool) {
	number, _ := strconv.ParseUint(strings.TrimPrefix(name, stampPrefix), 10, 62)
	return int64(number), name == stampName(int64(number))
}

func (a *Archive) stampFile() persist.File[int64] {
	return persist.File[int64]{FS: a.local.FS, Path: path.Join(a.local.RootDir, a.Kind()+".stamp"), Parse: parseSealed[int64]}
}

// savedStamp is 0 if the store has written none, or cannot tell.
func (a *Archive) savedStamp() int64 {
	saved := a.stampFile().Read(persist.Main)
	if saved.Err == nil {
		return saved.Value
	}
	if !saved.Missing() {
		a.warnUnstamped(saved.Err)
	}
	return 0
}

// lastStamp is the highest one that the directory is known to have. The caller holds claiming.
func (a *Archive) lastStamp() int64 { return slices.Max(append([]int64{0}, a.stamps...)) }

// checksStamps is false for an object store, whose lifecycle rules may delete them. A member of a quorum also needs none for
// its local archive: it knows what that lacks, and copies it from the others.
func (a *Archive) checksStamps() bool {
	_, directory := a.o.Bucket.(mountable)
	return directory && !(a.compacts() && a.stopsAtLoss())
}

// stamp outdates every copy of the directory that exists now. The caller holds claiming.
func (a *Archive) stamp(secured int64) error {
	if _, directory := a.o.Bucket.(mountable); !directory {
		return nil
	}
	next := max(secured, a.lastStamp()+1, a.savedStamp()+1)
	if err := a.putChecked(stampName(next), nil); err != nil {
		return err
	}
	err := writeSealed(a.stampFile(), next)
	for _, earlier := range a.stamps {
		err = errors.Join(err, a.o.Bucket.Delete(a.ctx, stampName(earlier)))
	}
	a.stamps = []int64{next}
	return err
}

// stampSecured follows a successful secure. A failure keeps no log file, because a full disk needs it to go.
func (a *Archive) stampSecured(end int64) {
	a.claiming.Lock()
	defer a.claiming.Unlock()
	if a.claimed.Load() {
		a.warnUnstamped(a.stamp(end))
	}
}

func (a *Archive) warnUnstamped(err error) {
	if err != nil {
		a.local.Log.Warn("an older copy of the archive may pass for it", "archive", a.Kind(), "err", err)
	}
}
