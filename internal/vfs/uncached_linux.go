package vfs

import (
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

// ReadUncached is ReadAt past the page cache (O_DIRECT). The cache reads many pages as one folio, and fails them all if the
// disk cannot read one. This fails only for the pages that b touches. It is ReadAt where a file system has no direct I/O.
// Nobody else may use f meanwhile.
func ReadUncached(f File, b []byte, off int64) (int, error) {
	fd, page := uintptr(f.Fd()), int(osPageSize)
	flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(fd, unix.F_SETFL, flags|unix.O_DIRECT)
	}
	if err != nil {
		return f.ReadAt(b, off)
	}
	skip := int(off % int64(page))
	n, err := readPages(int(fd), b, off-int64(skip), skip, (skip+len(b)+page-1)/page*page)
	if _, resetErr := unix.FcntlInt(fd, unix.F_SETFL, flags); resetErr != nil {
		return 0, resetErr
	} else if errors.Is(err, unix.EINVAL) { // the device has larger blocks
		return f.ReadAt(b, off)
	}
	return n, err
}

// readPages reads size bytes at off into aligned memory, and copies those from skip on to b.
func readPages(fd int, b []byte, off int64, skip, size int) (int, error) {
	// Without MAP_POPULATE, btrfs falls back to the cache.
	aligned, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_POPULATE)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Munmap(aligned) }() // it cannot fail for a whole mapping
	n, err := unix.Pread(fd, aligned, off)
	if err != nil {
		return 0, err
	}
	if n = copy(b, aligned[min(skip, n):n]); n < len(b) {
		return n, io.EOF
	}
	return n, nil
}
