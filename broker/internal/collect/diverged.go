package collect

import (
	"path"
	"strings"

	"skylark/internal/vfs"
)

func (c *collector) diverged() {
	dirs, bytes := divergedLogs(c.FS, c.Config.Store().StorePathRootDir)
	c.Gauge("skylark_diverged_logs", "Directories diverged-* with messages that a new master lacked.").Add(dirs)
	c.Gauge("skylark_diverged_log_bytes", "Size of the files in those directories.").Add(bytes)
}

// divergedLogs looks at the disk, because the directories outlast a restart and the operator removes them. What cannot be
// read counts as nothing.
func divergedLogs(fs vfs.FS, root string) (dirs, bytes int64) {
	names, _ := fs.List(root)
	for _, dir := range names {
		if !strings.HasPrefix(dir, "diverged-") {
			continue
		}
		files, _ := fs.List(path.Join(root, dir))
		if len(files) > 0 {
			dirs++
		}
		for _, file := range files {
			if info, err := fs.Stat(path.Join(root, dir, file)); err == nil {
				bytes += info.Size()
			}
		}
	}
	return dirs, bytes
}
