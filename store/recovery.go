package store

import (
	"cmp"
	"errors"
	"time"

	"skylark/internal/vfs"
	"skylark/store/internal/archive"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/recovery"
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
func (s *MessageStore) recover(in *recovery.Inspection) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	began := s.o.Clock.Now()
	steps, end, err := in.Plan()
	if err != nil {
		return err
	}
	if err := s.claim(in); err != nil {
		return err
	}
	if err := s.repairs.Apply(append(steps, recovery.Step{Findings: in.Ignored})); err != nil {
		return err
	}
	s.repairs.AwaitReplica(in.Audit)
	s.repairs.AwaitFiles(in)
	if err := s.loadFiles(end); err != nil {
		return err
	}
	if err := s.recoverQueues(in); err != nil {
		return err
	}
	s.repairs.NoteReplay(min(s.repairs.ReplayedFrom, int64(s.reput.where())))
	if err := s.repairs.LoadQueueEnds(); err != nil {
		return err
	}
	s.reads.setUp(s.o, s.cl.MaxOffset())
	s.readAhead.Share.Bytes, s.readAhead.Share.Millis = coldPercent*s.reads.memoryPercent, s.o.Clock.Millis
	s.log.Info("store recovered", "clean", in.Clean, "scannedFrom", in.From, "end", end, "shownTo", s.reput.where(),
		"minPhyOffset", s.cl.MinOffset(), "elapsed", s.o.Clock.Now().Sub(began))
	return s.finishRecovery(in, end)
}

// clearUnreadableQueues turns the bad sectors of queue files into damage that can be repaired, and reports any.
func (s *MessageStore) clearUnreadableQueues() (bool, error) {
	if files, ok := s.backend.(*queuefile.Files); ok {
		return files.ClearUnreadable()
	}
	return false, nil
}

// claim makes and locks the directories of a store that has passed its inspection.
func (s *MessageStore) claim(in *recovery.Inspection) error {
	if err := s.lock.Create(s.o); err != nil {
		return err
	}
	s.checkpoint.Adopt(in.Checkpoint)
	return nil
}

// loadFiles maps the log, which ends at end.
func (s *MessageStore) loadFiles(end int64) error {
	s.cl.Files.RemoveReplacements()
	if _, err := s.cl.Files.Load(); err != nil {
		return err
	}
	return s.cl.Files.SetEnd(end)
}

// recoverQueues brings queues and index in line with the log. The index catches up in the background, after Start.
func (s *MessageStore) recoverQueues(in *recovery.Inspection) error {
	shown, err := s.queues.Restore(in.QueueRecovery(s.repairs))
	if err != nil {
		return err
	}
	if s.cl.Files.Last() == nil {
		err = s.index.Load(false, checkpoint.QueueMarks{})
	} else {
		err = s.index.Load(in.Clean, in.Marks)
	}
	if err != nil {
		return err
	}
	s.setRecovered(&shown)
	if err := s.setShown(&shown); err != nil {
		return err
	}
	if s.clean.Unexpired = shown.Unexpired; len(in.RocksDB) > 0 {
		if err := errors.Join(s.numberExpiredQueues(), s.queues.FlushAll(0), s.queues.SaveMarks()); err != nil {
			return err
		}
		return in.RetireRocksDB()
	}
	if shown.MarksMoved || s.index.MarksMoved || in.Foreign && in.Marks.Present || len(in.Ignored) > 0 {
		return s.queues.SaveMarks()
	}
	return nil
}

// setShown has the dispatch go on where recovery has ended it. What may be shown from there on ConfirmTo says. The
// checkpoint must not say more than there is: what will be written there one day is not confirmed.
func (s *MessageStore) setShown(c *queue.Recovered) error {
	at, last := s.cl.MaxOffset(), s.checkpoint.LogTime()
	if c.Withheld {
		at, last = c.End, cmp.Or(c.StoreTimestamp, s.checkpoint.QueuesTime())
	}
	s.reput.recovered(at, last)
	if !s.o.ConfirmedOnly {
		return nil
	}
	if c.Withheld {
		s.log.Warn("the end of the log is shown to consumers when it is confirmed", "phyOffset", at, "end", s.cl.MaxOffset())
	}
	s.cl.ConfirmTo(at)
	back := s.checkpoint.Confirm(at)
	s.checkpoint.Shown = s.reput.where
	if !back {
		return nil
	}
	return s.checkpoint.Flush()
}

// setRecovered notes the last record of the log, all of which is durable.
func (s *MessageStore) setRecovered(scan *queue.Recovered) {
	last := scan.LastTimestamp
	if last == 0 {
		return
	}
	if !s.o.ConfirmedOnly {
		s.checkpoint.Confirm(scan.LastAt)
	}
	if now := s.o.Clock.Millis(); last-now <= maxTimestampLead.Milliseconds() {
		s.cl.ResumeTime(last)
	} else {
		last = now
		s.checkpoint.Cut(now) // or it would vouch for records that are yet to be written
	}
	s.checkpoint.FlushedLog(last)
	s.cl.Files.Last().Stamp(last)
}

// finishRecovery makes the checkpoints true of the recovered store, before anything is put.
func (s *MessageStore) finishRecovery(in *recovery.Inspection, end int64) error {
	mark := checkpoint.LogMark{Durable: end, Dispatched: min(in.From, int64(s.reput.where()), s.repairs.ReplayedFrom),
		Sizes: checkpoint.SizesOf(s.o)}
	if in.Clean && in.Mark != nil && s.repairs.ReplayedFrom >= in.From {
		mark.Dispatched = min(in.Mark.Dispatched, int64(s.reput.where()))
	}
	if err := s.checkpoint.Log.Open(s.fs, s.o.RootDir, mark); err != nil {
		return err
	}
	if err := mapped.RenewLogStart(s.o); err != nil {
		return err
	}
	if in.Foreign {
		if err := archive.TakeOverFromJava(s.o, PhyOffset(end), s.archives.tier != nil); err != nil {
			return err
		}
	}
	return s.lock.Sign(s.o, in.Foreign)
}
