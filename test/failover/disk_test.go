//go:build interop && linux

package failover

import (
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	diskBytes = 512 << 20
	ballast   = "ballast"
)

// disk is the mount point of a volume in memory, which is small enough to be filled.
type disk string

func (d disk) path(name string) string { return filepath.Join(string(d), name) }

func (d disk) mount(bytes int) error {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return err
	}
	return unix.Mount("tmpfs", string(d), "tmpfs", 0, "size="+strconv.Itoa(bytes))
}

func (d disk) unmount() error { return unix.Unmount(string(d), unix.MNT_DETACH) }

func (d disk) usage() (used, total int64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(string(d), &st)
	return int64(st.Blocks-st.Bfree) * st.Bsize, int64(st.Blocks) * st.Bsize, err
}

// fill takes space until so many percent are in use. free gives it back.
func (d disk) fill(percent int64) error {
	f, err := os.Create(d.path(ballast))
	if err != nil {
		return err
	}
	defer f.Close()
	for size := int64(0); ; {
		used, total, err := d.usage()
		step := min(total*percent/100-used, 64<<20)
		if err != nil || step <= 0 {
			return err
		}
		switch err := unix.Fallocate(int(f.Fd()), 0, size, step); err {
		case nil:
			size += step
		case unix.ENOSPC, unix.EINTR: // the servers take some meanwhile
		default:
			return err
		}
	}
}

func (d disk) free() error { return os.Remove(d.path(ballast)) }
