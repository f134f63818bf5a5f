package ha

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"

	"skylark/internal/persist"
	"skylark/internal/vfs"
	"skylark/store"
)

// EpochEntry is the part of a log that one master wrote (Java EpochEntry): [StartOffset, EndOffset). The last one has no
// end yet: math.MaxInt64.
type EpochEntry struct {
	Epoch       int32
	StartOffset store.PhyOffset
	EndOffset   store.PhyOffset
}

// NoEpoch is the epoch of bytes from before the first master that a controller chose, and of an empty list.
const NoEpoch int32 = -1

// maxEpochEntries bounds the list; the oldest are forgotten. Java's master sends 1000 at most.
const maxEpochEntries = 1000

// ErrEpochOrder answers an entry that does not follow the last one.
var ErrEpochOrder = errors.New("ha: the epoch is not newer than the last one")

// Epochs are the epochs of a log in order (Java EpochFileCache), and the file that keeps them (see doc.go). All methods
// may be called from any goroutine.
//
// An epoch may be empty: its master wrote nothing. Java drops such an epoch when it is appended, and labels what the next
// master writes at the same offset with the older one; a replica that has other bytes of that epoch is then taken for equal.
// Here both are kept, which Java reads. A label is stored before the first byte of its epoch is.
type Epochs struct {
	fs   vfs.FS
	path string // "" keeps them in memory only

	mu   sync.Mutex
	list []EpochEntry
	// stale means that the files may differ from list: one is damaged or missing, or a write has failed.
	stale bool
}

// NewEpochs are epochs without a file, for comparisons and tests.
func NewEpochs(entries ...EpochEntry) *Epochs {
	e := &Epochs{}
	e.list = linked(entries)
	return e
}

// OpenEpochs reads the file of epochs; none is an empty list. For a damaged file it takes the .copy, or else the .bak, which
// lacks the last change. It writes nothing: the next change, even an empty one, mends the files.
func OpenEpochs(fsys vfs.FS, path string, log *slog.Logger) (*Epochs, error) {
	f := epochFile(fsys, path)
	file, copied := f.Read(persist.Main), f.Read(persist.Copy)
	e := &Epochs{fs: fsys, path: path, list: file.Value, stale: !slices.Equal(file.Value, copied.Value)}
	if file.Err == nil {
		return e, nil
	}
	switch backup := f.Read(persist.Backup); {
	case file.Missing() && backup.Missing():
		return e, nil
	case copied.Err == nil && NewEpochs(copied.Value...).Last() >= NewEpochs(backup.Value...).Last(): // Java skips the copy
		log.Error("file of epochs is damaged, its copy is taken", "err", file.Err)
		e.list = copied.Value
	case backup.Err == nil:
		log.Error("file of epochs is damaged, the one before it is taken", "err", file.Err)
		e.list = backup.Value
	default:
		return nil, fmt.Errorf("ha: %w; without its epochs a replica cannot find what it has in common with its master: "+
			"put the file of before, or move the directory of the store away to copy the replica anew",
			errors.Join(file.Err, backup.Err))
	}
	e.stale = true
	return e, nil
}

// linked gives a copy whose ends are the starts of what follows.
func linked(entries []EpochEntry) []EpochEntry {
	list := slices.Clone(entries)
	for i := range list {
		list[i].EndOffset = math.MaxInt64
		if i > 0 {
			list[i-1].EndOffset = list[i].StartOffset
		}
	}
	return list
}

// follows tells that an entry may stand behind another one.
func (e EpochEntry) follows(last EpochEntry) bool {
	return e.Epoch > last.Epoch && e.StartOffset >= last.StartOffset
}

// Entries is a copy of the list, the oldest first.
func (e *Epochs) Entries() []EpochEntry {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.list)
}

// Last is the newest epoch, NoEpoch without any.
func (e *Epochs) Last() int32 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.list) == 0 {
		return NoEpoch
	}
	return e.list[len(e.list)-1].Epoch
}

// At is the epoch of the byte at p. Before the first one it is NoEpoch from 0 on.
func (e *Epochs) At(p store.PhyOffset) EpochEntry {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := len(e.list) - 1; i >= 0; i-- { // nearly always the last one
		if e.list[i].StartOffset <= p {
			return e.list[i] // of several with this start all but the last are empty
		}
	}
	first := EpochEntry{Epoch: NoEpoch, EndOffset: math.MaxInt64}
	if len(e.list) > 0 {
		first.EndOffset = e.list[0].StartOffset
	}
	return first
}

// Append adds an epoch that begins at start, durably. The one before it may be empty. ErrEpochOrder if it is not newer.
func (e *Epochs) Append(epoch int32, start store.PhyOffset) error {
	return e.change(func(list []EpochEntry) ([]EpochEntry, error) {
		entry := EpochEntry{epoch, start, math.MaxInt64}
		if epoch < 0 || start < 0 || len(list) > 0 && !entry.follows(list[len(list)-1]) {
			return nil, fmt.Errorf("%w: epoch %d from %d on, last are %v", ErrEpochOrder, epoch, start, tail(list, 1))
		}
		return tail(append(list, entry), maxEpochEntries), nil
	})
}

func tail(list []EpochEntry, n int) []EpochEntry { return list[max(len(list)-n, 0):] }

// TruncateSuffix forgets the epochs that begin at p or behind: the log ends at p now (Java truncateSuffixByOffset).
func (e *Epochs) TruncateSuffix(p store.PhyOffset) error {
	return e.remove(func(x EpochEntry) bool { return x.StartOffset >= p })
}

// TruncateFrom forgets the epochs from one on (Java truncateSuffixByEpoch).
func (e *Epochs) TruncateFrom(epoch int32) error {
	return e.remove(func(x EpochEntry) bool { return x.Epoch >= epoch })
}

// TruncatePrefix forgets the epochs whose bytes have all expired: the log begins at p (Java truncatePrefixByOffset).
func (e *Epochs) TruncatePrefix(p store.PhyOffset) error {
	return e.remove(func(x EpochEntry) bool { return x.EndOffset <= p && x.StartOffset < p })
}

func (e *Epochs) remove(which func(EpochEntry) bool) error {
	return e.change(func(list []EpochEntry) ([]EpochEntry, error) { return slices.DeleteFunc(list, which), nil })
}

// change replaces the list by what f makes of a copy, in the file first.
func (e *Epochs) change(f func([]EpochEntry) ([]EpochEntry, error)) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	list, err := f(slices.Clone(e.list))
	if err != nil {
		return err
	}
	list = linked(list)
	if slices.Equal(list, e.list) && !e.stale {
		return nil
	}
	if e.path != "" {
		if err := writeEpochs(e.fs, e.path, list); err != nil {
			e.stale = true
			return err
		}
	}
	e.list, e.stale = list, false
	return nil
}

// consistentPoint is up to where two logs are the same by their epochs (Java findConsistentPoint): an epoch belongs to one
// master, so from its start on both have the same bytes, up to where it ends first. ends are the ends of the logs. false:
// they have no epoch in common.
func consistentPoint(own, master []EpochEntry, ownEnd, masterEnd store.PhyOffset) (store.PhyOffset, bool) {
	m := len(master) - 1
	for o := len(own) - 1; o >= 0; o-- {
		for m >= 0 && master[m].Epoch > own[o].Epoch {
			m--
		}
		if m >= 0 && master[m].Epoch == own[o].Epoch && master[m].StartOffset == own[o].StartOffset {
			return min(own[o].EndOffset, master[m].EndOffset, ownEnd, masterEnd), true
		}
	}
	return 0, false
}
