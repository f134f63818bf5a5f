package vfs

import (
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// SyncFileSystem makes everything on the file system of f durable. It is errors.ErrUnsupported where failed writes would
// go unreported (syncfs(2) before Linux 5.8). A reported one may be that of any file, whose own Sync still reports it.
func SyncFileSystem(f File) error {
	if f.Fd() < 0 || !syncfsReportsErrors() {
		return errors.ErrUnsupported
	}
	return retryInterrupted(func() error { return unix.Syncfs(f.Fd()) })
}

var syncfsReportsErrors = sync.OnceValue(func() bool {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return false
	}
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return err == nil && (major > 5 || major == 5 && minor >= 8)
})
