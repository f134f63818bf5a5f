package store

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/recovery"
	"skylark/zerocopy"
)

// Replicas is what a put waits for besides the disk (package ha). The store asks it for messages with WaitStoreMsgOK only.
type Replicas interface {
	// Admit tells, before a message is stored, whether it can be copied as often as promised: PutOK, or
	// InSyncReplicasNotEnough. It does not wait and allocates nothing.
	Admit() PutStatus
	// Copied tells whether everything before end is on as many replicas as promised. If not, done is called exactly once,
	// as with MessageStore.Durable: with PutOK, FlushSlaveTimeout or SlaveNotAvailable, maybe before Copied returns.
	Copied(end PhyOffset, done func(PutStatus)) bool
}

// replication is what a MessageStore keeps of its part in a group of replicas.
type replication struct {
	// replicas is nil on a broker that promises no copies: nothing is asked then. Set before Start.
	replicas atomic.Pointer[Replicas]
	// watch hears that the log grew; nil while nobody copies it.
	watch atomic.Pointer[func()]
	// appendMu is held by AppendLog, so that nobody ends the store or the role in the middle of it. It comes before putLock.
	appendMu sync.Mutex
	// lowestCut is the lowest offset at which the log was cut since the last TakeCut, or nil.
	lowestCut atomic.Pointer[PhyOffset]
}

// SetReplicas makes puts wait for copies from now on. nil is ignored.
func (s *MessageStore) SetReplicas(r Replicas) {
	if r != nil {
		s.replicas.Store(&r)
	}
}

// WatchLog has f called whenever there may be more to read with ReadLog, by whoever put it: it must not wait. nil ends it.
func (s *MessageStore) WatchLog(f func()) {
	if f == nil {
		s.watch.Store(nil)
		return
	}
	s.watch.Store(&f)
}

// grew tells who copies the log.
func (s *MessageStore) grew() {
	if f := s.watch.Load(); f != nil {
		(*f)()
	}
}

// LogFileBytes is the length of a CommitLog file, which is the same on master and slave.
func (s *MessageStore) LogFileBytes() int64 { return s.cl.Files.FileSize }

// Follow makes the store a slave's: puts are refused, the log grows by AppendLog, and consumers see only whole records. It
// is called before Start, or while no put is under way. With Options.ConfirmedOnly they see nothing that comes before
// ConfirmTo says so.
func (s *MessageStore) Follow() {
	s.flags.Set(base.FlagSlave, nil)
	s.cl.Follow()
}

// Following tells that the store is a slave's.
func (s *MessageStore) Following() bool { return s.cl.Following() }

// Lead makes a slave's store take messages. What it got of a last record that is not whole is cut off, and the queues go
// on where they end, behind records that have no entries yet because they are not confirmed. Of those that are, the caller
// has seen by DispatchBehindBytes that they have. If only tiered storage can tell where a queue ends, that queue refuses
// messages until it has been listed again; without a Backfill, Lead waits up to 5 s for that.
func (s *MessageStore) Lead() error {
	if !s.Following() {
		return nil
	}
	if s.archives.tier != nil {
		defer s.archives.tier.AwaitNumbering()
	}
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if _, err := s.cutTail(); err != nil {
		return err
	}
	if err := errors.Join(s.repairs.NoteUnconfirmed(), s.LimitDeletions()); err != nil {
		return err
	}
	if err := s.queues.ResumeNumbering(s.reput.where); err != nil {
		return err
	}
	for _, a := range s.archives.all {
		if err := a.ResumeNumbering(true); err != nil {
			return err
		}
	}
	s.reput.inherited.Store(int64(s.cl.WroteEnd()))
	s.repairs.WaitAgain() // a slave without a master had nobody to ask
	s.cl.Lead()
	s.flags.Clear(base.FlagSlave)
	for _, a := range s.archives.all {
		a.Wake() // a tier is listed again
	}
	return nil
}

// CutTail cuts what a slave got of a last record that is not whole, which nobody was shown, and gives the end of the log.
func (s *MessageStore) CutTail() (PhyOffset, error) {
	if !s.Following() {
		return 0, ErrNotSlave
	}
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	return s.cutTail()
}

