package archive

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"

	"skylark/internal/objstore"
	"skylark/store/internal/base"
	"skylark/store/internal/queuefile"
)

// A pull never destroys a record. A pulled copy must sometimes take the place of a replica's own, whose keys or topic may
// have been deleted while the replica was away. The own segments then wait in displacedDir. They are deleted if a member
// has a proven copy, and merged back if none has.
const displacedDir = CompactedDir + ".displaced"

func (a *Archive) displacedRoot() string { return path.Join(a.local.RootDir, displacedDir) }

func (a *Archive) displacedBucket() objstore.Dir {
	return objstore.Dir{FS: a.local.FS, Clock: a.local.Clock, Root: a.displacedRoot()}
}

// findDisplaced runs at the start.
func (a *Archive) findDisplaced() error {
	if !a.compacts() {
		return nil
	}
	keys, err := queuefile.ListQueues(a.local.FS, a.displacedRoot())
	for _, k := range keys {
		a.unproven.add(k, true)
	}
	return base.IgnoreNotExist(err)
}

func (a *Archive) listDisplaced(k base.QueueKey) (*catalog, error) {
	names, err := a.local.FS.List(k.Dir(a.displacedRoot()))
	var segments []*segment
	for _, name := range names {
		if s := parseName(path.Join(k.Dir(""), name)); s != nil {
			s.stored, segments = s.size(), append(segments, s)
		}
	}
	kept := &catalog{deletedBefore: a.catalog.deletedBefore}
	kept.replace(segments)
	return kept, base.IgnoreNotExist(err)
}

// keepDisplaced copies the segments that are about to give way. The caller holds work.
func (a *Archive) keepDisplaced(k base.QueueKey, spans []span) error {
	if !a.stopsAtLoss() || len(spans) == 0 {
		return nil
	}
	kept, err := a.listDisplaced(k)
	if err != nil {
		return err
	}
	var parts []span
	var size int64
	for _, sp := range spans {
		for _, r := range kept.holes(k, sp.Range, nil) { // an interrupted pull has replaced the other offsets
			parts, size = append(parts, span{r, sp.segment}), size+sp.size()
		}
	}
	if usage, err := a.local.FS.Usage(a.local.RootDir); err == nil && 2*size > int64(usage.FreeBytes) {
		return fmt.Errorf("store: %s needs %d free bytes to be replaced by a pulled copy", k.Dir(""), 2*size)
	}
	a.unproven.add(k, true)
	for _, sp := range parts {
		object, err := a.readWhatIsLeft(a.o.Bucket, sp.segment)
		if err == nil {
			part, data := sp.cut(object, sp.Range, sp.intact(object)).finish(sp.generation)
			err = a.displacedBucket().Put(a.ctx, part.name(), data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readWhatIsLeft returns zeros for the bytes that a damaged or missing segment lacks.
func (a *Archive) readWhatIsLeft(bucket objstore.Bucket, s *segment) ([]byte, error) {
	object := make([]byte, s.size())
	err := bucket.ReadAt(a.ctx, s.name(), object, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return object, base.IgnoreNotExist(err)
}

// restoreDisplaced merges from new to old, as planMerge does. The caller holds work.
func (a *Archive) restoreDisplaced(k base.QueueKey) error {
	kept, err := a.listDisplaced(k)
	if err != nil {
		return err
	}
	spans, ofDeletedTopic := kept.spans(k, a.frontOf(k)), false
	err = a.eachDisplaced(spans, func(_ span, _ []byte, old []Record) error {
		found, err := a.hasOtherRecords(k, old)
		ofDeletedTopic = ofDeletedTopic || found
		return err
	})
	if err != nil {
		return err
	}
	if !ofDeletedTopic {
		a.local.Log.Warn("no member has a proven copy of a compacted queue, so its displaced segments are merged back",
			"topic", k.Topic, "queueId", k.QueueID)
		if err := a.eachDisplaced(spans, a.restoreSpan); err != nil {
			return err
		}
	}
	if all := kept.spans(k, math.MaxInt64); ofDeletedTopic || !slices.Equal(all, spans) {
		suffix := a.droppedSuffix()
		a.local.Log.Warn("segments that do not fit their queue are set aside", "topic", k.Topic, "queueId", k.QueueID,
			"dir", displacedDir+suffix)
		for _, sp := range all {
			if err := a.displacedBucket().SetAside(sp.name(), suffix); err != nil {
				return err
			}
		}
	}
	return a.dropDisplaced(k)
}

func (a *Archive) restoreSpan(sp span, object []byte, old []Record) error {
	for _, hole := range a.catalog.holes(sp.QueueKey, sp.Range, nil) {
		b := sp.cut(object, hole, sp.intact(object))
		b.compacted = 0
		if err := a.put(b, -1); err != nil {
			return err
		}
	}
	return a.addRecords(sp.QueueKey, old)
}

// eachDisplaced visits each span that has intact records, the last one first.
func (a *Archive) eachDisplaced(spans []span, visit func(sp span, object []byte, intact []Record) error) error {
	for _, sp := range slices.Backward(spans) {
		object, err := a.readWhatIsLeft(a.displacedBucket(), sp.segment)
		list := clip(slices.Collect(records(object[:sp.dataBytes], sp.QueueKey, !sp.intact(object))), sp.From, sp.To)
		if err == nil && len(list) > 0 {
			err = visit(sp, object, list)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasOtherRecords reports whether the archive has another message at the offset of an old record.
func (a *Archive) hasOtherRecords(k base.QueueKey, old []Record) (found bool, err error) {
	for _, sp := range a.catalog.spans(k, math.MaxInt64) {
		if err == nil && len(clip(old, sp.From, sp.To)) > 0 {
			err = a.each(sp, func(r Record) {
				same := clip(old, r.Offset, r.Next)
				found = found || len(same) > 0 && same[0].StoreTime() != r.StoreTime()
			})
		}
	}
	return found, err
}

func (a *Archive) dropDisplaced(k base.QueueKey) error {
	dir := k.Dir(a.displacedRoot())
	return errors.Join(a.local.FS.RemoveAll(dir), base.IgnoreNotExist(a.local.FS.SyncDir(path.Dir(dir))))
}
