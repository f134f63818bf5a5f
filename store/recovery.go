package store

import (
	"errors"
	"maps"
	"time"

	"skylark/internal/vfs"
)

// maxTimestampLead is how far ahead of the clock the last record's store time may be and still hold the next ones back;
// more means that the clock was wrong then, and the order of times gives way.
const maxTimestampLead = time.Minute

// inspect is the part of Open that can refuse. It writes nothing.
func (s *MessageStore) inspect() (*inspection, error) {
	in, err := inspectFiles(&s.o)
	if err != nil {
		return nil, err
	}
	if err := in.walk(in.from); err != nil {
		return nil, err
	}
	return in, in.refuseLoss()
}

// recover brings log and queues to the same end (Java DefaultMessageStore.recover), in three steps:
//
//	inspect  read the checkpoints and the end of the log; tell a torn tail from damage (inspection, audit)
//	plan     list the changes that leave a log of intact, durable records (inspection.plan)
//	apply    make them, keeping whatever they remove; then bring queues and index in line with that log
//
// The first step is done when recover is called. Damage before the inspected part is left to reads and the scrubber.
func (s *MessageStore) recover(in *inspection) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	began := s.o.Clock.Now()
	steps, end, err := in.plan()
	if err != nil {
		return err
	}
	if err := s.claim(in); err != nil {
		return err
	}
	if err := s.apply(append(steps, step{findings: in.ignored})); err != nil {
		return err
	}
	s.repairs.awaitReplica(in.audit)
	if err := s.loadFiles(end); err != nil {
		return err
	}
	if err := s.recoverQueues(in); err != nil {
		return err
	}
	s.reads.setUp(&s.o, s.cl.maxOffset())
	s.log.Info("store recovered", "clean", in.clean, "scannedFrom", in.from, "end", end, "shownTo", s.reput.where(),
		"minPhyOffset", s.cl.minOffset(), "elapsed", s.o.Clock.Now().Sub(began))
	return s.finishRecovery(in, end)
}

// claim makes and locks the directories of a store that has passed its inspection.
func (s *MessageStore) claim(in *inspection) error {
	if err := s.lock.create(&s.o); err != nil {
		return err
	}
	s.queues.foreign = in.foreign
	for i, field := range s.checkpoint.fields() {
		field.Store(in.checkpoint.fields()[i].Load())
	}
	return nil
}

// loadFiles maps the log, which ends at end, and the queues.
func (s *MessageStore) loadFiles(end int64) error {
	if _, err := s.cl.files.load(); err != nil {
		return err
	}
	if err := s.cl.files.setEnd(end); err != nil {
		return err
	}
	return s.queues.load()
}

// recoverQueues gives every record that consumers may see (confirmScan) its entry. After a crash the queues first drop
// what they have of the inspected part, because it may be torn. A queue that lacks more, down to a deleted tree, is filled
// by a walk from its first missing entry on. The index catches up in the background, after Start.
func (s *MessageStore) recoverQueues(in *inspection) error {
	t, end := s.queues, s.cl.maxOffset()
	maxPhy, err := t.recover(in.clean)
	if err != nil {
		return err
	}
	if s.cl.files.last() == nil { // a new store, or a slave that has dropped its log
		return errors.Join(t.destroy(), t.rebuild(false, 0), s.index.load(false, queueMarks{}), s.setShown(&confirmScan{}))
	}
	inspected := PhyOffset(in.from)
	t.mend = func(from PhyOffset) error {
		to := inspected
		inspected = min(from, inspected)
		return s.repairs.mendLog(int64(from), int64(to))
	}
	shown := confirmScan{dispatch: t.dispatch, to: s.mayShow(maxPhy), end: inspected}
	if in.clean || in.rebuild {
		shown.from, shown.end = maxPhy, max(min(inspected, maxPhy), s.cl.minOffset())
	} else if err := t.truncate(inspected); err != nil {
		return err
	}
	if err := t.replay(shown.end, end, shown.record); err != nil {
		return err
	}
	shown.ended(end)
	if err := t.truncate(shown.end); err != nil {
		return err
	}
	marks := t.loaded
	t.loaded.queues = maps.Clone(in.lostEnds)
	for k, mark := range marks.queues {
		if mark.maxOffset >= in.lostEnds[k].maxOffset {
			t.loaded.queues[k] = mark
		}
	}
	if err := t.rebuild(in.clean, shown.end); err != nil {
		return err
	}
	if err := s.index.load(in.clean, marks); err != nil {
		return err
	}
	s.setRecovered(&shown)
	return s.setShown(&shown)
}

// replay calls f with the records of [from, end), after it has had their damage dealt with.
func (t *consumeQueueTable) replay(from, end PhyOffset, f func(d *dispatchRecord) error) error {
	log := newLogReader(t.o, false)
	if from = max(from, t.cl.minOffset()); from < end && !log.intact(int64(from)) {
		from = PhyOffset(log.files.fileStart(int64(from))) // it may come from a damaged entry
	}
	log.files.close()
	if err := t.mend(from); err != nil {
		return err
	}
	w := logWalker{cl: t.cl, o: t.o, at: from, written: t.cl.maxOffset()}
	defer w.release()
	var d dispatchRecord
	for {
		ok, err := w.next(end, &d)
		if err != nil || !ok {
			return err
		}
		d.setTagsCode(t.o)
		if err := f(&d); err != nil {
			return err
		}
	}
}

// setRecovered notes the last record of the log, all of which is durable.
func (s *MessageStore) setRecovered(scan *confirmScan) {
	last := scan.lastTimestamp
	if last == 0 {
		return
	}
	if !s.o.ConfirmedOnly {
		s.checkpoint.confirmPhyOffset.Store(int64(scan.lastAt))
	}
	if now := s.o.Clock.Millis(); last-now <= maxTimestampLead.Milliseconds() {
		s.cl.lastTimestamp = last
	} else {
		last = now
		s.checkpoint.cut(now) // or it would vouch for records that are yet to be written
	}
	if last > s.checkpoint.physicMsgTimestamp.Load() {
		s.checkpoint.physicMsgTimestamp.Store(last)
	}
	s.cl.files.last().storeTimestamp.Store(last)
}

// finishRecovery makes the checkpoints true of the recovered store, before anything is put.
func (s *MessageStore) finishRecovery(in *inspection, end int64) error {
	if len(in.lostEnds) > 0 { // the log cannot tell them again
		if err := s.queues.flush(manyWorkers()); err != nil {
			return err
		}
	}
	if in.foreign && in.marks.present || len(in.ignored) > 0 || len(in.lostEnds) > 0 {
		s.queues.marksMoved.Store(true)
	}
	if err := s.queues.finishRecovery(); err != nil {
		return err
	}
	mark := logMark{durable: end, dispatched: min(in.from, int64(s.reput.where()), s.repairs.mendedFrom),
		sizes: s.o.fileSizes()}
	if in.clean && in.mark != nil && s.repairs.mendedFrom >= in.from {
		mark.dispatched = min(in.mark.dispatched, int64(s.reput.where()))
	}
	if err := s.checkpoint.log.open(s.fs, s.o.RootDir, mark); err != nil {
		return err
	}
	return s.lock.sign(&s.o, in.foreign)
}