// cutTail is CutTail under appendMu. Everything before the cut can be shown afterwards: it is committed, and flushed where
// that is what consumers wait for. The file is not written anew, as TruncateLog does: a new master is waited for.
func (s *MessageStore) cutTail() (PhyOffset, error) {
	if err := s.cl.Files.Commit(); err != nil {
		return 0, err
	}
	end, cut := PhyOffset(s.cl.RecordBoundary()), s.cl.CutInPlace
	if last := s.cl.Files.Last(); last != nil && int64(end) < last.FileFrom {
		cut = s.TruncateLog
	}
	if wrote := s.cl.WroteEnd(); end >= wrote {
		end = wrote
	} else if err := cut(end); err != nil {
		return 0, err
	}
	if s.o.SyncFlush {
		if err := s.cl.Files.Flush(0); err != nil {
			return 0, err
		}
	}
	s.reput.wake()
	return end, nil
}

// TakeCut returns the lowest offset at which TruncateLog or DropLog has cut the log since the last call, or
// math.MaxInt64. It serves one caller, who keeps an index of the log.
func (s *MessageStore) TakeCut() PhyOffset {
	if p := s.lowestCut.Swap(nil); p != nil {
		return *p
	}
	return math.MaxInt64
}

// noteCut records a cut for TakeCut. Cuts do not overlap.
func (s *MessageStore) noteCut(p PhyOffset) {
	if earlier := s.lowestCut.Load(); earlier != nil {
		p = min(p, *earlier)
	}
	s.lowestCut.Store(&p)
}

// ConfirmTo is a bound of what consumers are shown, besides what is there, on a master and on a slave: in a group with
// automatic switching only what all of the SyncStateSet have. math.MaxInt64 is none.
func (s *MessageStore) ConfirmTo(p PhyOffset) {
	s.SetConfirmed(p)
	s.reput.wake()
}

// SetConfirmed is ConfirmTo without the wake-up of the ReputMessageService, so Dispatch must follow.
func (s *MessageStore) SetConfirmed(p PhyOffset) { s.cl.ConfirmTo(p) }

// AwaitFlush waits, with SYNC_FLUSH, until the log is on this broker's disk up to end, for syncFlushTimeout
// at most. Unlike Durable it does not wait for replicas. With ASYNC_FLUSH it returns PutOK at once.
func (s *MessageStore) AwaitFlush(end PhyOffset) PutStatus {
	if !s.o.SyncFlush || s.cl.FlushedWhere() >= end {
		return PutOK
	}
	status := make(chan PutStatus, 1)
	if s.cl.Flusher.Durable(end, 0, putWaiter(func(st PutStatus) { status <- st })) {
		return PutOK
	}
	return <-status
}

// FlushAfter lets the calls of AppendLog that appendAll makes share one flush. With SYNC_FLUSH it makes that flush itself,
// which saves two switches of threads. AwaitFlush tells whether it has succeeded. If it takes longer than
// SyncFlushTimeout, another goroutine calls stalled, which must not wait.
func (s *MessageStore) FlushAfter(appendAll, stalled func()) {
	if group, ok := s.cl.Flusher.(*commitlog.GroupCommitService); ok {
		group.FlushAfter(appendAll, stalled)
	} else {
		appendAll()
	}
}

// AwaitFlushTurn pauses for up to a millisecond while the disk is throttled. A caller of FlushAfter calls it before it reads
// more bytes, so that all which arrive meanwhile share the next flush.
func (s *MessageStore) AwaitFlushTurn() {
	if group, ok := s.cl.Flusher.(*commitlog.GroupCommitService); ok {
		group.AwaitTurn()
	}
}

// durableOnReplicas is Durable of a store with replicas: both must be true.
func (s *MessageStore) durableOnReplicas(onReplicas func(PhyOffset, func(PutStatus)) bool, end PhyOffset,
	timeout time.Duration, done func(PutStatus)) bool {
	if s.cl.HurryCommit(); !s.o.SyncFlush {
		return onReplicas(end, done)
	}
	w := &jointWait{done: done}
	w.left.Store(2)
	flushed := s.cl.Flusher.Durable(end, timeout, putWaiter(w.flushed))
	copied := onReplicas(end, w.copied)
	switch {
	case flushed && copied:
		return true
	case flushed || copied:
		w.leave()
	}
	return false
}

