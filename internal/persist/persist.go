package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"reflect"
	"time"

	"skylark/codec/fastjson"
	"skylark/internal/vfs"
)

// ErrDamaged marks a file that can be read neither itself nor from its backup. Load keeps both aside, so its
// caller may start with an empty table.
var ErrDamaged = errors.New("persist: damaged")

// Load reads path into v, a pointer to a zero value, from path.bak if it is missing, empty or damaged; then the backup's
// content is put in its place, so that the next Save does not make a backup of the damage. found is false when neither
// file exists. With ErrDamaged v is zero and both files have been copied to <name>.damaged-<time>. Any other error means
// that a file cannot be read, or is damaged and cannot be kept aside: writing would destroy it.
func Load(fsys vfs.FS, path string, v any, log *slog.Logger) (found bool, err error) {
	in, err := inspect(fsys, path, v)
	if errors.Is(err, ErrDamaged) {
		for _, name := range []string{path, path + Backup} {
			if err := KeepAside(fsys, name, log); err != nil {
				return false, err
			}
		}
	}
	switch in.verdict {
	case corrected:
		log.Error("a flipped bit in a config file was corrected; if you edited it, remove the checksum",
			"file", path, "checksum", path+ChecksumSuffix)
	case foreign:
		log.Warn("config file differs from its checksum and is used as it is; it was edited or is damaged",
			"file", path)
	}
	if err != nil || in.damage == nil {
		return in.data != nil, err
	}
	if err := KeepAside(fsys, path, log); err != nil {
		return false, err
	}
	log.Error("config file is missing or damaged, its backup is in force and lacks the last change", "file", path,
		"error", in.damage)
	if err := vfs.WriteFileAtomic(fsys, path, in.data, false); err != nil {
		log.Error("config file could not be restored from its backup", "file", path, "error", err)
	}
	return true, nil
}

// Check reads like Load and changes nothing.
func Check(fsys vfs.FS, path string, v any) error {
	_, err := inspect(fsys, path, v)
	return err
}

// Verify is Check that also fails if Load would use the backup or correct a bit.
func Verify(fsys vfs.FS, path string, v any) error {
	in, err := inspect(fsys, path, v)
	if in.verdict == corrected {
		return errors.New("one bit differs from the checksum")
	}
	return errors.Join(err, in.damage)
}

// content is what a file holds.
type content struct {
	data    []byte // the text that was decoded; nil if there is none
	damage  error  // why the file is of no use
	verdict verdict
}

// inspect decodes the file or else its backup. In the second case the result has the backup's data and the file's damage.
func inspect(fsys vfs.FS, path string, v any) (content, error) {
	f := File[content]{FS: fsys, Path: path}
	read := func(part string) Content[content] {
		f.Parse = func(data []byte) (content, error) { return decode(fsys, path+part, data, v) }
		return f.Read(part)
	}
	const unreadable = "persist: %w; make %s readable, or move it aside to go on without it"
	file := read(Main)
	if file.Unreadable() { // an older state must not take the place of an intact file
		return content{}, fmt.Errorf(unreadable, file.Err, path)
	} else if file.Err == nil {
		return file.Value, nil
	}
	backup := read(Backup)
	switch {
	case backup.Unreadable():
		return content{}, fmt.Errorf(unreadable, backup.Err, path+Backup)
	case file.Missing() && backup.Missing():
		return content{}, nil
	case backup.Err != nil:
		return content{}, fmt.Errorf("%w: %w; %w", ErrDamaged, file.Err, backup.Err)
	}
	return content{data: backup.Value.data, damage: file.Err}, nil
}

// decode leaves v zero when it fails.
func decode(fsys vfs.FS, path string, data []byte, v any) (_ content, err error) {
	if len(data) == 0 {
		return content{}, errors.New("the file is empty")
	}
	verdict := verify(fsys, path, data)
	if err = fastjson.UnmarshalTables(data, v); err == nil {
		err = checkTableNames(data, v)
	}
	if err != nil {
		reflect.ValueOf(v).Elem().SetZero()
	}
	return content{data: data, verdict: verdict}, err
}

// KeepAside copies a file, or moves it if it cannot be read. A missing file is no error.
func KeepAside(fsys vfs.FS, path string, log *slog.Logger) error {
	if _, err := fsys.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	aside := path + ".damaged-" + time.Now().UTC().Format("20060102T150405.000")
	data, err := vfs.ReadFile(fsys, path)
	if err == nil {
		err = vfs.WriteFileAtomic(fsys, aside, data, false)
	}
	if err != nil {
		if fsys.Rename(path, aside) != nil {
			return fmt.Errorf("persist: %s is damaged and could not be kept aside: %w", path, err)
		}
	}
	log.Warn("damaged config file kept aside", "file", path, "copy", aside)
	return nil
}

// Save writes v to path as Java's fastjson prints it, the old content to path.bak.
func Save(fsys vfs.FS, path string, v any) error {
	data, err := fastjson.MarshalPretty(v)
	if err != nil {
		return fmt.Errorf("persist: %s: %w", path, err)
	}
	return File[any]{FS: fsys, Path: path}.Rotate(data)
}
