package mapped

import (
	"cmp"
	"errors"
	"fmt"
	iofs "io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"skylark/internal/textenc"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// logDirs shows the directories of a log as one, whose name is their list (Java MultiPathMappedFileQueue). The rest of the
// store therefore deals with one directory.
type logDirs struct {
	vfs.FS
	o        *base.Settings
	name     string
	writable []string
	startMu  sync.Mutex // for LogStartFile
}

// LogStartFile in the store names the first file of a log with several directories, so that a start misses the volume with
// the oldest files. It is absent while a file is deleted, and if it cannot be written.
const LogStartFile = "logStart"

// SplitDirs returns the directories of a list with commas, sorted, each once.
func SplitDirs(list string) (dirs []string) {
	for _, dir := range textenc.SplitList(list, ",") {
		dirs = append(dirs, path.Clean(dir))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// JoinLogDirs makes o.FS show the directories listed in o.CommitLogDir and readOnly as the one directory o.CommitLogDir.
func JoinLogDirs(o *base.Settings, readOnly string) {
	if readOnly == "" && !strings.Contains(o.CommitLogDir, ",") {
		return
	}
	if files, _ := ListOffsetFiles(o.FS, o.CommitLogDir); len(files) > 0 && strings.Contains(o.CommitLogDir, ",") {
		return // the comma is part of the name
	}
	all, closed := SplitDirs(o.CommitLogDir+","+readOnly), SplitDirs(readOnly)
	if o.CommitLogDir = strings.Join(all, ","); len(all) > 1 {
		writable := slices.DeleteFunc(slices.Clone(all), func(dir string) bool { return slices.Contains(closed, dir) })
		if len(writable) == 0 {
			writable = all // only tools that read get this far
		}
		o.JoinedLogDirs, o.FS = all, &logDirs{FS: o.FS, o: o, name: path.Clean(o.CommitLogDir), writable: writable}
	}
}

// locate returns the real path of a file. For one that does not exist, that is where it is to be made.
func (d *logDirs) locate(name string) string {
	if path.Dir(name) != d.name {
		return name
	}
	file := path.Base(name)
	original := strings.TrimPrefix(file, replacementPrefix) // a replacement is renamed, so it must lie beside it
	for _, dir := range d.o.JoinedLogDirs {
		if _, err := d.FS.Stat(path.Join(dir, original)); !errors.Is(err, iofs.ErrNotExist) {
			return path.Join(dir, file)
		}
	}
	for _, dir := range d.o.JoinedLogDirs { // that of a missing file decides where the file goes
		if _, err := d.FS.Stat(path.Join(dir, replacementPrefix+original)); err == nil {
			return path.Join(dir, file)
		}
	}
	from, _ := strconv.ParseUint(original, 10, 64)
	dirs, _, _ := d.candidates()
	return path.Join(dirs[from/uint64(d.o.MappedFileSizeCommitLog)%uint64(len(dirs))], file)
}

// candidates returns the writable directories that are not full, or else the emptiest, and the usage of the emptiest.
func (d *logDirs) candidates() (dirs []string, least vfs.DiskUsage, err error) {
	emptiest, known := d.writable[0], false
	for _, dir := range d.writable {
		usage, usageErr := d.FS.Usage(dir)
		if usageErr != nil {
			err = usageErr
			continue
		}
		if !known || usage.UsedRatio < least.UsedRatio {
			emptiest, least, known = dir, usage, true
		}
		if usage.UsedRatio <= d.o.Live().ForciblyRatio() && usage.FreeBytes >= uint64(d.o.MappedFileSizeCommitLog) {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		dirs = []string{emptiest}
	}
	if known {
		err = nil
	}
	return dirs, least, err
}

func (d *logDirs) Open(name string) (vfs.File, error) { return d.FS.Open(d.locate(name)) }
func (d *logDirs) OpenReadWrite(name string) (vfs.File, error) {
	return d.FS.OpenReadWrite(d.locate(name))
}
func (d *logDirs) Create(name string) (vfs.File, error)    { return d.FS.Create(d.locate(name)) }
func (d *logDirs) Stat(name string) (iofs.FileInfo, error) { return d.FS.Stat(d.locate(name)) }
func (d *logDirs) Chtimes(name string, t time.Time) error  { return d.FS.Chtimes(d.locate(name), t) }
func (d *logDirs) Rename(from, to string) error            { return d.FS.Rename(d.locate(from), d.locate(to)) }

// Remove is durable at once for a log file, because the next file of that name may be made on another disk.
func (d *logDirs) Remove(name string) error {
	located := d.locate(name)
	if located == name {
		return d.FS.Remove(name)
	}
	d.startMu.Lock()
	defer d.startMu.Unlock()
	defer d.noteStart()
	if err := forgetLogStart(d.FS, d.o.RootDir); err != nil {
		return err
	}
	return cmp.Or(d.FS.Remove(located), d.FS.SyncDir(path.Dir(located)))
}

func forgetLogStart(fs vfs.FS, root string) error {
	if _, err := fs.Stat(path.Join(root, LogStartFile)); err != nil {
		return base.IgnoreNotExist(err)
	}
	return cmp.Or(fs.Remove(path.Join(root, LogStartFile)), fs.SyncDir(root))
}

// RenewLogStart makes LogStartFile true of a recovered log.
func RenewLogStart(o *base.Settings) error {
	if err := forgetLogStart(o.FS, o.RootDir); err != nil || o.JoinedLogDirs == nil {
		return err
	}
	return o.FS.SyncDir(o.CommitLogDir)
}

// noteStart writes LogStartFile if it is absent. The caller holds startMu.
func (d *logDirs) noteStart() {
	file := path.Join(d.o.RootDir, LogStartFile)
	if _, err := d.FS.Stat(file); err == nil {
		return
	}
	names, err := d.List(d.o.CommitLogDir)
	if i := slices.IndexFunc(names, func(name string) bool { return IsNumberName(name, offsetFileNameDigits) }); i >= 0 {
		err = vfs.WriteFileAtomic(d.FS, file, []byte(names[i]), false)
	}
	if err != nil {
		d.o.Log.Warn("the start of the log is not recorded", "err", err)
	}
}

func (d *logDirs) MkdirAll(dir string) error {
	if dir == d.o.CommitLogDir {
		return nil // they were made when they were locked
	}
	return d.FS.MkdirAll(dir)
}

func (d *logDirs) SyncDir(dir string) error {
	if dir == d.o.CommitLogDir {
		d.startMu.Lock()
		defer d.startMu.Unlock()
		defer d.noteStart()
		return SyncDirs(d.FS, d.o.JoinedLogDirs...)
	}
	return d.FS.SyncDir(dir)
}

// Usage of the log is that of its emptiest writable directory.
func (d *logDirs) Usage(dir string) (vfs.DiskUsage, error) {
	if dir != d.o.CommitLogDir {
		return d.FS.Usage(dir)
	}
	_, least, err := d.candidates()
	return least, err
}

func (d *logDirs) List(dir string) (all []string, _ error) {
	if dir != d.o.CommitLogDir {
		return d.FS.List(dir)
	}
	home := map[string]string{}
	for _, dir := range d.o.JoinedLogDirs {
		names, err := d.FS.List(dir)
		if base.IgnoreNotExist(err) != nil {
			return nil, err
		}
		for _, name := range names {
			if other, twice := home[name]; twice && IsNumberName(name, offsetFileNameDigits) {
				return nil, fmt.Errorf("%w: both %s and %s have the file %s; move one away", base.ErrCorrupt, other, dir, name)
			}
			home[name], all = dir, append(all, name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}
