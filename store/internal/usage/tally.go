package usage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"

	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// tally is the bytes of each topic in the range [from, to) of one log file.
type tally struct {
	from, to int64
	// The place and store time of the last record tell whether the log still has what was counted.
	last, lastMillis int64
	topics           map[string]int64
}

func (t *tally) numbers() []*int64 { return []*int64{&t.from, &t.to, &t.last, &t.lastMillis} }

func (t *tally) encode() (b []byte) {
	for _, n := range t.numbers() {
		b = binary.AppendUvarint(b, uint64(*n))
	}
	for topic, n := range t.topics {
		b = append(binary.AppendUvarint(binary.AppendUvarint(b, uint64(n)), uint64(len(topic))), topic...)
	}
	return b
}

// decode returns nil for bytes that encode has not made.
func decode(b []byte) *tally {
	t, ok := &tally{topics: map[string]int64{}}, true
	next := func() int64 {
		v, n := binary.Uvarint(b)
		b, ok = b[max(n, 0):], ok && n > 0 && int64(v) >= 0
		return int64(v)
	}
	for _, n := range t.numbers() {
		*n = next()
	}
	for ok && len(b) > 0 {
		bytes, length := next(), next()
		if ok = ok && length <= int64(len(b)); ok {
			t.topics[string(b[:length])], b = bytes, b[length:]
		}
	}
	if !ok {
		return nil
	}
	return t
}

func (c *Counter) path(from int64) string { return path.Join(c.dir, fmt.Sprintf("%020d", from)) }

// load returns nil if the log file that begins at from has no intact tally.
func (c *Counter) load(from int64) *tally {
	data, _ := vfs.ReadFile(c.o.FS, c.path(from))
	if content, ok := persist.Suffix32.Open(data); ok {
		if t := decode(content); t != nil && t.from == from {
			return t
		}
	}
	return nil
}

// save does not sync: what a crash tears is counted again.
func (c *Counter) save(t *tally) {
	f, err := c.o.FS.Create(c.path(t.from))
	if err == nil {
		_, err = f.WriteAt(persist.Suffix32.Wrap(t.encode()), 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		c.o.Log.Warn("disk use of topics not saved, it will be counted again", "err", err)
	}
}

// removeBefore deletes the tallies of expired log files. The next call retries what fails.
func (c *Counter) removeBefore(start int64) {
	names, _ := c.o.FS.List(c.dir)
	first := path.Base(c.path(start))
	for _, name := range names {
		if name < first {
			_ = c.o.FS.Remove(path.Join(c.dir, name))
		}
	}
}
