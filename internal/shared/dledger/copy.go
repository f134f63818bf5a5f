package dledger

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skylark/internal/vfs"
)

// rewrite creates the file to with the size, mode and time of the file from, and has fill write it. Retention goes by that
// time. The new file is synced in the background.
func (im *importer) rewrite(from, to string, fill func(in vfs.File, out *os.File, size int64) error) error {
	in, err := vfs.OS.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm()|0o600)
	if err != nil {
		return err
	}
	if err := fill(in, out, info.Size()); err != nil {
		return errors.Join(err, out.Close())
	}
	im.syncs.Go(func() error {
		return errors.Join(out.Truncate(info.Size()), os.Chtimes(to, info.ModTime(), info.ModTime()), out.Sync(), out.Close())
	})
	return nil
}

// copyTree copies everything but the log, following symbolic links.
func (im *importer) copyTree(rel string) error {
	from, to := filepath.Join(im.Source, rel), filepath.Join(im.Target, rel)
	_, numbered := offsetName(filepath.Base(rel))
	if rel != "." && slices.Contains(im.source.dirs, from) || notCopied.MatchString(rel) ||
		numbered && slices.Contains(im.source.dirs, filepath.Dir(from)) {
		return nil
	}
	info, err := os.Stat(from)
	switch {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		return im.copyFile(from, rel)
	case !info.IsDir():
		return fmt.Errorf("%s is neither a file nor a directory; move it out of the store", from)
	}
	names, err := vfs.OS.List(from)
	if err = errors.Join(err, os.MkdirAll(to, info.Mode().Perm()|0o700)); err != nil {
		return err
	}
	for _, name := range names {
		if err := im.copyTree(filepath.Join(rel, name)); err != nil {
			return err
		}
	}
	im.syncs.Go(func() error { return vfs.OS.SyncDir(to) })
	return nil
}

// copyFile copies a file to a path in the target and patches its references. Holes stay holes.
func (im *importer) copyFile(from, rel string) error {
	im.Progress("copying queues, index and tables", 0, 0)
	return im.rewrite(from, filepath.Join(im.Target, rel), func(in vfs.File, out *os.File, size int64) error {
		sections, err := sectionsOf(rel, size, im.Config)
		pos, used := int64(0), vfs.DataEnd(in, 0, size)
		for _, s := range sections {
			for row := int64(max(s.rowBytes, 1)); pos < min(s.end, used); {
				b := im.chunk[:min(chunkBytes/row*row, s.end-pos, (used-pos+row-1)/row*row)]
				if _, err := in.ReadAt(b, pos); err != nil {
					return err
				}
				if bytes.Count(b, []byte{0}) < len(b) {
					im.log.patch(b, s)
					if _, err := out.WriteAt(b, pos); err != nil {
						return err
					}
				}
				pos += int64(len(b))
			}
		}
		return err
	})
}
