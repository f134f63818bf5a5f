package dledger

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/vfs"
)

// memberPrefix begins the name of DLedger's directory in a store. The member's id follows.
const memberPrefix = "dledger-"

type fileKind int

const (
	unknownFile fileKind = iota // empty or damaged
	plainFile                   // written before DLedger was turned on
	entryFile
)

type logFile struct {
	path       string
	from, size int64
	kind       fileKind
}

// source is what the directories of a DLedger store hold.
type source struct {
	dirs    []string  // of the log and of DLedger's own files
	files   []logFile // of the log, without gaps
	crashed bool
	// lastIndex is an entry that the log must reach, according to DLedger's checkpoint. It is -1 if there is none.
	lastIndex     int64
	hasCheckpoint bool
}

func splitDirs(lists ...string) (dirs []string) {
	for dir := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		if dir = strings.TrimSpace(dir); dir != "" && !slices.Contains(dirs, filepath.Clean(dir)) {
			dirs = append(dirs, filepath.Clean(dir))
		}
	}
	return dirs
}

func listIfExists(files vfs.FS, dir string) ([]string, error) {
	names, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

func memberDirs(files vfs.FS, root string) ([]string, error) {
	names, err := listIfExists(files, root)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, memberPrefix) }), err
}

func offsetName(name string) (int64, bool) {
	from, err := strconv.ParseUint(name, 10, 62)
	return int64(from), err == nil && len(name) == 20
}

// listLog returns the log files in some directories, in order.
func listLog(files vfs.FS, dirs []string) (list []logFile, err error) {
	for _, dir := range dirs {
		names, err := listIfExists(files, dir)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if from, ok := offsetName(name); ok {
				f := logFile{path: filepath.Join(dir, name), from: from}
				if err := f.classify(files); err != nil {
					return nil, err
				}
				list = append(list, f)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b logFile) int { return cmp.Or(cmp.Compare(a.from, b.from), int(b.kind-a.kind)) })
	return list, nil
}

func (lf *logFile) classify(files vfs.FS) error {
	f, err := files.Open(lf.path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var head [8]byte
	if _, err := f.ReadAt(head[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	lf.size = info.Size()
	if _, magic := codec.RecordSize(head[:]); magic == codec.MagicV1 || magic == codec.MagicV2 || magic == codec.MagicBlank {
		lf.kind = plainFile
	} else if binary.BigEndian.Uint32(head[:]) == entryMagic {
		lf.kind = entryFile
	}
	return nil
}

// inRoot returns a configured path relative to the configured root, if it lies there.
func inRoot(sc *config.MessageStoreConfig, name string) (string, bool) {
	rel, err := filepath.Rel(sc.StorePathRootDir, name)
	return rel, err == nil && filepath.IsLocal(rel)
}

// findSource looks at the store in root, which may have been moved away from the configured place.
func findSource(root string, sc *config.MessageStoreConfig) (*source, error) {
	members, err := memberDirs(vfs.OS, root)
	if err != nil {
		return nil, err
	}
	if own := memberPrefix + sc.DLegerSelfId; slices.Contains(members, own) {
		members = []string{own}
	}
	if len(members) != 1 || members[0] == unfinishedDir {
		return nil, fmt.Errorf("%s is not the store of one DLedger member: want one directory dledger-ID, found %q", root, members)
	}
	member := filepath.Join(root, members[0])
	s := &source{dirs: []string{member, filepath.Join(member, "data"), filepath.Join(root, "commitlog")}, lastIndex: -1}
	for _, dir := range splitDirs(sc.StorePathDLedgerCommitLog, sc.StorePathCommitLog, sc.ReadOnlyCommitLogStorePaths) {
		if rel, ok := inRoot(sc, dir); ok {
			dir = filepath.Join(root, rel)
		}
		if !slices.Contains(s.dirs, dir) {
			s.dirs = append(s.dirs, dir)
		}
	}
	_, err = vfs.OS.Stat(filepath.Join(root, "abort"))
	s.crashed = err == nil
	return s, errors.Join(s.readCheckpoint(filepath.Join(member, "checkpoint")), s.findFiles())
}

func (s *source) findFiles() error {
	all, err := listLog(vfs.OS, s.dirs)
	for len(all) > 0 && all[len(all)-1].kind == unknownFile { // made in advance; the checkpoint tells if it was more
		all = all[:len(all)-1]
	}
	for i, f := range all {
		switch {
		case f.kind == unknownFile && i > 0 && all[i-1].from == f.from:
			continue // the plain log had made it in advance
		case f.kind == unknownFile:
			return damaged(f.path, 0, errors.New("no entry begins there"))
		case f.size != all[0].size || f.from%f.size != 0:
			return damaged(f.path, 0, fmt.Errorf("it has %d bytes, and %s has %d", f.size, all[0].path, all[0].size))
		case i > 0 && (f.from != all[i-1].from+f.size || f.kind < all[i-1].kind):
			return damaged(f.path, 0, fmt.Errorf("it does not follow %s", all[i-1].path))
		}
		s.files = append(s.files, f)
	}
	return err
}

func (s *source) readCheckpoint(name string) error {
	text, err := vfs.ReadFile(vfs.OS, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	key := "endIndex="
	if s.crashed {
		key = "committedIndex="
	}
	for line := range strings.FieldsSeq(string(text)) {
		value, found := strings.CutPrefix(line, key)
		if index, err := strconv.ParseInt(value, 10, 64); found && err == nil {
			s.lastIndex, s.hasCheckpoint = index, true
		}
	}
	return err
}

// ErrDamaged says that the source lacks messages that it once had.
var ErrDamaged = errors.New("the DLedger log is damaged")

func damaged(file string, pos int64, cause error) error {
	return fmt.Errorf("%w: %s at byte %d: %w. Import the other members, and start this one with an empty store",
		ErrDamaged, file, pos, cause)
}
