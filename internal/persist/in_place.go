package persist

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"skylark/internal/vfs"
)

// InPlace is a File whose content has a fixed length and is overwritten. Main and Copy stay open from the first write on.
type InPlace[T any] struct {
	File[T]
	Size int64 // of Main, which is padded with zeros
	open [2]vfs.File
	// replacing is set until a replacement has succeeded. After one that failed, the open file may have lost its name.
	replacing [2]bool
	swap      sync.Mutex // keeps a part open while Sync uses it
}

// Overwrite stores data at the start of Main, and then in Copy. It replaces a part that has a bad sector, where the kernel
// would fail each time to read the rest of the page.
func (f *InPlace[T]) Overwrite(data []byte) (err error) {
	sizes := [...]int64{f.Size, int64(len(data))}
	for i, part := range [...]string{Main, Copy} {
		if f.open[i] == nil {
			if f.open[i], err = vfs.OpenSized(f.FS, f.Path+part, sizes[i]); err != nil {
				return err
			}
		}
		if !f.replacing[i] {
			_, err = f.open[i].WriteAt(data, 0)
			f.replacing[i] = errors.Is(err, syscall.EIO)
		}
		if f.replacing[i] {
			err = f.replace(i, f.Path+part, data, sizes[i])
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", f.Path+part, err)
		}
	}
	return nil
}

// replace puts a new, durable file in the place of open part i.
func (f *InPlace[T]) replace(i int, name string, data []byte, size int64) error {
	padded := make([]byte, size)
	copy(padded, data)
	if err := vfs.WriteFileAtomic(f.FS, name, padded, false); err != nil {
		return err
	}
	file, err := f.FS.OpenReadWrite(name)
	if err != nil {
		return err
	}
	f.swap.Lock()
	defer f.swap.Unlock()
	file, f.open[i], f.replacing[i] = f.open[i], file, false
	return file.Close()
}

// Sync makes the last Overwrite durable in Main. After a power cut, Copy may be older. It may run beside a later Overwrite.
func (f *InPlace[T]) Sync() error {
	f.swap.Lock()
	defer f.swap.Unlock()
	return f.open[0].Sync()
}

// Close closes the parts. A later Overwrite opens them again.
func (f *InPlace[T]) Close() (err error) {
	for i, file := range f.open {
		if file != nil {
			f.open[i], err = nil, errors.Join(err, file.Close())
		}
	}
	return err
}
