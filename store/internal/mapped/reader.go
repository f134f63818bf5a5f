package mapped

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// offsetFileNameDigits is the length of the name of a log or queue file.
const offsetFileNameDigits = 20

// IsNumberName tells whether a file's name is a number of so many digits. Files with other names are not ours.
func IsNumberName(name string, digits int) bool {
	return len(name) == digits && strings.Trim(name, "0123456789") == ""
}

// FoundFile is a file that is named by the offset of its first byte.
type FoundFile struct {
	Path string
	From int64
	Size int64
}

// ListOffsetFiles lists such files in order. A missing directory has none.
func ListOffsetFiles(fs vfs.FS, dir string) ([]FoundFile, error) {
	names, err := fs.List(dir)
	if base.IgnoreNotExist(err) != nil && !errors.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("store: list %s: %w", dir, err)
	}
	found := make([]FoundFile, 0, len(names))
	for _, name := range names {
		from, err := strconv.ParseInt(name, 10, 64)
		if err != nil || !IsNumberName(name, offsetFileNameDigits) {
			continue
		}
		filePath := path.Join(dir, name)
		info, err := fs.Stat(filePath)
		if base.IgnoreNotExist(err) != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		if err == nil && !info.IsDir() {
			found = append(found, FoundFile{filePath, from, info.Size()})
		}
	}
	return found, nil
}

// FileSet reads a directory of equally long files with system calls. It maps and writes nothing, so it is safe on a
// failing disk and on a store that has not been recovered.
type FileSet struct {
	FS       vfs.FS
	Dir      string
	FileSize int64
	// Salvage has the pages of a failed read tried past the page cache, which fails intact neighbours of a bad sector too.
	// A mapping may therefore still fault where Read succeeds.
	Salvage bool
	// Unreadable are the pages for which the disk answered EIO.
	Unreadable []base.Range

	open     vfs.File // kept between reads, for the kernel's read-ahead
	openFrom int64
}

func (s *FileSet) FileStart(offset int64) int64 { return offset - offset%s.FileSize }
func (s *FileSet) FileEnd(offset int64) int64   { return s.FileStart(offset) + s.FileSize }
func (s *FileSet) Path(offset int64) string {
	return path.Join(s.Dir, OffsetFileName(s.FileStart(offset)))
}

// file is the open file that holds offset.
func (s *FileSet) file(offset int64) (vfs.File, error) {
	if from := s.FileStart(offset); s.open == nil || s.openFrom != from {
		s.Close()
		f, err := s.FS.Open(s.Path(offset))
		if err != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		s.open, s.openFrom = f, from
	}
	return s.open, nil
}

// Read fills b from one file. Unreadable pages, and what a short file lacks, are zeros.
func (s *FileSet) Read(b []byte, offset int64) error {
	f, err := s.file(offset)
	if err != nil {
		return err
	}
	n, err := f.ReadAt(b, offset-s.openFrom)
	clear(b[n:])
	if err == nil || errors.Is(err, io.EOF) {
		return nil
	}
	if !errors.Is(err, syscall.EIO) {
		return fmt.Errorf("store: %w", err)
	}
	for len(b) > 0 {
		page := b[:min(int64(len(b)), vfs.PageSize-(offset-s.openFrom)%vfs.PageSize)]
		if _, err := s.readPage(f, page, offset-s.openFrom); err != nil && !errors.Is(err, io.EOF) {
			s.Unreadable = append(s.Unreadable, base.Range{From: offset, To: offset + int64(len(page))})
		}
		b, offset = b[len(page):], offset+int64(len(page))
	}
	return nil
}

// readPage asks the cache last if it salvages, because each read of a bad sector may take seconds.
func (s *FileSet) readPage(f vfs.File, b []byte, at int64) (int, error) {
	if s.Salvage {
		if n, err := vfs.ReadUncached(f, b, at); !errors.Is(err, syscall.EIO) {
			return n, err
		}
	}
	return f.ReadAt(b, at)
}

// UnreadablePages returns the pages of this machine that Unreadable touches, each once and in order.
func (s *FileSet) UnreadablePages() (pages []base.Range) {
	for _, r := range s.Unreadable {
		from := r.From - (r.From-s.FileStart(r.From))%vfs.MachinePageSize()
		pages = append(pages, base.Range{From: from, To: min(from+vfs.MachinePageSize(), s.FileEnd(from))})
	}
	slices.SortFunc(pages, func(a, b base.Range) int { return cmp.Compare(a.From, b.From) })
	return slices.Compact(pages)
}

