package tablefile

import (
	"fmt"
	"path"

	"skylark/internal/vfs"
)

// HeldWrites is the file system of the tables that are loaded before the store is opened. Loading a damaged table restores
// it from its backup, but a start that the store then refuses must change nothing. So until release, files that
// vfs.WriteFileAtomic writes stay in memory.
type HeldWrites struct {
	vfs.FS
	mem     *vfs.MemFS // nil after release
	renames [][2]string
}

// HoldWrites returns a file system that holds back the writes to fs.
func HoldWrites(fs vfs.FS) *HeldWrites { return &HeldWrites{FS: fs, mem: vfs.NewMem()} }

// Create implements vfs.FS.
func (h *HeldWrites) Create(name string) (vfs.File, error) {
	if h.mem == nil {
		return h.FS.Create(name)
	}
	if err := h.mem.MkdirAll(path.Dir(name)); err != nil {
		return nil, err
	}
	return h.mem.Create(name)
}

// Remove implements vfs.FS.
func (h *HeldWrites) Remove(name string) error {
	if h.mem == nil {
		return h.FS.Remove(name)
	}
	return h.mem.Remove(name)
}

// Rename implements vfs.FS.
func (h *HeldWrites) Rename(from, to string) error {
	if h.mem == nil {
		return h.FS.Rename(from, to)
	}
	h.renames = append(h.renames, [2]string{from, to})
	return nil
}

// Release performs the writes that were held back and lets all later ones pass.
func (h *HeldWrites) Release() error {
	mem := h.mem
	h.mem = nil
	for _, r := range h.renames {
		data, err := vfs.ReadFile(mem, r[0])
		if err == nil {
			err = vfs.WriteFileAtomic(h.FS, r[1], data, false)
		} else {
			err = h.FS.Rename(r[0], r[1])
		}
		if err != nil {
			return fmt.Errorf("broker: %w", err)
		}
	}
	return nil
}
