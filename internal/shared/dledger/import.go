package dledger

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sync/errgroup"

	"skylark/codec"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/vfs"
)

const (
	chunkBytes = 256 << 10
	// maxSyncs bounds the files that are synced while the next one is written.
	maxSyncs  = 8
	epochFile = "epochFileCheckpoint"
)

// notCopied matches DLedger's own files, and what an earlier time in controller mode may have left.
var notCopied = regexp.MustCompile(`^(dledger-|epochFileCheckpoint|brokerIdentity|lost\+found$)`)

// Options of Import.
type Options struct {
	// Source is the root of a stopped broker's store. Target is a directory that is empty or does not exist.
	Source, Target string
	Config         *config.MessageStoreConfig
	// Progress, unless nil, is told often how many bytes a stage has done.
	Progress func(stage string, done, total int64)
}

type importer struct {
	Options
	source  *source
	log     converter
	receipt Receipt
	syncs   errgroup.Group
	chunk   [chunkBytes]byte
}

// Import converts a store and checks the body of every entry on the way. It does not write to the source. The target is
// durable when it returns; until then no broker starts on it.
func Import(o Options) (_ *Receipt, err error) {
	im := &importer{Options: o, log: converter{index: -1, irregular: map[int64]place{}}, receipt: Receipt{LogDir: "commitlog"}}
	if im.Progress == nil {
		im.Progress = func(string, int64, int64) {}
	}
	if im.Source, err = filepath.Abs(o.Source); err != nil {
		return nil, err
	}
	if dirs := splitDirs(o.Config.StorePathCommitLog); len(dirs) > 0 {
		if rel, ok := inRoot(o.Config, dirs[0]); ok {
			im.receipt.LogDir = rel
		}
	}
	if lockFile := filepath.Join(im.Source, "lock"); exists(lockFile) {
		lock, err := vfs.OS.Lock(lockFile)
		if errors.Is(err, vfs.ErrLocked) {
			return nil, fmt.Errorf("a broker is running on %s; stop it first", o.Source)
		} else if err == nil { // a read-only copy cannot be locked
			defer lock.Close()
		}
	}
	if im.source, err = findSource(im.Source, o.Config); err != nil {
		return nil, err
	}
	if err := im.claimTarget(); err != nil {
		return nil, err
	}
	im.syncs.SetLimit(maxSyncs)
	if err = im.convertLog(); err == nil {
		err = im.copyTree(".")
	}
	if err = errors.Join(err, im.syncs.Wait()); err == nil {
		err = im.finish()
	}
	if err != nil {
		return nil, fmt.Errorf("%w\n%s is incomplete; empty it before you try again", err, o.Target)
	}
	return &im.receipt, nil
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// resolve returns an absolute path without symbolic links, also if its end does not exist yet.
func resolve(name string) string {
	name, _ = filepath.Abs(name) // Import has seen it work
	if resolved, err := filepath.EvalSymlinks(name); err == nil || name == "/" {
		return resolved
	}
	return filepath.Join(resolve(filepath.Dir(name)), filepath.Base(name))
}

func (im *importer) claimTarget() error {
	for _, dir := range append([]string{im.Source}, im.source.dirs...) {
		if rel, err := filepath.Rel(resolve(dir), resolve(im.Target)); err == nil && filepath.IsLocal(rel) {
			return fmt.Errorf("the target %s lies in the source %s", im.Target, dir)
		}
	}
	if name := im.Config.StorePathEpochFile; name != "" {
		if rel, _ := inRoot(im.Config, name); rel != epochFile {
			return errors.New("remove storePathEpochFile from the configuration: the import writes that file into the store")
		}
	}
	names, err := listIfExists(vfs.OS, im.Target)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" }) {
		return fmt.Errorf("the target %s is not empty", im.Target)
	}
	if err := vfs.MkdirAllSync(vfs.OS, filepath.Join(im.Target, unfinishedDir)); err != nil {
		return err
	}
	info, err := os.Stat(im.Source)
	if err != nil {
		return err
	}
	if err := os.Chmod(im.Target, info.Mode().Perm()|0o700); err != nil && !errors.Is(err, os.ErrPermission) {
		return err // a mount point may belong to somebody else
	}
	return vfs.MkdirAllSync(vfs.OS, filepath.Join(im.Target, im.receipt.LogDir))
}

