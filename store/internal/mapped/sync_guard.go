package mapped

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// SyncGuard is the file system as the store sees it: the one place through which every sync goes.
//
// Linux marks pages clean after a failed write-back and reports the error once, to whichever sync comes first. So the
// first failure, whoever meets it, stops acknowledgements, and no later sync of that file may claim success. Other files
// can still be synced, which saves what can be saved. The next start writes the unconfirmed bytes again.
type SyncGuard struct {
	vfs.FS
	Fail   func(error)
	failed sync.Map // path → error
}

// result judges the outcome of a sync of name.
func (g *SyncGuard) result(name string, err error) error {
	if err == nil {
		if earlier, ok := g.failed.Load(name); ok {
			return fmt.Errorf("an earlier sync failed: %w", earlier.(error))
		}
		return nil
	}
	switch {
	case base.IgnoreNotExist(err) == nil, errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		// The directory could not be opened, so no sync took place.
	case base.IsDiskFull(err) && strings.HasSuffix(name, vfs.TempSuffix):
		// The file is thrown away and written anew when there is room.
	default:
		g.failed.LoadOrStore(name, err)
		g.Fail(err)
	}
	return err
}

func (g *SyncGuard) guard(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return guardedFile{f, g}, nil
}

func (g *SyncGuard) SyncDir(dir string) error             { return g.result(dir, g.FS.SyncDir(dir)) }
func (g *SyncGuard) Open(name string) (vfs.File, error)   { return g.guard(g.FS.Open(name)) }
func (g *SyncGuard) Create(name string) (vfs.File, error) { return g.guard(g.FS.Create(name)) }
func (g *SyncGuard) OpenReadWrite(name string) (vfs.File, error) {
	return g.guard(g.FS.OpenReadWrite(name))
}

type guardedFile struct {
	vfs.File
	guard *SyncGuard
}

func (f guardedFile) Sync() error { return f.guard.result(f.Name(), f.File.Sync()) }

func (f guardedFile) Map(size int64, writable bool) (vfs.Mapping, error) {
	m, err := f.File.Map(size, writable)
	if err != nil {
		return nil, err
	}
	return &guardedMapping{m, f.guard, f.Name()}, nil
}

type guardedMapping struct {
	vfs.Mapping
	guard *SyncGuard
	name  string
}

func (m *guardedMapping) Sync(off, n int64) error {
	return m.guard.result(m.name, m.Mapping.Sync(off, n))
}
