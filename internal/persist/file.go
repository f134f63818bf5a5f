package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"skylark/internal/vfs"
)

// The suffixes that name the parts of a File.
const (
	Main   = ""
	Copy   = ".copy" // the current content again; Java ignores it, so it may be outdated
	Backup = vfs.BackupSuffix
)

// File is a state file that holds a T, with the parts that lie beside it.
type File[T any] struct {
	FS       vfs.FS
	Path     string
	Parse    func(data []byte) (T, error)
	CopySeal Seal  // protects the Copy of a format that has no checksum
	MaxBytes int64 // unless 0, a longer part is unreadable
}

// Content is the result of reading one part. Value is zero unless Err is nil.
type Content[T any] struct {
	Value   T
	Err     error
	Damaged bool // the part was read, but its seal or Parse rejects it
}

// Missing reports whether the part does not exist.
func (c Content[T]) Missing() bool { return errors.Is(c.Err, fs.ErrNotExist) }

// Unreadable reports whether the part could not be read. It may be intact, and the cause may pass.
func (c Content[T]) Unreadable() bool { return c.Err != nil && !c.Damaged && !c.Missing() }

// Read reads and parses one part.
func (f File[T]) Read(part string) Content[T] {
	name := f.Path + part
	if f.MaxBytes > 0 {
		if info, err := f.FS.Stat(name); err != nil {
			return Content[T]{Err: err}
		} else if info.Size() > f.MaxBytes {
			return Content[T]{Err: fmt.Errorf("%s has %d bytes, want %d at most", name, info.Size(), f.MaxBytes)}
		}
	}
	data, err := vfs.ReadFile(f.FS, name)
	if err != nil {
		return Content[T]{Err: err}
	}
	intact := true
	if part == Copy {
		data, intact = f.CopySeal.Open(data)
	}
	var v T
	if !intact {
		err = errChecksum
	} else if v, err = f.Parse(data); err == nil {
		return Content[T]{Value: v}
	}
	return Content[T]{Err: fmt.Errorf("%s: %w", name, err), Damaged: true}
}

// Write replaces the parts in the order given, each atomically and durably. It stops at the first error.
func (f File[T]) Write(data []byte, parts ...string) error {
	for _, part := range parts {
		stored := data
		if part == Copy {
			stored = f.CopySeal.Wrap(slices.Clip(data))
		}
		if err := vfs.WriteFileAtomic(f.FS, f.Path+part, stored, false); err != nil {
			return fmt.Errorf("write %s: %w", f.Path+part, err)
		}
	}
	return nil
}

// Rotate replaces Main and keeps its old content as Backup. Then it writes the other parts given.
func (f File[T]) Rotate(data []byte, parts ...string) error {
	if err := vfs.WriteFileAtomic(f.FS, f.Path, data, true); err != nil {
		return fmt.Errorf("write %s: %w", f.Path, err)
	}
	return f.Write(data, parts...)
}

// Remove deletes those of the parts that exist, in the order given. It does not sync the directory.
func (f File[T]) Remove(parts ...string) error {
	for _, part := range parts {
		if err := f.FS.Remove(f.Path + part); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