func (im *importer) convertLog() (err error) {
	for i, f := range im.source.files {
		rel := filepath.Join(im.receipt.LogDir, filepath.Base(f.path))
		if f.kind == plainFile {
			err = im.copyFile(f.path, rel)
		} else {
			err = im.rewrite(f.path, filepath.Join(im.Target, rel), func(in vfs.File, out *os.File, _ int64) error {
				return im.convertFile(i, in, out)
			})
		}
		if err != nil {
			return err
		}
	}
	if im.log.index < im.source.lastIndex {
		return fmt.Errorf("%w: its checkpoint names entry %d, but there are no entries in %q. If it lies elsewhere, give the "+
			"broker's file with -c", ErrDamaged, im.source.lastIndex, im.source.dirs)
	}
	return vfs.OS.SyncDir(filepath.Join(im.Target, im.receipt.LogDir))
}

// progressReader reports how far the log has been read.
type progressReader struct {
	io.Reader
	report      func(stage string, done, total int64)
	done, total int64
}

func (r *progressReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	r.done += int64(n)
	r.report("converting the log", r.done, r.total)
	return n, err
}

// convertFile converts the i-th file of the log, and tells its end from damage.
func (im *importer) convertFile(i int, in vfs.File, out io.Writer) error {
	s, c := im.source, &im.log
	f, last := s.files[i], i == len(s.files)-1
	if c.fileSize == 0 {
		c.from, c.fileSize = f.from, f.size
	}
	r := &progressReader{io.NewSectionReader(in, 0, f.size), im.Progress, int64(i) * f.size, int64(len(s.files)) * f.size}
	w := bufio.NewWriterSize(out, chunkBytes)
	pos, stop := c.convertFile(bufio.NewReaderSize(r, chunkBytes), w, f.from)
	garbled := errors.Is(stop, errStale) || codec.IsCorrupt(stop)
	switch {
	case errors.Is(stop, errFileFull) && !last:
		_, _ = w.Write(codec.AppendBlank(nil, int(f.from+f.size-c.end))) // Flush returns the error
	case !garbled && !errors.Is(stop, errFileFull) && !errors.Is(stop, errNoEntry):
		return stop
	case !last, garbled && !s.hasCheckpoint, codec.IsCorrupt(stop) && !s.crashed:
		return damaged(f.path, pos, stop)
	case c.index < s.lastIndex:
		return damaged(f.path, pos, fmt.Errorf("%w, but entries %d to %d should follow", stop, c.index+1, s.lastIndex))
	case garbled:
		im.receipt.IgnoredTail = fmt.Sprintf("%s from byte %d on: %v", f.path, pos, stop)
	}
	return w.Flush()
}

// finish writes the epochs and the receipt, and releases the target for brokers.
func (im *importer) finish() error {
	epochs, err := ha.OpenEpochs(vfs.OS, filepath.Join(im.Target, epochFile), slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	for _, e := range im.log.epochs {
		if err := epochs.Append(e.Epoch, e.StartOffset); err != nil {
			return err
		}
	}
	r, c := &im.receipt, &im.log
	r.Records, r.Bytes, r.Term, r.Index, r.Leader = c.records, c.end-c.from, c.term(), c.index, c.leader
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(vfs.OS, filepath.Join(im.Target, receiptFile), text, false); err != nil {
		return err
	}
	return errors.Join(os.Remove(filepath.Join(im.Target, unfinishedDir)), vfs.OS.SyncDir(im.Target))
}
