package queuefile

import (
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// recoverFiles is how many files of a queue, from the last, are read to find its end (Java).
	recoverFiles = 3
	// Sizes of the reads that find the end: small first, because most queues have few entries in a large sparse file.
	firstScanBytes = 200 * queue.RefBytes
	maxScanBytes   = 12800 * queue.RefBytes
)

// manyWorkers are for the start and the stop: with thousands of queues both wait for the disk most of the time.
func manyWorkers() int { return 4 * runtime.GOMAXPROCS(0) }

// forEach runs f on every queue, on so many goroutines, until one fails on each.
func (t *Table) forEach(queues []*Queue, workers int, f func(cq *Queue) error) error {
	workers = min(len(queues), workers)
	var at atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, workers)
	for w := range workers {
		wg.Go(func() {
			defer vfs.CatchFault(vfs.ArmFault(), &errs[w])
			for {
				i := int(at.Add(1)) - 1
				if i >= len(queues) || errs[w] != nil {
					return
				}
				errs[w] = f(queues[i])
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// load finds the queues of the directory and maps their files. Names that are no queue ids are skipped, as Java does.
func (t *Table) load() error {
	if err := t.fs.RemoveAll(path.Join(t.o.RootDir, deletedQueuesDirName)); err != nil {
		return fmt.Errorf("store: remove deleted queues: %w", err)
	}
	marks, _, err := t.mark.Load() // the inspection has reported damage
	if err != nil {
		return err
	}
	t.loaded = marks
	t.deleted.replace(marks.Deleted)
	t.recovering = true
	t.markedBatch = make(map[string]bool)
	for k, mark := range marks.Queues {
		t.markedBatch[k.Topic] = t.markedBatch[k.Topic] || mark.Batch
	}
	if err := errors.Join(t.loadKind(base.SimpleKind), t.loadKind(base.BatchKind)); err != nil {
		return err
	}
	if err := t.removeOrphanUnits(); err != nil {
		return err
	}
	return t.forEach(t.All(), manyWorkers(), (*Queue).load)
}

func (t *Table) loadTopic(kind base.QueueKind, topic string) error {
	ids, err := ListQueueIDs(t.fs, path.Join(Dir(t.o, kind), topic))
	for _, id := range ids {
		if stale, err := t.loadQueue(kind, topic, id); err != nil || stale {
			return err
		}
	}
	return err
}

// load maps the files. The inspection has found the configured length right, so a file of another one is damaged. It is
// taken away with those behind it; the log has what they held.
func (cq *Queue) load() error {
	if err := cq.Ext.load(); err != nil {
		return err
	}
	for {
		repaired, err := cq.Files.Load()
		cq.damaged = cq.damaged || repaired
		var bad *base.BadFileError
		if err == nil || !errors.As(err, &bad) {
			return err
		}
		cq.Files.Log.Warn("damaged file of a queue removed, the log has its entries", "file", bad.Path,
			"sizeBytes", bad.SizeBytes)
		if err := cq.Files.FS.Remove(bad.Path); err != nil {
			return fmt.Errorf("store: remove %s: %w", bad.Path, err)
		}
		cq.damaged = true
	}
}

// recover finds the end of every queue. clean tells that the last stop was one. It returns the offset below which every
// record has its entry, except those of queues that were found damaged: rebuild brings those back after the end of the
// log is known.
func (t *Table) recover(clean bool) (codec.PhyOffset, error) {
	if !clean && !t.usableMarks() {
		t.loaded.Queues = nil
	}
	t.flushedTo.Store(t.loaded.Dispatched)
	err := t.forEach(t.All(), manyWorkers(), func(cq *Queue) error {
		mark, ok := t.loaded.Queues[base.QueueKey{Topic: cq.Topic, QueueID: cq.QueueID}]
		if !ok || mark.Batch != (cq.batch != nil) {
			mark = checkpoint.QueueMark{MinPhy: -1, MaxPhy: -1}
		}
		if err := cq.recover(mark, clean); err != nil {
			return err
		}
		if mark.MaxPhy < 0 || cq.MaxPhy.Load() != mark.MaxPhy || cq.batch != nil {
			if err := t.dropSuspectEnd(cq, clean); err != nil {
				return err
			}
		}
		if before, ok := t.deleted.all()[cq.Topic]; ok && cq.startsBefore(int64(before)) {
			cq.damaged = false
			return cq.reset()
		}
		if mark.MaxPhy >= 0 && cq.MaxOffset.Load() >= mark.MaxOffset {
			cq.saved.Store(&mark)
		}
		return nil
	})
	return t.maxPhyOffset(), err
}

// dropSuspectEnd drops the last entries of a queue that no mark vouches for, until one agrees with its record: the last
// entry says which records the queue has.
func (t *Table) dropSuspectEnd(cq *Queue, clean bool) error {
	end := cq.MaxOffset.Load()
	if cq.batch != nil && end > cq.firstStored() { // its first entry says where it begins
		if _, state := queue.Examine(t.cl, cq, cq.firstStored(), false); state == queue.EntrySuspect {
			cq.damaged = true
			return cq.reset()
		}
	}
	for ; end > cq.firstStored(); end-- {
		e, state := queue.Examine(t.cl, cq, end-1, false)
		if state != queue.EntrySuspect {
			break
		}
		cq.damaged = cq.damaged || clean || e.PhyOffset < int64(t.cl.MaxOffset())
	}
	if end == cq.MaxOffset.Load() {
		return nil
	}
	return errors.Join(cq.endAt(end), cq.recoverExt())
}

// usableMarks tells whether entries behind the marks are all dispatched again after a crash: they are, as long as the
// checkpoint, which says where that begins, is not newer than the marks. It is newer when Java's broker used the directory
// meanwhile.
func (t *Table) usableMarks() bool {
	return t.loaded.Present && t.checkpoint.LogicsMsgTimestamp.Load() <= t.loaded.Dispatched
}

// maxPhyOffset is the largest end of a record that has an entry, -1 without entries.
func (t *Table) maxPhyOffset() codec.PhyOffset {
	maxPhy := int64(-1)
	for _, cq := range t.All() {
		maxPhy = max(maxPhy, cq.MaxPhy.Load())
	}
	return codec.PhyOffset(maxPhy)
}

// startsBefore tells whether the first record of the queue lies before an offset.
func (cq *Queue) startsBefore(phyOffset int64) bool {
	from, to := cq.firstStored(), cq.MaxOffset.Load()
	first := cq.search(from, to, func(e queue.Ref) bool { return !e.IsBlank() || e.PhyOffset > 0 })
	e, ok := cq.Entry(first)
	return ok && e.Size > 0 && e.PhyOffset < phyOffset
}

// recover finds the end of the queue: where the mark says, if the entries around it agree. After a crash the entries
// behind the mark, of which any may be torn, are written again from the log. Without a mark the last three files are read
// up to the first entry that cannot be one.
//
// Entries that a crash kept from beyond the end must not be taken for real ones some day: no start believes anything
// behind a mark, the place behind the last entry is always zero, and what was found without a mark is cut off.
func (cq *Queue) recover(mark checkpoint.QueueMark, clean bool) error {
	// What a killed process wrote may still be on its way to the disk: the next flush has to see to it.
	cq.namesDirty.Store(!clean)
	if holes := cq.Files.Holes(); len(holes) > 0 {
		cq.damaged = true
		if err := cq.Files.SetEnd(holes[0].From); err != nil {
			return err
		}
	}
	if cq.Files.Last() == nil {
		cq.damaged = true // a directory without files
		return cq.Ext.reset()
	}
	end, maxPhy := mark.MaxOffset*cq.unit, mark.MaxPhy
	marked := cq.agrees(mark) && (!clean || cq.endsAt(mark))
	if !marked {
		var err error
		if end, maxPhy, err = cq.scan(); err != nil {
			return err
		}
		last := cq.Files.Last()
		used, err := mapped.UsedBytes(last.FS, mapped.FoundFile{Path: last.Path, From: last.FileFrom, Size: last.Size})
		if err != nil {
			return err
		}
		cq.damaged = cq.damaged || last.FileFrom+used > end // the scan has stopped at damage
	}
	last := cq.Files.Last()
	switch {
	case end <= cq.Files.MinOffset():
		cq.damaged = true // files without an entry
		return cq.reset()
	case end <= last.FileFrom:
		cq.damaged = true
	}
	var err error
	if marked || clean && !cq.damaged {
		err = cq.Files.SetEnd(end)
	} else {
		err = cq.cut(end)
	}
	cq.MaxPhy.Store(maxPhy)
	cq.MinOffset.Store(cq.firstStored())
	cq.MaxOffset.Store(end / cq.unit)
	cq.renumber()
	return errors.Join(err, cq.recoverExt())
}

// cut makes everything behind a position zero. That is durable after the next flush, which comes before the checkpoint
// moves: until then a crash leads back here. Syncing thousands of queues one by one would take seconds.
func (cq *Queue) cut(end int64) error {
	cq.namesDirty.Store(true)
	return cq.Files.EndAt(end, (*mapped.File).CutLazily)
}

// endsAt tells whether nothing stands behind the mark.
func (cq *Queue) endsAt(mark checkpoint.QueueMark) bool {
	end := mark.MaxOffset * cq.unit
	return cq.Files.Find(end-cq.unit) == cq.Files.Last() && cq.zeroAt(end)
}

// agrees tells whether the last entry below the mark is the one that was there, and the files that a scan would read
// begin and end with entries, up to the mark.
func (cq *Queue) agrees(mark checkpoint.QueueMark) bool {
	e, ok := cq.Entry(mark.MaxOffset - 1)
	if mark.MaxPhy < 0 || !ok || e.IsBlank() || e.End() != mark.MaxPhy {
		return false
	}
	files := cq.Files.List()
	for _, mf := range files[max(0, len(files)-recoverFiles):] {
		first := mf.FileFrom / cq.unit
		last := min(first+mf.Size/cq.unit, mark.MaxOffset) - 1
		if first <= last && (cq.zeroAt(first*cq.unit) || cq.zeroAt(last*cq.unit)) {
			return false
		}
	}
	return true
}

// zeroAt tells that no entry stands at a position, which is in the last file or behind it.
func (cq *Queue) zeroAt(pos int64) bool {
	e, ok := cq.Entry(pos / cq.unit)
	return !ok || e.IsZero()
}

// scan finds the position behind the last entry, and the end of its record.
func (cq *Queue) scan() (end, maxPhy int64, err error) {
	files := cq.Files.List()
	i := max(0, len(files)-recoverFiles)
	maxPhy = -1
	if i > 0 {
		if e, ok := cq.Entry(files[i].FileFrom/cq.unit - 1); ok && !e.IsBlank() {
			maxPhy = e.End()
		}
	}
	for ; i < len(files); i++ {
		var pos int64
		if pos, maxPhy, err = cq.scanEntries(files[i], maxPhy); err != nil {
			return 0, 0, err
		}
		end = files[i].FileFrom + pos
		if pos < files[i].Size {
			break
		}
	}
	return end, maxPhy, nil
}

// scanEntries reads entries until the first that is none: offset or size out of range, or a record before the one of the
// entry before (a torn page). It reads the file, not the mapping, so that the pages of a sparse file stay
// out of memory.
func (cq *Queue) scanEntries(mf *mapped.File, maxPhy int64) (pos, lastPhy int64, err error) {
	f, err := mf.FS.Open(mf.Path)
	if err != nil {
		return 0, 0, fmt.Errorf("store: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buf := make([]byte, firstScanBytes)
	after := int64(-1)
	for pos < mf.Size {
		part := buf[:min(int64(len(buf)), mf.Size-pos)]
		if _, err := f.ReadAt(part, pos); errors.Is(err, syscall.EIO) {
			cq.damaged = true
			break
		} else if err != nil && !errors.Is(err, io.EOF) {
			return 0, 0, fmt.Errorf("store: %w", err)
		}
		for ; int64(len(part)) >= cq.unit; part, pos = part[cq.unit:], pos+cq.unit {
			e := queue.DecodeRef(part)
			if cq.batch != nil {
				unit := queue.DecodeEntry(part)
				if !unit.Valid(after) {
					return pos, maxPhy, nil
				}
				after = unit.Next()
			}
			if e.PhyOffset < 0 || e.Size <= 0 {
				return pos, maxPhy, nil
			}
			if e.IsBlank() {
				continue
			}
			if e.PhyOffset < maxPhy {
				return pos, maxPhy, nil
			}
			maxPhy = e.End()
		}
		if len(buf) < maxScanBytes {
			buf = make([]byte, 4*len(buf))
		}
	}
	return pos, maxPhy, nil
}

// truncate drops the entries of records that end behind p: at the end of recovery what the log has lost, and before an
// abnormal recovery dispatches again what a crash may have torn.
func (t *Table) truncate(p codec.PhyOffset) error {
	return t.forEach(t.All(), manyWorkers(), func(cq *Queue) error {
		end := cq.MaxOffset.Load()
		err := cq.truncate(int64(p))
		if cq.MaxOffset.Load() < end {
			err = errors.Join(err, cq.recoverExt())
		}
		if saved := cq.saved.Load(); err == nil && saved != nil && saved.MaxOffset > cq.MaxOffset.Load() {
			m := cq.mark()
			cq.saved.Store(&m)
			t.marksMoved.Store(true)
		}
		return err
	})
}

func (cq *Queue) truncate(p int64) error {
	if cq.MaxPhy.Load() <= p {
		return nil
	}
	from, to := cq.firstStored(), cq.MaxOffset.Load()
	end := cq.search(from, to, func(e queue.Ref) bool {
		if e.IsBlank() {
			return e.PhyOffset >= p && e.PhyOffset > 0
		}
		return e.End() > p
	})
	return cq.endAt(end)
}

// endAt drops the entries from an index on.
func (cq *Queue) endAt(end int64) error {
	from := cq.firstStored()
	// With all entries gone the first file stays, empty: making thousands of files anew takes seconds, and most queues get
	// their entries back at once. rebuild removes it if not, and clears what is left behind the end.
	if err := cq.Files.SetEnd(end * cq.unit); err != nil {
		return err
	}
	maxPhy := int64(-1)
	for q := end - 1; q >= from && maxPhy < 0; q-- {
		e, ok := cq.Entry(q)
		switch {
		case ok && !e.IsBlank():
			maxPhy = e.End()
		case ok && e.PhyOffset > 0:
			maxPhy = e.PhyOffset
		default:
			q = from // blanks up to the front
		}
	}
	cq.MaxPhy.Store(maxPhy)
	cq.MaxOffset.Store(end)
	cq.renumber()
	return nil
}

// dispatch gives a record its entry during recovery. An entry that would leave a hole is put off: the queue lost what
// belongs there, and rebuild fills it from the start of the hole on.
func (t *Table) dispatch(d *record.Dispatch) error {
	if !d.Consumable() {
		return nil
	}
	return t.Add(d, true, nil)
}

// rebuild ends recovery: the log is whole from its start to its end. Queues that lack entries get them by a walk over the
// log from the first one that is missing; the least offset and the next one of every queue are set. clean tells that the
// last stop was one: then a queue that ends before its mark lost a file, unless another broker used this directory since,
// which may have deleted the topic. What lies behind shown gets its entries later.
func (t *Table) rebuild(clean bool, shown codec.PhyOffset) error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	marks := t.loaded.Queues
	if t.foreign || clean && t.loaded.LogEnd != t.cl.MaxOffset() {
		marks = nil // another broker was here
	}
	for k, mark := range marks {
		if mark.Batch != (t.kindOf(k.Topic) == base.BatchKind) {
			delete(marks, k)
		} else if cq := t.Find(k.Topic, k.QueueID); cq == nil || cq.MaxOffset.Load() < mark.MaxOffset {
			t.findOrCreate(k.Topic, k.QueueID).damaged = true
		}
	}
	minPhy := int64(t.cl.MinOffset())
	for _, cq := range t.All() {
		mark, ok := marks[base.QueueKey{Topic: cq.Topic, QueueID: cq.QueueID}]
		if err := cq.checkFront(mark, ok, minPhy); err != nil {
			return err
		}
	}
	if err := t.rebuildDamaged(shown); err != nil {
		return err
	}
	for k, mark := range marks {
		// Its last records have expired or are lost. Their offsets are not given again.
		cq := t.Find(k.Topic, k.QueueID)
		if mark.MaxPhy <= minPhy || mark.MaxPhy <= int64(shown) && cq.MaxPhy.Load() < mark.MaxPhy {
			if err := cq.numberOn(mark); err != nil {
				return err
			}
			if saved := cq.saved.Load(); saved == nil || saved.MaxOffset < mark.MaxOffset {
				cq.saved.Store(&mark) // the log cannot tell it again
			}
		}
	}
	if t.deleted.limitTo(t.cl.MaxOffset()) {
		t.marksMoved.Store(true)
	}
	t.deleted.expire(codec.PhyOffset(minPhy))
	for _, cq := range t.All() {
		if err := cq.tidy(); err != nil {
			return err
		}
		cq.correctMin(minPhy)
		_, end := cq.Bounds()
		cq.Next.Store(end)
	}
	t.recovering = false
	t.loaded = checkpoint.QueueMarks{}
	return nil
}

// tidy removes the files of a queue that got no entries, and what is left behind the end of another.
func (cq *Queue) tidy() error {
	last := cq.Files.Last()
	switch end := cq.MaxOffset.Load() * cq.unit; {
	case end == 0:
		return cq.reset() // an empty directory would look like a loss at each start
	case last == nil:
		return nil
	case last.Contains(end) && !queue.DecodeRef(last.Data()[end-last.FileFrom:]).IsZero():
		return cq.cut(end)
	}
	return nil
}

// checkFront empties a queue that lost its first files, so that it is rebuilt: its first entry is not where the mark says
// although that record is still in the log, or, without a mark, nothing ever expired and yet the queue does not start at 0.
func (cq *Queue) checkFront(mark checkpoint.QueueMark, marked bool, minPhy int64) error {
	first := cq.firstStored()
	lost := marked && mark.MinPhy >= minPhy && first > mark.MinOffset
	if !marked {
		lost = minPhy == 0 && first > 0
	}
	if !lost {
		return nil
	}
	cq.damaged = true
	return cq.reset()
}

// verifyLogBytes is the largest log that is walked from its start when there are no marks, in a directory of Java's
// broker: losses that left no trace are found then, too. It takes a second or two, once.
const verifyLogBytes = 1 << 30

func (t *Table) rebuildDamaged(end codec.PhyOffset) error {
	t.recovering = false
	from, damaged := end, 0
	verify := !t.loaded.Present && from-t.cl.MinOffset() <= verifyLogBytes
	if verify {
		from = t.cl.MinOffset()
	}
	for _, cq := range t.All() {
		if cq.damaged {
			from = min(from, codec.PhyOffset(max(0, cq.MaxPhy.Load())))
			damaged++
		}
	}
	if damaged == 0 && !verify {
		return nil
	}
	if damaged > 0 {
		t.log.Warn("rebuilding queues from the log", "queues", damaged, "phyOffset", from, "end", end)
	}
	defer t.Each(func(cq *Queue) { cq.damaged = false })
	return t.replay(from, end, func(d *record.Dispatch) error {
		if verify && damaged == 0 && t.findBytes(d.Topic, d.QueueID) == nil {
			return nil // a topic that was deleted: its records are still there
		}
		return t.dispatch(d)
	})
}

// numberOn makes q the next offset of a queue that lost its files after all its records had expired. The last of the
// blank entries has another size: Java takes phyOffset+size of a queue's last entry for the end of the records that the
// queue has, and drops new ones before it.
func (cq *Queue) numberOn(mark checkpoint.QueueMark) error {
	if cq.batch != nil {
		if cq.batch.from = mark.Next; cq.MaxOffset.Load() == 0 || cq.batch.max.Load() >= mark.Next {
			return nil
		}
		defer cq.MaxPhy.Store(cq.MaxPhy.Load())
		return cq.appendBatch(&queue.Entry{Ref: queue.Ref{PhyOffset: cq.MaxPhy.Load(), Size: queue.LastBlankSize},
			Base: mark.Next - 1, Count: 1})
	}
	q := mark.MaxOffset
	end, phyOffset := cq.MaxOffset.Load(), max(0, cq.MaxPhy.Load())
	empty, perFile := cq.Files.Last() == nil, cq.Files.FileSize/queue.RefBytes
	switch {
	case end >= q:
		return nil
	case empty && q%perFile == 0:
		return cq.startAt(q) // nothing to fill
	case empty:
		end, phyOffset = q-q%perFile, 0
	case q-end > maxHoleEntries:
		return fmt.Errorf("%w: %s-%d: %d leaves a hole of %d", errQueueOrder, cq.Topic, cq.QueueID, q, q-end)
	}
	if err := cq.fill(end, q-1, phyOffset); err != nil {
		return err
	}
	var b [queue.RefBytes]byte
	queue.Ref{PhyOffset: phyOffset, Size: queue.LastBlankSize}.Put(b[:])
	if err := cq.write(q-1, b[:]); err != nil {
		return err
	}
	if empty {
		cq.MinOffset.Store(q)
	}
	cq.MaxOffset.Store(q)
	return nil
}

// destroy removes every queue: there is no log they could belong to.
func (t *Table) destroy() error {
	for _, cq := range t.All() {
		cq.close()
	}
	t.createMu.Lock()
	for i := range t.shards {
		t.shards[i].Store(new(map[string]*topicQueues))
	}
	t.createMu.Unlock()
	t.lightTopics.Store(0)
	t.loaded = checkpoint.QueueMarks{}
	t.deleted.replace(nil)
	if err := RemoveQueueFiles(t.o); err != nil {
		return fmt.Errorf("store: remove queues without a log: %w", err)
	}
	return nil
}
