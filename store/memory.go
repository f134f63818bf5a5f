package store

import (
	"bytes"
	"errors"
	"io"
	"path"
	"strconv"

	"skylark/internal/cgroup"
	"skylark/internal/vfs"
)

const (
	// fallbackMemoryBytes is assumed where the system does not say how much it has.
	fallbackMemoryBytes = 4 << 30
	// memoryFileBytes is more than the first lines of the files read here have.
	memoryFileBytes = 256
)

// machineMemory is the memory that the page cache of this process can have: the machine's, or that of the process's control
// group if that is less. root is where the file system begins.
func machineMemory(root string) int64 {
	if limit, _ := cgroup.MemoryLimit(root); limit > 0 {
		return min(totalMemory(root), limit)
	}
	return totalMemory(root)
}

// totalMemory reads the line "MemTotal: <n> kB".
func totalMemory(root string) int64 {
	kib, err := strconv.ParseInt(firstWord(vfs.OS, path.Join(root, "proc/meminfo"), "MemTotal:"), 10, 64)
	if err != nil || kib <= 0 {
		return fallbackMemoryBytes
	}
	return kib << 10
}

// firstWord is the word behind prefix at the start of a file, "" if there is none. Such files have no length, so they are
// read up to a limit.
func firstWord(fs vfs.FS, name, prefix string) string {
	f, err := fs.Open(name)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // read-only
	buf := make([]byte, memoryFileBytes)
	n, err := f.ReadAt(buf, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return ""
	}
	rest, ok := bytes.CutPrefix(buf[:n], []byte(prefix))
	if words := bytes.Fields(rest); ok && len(words) > 0 {
		return string(words[0])
	}
	return ""
}