// FailedIn tells whether a read in r has met an unreadable page.
func (s *FileSet) FailedIn(r base.Range) bool { return slices.ContainsFunc(s.Unreadable, r.Overlaps) }

// DataEnd is the offset behind the last byte from offset on, in its file, that is not zero; offset if there is none.
func (s *FileSet) DataEnd(offset int64) (int64, error) {
	f, err := s.file(offset)
	if err != nil {
		return 0, err
	}
	end := s.openFrom + vfs.DataEnd(f, offset-s.openFrom, s.FileSize)
	buf := make([]byte, min(ZeroPiece, end-offset))
	for end > offset {
		part := buf[:min(int64(len(buf)), end-offset)]
		end -= int64(len(part))
		if err := s.Read(part, end); err != nil {
			return 0, err
		}
		if string(part) != string(ZeroBytes[:len(part)]) {
			return end + int64(LastNonZero(part)), nil
		}
	}
	return offset, nil
}

func (s *FileSet) Close() {
	if s.open != nil {
		_ = s.open.Close() // opened for reading
		s.open = nil
	}
}

// LastNonZero is the length of b without its trailing zeros.
func LastNonZero(b []byte) int {
	for len(b) > 0 && b[len(b)-1] == 0 {
		b = b[:len(b)-1]
	}
	return len(b)
}

// firstWindowBytes is the size of a window's read after a jump.
const firstWindowBytes = 512

// Window buffers reads, in steps that double up to MaxBytes while they are sequential. After the first error, which
// stays in err, everything reads as zeros.
type Window struct {
	Read     func(b []byte, offset int64) error
	MaxBytes int64
	Err      error
	buf      []byte
	from     int64
}

// Bytes returns [offset, offset+n), valid until the next call. It reads ahead no further than limit.
func (w *Window) Bytes(offset, n, limit int64) []byte {
	at, have := offset-w.from, int64(len(w.buf))
	if at >= 0 && at+n <= have {
		return w.buf[at : at+n : at+n]
	}
	size := int64(firstWindowBytes)
	if at >= 0 && at <= have {
		size = max(size, min(2*have, w.MaxBytes))
	}
	size = max(n, min(size, limit-offset))
	w.buf, w.from = slices.Grow(w.buf[:0], int(size))[:size], offset
	if w.Err == nil {
		w.Err = w.Read(w.buf, offset)
	}
	if w.Err != nil {
		clear(w.buf)
	}
	return w.buf[:n:n]
}

// WriteZeros overwrites at most HugeZeroPiece bytes, which may be unreadable pages. It touches its zeros first: the kernel
// splits a write at a page of the source that is not in memory, and would then have to read the rest of the file's page.
func WriteZeros(f vfs.File, pos, n int64) error {
	zeros := ZeroBytes[:n]
	_, err := f.WriteAt(zeros[LastNonZero(zeros):], pos)
	return err
}

// SyncDirs makes the names in directories durable; those that are gone are left out.
func SyncDirs(fs vfs.FS, dirs ...string) error {
	for _, dir := range dirs {
		if err := base.IgnoreNotExist(fs.SyncDir(dir)); err != nil {
			return fmt.Errorf("store: %w", err)
		}
	}
	return nil
}

// EditFile opens an existing file for one change and syncs it. The file keeps its age, which retention goes by.
func EditFile(fs vfs.FS, name string, change func(f vfs.File) error) error {
	info, err := fs.Stat(name)
	if err != nil {
		return err
	}
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		return err
	}
	if err = change(f); err == nil {
		err = f.Sync()
	}
	_ = fs.Chtimes(name, info.ModTime()) // only the owner may; the file then expires later
	return errors.Join(err, f.Close())
}

// SalvageFile reads a whole file, with zeros for the pages that the disk cannot read. It also returns those pages.
func SalvageFile(fs vfs.FS, name string) (b []byte, unreadable []base.Range, err error) {
	file, err := fs.Open(name)
	if err != nil {
		return nil, nil, err
	}
	alone := FileSet{FileSize: math.MaxInt64, Salvage: true, open: file}
	defer alone.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}
	b = make([]byte, info.Size())
	err = alone.Read(b, 0)
	return b, alone.Unreadable, err
}

// UsedBytes is the length of a file without its trailing zeros.
func UsedBytes(fs vfs.FS, f FoundFile) (int64, error) {
	file, err := fs.Open(f.Path)
	if err != nil {
		return 0, fmt.Errorf("store: %w", err)
	}
	alone := FileSet{FileSize: f.Size, open: file}
	defer alone.Close()
	return alone.DataEnd(0)
}
