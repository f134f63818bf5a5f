package store

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"skylark/internal/vfs"
)

// offsetFileNameDigits is the length of the name of a log or queue file.
const offsetFileNameDigits = 20

// isNumberName tells whether a file's name is a number of so many digits. Files with other names are not ours.
func isNumberName(name string, digits int) bool {
	return len(name) == digits && strings.Trim(name, "0123456789") == ""
}

// foundFile is a file that is named by the offset of its first byte.
type foundFile struct {
	path string
	from int64
	size int64
}

// listOffsetFiles lists such files in order. A missing directory has none.
func listOffsetFiles(fs vfs.FS, dir string) ([]foundFile, error) {
	names, err := fs.List(dir)
	if ignoreNotExist(err) != nil && !errors.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("store: list %s: %w", dir, err)
	}
	found := make([]foundFile, 0, len(names))
	for _, name := range names {
		from, err := strconv.ParseInt(name, 10, 64)
		if err != nil || !isNumberName(name, offsetFileNameDigits) {
			continue
		}
		filePath := path.Join(dir, name)
		info, err := fs.Stat(filePath)
		if ignoreNotExist(err) != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		if err == nil && !info.IsDir() {
			found = append(found, foundFile{filePath, from, info.Size()})
		}
	}
	return found, nil
}

// fileSet reads a directory of equally long files with system calls. It maps and writes nothing, so it is safe on a
// failing disk and on a store that has not been recovered.
type fileSet struct {
	fs       vfs.FS
	dir      string
	fileSize int64
	// unreadable are the pages for which the disk answered EIO.
	unreadable []offsetRange

	open     vfs.File // kept between reads, for the kernel's read-ahead
	openFrom int64
}

func (s *fileSet) fileStart(offset int64) int64 { return offset - offset%s.fileSize }
func (s *fileSet) fileEnd(offset int64) int64   { return s.fileStart(offset) + s.fileSize }
func (s *fileSet) path(offset int64) string {
	return path.Join(s.dir, offsetFileName(s.fileStart(offset)))
}

// file is the open file that holds offset.
func (s *fileSet) file(offset int64) (vfs.File, error) {
	if from := s.fileStart(offset); s.open == nil || s.openFrom != from {
		s.close()
		f, err := s.fs.Open(s.path(offset))
		if err != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
		s.open, s.openFrom = f, from
	}
	return s.open, nil
}

// read fills b from one file. Unreadable pages, and what a short file lacks, are zeros.
func (s *fileSet) read(b []byte, offset int64) error {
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
		if _, err := f.ReadAt(page, offset-s.openFrom); err != nil && !errors.Is(err, io.EOF) {
			s.unreadable = append(s.unreadable, offsetRange{offset, offset + int64(len(page))})
		}
		b, offset = b[len(page):], offset+int64(len(page))
	}
	return nil
}

// failedIn tells whether a read in r has met an unreadable page.
func (s *fileSet) failedIn(r offsetRange) bool { return slices.ContainsFunc(s.unreadable, r.overlaps) }

// dataEnd is the offset behind the last byte from offset on, in its file, that is not zero; offset if there is none.
func (s *fileSet) dataEnd(offset int64) (int64, error) {
	f, err := s.file(offset)
	if err != nil {
		return 0, err
	}
	end := s.openFrom + vfs.DataEnd(f, offset-s.openFrom, s.fileSize)
	buf := make([]byte, min(zeroPiece, end-offset))
	for end > offset {
		part := buf[:min(int64(len(buf)), end-offset)]
		end -= int64(len(part))
		if err := s.read(part, end); err != nil {
			return 0, err
		}
		if string(part) != string(zeroBytes[:len(part)]) {
			return end + int64(lastNonZero(part)), nil
		}
	}
	return offset, nil
}

func (s *fileSet) close() {
	if s.open != nil {
		_ = s.open.Close() // opened for reading
		s.open = nil
	}
}

func (r offsetRange) overlaps(other offsetRange) bool { return r.from < other.to && other.from < r.to }
func (r offsetRange) len() int64                      { return r.to - r.from }

// lastNonZero is the length of b without its trailing zeros.
func lastNonZero(b []byte) int {
	for len(b) > 0 && b[len(b)-1] == 0 {
		b = b[:len(b)-1]
	}
	return len(b)
}

// firstWindowBytes is the size of a window's read after a jump.
const firstWindowBytes = 512

// window buffers reads, in steps that double up to maxBytes while they are sequential. After the first error, which
// stays in err, everything reads as zeros.
type window struct {
	read     func(b []byte, offset int64) error
	maxBytes int64
	err      error
	buf      []byte
	from     int64
}

// bytes returns [offset, offset+n), valid until the next call. It reads ahead no further than limit.
func (w *window) bytes(offset, n, limit int64) []byte {
	at, have := offset-w.from, int64(len(w.buf))
	if at >= 0 && at+n <= have {
		return w.buf[at : at+n : at+n]
	}
	size := int64(firstWindowBytes)
	if at >= 0 && at <= have {
		size = max(size, min(2*have, w.maxBytes))
	}
	size = max(n, min(size, limit-offset))
	w.buf, w.from = slices.Grow(w.buf[:0], int(size))[:size], offset
	if w.err == nil {
		w.err = w.read(w.buf, offset)
	}
	if w.err != nil {
		clear(w.buf)
	}
	return w.buf[:n:n]
}
