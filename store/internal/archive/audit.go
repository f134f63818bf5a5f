package archive

import (
	"context"
	"path"
	"slices"

	"skylark/internal/objstore"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

// CompactedDir is where a store keeps the segments of compacted topics.
const CompactedDir = "compacted"

// Damage is a compacted segment that fails a checksum, or that the disk cannot read in full.
type Damage struct {
	File string
	// Place is the offsets that the segment answers for.
	Place      record.Place
	Unreadable bool
	segment    *segment
}

// Audit reads all compacted segments of a stopped store. It writes nothing.
func Audit(o *base.Settings) (found []Damage, err error) {
	root := path.Join(o.RootDir, CompactedDir)
	if _, err := o.FS.Stat(root); err != nil {
		return nil, base.IgnoreNotExist(err)
	}
	for todo := []string{""}; len(todo) > 0; todo = todo[1:] {
		file := path.Join(root, todo[0])
		info, err := o.FS.Stat(file)
		if s := parseName(todo[0]); err == nil && info.IsDir() {
			var names []string
			names, err = o.FS.List(file)
			for _, name := range names {
				todo = append(todo, path.Join(todo[0], name))
			}
		} else if err == nil && s != nil {
			var object []byte
			var zeroed []base.Range
			object, zeroed, err = mapped.SalvageFile(o.FS, file)
			if s.stored = int64(len(object)); len(zeroed) > 0 || !s.intact(object) {
				place := record.Place{QueueKey: s.QueueKey, Offset: s.first, Count: s.next - s.first}
				found = append(found, Damage{file, place, len(zeroed) > 0, s})
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (s *segment) intact(object []byte) bool {
	if int64(len(object)) != s.size() {
		return false
	}
	index, ok := s.parseIndex(object[s.dataBytes+s.keyBytes:])
	return ok && !slices.ContainsFunc(index, func(r blockRef) bool {
		return checksum(object[r.data.From:r.data.To]) != r.dataSum ||
			checksum(object[s.dataBytes:][r.keys.From:r.keys.To]) != r.keySum
	})
}

// tornBy returns the offsets of the records that have properties in the zeroed parts of an object. No checksum shows that.
func (s *segment) tornBy(zeroed []base.Range, object []byte) map[int64]bool {
	torn := map[int64]bool{}
	for r := range records(object, s.QueueKey, true) {
		end := int64(cap(object) - cap(r.Bytes) + len(r.Bytes))
		if n := int64(len(r.parsed().Properties)); n > 0 {
			torn[r.Offset] = slices.ContainsFunc(zeroed, base.Range{From: end - n, To: end}.Overlaps)
		}
	}
	return torn
}

// Repair copies the file into keepDir, and replaces it by one with its intact records.
func (d Damage) Repair(o *base.Settings, keepDir string) error {
	ctx, old := context.Background(), d.segment
	bucket := objstore.Dir{FS: o.FS, Root: path.Join(o.RootDir, CompactedDir)}
	kept := objstore.Dir{FS: o.FS, Root: path.Join(keepDir, CompactedDir)}
	object, zeroed, err := mapped.SalvageFile(o.FS, d.File)
	if err == nil {
		err = kept.Put(ctx, old.name(), object)
	}
	if err != nil {
		return err
	}
	a := Archive{o: Options{Bucket: kept, KeyTableBytes: 1}, local: Local{Settings: o}, ctx: ctx}
	var b builder
	b.reset(old.QueueKey, old.first)
	torn := old.tornBy(zeroed, object)
	err = a.each(span{base.Range{From: old.first, To: old.next}, old}, func(r Record) {
		if !torn[r.Offset] {
			b.add(r, record.PhyOffset(r.Bytes))
		}
	})
	if err != nil {
		return err
	}
	b.next, b.firstPhy, b.endPhy, b.compacted = old.next, old.firstPhy, old.endPhy, old.compacted
	s, object := b.finish(old.generation)
	if err := bucket.Put(ctx, s.name(), object); err != nil || s.name() == old.name() {
		return err
	}
	return bucket.Delete(ctx, old.name())
}
