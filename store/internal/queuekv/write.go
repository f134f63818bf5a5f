package queuekv

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	pebblefs "github.com/cockroachdb/pebble/v2/vfs"

	"skylark/internal/vfs"
	"skylark/store/internal/queue"
)

// incomingName is the table that is being written.
const incomingName = "incoming" + vfs.TempSuffix

// Apply is atomic, and durable when it returns.
func (d *DB) Apply(changes ...queue.Change) error {
	needed, err := d.plan(changes)
	if len(needed) == 0 || err != nil {
		return err
	}
	order := func(a, b queue.Change) int { return compareStreams(a.Stream, b.Stream) }
	if !slices.IsSortedFunc(needed, order) {
		needed = slices.SortedStableFunc(slices.Values(needed), order)
	}
	return d.ingest(func(w *sstable.Writer) error {
		pages := pageWriter{w: w}
		for i := range needed {
			if err := pages.add(&needed[i]); err != nil {
				return err
			}
		}
		return pages.finish()
	})
}

// plan leaves out the changes that would change nothing.
func (d *DB) plan(changes []queue.Change) (needed []queue.Change, err error) {
	if !slices.ContainsFunc(changes, func(c queue.Change) bool { return c.Op != queue.Append }) {
		return changes, nil
	}
	for _, c := range changes {
		if c.Op == queue.DropFrom {
			drops, err := d.planDrop(c)
			if err != nil {
				return nil, err
			}
			needed = append(needed, drops...)
		} else if c.Op != queue.Touch {
			needed = append(needed, c)
		}
	}
	return needed, nil
}

// planDrop turns a DropFrom into zeros for the rest of its page and a drop of later pages, as far as there are such.
func (d *DB) planDrop(c queue.Change) (changes []queue.Change, err error) {
	if c.Pos%pageBytes(c.Part) != 0 {
		end, err := d.DataEnd(c.Stream, c.Pos)
		if err != nil {
			return nil, err
		}
		if end > c.Pos {
			changes = []queue.Change{{Stream: c.Stream, Op: queue.Overwrite, Pos: c.Pos, Data: make([]byte, end-c.Pos)}}
		}
	}
	extent, err := d.Extent(c.Stream)
	if extent.To-pageBytes(c.Part) >= c.Pos {
		changes = append(changes, c)
	}
	return changes, err
}

// pageWriter gathers the patches of one page, because a table may have each key once.
type pageWriter struct {
	w          *sstable.Writer
	stream     queue.Stream
	page       int64
	key, value []byte
	whole      bool // value replaces the page
}

func (p *pageWriter) add(c *queue.Change) error {
	size := pageBytes(c.Part)
	switch c.Op {
	case queue.DropFrom:
		return p.w.DeleteRange(keyOf(c.Stream, c.Pos), keyOf(c.Stream, math.MaxInt64))
	case queue.DropBefore:
		if c.Pos < size {
			return nil
		}
		return p.w.DeleteRange(keyOf(c.Stream, 0), keyOf(c.Stream, c.Pos-c.Pos%size))
	}
	return queue.Split(c.Data, c.Pos, size, func(part []byte, page, at int64) (err error) {
		if page != p.page || c.Stream != p.stream || len(p.value) == 0 {
			err = p.finish()
			p.stream, p.page, p.whole = c.Stream, page, at == 0 && c.Op == queue.Append
		}
		p.value = appendPatch(p.value, at, part)
		return err
	})
}

func (p *pageWriter) finish() error {
	value := p.value
	if len(value) == 0 {
		return nil
	}
	if p.key, p.value = appendKey(p.key[:0], p.stream, p.page), value[:0]; p.whole {
		return p.w.Set(p.key, value)
	}
	return p.w.Merge(p.key, value)
}

func (d *DB) RemoveTopic(topic string, parts ...queue.Part) error {
	for _, p := range parts {
		from, to, found := appendTopicKey(nil, p, topic, 0), appendTopicKey(nil, p, topic, 1), false
		err := d.iterate(from, to, func(it *pebble.Iterator) error {
			found = it.First()
			return nil
		})
		if err == nil && found {
			err = d.ingest(func(w *sstable.Writer) error { return w.DeleteRange(from, to) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ingest adds the table that fill writes. If that comes upon damage, it goes to a new database.
func (d *DB) ingest(fill func(w *sstable.Writer) error) (err error) {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	for range 2 {
		if err = d.openForWriting(); err == nil {
			err = d.ingestOnce(fill)
		}
		if !d.damaged.Load() {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("store: write %s: %w", d.dir, err)
	}
	return nil
}

func (d *DB) ingestOnce(fill func(w *sstable.Writer) error) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.db == nil {
		return pebble.ErrCorruption
	}
	name := path.Join(d.dir, incomingName)
	f, err := d.fs.Create(name, pebblefs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), d.options.MakeWriterOptions(0, d.db.TableFormat()))
	if err = cmp.Or(fill(w), w.Close()); err == nil {
		if err = d.db.Ingest(context.Background(), []string{name}); pebble.IsCorruptionError(err) {
			d.setDamaged(err)
		}
	}
	return cmp.Or(d.fs.failure(), err)
}
