package queuekv

import (
	"cmp"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// iterate calls f with an iterator over [from, to).
func (d *DB) iterate(from, to []byte, f func(it *pebble.Iterator) error) error {
	return d.view(func(db *pebble.DB) error {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
		if err != nil {
			return err
		}
		return cmp.Or(f(it), it.Close())
	})
}

func (d *DB) List(p queue.Part) (keys []base.QueueKey, err error) {
	err = d.iterate([]byte{byte(p)}, []byte{byte(p) + 1}, func(it *pebble.Iterator) error {
		for ok := it.First(); ok; {
			k, _, err := parseKey(it.Key())
			if err != nil {
				return err
			}
			keys = append(keys, k)
			ok = it.SeekGE(keyOf(queue.Stream{QueueKey: k, Part: p}, -1)) // -1 sorts behind every position
		}
		return nil
	})
	return keys, err
}

func (d *DB) Extent(s queue.Stream) (extent base.Range, err error) {
	err = d.iterate(keyOf(s, 0), keyOf(s, math.MaxInt64), func(it *pebble.Iterator) error {
		if !it.First() {
			return nil
		}
		_, first, err := parseKey(it.Key())
		if err != nil || !it.Last() {
			return err
		}
		_, last, err := parseKey(it.Key())
		extent = base.Range{From: first, To: last + pageBytes(s.Part)}
		return err
	})
	return extent, err
}

func (d *DB) Mend(s queue.Stream) (extent base.Range, damaged bool, err error) {
	extent, err = d.Extent(s)
	return extent, false, err
}

func (d *DB) ReadAt(s queue.Stream, dst []byte, pos int64) error {
	clear(dst)
	if len(dst) == 0 {
		return nil
	}
	return d.iterate(keyOf(s, pos-pos%pageBytes(s.Part)), keyOf(s, pos+int64(len(dst))), func(it *pebble.Iterator) error {
		for ok := it.First(); ok; ok = it.Next() {
			_, page, err := parseKey(it.Key())
			if err == nil {
				err = applyPatches(dst, pos-page, it.Value())
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (d *DB) DataEnd(s queue.Stream, pos int64) (int64, error) {
	rest := make([]byte, pageBytes(s.Part)-pos%pageBytes(s.Part))
	err := d.ReadAt(s, rest, pos)
	return pos + int64(mapped.LastNonZero(rest)), err
}
