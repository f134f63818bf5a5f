package store

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"skylark/codec"
	"skylark/store/internal/archive"
	"skylark/store/internal/base"
	"skylark/store/internal/index"
	"skylark/store/internal/queuekv"
	"skylark/store/internal/recovery"
)

// Repair shows confirm what it found, each finding with its remedy. If that returns true it repairs the store, and
// returns what a second check finds. Whatever it removes from the log is kept in the directory `recovery`.
func (t *Offline) Repair(confirm func(plan *Report) bool) (*Report, error) {
	s, err := t.lock(t.Options)
	if err != nil {
		return nil, err
	}
	in, report, err := t.inspect(s)
	if err != nil || !report.NeedsRepair() {
		return report, errors.Join(err, s.release())
	}
	if !confirm(report) {
		return report, errors.Join(ErrNotConfirmed, s.release())
	}
	if t.Others != nil {
		if err := t.Others.Repair(); err != nil {
			return nil, errors.Join(err, s.release())
		}
	}
	work := func() error { return errors.Join(s.scrub.Pass(false), s.repairSegments()) }
	if err := t.recoverAndClose(s, in, work); err != nil {
		return nil, err
	}
	report, err = t.Verify()
	if err == nil && slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Kind == DamagedQueue }) {
		same := *t
		same.Options.KeyValueQueues = path.Base(s.backend.Dir()) == queuekv.DirName
		return same.Rebuild() // entries are missing at an end of a queue
	}
	return report, err
}

func (s *MessageStore) repairSegments() error {
	segments, err := archive.Audit(s.o)
	for _, d := range segments {
		err = errors.Join(err, d.Repair(s.o, path.Join(s.o.RootDir, recovery.DirName)))
	}
	return err
}

// Rebuild makes all queues and the index anew from the log, with the sizes and queue store of Options. It returns what
// a check finds afterwards. Queue offsets stay. It refuses a damaged log, because the old queues tell where the damage
// ends. If it is interrupted, it can be repeated, and a start completes it too.
func (t *Offline) Rebuild() (*Report, error) {
	old, err := DetectOptions(t.Options)
	if err != nil {
		return nil, err
	}
	old.MappedFileSizeCommitLog, old.QueueType = t.Options.MappedFileSizeCommitLog, nil
	s, err := t.lock(old)
	if err != nil {
		return nil, err
	}
	in, report, err := recovery.InspectAll(s.o, s.backend, t.Progress)
	if err == nil && slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Bytes > 0 && f.Repair != "" }) {
		err = &base.Refusal{Cause: fmt.Errorf("%w: the commit log is damaged", ErrCorrupt),
			Advice: "Run " + s.o.ToolCommand("repair") + " first"}
	}
	if err != nil {
		return report, errors.Join(err, s.release())
	}
	// This leaves marks, which keep the numbering of queues whose records have all expired.
	if err := t.recoverAndClose(s, in, func() error { return t.forgetDeleted(s, report) }); err != nil {
		return nil, err
	}
	anew := t.Options
	anew.removeQueues = true
	if s, err = t.lock(anew); err != nil {
		return nil, err
	}
	if err = index.RemoveFiles(s.o); err == nil {
		in, err = recovery.Inspect(s.o, s.backend)
	}
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	in.Rebuild = true
	if err := t.recoverAndClose(s, in, func() error { return nil }); err != nil {
		return nil, err
	}
	return t.Verify()
}

// forgetDeleted keeps a rebuild from bringing back the topics that Java's broker has deleted: those that have records,
// but neither queues nor a configuration.
func (t *Offline) forgetDeleted(s *MessageStore, report *Report) error {
	for _, f := range report.Findings {
		if f.Kind == NoQueue && t.Options.QueueType != nil && t.Options.QueueType(f.Topic) == CQUnknown &&
			len(s.Queues(f.Topic)) == 0 && !codec.IsSystemTopic(f.Topic) && !codec.IsLMQ(f.Topic) {
			if err := s.DeleteTopic(f.Topic); err != nil {
				return err
			}
		}
	}
	return nil
}

// recoverAndClose recovers a store, runs work, completes the index and flushes. No service runs, so nothing expires. An
// `abort` file that was there stays: the broker's other files have not been recovered.
func (t *Offline) recoverAndClose(s *MessageStore, in *recovery.Inspection, work func() error) (err error) {
	defer func() { err = errors.Join(err, s.Close()) }()
	if t.Progress != nil {
		t.Progress("writing the log and the queues", 0, 0)
	}
	if _, err := s.clearUnreadableQueues(); err != nil {
		return err
	}
	if err := s.recover(in); err != nil {
		return err
	}
	// The broker must still learn who has crashed. Recovery has taken Java's word out of `lock`, so `abort` has to tell.
	if in.Clean || in.Foreign {
		if err := s.abort.WriteUnmarked(); err != nil {
			return err
		}
	}
	if err := errors.Join(work(), s.index.IndexAll(t.Progress), s.flushQueues.thorough()); err != nil {
		return err
	}
	if !in.Clean {
		return nil
	}
	return s.abort.Remove()
}
