package vfs

import "golang.org/x/sys/unix"

// Evict drops [off, off+n) of a file from the page cache. Pages that are mapped, dirty or in a socket stay.
func Evict(f File, off, n int64) {
	if f.Fd() >= 0 {
		_ = unix.Fadvise(f.Fd(), off, n, unix.FADV_DONTNEED) // a hint
	}
}
