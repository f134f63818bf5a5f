//go:build !linux

package vfs

// ReadUncached is ReadAt here.
func ReadUncached(f File, b []byte, off int64) (int, error) { return f.ReadAt(b, off) }
