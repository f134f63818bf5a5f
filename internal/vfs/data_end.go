package vfs

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// DataEnd returns a position in [from, size] behind which f holds only zeros, without reading it (SEEK_DATA). It is size
// where the file system cannot tell.
func DataEnd(f File, from, size int64) int64 {
	fd := f.Fd()
	for end := from; fd >= 0 && end < size; {
		data, err := unix.Seek(fd, end, unix.SEEK_DATA)
		if errors.Is(err, syscall.ENXIO) {
			return end
		}
		if err == nil {
			end, err = unix.Seek(fd, data, unix.SEEK_HOLE)
		}
		if err != nil {
			break
		}
	}
	return size
}
