package store

import (
	"cmp"
	"time"

	"skylark/internal/vfs"
)

// maxTimestampLead is how far ahead of the clock the last record's store time may be and still hold the next ones back;
// more means that the clock was wrong then, and the order of times gives way.
const maxTimestampLead = time.Minute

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
	if err := s.repairs.apply(append(steps, step{findings: in.ignored})); err != nil {
		return err
	}
	s.repairs.awaitReplica(in.audit)
	if err := s.loadFiles(end); err != nil {
		return err
	}
	if err := s.recoverQueues(in); err != nil {
		return err
	}
	s.reads.setUp(s.o, s.cl.maxOffset())
	s.log.Info("store recovered", "clean", in.clean, "scannedFrom", in.from, "end", end, "shownTo", s.reput.where(),
		"minPhyOffset", s.cl.minOffset(), "elapsed", s.o.Clock.Now().Sub(began))
	return s.finishRecovery(in, end)
}

// claim makes and locks the directories of a store that has passed its inspection.
func (s *MessageStore) claim(in *inspection) error {
	if err := s.lock.create(s.o); err != nil {
		return err
	}
	for i, field := range s.checkpoint.fields() {
		field.Store(in.checkpoint.fields()[i].Load())
	}
	return nil
}

// loadFiles maps the log, which ends at end.
func (s *MessageStore) loadFiles(end int64) error {
	if _, err := s.cl.files.load(); err != nil {
		return err
	}
	return s.cl.files.setEnd(end)
}

// recoverQueues brings queues and index in line with the log. The index catches up in the background, after Start.
func (s *MessageStore) recoverQueues(in *inspection) error {
	shown, err := s.queues.restore(in.queueRecovery(s.repairs.repairLog))
	if err != nil {
		return err
	}
	if s.cl.files.last() == nil {
		err = s.index.load(false, queueMarks{})
	} else {
		err = s.index.load(in.clean, in.marks)
	}
	if err != nil {
		return err
	}
	s.setRecovered(&shown)
	if err := s.setShown(&shown); err != nil {
		return err
	}
	if shown.marksMoved || s.index.marksMoved || in.foreign && in.marks.present || len(in.ignored) > 0 {
		return s.queues.saveMarks()
	}
	return nil
}

// setShown has the dispatch go on where recovery has ended it. What may be shown from there on ConfirmTo says. The
// checkpoint must not say more than there is: what will be written there one day is not confirmed.
func (s *MessageStore) setShown(c *recoveredQueues) error {
	at, last := s.cl.maxOffset(), s.checkpoint.physicMsgTimestamp.Load()
	if c.withheld {
		at, last = c.end, cmp.Or(c.storeTimestamp, s.checkpoint.logicsMsgTimestamp.Load())
	}
	s.reput.recovered(at, last)
	if !s.o.ConfirmedOnly {
		return nil
	}
	if c.withheld {
		s.log.Warn("the end of the log is shown to consumers when it is confirmed", "phyOffset", at, "end", s.cl.maxOffset())
	}
	s.cl.confirmTo.Store(int64(at))
	before := s.checkpoint.confirmPhyOffset.Swap(int64(at))
	s.checkpoint.shown = s.reput.where
	if before <= int64(at) {
		return nil
	}
	return s.checkpoint.flush()
}

// setRecovered notes the last record of the log, all of which is durable.
func (s *MessageStore) setRecovered(scan *recoveredQueues) {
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
	mark := logMark{durable: end, dispatched: min(in.from, int64(s.reput.where()), s.repairs.replayedFrom),
		sizes: sizesOf(s.o)}
	if in.clean && in.mark != nil && s.repairs.replayedFrom >= in.from {
		mark.dispatched = min(in.mark.dispatched, int64(s.reput.where()))
	}
	if err := s.checkpoint.log.open(s.fs, s.o.RootDir, mark); err != nil {
		return err
	}
	return s.lock.sign(s.o, in.foreign)
}
