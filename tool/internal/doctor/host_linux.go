package doctor

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// fileSystem names the file system of dir and, if it does not suit a store, the reason.
func fileSystem(dir string) (kind, flaw string) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return "an unknown file system", ""
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC:
		return "ext4", ""
	case unix.XFS_SUPER_MAGIC:
		return "XFS", ""
	case unix.BTRFS_SUPER_MAGIC:
		return "btrfs", "copy-on-write can fill the disk within an allocated file"
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return "tmpfs", "all messages are lost when the host restarts"
	case unix.OVERLAYFS_SUPER_MAGIC:
		return "overlayfs", "all messages are lost with the container"
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.V9FS_MAGIC,
		unix.FUSE_SUPER_MAGIC:
		return "a network or FUSE file system", "syncs, locks and mappings depend on its server"
	}
	return fmt.Sprintf("a file system of type %#x", st.Type), ""
}

// unsynchronized reports that the kernel knows its clock to run free.
func unsynchronized() bool {
	state, err := unix.Adjtimex(&unix.Timex{})
	return err == nil && state == unix.TIME_ERROR
}
