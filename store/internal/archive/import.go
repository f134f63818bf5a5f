package archive

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queuefile"
)

const (
	importedSuffix     = ".imported"
	importedOffsetBits = 38
)

// importedPhyOffset is the log offset that an imported record names. Java has replaced the real one by a position in its own
// file, and a consumer that sent that back would get another message retried. This one lies beyond any log.
func importedPhyOffset(k base.QueueKey, offset int64) int64 {
	return base.ImportedFrom + int64(checksum([]byte(k.Dir("")))>>8)<<importedOffsetBits + offset
}

// importer makes segments of records that do not come from the local log.
type importer struct {
	builder
	segmentBytes int
	end          int64 // of the offsets that are wanted
	logOffset    int64 // lies behind the topic's last deletion, and not behind its next
	phyBase      int64
	put          func(*builder) error
}

func (a *Archive) newImporter(k base.QueueKey, want base.Range, logOffset int64, put func(*builder) error) *importer {
	im := &importer{segmentBytes: a.o.SegmentBytes, end: want.To, logOffset: logOffset,
		phyBase: importedPhyOffset(k, 0), put: put}
	im.reset(k, want.From)
	return im
}

// take adds the records in b that are new.
func (im *importer) take(b []byte) error {
	for r := range records(b, im.QueueKey, true) {
		if r.Offset < im.next || r.Offset >= im.end {
			continue
		}
		if im.add(r, im.phyBase+r.Offset); len(im.data) >= im.segmentBytes {
			if err := im.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (im *importer) flush() error {
	if im.next <= im.first {
		return nil
	}
	defer im.reset(im.QueueKey, im.next)
	im.firstPhy, im.endPhy = im.logOffset, im.logOffset
	return im.put(&im.builder)
}

// pullFunc returns records from an offset on, and the offset after them.
type pullFunc = func(int64) ([]byte, int64, error)

// Fetch copies a queue from the master, as far as neither the log nor the archive has it. The queue had the offsets in want
// before the master's log reached logEnd.
func (a *Archive) Fetch(k base.QueueKey, want base.Range, logEnd int64, pull pullFunc) error {
	if !a.complete.Load() {
		return errLoading
	}
	if a.hadRecords(k) {
		want.To = min(want.To, a.frontOf(k))
	}
	if tier := a.backfill.tier; tier != nil && !a.o.Policy(k.Topic).Selected { // the replicas share what is there
		if !tier.complete.Load() {
			return errLoading
		}
		if sp, ok := tier.catalog.from(k, want.From); ok {
			want.To = min(want.To, sp.From)
		}
	}
	gap := a.catalog.gapFrom(k, want.From)
	whole := a.o.Policy(k.Topic).Whole
	if !whole && len(a.catalog.holes(k, want, a.precedesGap)) > 0 { // Prune cannot judge compacted segments
		gap = want.From
	}
	if gap >= want.To {
		return a.mergePulled(k, want, logEnd, pull)
	}
	put := func(b *builder) error { return a.put(b, -1) }
	defer a.Wake()
	if !whole {
		unproven, err := a.masterHasPulled(k, want, pull)
		if err = cmp.Or(err, a.markUnproven(k)); err != nil {
			return err
		}
		if !unproven { // from the beginning, because keys that are here may have been deleted in the gap
			if err := a.do(func() error { return a.keepDisplaced(k, a.catalog.spans(k, want.To)) }); err != nil {
				return err
			}
			return a.fetchRange(k, want, logEnd, pull, put)
		}
		if err := a.mergePulled(k, want, logEnd, pull); err != nil {
			return err
		}
	}
	for gap < want.To {
		end := want.To
		if sp, ok := a.catalog.from(k, gap); ok {
			end = min(end, max(sp.From, gap))
		}
		if err := a.fetchRange(k, base.Range{From: gap, To: end}, logEnd, pull, put); err != nil {
			return err
		}
		gap = a.catalog.gapFrom(k, end)
	}
	return nil
}

// masterHasPulled reports whether the master's queue would be unproven here. Pulled records are the first of their queue.
func (a *Archive) masterHasPulled(k base.QueueKey, want base.Range, pull pullFunc) (bool, error) {
	for at := want.From; at < want.To && a.stopsAtLoss(); {
		b, next, err := pull(at)
		if err != nil || next <= at {
			return false, err
		}
		for r := range records(b, k, true) {
			return r.imported(), nil
		}
		at = next
	}
	return false, nil
}

// mergePulled adds the master's records to an unproven queue, in the order of planMerge.
func (a *Archive) mergePulled(k base.QueueKey, want base.Range, logEnd int64, pull pullFunc) error {
	if a.awaitedProof(k) == nil {
		return nil
	}
	spans := a.catalog.spans(k, math.MaxInt64)
	merge := func(b *builder) error {
		s, object := b.finish(0)
		return a.merge(Want{part: span{base.Range{From: s.first, To: s.next}, s}, mergeEnd: thinnedEnd(spans)}, object, true)
	}
	for _, sp := range slices.Backward(spans) {
		if r := (base.Range{From: max(sp.From, want.From), To: min(sp.To, want.To)}); !sp.full() {
			if err := a.fetchRange(k, r, logEnd, pull, merge); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *Archive) fetchRange(k base.QueueKey, want base.Range, logEnd int64, pull pullFunc, put func(*builder) error) error {
	im := a.newImporter(k, want, logEnd, func(b *builder) error { return a.do(func() error { return put(b) }) })
	for at := want.From; at < want.To; {
		b, next, err := pull(at)
		if err == nil && next <= at {
			err = fmt.Errorf("store: the master has nothing at offset %d of %s", at, k.Dir(""))
		}
		if err == nil {
			err = im.take(b)
		}
		if err != nil {
			return err
		}
		at = next
	}
	im.next = max(im.next, want.To)
	return im.flush()
}

// importJava copies what Java's broker has compacted or tiered and the log no longer has. Java's files stay as they are.
func (a *Archive) importJava() error {
	if a.o.JavaDir == "" || a.local.CommitLog.MaxOffset() == 0 {
		return nil
	}
	keys, err := queuefile.ListQueues(a.local.FS, a.o.JavaDir)
	if err != nil {
		return err
	}
	return base.ForEach(keys, workers, a.importQueue)
}

// javaFile is a file of records of one queue.
type javaFile struct {
	path        string
	size, first int64
}

// javaFiles lists those of a queue, and names an object that marks them, as they are now, as imported. Files that a
// compaction was about to delete count too, because it may have been killed before their successors were in place.
func (a *Archive) javaFiles(k base.QueueKey) (files []javaFile, marker string, err error) {
	dir := k.Dir(a.o.JavaDir)
	if !a.compacts() {
		dir = path.Join(dir, "COMMIT_LOG")
	}
	names, err := a.local.FS.List(dir)
	var state []byte
	for _, name := range names {
		info, err := a.local.FS.Stat(path.Join(dir, name))
		if err != nil {
			return nil, "", err
		}
		if !info.IsDir() && info.Size() > 0 {
			files = append(files, javaFile{path.Join(dir, name), info.Size(), math.MaxInt64})
			state = fmt.Appendln(state, name, info.Size(), info.ModTime().Unix())
		}
	}
	return files, fmt.Sprintf("%s/%08x%s", k.Dir(""), checksum(state), importedSuffix), base.IgnoreNotExist(err)
}

func (a *Archive) importQueue(k base.QueueKey) error {
	files, marker, err := a.javaFiles(k)
	logStart := int64(a.local.CommitLog.MinOffset())
	p, deleted := a.o.Policy(k.Topic), a.catalog.deletedBefore(k.Topic) > logStart
	if err != nil || len(files) == 0 || a.markers[marker] || (!p.Selected || p.Whole) && !deleted && (p.Known || a.asSlave()) {
		return err
	}
	if p.Known && !deleted && logStart > 0 {
		if err := a.importFiles(k, files); err != nil {
			return fmt.Errorf("store: import of %s: %w", k.Dir(a.o.JavaDir), err)
		}
		a.local.Log.Info("Java's files are imported", "archive", a.Kind(), "topic", k.Topic, "queueId", k.QueueID)
	}
	return a.putMounted(marker, nil)
}

func (a *Archive) importFiles(k base.QueueKey, files []javaFile) error {
	for i, f := range files {
		err := a.withFile(f, func(b []byte) error {
			for r := range records(b, k, true) {
				files[i].first = max(r.Offset, 0)
				break
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	slices.SortFunc(files, func(x, y javaFile) int { return cmp.Compare(x.first, y.first) })
	want := base.Range{From: files[0].first, To: math.MaxInt64}
	if a.compacts() {
		want.From = 0 // Java serves a compacted queue from any offset on
	}
	if a.hadRecords(k) {
		want.To = min(want.To, a.frontOf(k))
	}
	want.From = a.catalog.gapFrom(k, want.From)
	im := a.newImporter(k, want, int64(a.local.CommitLog.MinOffset()), func(b *builder) error {
		return a.put(b, importGeneration)
	})
	for _, f := range files {
		if max(f.first, im.next) < want.To {
			if err := a.withFile(f, im.take); err != nil {
				return err
			}
		}
	}
	if a.compacts() && want.To < math.MaxInt64 {
		im.next = max(im.next, want.To)
	}
	return im.flush()
}

func (a *Archive) withFile(f javaFile, read func([]byte) error) (err error) {
	file, err := a.local.FS.Open(f.path)
	if err != nil {
		return err
	}
	m, err := file.Map(f.size, false)
	if _ = file.Close(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Unmap()) }()
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	return cmp.Or(a.ctx.Err(), read(m.Bytes()))
}
