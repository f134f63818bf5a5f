package tablelog

import (
	"errors"
	"log/slog"
	"path"
	"slices"

	"skylark/codec/body"
	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// Incomplete returns the files in a config directory that have a journal.
func Incomplete(fsys vfs.FS, dir string) []string {
	return slices.DeleteFunc([]string{TopicsFile, GroupsFile, OffsetsFile, LightOffsetsFile}, func(name string) bool {
		_, err := fsys.Stat(path.Join(dir, name+JournalSuffix))
		return err != nil
	})
}

// Complete merges the journals of a stopped broker into Java's files.
func Complete(fsys vfs.FS, dir string, log *slog.Logger) (err error) {
	for _, name := range Incomplete(fsys, dir) {
		switch file := path.Join(dir, name); name {
		case TopicsFile:
			err = complete(fsys, file, log, TopicsOf, WrapTopics)
		case GroupsFile:
			err = complete(fsys, file, log, GroupsOf, WrapGroups)
		default:
			err = complete(fsys, file, log, OffsetsOf, func(d *Delta[Offsets]) *body.ConsumerOffsetSerializeWrapper {
				return WrapOffsets(d, name == LightOffsetsFile)
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func complete[W, V any](fsys vfs.FS, file string, log *slog.Logger, of func(*W) *Delta[V], wrap func(*Delta[V]) *W) error {
	j := Journal{FS: fsys, Log: log, File: file}
	info, err := fsys.Stat(file)
	if err != nil {
		if info, err = fsys.Stat(j.path()); err != nil {
			return err
		}
	}
	table, err := Open(&j, of)
	if err != nil && !errors.Is(err, persist.ErrDamaged) {
		return err
	}
	return j.Compact(table.DataVersion, func(bool) error {
		if err := j.WriteFile(wrap(table), true); err != nil {
			return err
		}
		return fsys.Chtimes(file, info.ModTime()) // POP takes younger offsets for the work of another broker
	})
}

// ReadTopics returns the topics of a stopped broker and writes nothing.
func ReadTopics(fsys vfs.FS, dir string) (map[string]Topic, error) {
	j := Journal{FS: fsys, Log: slog.New(slog.DiscardHandler), File: path.Join(dir, TopicsFile)}
	var w body.TopicConfigSerializeWrapper
	if err := persist.Check(fsys, j.File, &w); err != nil {
		return nil, err
	}
	table := TopicsOf(&w)
	_, err := replay(&j, table)
	return table.Set, err
}
