package tablelog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"path"
	"slices"

	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// JournalSuffix is added to the name of a table's file.
const JournalSuffix = ".journal"

// maxJournalBytes makes a journal due for compaction whatever the size of its table.
const maxJournalBytes = vfs.MaxReadFileBytes / 2

// Journal holds the changes that a table's file lacks. Its calls must not overlap.
//
// Each change is a line: the CRC-32 of the JSON text as 8 hex digits, a space, and the text. Every line is written twice,
// between empty lines, so that a damaged byte loses nothing. The first change only gives the file's version. While a journal
// exists, every change goes there before it goes to the file, so replaying it over a newer file does no harm.
type Journal struct {
	FS   vfs.FS
	Log  *slog.Logger
	File string // the table's file

	base    body.DataVersion // of the file
	size    int64            // the end of the last intact line; 0 without a journal
	entries int              // keys in all lines
	torn    bool             // bytes may follow size
	based   bool             // the next line applies to the file
	named   bool             // this process has synced the directory
}

// Change is a *Delta with the values of the journal's table.
type Change interface {
	Len() int
	version() body.DataVersion
}

// WriteFunc writes a whole table to its file. With both, the backup gets the same content instead of the file's last one.
type WriteFunc func(both bool) error

func (j *Journal) path() string { return j.File + JournalSuffix }

// Open reads the file, converts it with of, and applies the journal. With persist.ErrDamaged the table still has the
// journal's entries; with any other error it is nil.
func Open[W, V any](j *Journal, of func(*W) *Delta[V]) (*Delta[V], error) {
	var w W
	_, loadErr := persist.Load(j.FS, j.File, &w, j.Log)
	if loadErr != nil && !errors.Is(loadErr, persist.ErrDamaged) {
		return nil, loadErr
	}
	table := of(&w)
	damaged, err := replay(j, table)
	if damaged {
		j.Log.Error("damaged lines of a journal are skipped", "file", j.path())
		err = persist.KeepAside(j.FS, j.path(), j.Log)
	}
	if err != nil {
		return nil, err
	}
	return table, loadErr
}

// WriteFile writes a table in Java's form, for a WriteFunc.
func (j *Journal) WriteFile(wrapper any, both bool) error {
	if !both {
		return persist.Save(j.FS, j.File, wrapper)
	}
	text, err := fastjson.MarshalPretty(wrapper)
	if err != nil {
		return err
	}
	return persist.File[any]{FS: j.FS, Path: j.File}.Write(text, persist.Main, persist.Backup)
}

// replay applies the journal to the table and reports whether lines were damaged.
func replay[V any](j *Journal, table *Delta[V]) (damaged bool, err error) {
	j.base = table.DataVersion
	data, err := vfs.ReadFile(j.FS, j.path())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("tablelog: %w; make %s readable, or move it aside to go on without it", err, j.path())
	}
	changes, end, damaged := parse[V](data)
	j.size, j.torn = int64(end), end == 0 || end < len(data)
	// Changes before the first line with the file's version were made to another file.
	first := slices.IndexFunc(changes, func(c *Delta[V]) bool { return c.DataVersion == j.base })
	if first >= 0 || len(changes) == 0 || j.base.Timestamp <= changes[0].DataVersion.Timestamp {
		first = max(first, 0) // an older file is the backup
	} else {
		first = len(changes)
		j.Log.Warn("a table was written without its journal; only the entries that it lacks are added", "file", j.File)
	}
	var older Delta[V]
	for _, c := range changes[:first] {
		older.Apply(c)
	}
	for key, v := range older.Set {
		if _, ok := table.Set[key]; !ok {
			table.Put(key, v)
		}
	}
	for _, c := range changes[first:] {
		table.Apply(c)
	}
	for _, c := range changes {
		j.entries += max(c.Len(), 1)
	}
	j.based = first < len(changes)
	return damaged, nil
}

func parse[V any](data []byte) (changes []*Delta[V], end int, damaged bool) {
	var last []byte
	pos := 0
	for line := range bytes.Lines(data) {
		pos += len(line)
		line, whole := bytes.CutSuffix(line, []byte("\n"))
		if !whole || len(line) == 0 {
			continue
		}
		if !bytes.Equal(line, last) {
			sum, text, _ := bytes.Cut(line, []byte(" "))
			c := &Delta[V]{}
			if string(sum) != checksum(text) || fastjson.UnmarshalTables(text, c) != nil {
				damaged = true
				continue
			}
			changes, last = append(changes, c), line
		}
		end = pos
	}
	return changes, end, damaged
}

func checksum(text []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) }

// Pending reports whether there is a journal.
func (j *Journal) Pending() bool { return j.size > 0 || j.torn }

// Appends reports whether Save would put a change into the journal.
func (j *Journal) Appends(entries int) bool { return entries > SmallTable || j.Pending() }

// Save makes a change of a table with so many entries durable. write must include the change.
func (j *Journal) Save(change Change, entries int, write WriteFunc) error {
	if !j.Appends(entries) {
		return j.Compact(change.version(), write)
	}
	if err := j.append(change); err != nil {
		return fmt.Errorf("tablelog: %s: %w", j.path(), err)
	}
	if entries <= SmallTable || j.entries > 2*entries || j.size > maxJournalBytes {
		if err := j.Compact(change.version(), write); err != nil {
			j.Log.Warn("journal not compacted", "file", j.path(), "error", err)
		}
	}
	return nil
}

// Compact writes the table, whose version is v, and removes the journal.
func (j *Journal) Compact(v body.DataVersion, write WriteFunc) error {
	if err := write(j.Pending()); err != nil {
		return err
	}
	if j.base = v; !j.Pending() {
		return nil
	}
	if err := j.FS.Remove(j.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("tablelog: %w", err)
	}
	j.size, j.entries, j.based, j.torn = 0, 0, false, true
	if err := j.FS.SyncDir(path.Dir(j.File)); err != nil {
		return fmt.Errorf("tablelog: %w", err)
	}
	j.torn = false
	return nil
}

func (j *Journal) append(change Change) error {
	changes := []Change{change}
	if !j.based {
		changes = []Change{&Delta[any]{DataVersion: j.base}, change}
	}
	var data []byte
	for _, c := range changes {
		text, err := fastjson.Marshal(c)
		if err != nil {
			return err
		}
		data = fmt.Appendf(data, "\n%[1]s %[2]s\n\n%[1]s %[2]s\n", checksum(text), text)
	}
	if j.size+int64(len(data)) > vfs.MaxReadFileBytes {
		return errors.New("the journal is full, and the table's file cannot be written")
	}
	if err := j.write(data); err != nil {
		return err
	}
	j.size, j.entries, j.based = j.size+int64(len(data)), j.entries+max(change.Len(), 1), true
	return nil
}

func (j *Journal) write(data []byte) error {
	f, err := j.FS.OpenReadWrite(j.path())
	if err != nil {
		return err
	}
	if j.torn {
		err = f.Truncate(j.size)
	}
	if err == nil {
		_, err = f.WriteAt(data, j.size)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil && (j.size == 0 || !j.named) {
		err = j.FS.SyncDir(path.Dir(j.File))
		j.named = err == nil
	}
	if err != nil { // a refused change must not come back at the next start
		err = errors.Join(err, f.Truncate(j.size))
	}
	err = errors.Join(err, f.Close())
	j.torn = err != nil
	return err
}
