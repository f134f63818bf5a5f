package tablelog

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
)

// pageBytes is the size that a page aims at. A name server applies one in about a millisecond.
const pageBytes = 256 << 10

// Page is a part of what changed after a mark, with the values as they are now.
type Page[V any] struct {
	Changes Delta[V] `json:"changes"`
	Mark    string   `json:"mark"`  // asks for what follows
	More    bool     `json:"more"`  // more has changed already
	Whole   bool     `json:"whole"` // the mark was unknown or too old: this page begins the whole table
}

// Feed lists a table's keys in the order of their last change. It keeps nothing until it is first read. Its calls and the
// changes of the table must not overlap.
type Feed struct {
	// Keys yields all keys of the table.
	Keys iter.Seq[string]

	exists    func(key string) bool
	id        uint64 // tells marks of other processes apart
	log       []feedEntry
	seq       uint64 // of the last entry
	compactAt int    // the length of log at which it is compacted
	compacted uint64 // seq at the last compaction
	forgotten uint64 // deletions up to this seq are no longer listed
}

type feedEntry struct {
	seq uint64
	key string
}

// Note records that keys have changed in the table.
func (f *Feed) Note(keys iter.Seq[string]) {
	if f.id == 0 {
		return
	}
	if f.add(keys); len(f.log) >= f.compactAt {
		f.compact()
	}
}

func (f *Feed) add(keys iter.Seq[string]) {
	for key := range keys {
		f.seq++
		f.log = append(f.log, feedEntry{f.seq, key})
	}
}

// compact keeps the last entry of each key, and drops deletions that the last compaction has kept.
func (f *Feed) compact() {
	last := make(map[string]uint64, len(f.log)/2)
	for _, e := range f.log {
		last[e.key] = e.seq
	}
	f.log = slices.DeleteFunc(f.log, func(e feedEntry) bool {
		if e.seq != last[e.key] || e.seq > f.compacted {
			return e.seq != last[e.key]
		}
		gone := !f.exists(e.key)
		if gone {
			f.forgotten = max(f.forgotten, e.seq)
		}
		return gone
	})
	f.compacted, f.compactAt = f.seq, len(f.log)*3/2+SmallTable
}

// Read returns the page after a mark. The caller fills in the version. get returns a value and roughly its size as JSON,
// which is 0 if the key does not exist; it is the same in each call.
func Read[V any](f *Feed, mark string, get func(key string) (v V, size int)) Page[V] {
	if f.id == 0 {
		f.exists = func(key string) bool { _, size := get(key); return size > 0 }
		f.add(f.Keys)
		f.id, f.compactAt = rand.Uint64()|1, 2*len(f.log)+SmallTable
	}
	var p Page[V]
	var id, seq, began uint64 // a reader needs no deletion from before it began
	if _, err := fmt.Sscanf(mark, "%x.%x.%x", &id, &seq, &began); err != nil || id != f.id || max(seq, began) < f.forgotten {
		p.Whole, seq, began = true, 0, f.seq
	}
	rest := f.log[sort.Search(len(f.log), func(i int) bool { return f.log[i].seq > seq }):]
	for total := 0; len(rest) > 0 && total < pageBytes; rest = rest[1:] {
		v, size := get(rest[0].key)
		p.Changes.Note(rest[0].key, v, size > 0)
		seq, total = rest[0].seq, total+len(rest[0].key)+size
	}
	p.Mark, p.More = fmt.Sprintf("%x.%x.%x", f.id, seq, began), len(rest) > 0
	if p.More {
		p.Mark += "+"
	}
	return p
}

// Continues reports whether a mark is that of a page with More.
func Continues(mark string) bool { return strings.HasSuffix(mark, "+") }