// jointWait is a put that waits for the disk and for replicas. Of two failures the replicas' is answered, as in Java.
type jointWait struct {
	left        atomic.Int32
	disk, slave atomic.Uint32 // PutStatus
	done        func(PutStatus)
}

func (w *jointWait) flushed(status PutStatus) {
	w.disk.Store(uint32(status))
	w.leave()
}

func (w *jointWait) copied(status PutStatus) {
	w.slave.Store(uint32(status))
	w.leave()
}

func (w *jointWait) leave() {
	if w.left.Add(-1) > 0 {
		return
	}
	status := PutStatus(w.slave.Load())
	if status == PutOK || PutStatus(w.disk.Load()) == ServiceNotAvailable {
		status = PutStatus(w.disk.Load())
	}
	w.done(status)
}

// AppendLog puts bytes of the master's log behind ours (Java CommitLog.appendData). at is where they start there: the end
// of our log, or, without a log, the start of a file. They may end within a record but not cross a file. One goroutine
// calls it. It waits for a file that has to be made, and for the page cache. Errors: ErrLogGap, ErrForeignLog (nothing of
// the foreign record is shown to anybody), ErrNotWritable when the disk has failed, and those of a write, after
// which the piece may be given again.
//
//	per piece   one copy or, in bulk, one write; one lock that nobody else wants, no allocation
//	per record  28 bytes of it read to find the next and to compare its offset
func (s *MessageStore) AppendLog(at PhyOffset, b []byte) error {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if !s.Following() {
		return ErrNotSlave
	}
	if s.cl.WroteEnd() == 0 {
		if err := s.archives.backfill.LogBegins(at); err != nil {
			return err
		}
	}
	if err := s.cl.AppendCopy(at, b); err != nil {
		return err
	}
	s.reput.wake()
	s.grew()
	return nil
}

// stopCopying waits for an AppendLog under way; further ones are refused by now.
func (s *MessageStore) stopCopying() error {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	if err := s.cl.EndBulkCopy(); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

// ReadLog is a piece of the CommitLog from an offset on, in one file, as readers see it: up to maxBytes, with one
// reference that is the caller's (seg.Owner). false: there is nothing, because the log ends there or no file holds it.
func (s *MessageStore) ReadLog(from PhyOffset, maxBytes int) (seg zerocopy.Segment, ok bool) {
	return s.cl.ReadBytes(from, maxBytes)
}

// RepairSource fetches n bytes of the CommitLog, at most 1 MiB, from replicas that have the same range in the same epoch.
// It offers the copy of each to accept, always in the same order, until that returns true. Otherwise it fails.
type RepairSource func(ctx context.Context, from PhyOffset, n int, accept func([]byte) bool) error

// WholeTo is the end of the last whole record. A slave's log may have part of another after it.
func (s *MessageStore) WholeTo() PhyOffset { return PhyOffset(s.cl.RecordBoundary()) }

// Suspect has the log mended in the background if no record starts where a slave has stopped reading it. A slave cannot copy
// past a damaged size or magic code. It does not wait.
func (s *MessageStore) Suspect(p PhyOffset) { s.scrub.Suspect(p) }

// CheckLog compares the log with the queues from an offset on, which may lie within a record, and mends it as the scrubber
// does. After each step it yields how far it has come. It ends where the dispatch was when it began, or when the log is cut
// or the store closes. It waits for the disk.
func (s *MessageStore) CheckLog(from PhyOffset) iter.Seq[PhyOffset] { return s.scrub.CheckFrom(from) }

// AwaitsQueueEnds tells, with StopAtLoss, that a lost record which a replica may still supply can be the last one of a queue
// that does not know of it. As a master, the store would give its queue offset to another message.
func (s *MessageStore) AwaitsQueueEnds() bool { return s.repairs.AwaitsQueueEnds() }

// GiveUpQueueEnds ends AwaitsQueueEnds for the records that are lost now. They are still asked for.
func (s *MessageStore) GiveUpQueueEnds() { s.repairs.GiveUpQueueEnds() }

// SetRepairSource has damaged parts of the log fetched from replicas.
func (s *MessageStore) SetRepairSource(source RepairSource) {
	s.repairs.SetSource(recovery.ReplicaSource(source))
}
