package store

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/index"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuetable"
	"skylark/store/internal/recovery"
	"skylark/store/internal/retention"
	"skylark/store/internal/usage"
)

// Aborted tells that the last run on a directory did not end by Close, or has not ended.
func Aborted(fs vfs.FS, rootDir string) (bool, error) {
	return checkpoint.NewAbortFile(fs, rootDir).Exists()
}

// MessageStore is one directory of files (Java DefaultMessageStore): the CommitLog with every record, the ConsumeQueues
// and the IndexFiles that are built from it. All methods may be called from any goroutine between Start and Close.
type MessageStore struct {
	o   *base.Settings
	fs  vfs.FS
	log *slog.Logger

	flags      base.Flags
	lock       checkpoint.DirectoryLocks
	abort      checkpoint.AbortFile
	checkpoint *checkpoint.Store
	cl         *commitlog.Log
	queues     queue.Store
	backend    queue.Backend // of queues
	index      *index.Service

	reput           *reputMessageService
	flushQueues     *flushConsumeQueueService
	writeCheckpoint *checkpoint.Service
	clean           *retention.Service
	usage           *usage.Counter
	readAhead       *mapped.ReadAheadService
	repairs         *recovery.Repairer
	scrub           *recovery.Scrubber
	archives        archives
	horizons        horizons
	copyTimes       copyTimes

	consumed func(visit func(topic string, queueID int32, next QueueOffset)) // Options.Consumed

	showsAtOnce bool // see commitlog.Log.shownAtOnce

	replication

	scratch scratchPool
	stats   storeStats
	reads

	stateMu sync.Mutex
	started bool
	closed  bool
}

// Open locks the directories, checks them against o, and only then creates what is missing and recovers the files to one
// common end; see recover for the rules. Nothing runs yet and nothing can be put: Start does that. Errors: ErrLocked when
// another broker uses a directory, ErrCorrupt when files are missing or cannot have been made with this configuration,
// and those of the file system. After the first two the directories are as they were.
func Open(o Options) (*MessageStore, error) {
	s, cleared, err := open(o)
	if cleared { // recovery can be repeated, as after a crash
		s, _, err = open(o)
	}
	return s, err
}

// open also reports whether it has failed at unreadable pages of the queues, and has overwritten them.
func open(o Options) (s *MessageStore, cleared bool, err error) {
	if s, err = lockStore(o); err != nil {
		return nil, false, err
	}
	in, err := recovery.Inspect(s.o, s.backend)
	if err == nil {
		if err = s.recover(in); errors.Is(err, vfs.ErrFault) || errors.Is(err, syscall.EIO) {
			var clearErr error
			cleared, clearErr = s.clearUnreadableQueues()
			err = errors.Join(err, clearErr)
		}
	}
	if err != nil {
		return nil, cleared, errors.Join(err, s.release())
	}
	return s, false, nil
}

// lockStore makes a store that holds its directories, as far as they exist, and has read nothing yet.
func lockStore(o Options) (*MessageStore, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &MessageStore{o: o.settings(), log: o.Log, consumed: o.Consumed}
	s.fs = &mapped.SyncGuard{FS: s.o.FS, Fail: s.logFailed}
	s.o.FS = s.fs
	s.flags.Set(base.FlagClosed, nil)
	s.stats.startMillis = o.Clock.Millis()
	err := s.lock.TakeExisting(s.o)
	if err == nil && o.removeQueues {
		err = recovery.RemoveQueues(s.o)
	}
	if err == nil {
		s.backend, err = recovery.ChooseBackend(s.o)
	}
	if err != nil {
		return nil, errors.Join(err, s.lock.Close())
	}
	s.wire(o.Listener.Arrived, o.Replicated)
	s.wireArchives(&o)
	s.horizons.cutting = o.Listener.Cutting
	s.SetReadAhead(!o.DataReadAheadDisable)
	return s, nil
}

// wire makes the parts and tells them of each other.
func (s *MessageStore) wire(arrived func([]Arrival), replicated func() PhyOffset) {
	o := s.o
	s.abort = checkpoint.NewAbortFile(s.fs, o.RootDir)
	s.checkpoint = checkpoint.NewStore(s.fs, o.RootDir)
	s.cl = commitlog.New(o, &s.flags, s.checkpoint, s.logFailed)
	s.queues = queuetable.New(o, s.backend, s.cl, s.checkpoint,
		func() ([]checkpoint.IndexMark, PhyOffset) { return s.index.Marks() })
	s.reput = newReputMessageService(o, s.cl, s.queues, &s.flags, arrived)
	s.index = index.New(o, s.cl, &s.flags, s.checkpoint, s.reput.where)
	s.reput.index = s.index
	s.flushQueues = newFlushConsumeQueueService(o, s.queues, s.index, s.checkpoint, s.reput, s.queuesFailed)
	s.reput.wrote = s.flushQueues.wrote
	if o.ConfirmedOnly {
		s.reput.wrote = func() {
			s.flushQueues.wrote()
			s.checkpoint.Signal.Raise()
		}
	}
	s.writeCheckpoint = checkpoint.NewService(s.checkpoint, o, s.logFailed)
	checkDirs := func() error { return s.lock.CheckLogDirs(o) }
	s.clean = retention.New(o, s.cl.Files, &s.flags, retention.Hooks{QueueDir: s.backend.Dir(),
		Flush: s.commitAndFlush, Deleting: s.flushQueues.cover, Expired: s.expireEntries,
		Archive: func(end int64) error { return errors.Join(s.secureArchives(end), checkDirs()) },
		End:     func() int64 { return int64(s.cl.MaxOffset()) }, StoreTime: s.cl.OwnTime,
		Replicated: func() int64 {
			if replicated == nil {
				return int64(s.reput.where())
			}
			return int64(min(s.reput.where(), replicated()))
		},
		Tick: func() {
			s.stats.sample(o.Clock.Now())
			s.usage.KeepUp()
		}})
	s.cl.Alloc.Guard, s.cl.Alloc.CheckDir = s.clean.GuardLogFile, checkDirs
	s.usage = usage.New(o, s.cl, s.reput.where)
	s.repairs = recovery.NewRepairer(o, s.cl, s.queues, &s.flags, s.reput.where)
	s.reput.copiedLoss, s.repairs.Resumed, s.flushQueues.repairs = s.repairs.NoteDispatch, s.reput.resume, s.repairs
	s.scrub = recovery.NewScrubber(s.repairs, s.index)
	s.readAhead = mapped.NewReadAheadService()
	s.readAhead.Active = s.cl.Files.Last
	s.showsAtOnce = s.cl.ShownAtOnce()
	s.cl.OnVisible(s.reput.wake, s.grew)
	s.cl.DamageEnd = func(from, limit int64) (int64, error) { return recovery.DamageEnd(s.cl, s.queues, from, limit) }
}

// Start writes `abort` and starts the services; from here on messages can be put.
func (s *MessageStore) Start() error {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	switch {
	case s.closed:
		return ErrClosed
	case s.started:
		return nil
	}
	if err := s.archives.backfill.Load(s.cl.MinOffset()); err != nil {
		return err
	}
	if err := s.cl.UsePool(); err != nil {
		return err
	}
	if err := s.abort.Write(); err != nil {
		return fmt.Errorf("store: write %s: %w", s.abort.Path, err)
	}
	s.started = true
	s.cl.Start()
	s.reput.start(s.cl.MaxOffset())
	s.index.Start() // behind the dispatch, which says how far it may go
	s.flushQueues.start()
	s.writeCheckpoint.Start()
	s.clean.WatchDisk()
	s.readAhead.Start()
	for _, a := range s.archives.all {
		a.Start()
	}
	s.usage.Start()
	s.clean.Start()
	s.scrub.Start()
	s.flags.Clear(base.FlagClosed)
	return nil
}

// Close refuses further puts, flushes and dispatches what there is, in Java's order, and releases the directory. If
// everything reached the disk and every queue has its entries, `abort` is removed, and the next Open is a fast one.
// Waiting Durable calls are answered. Bytes that readers still hold stay valid until they release them. A second call
// does nothing.
func (s *MessageStore) Close() error {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	s.flags.Set(base.FlagClosed, nil)
	s.repairs.Close()
	s.scrub.Close()
	var err error
	if s.started {
		err = s.stop()
	}
	return errors.Join(err, s.release())
}

// stop ends the services, each after those that feed it.
func (s *MessageStore) stop() error {
	for _, a := range s.archives.all {
		a.Close()
	}
	s.clean.Close()
	s.usage.Close()
	s.readAhead.Close()
	err := s.stopCopying()
	s.cl.Close()
	behind := s.reput.close()
	s.index.Close()
	err = errors.Join(err, s.queues.HideLastBlanks(), s.flushQueues.close())
	s.writeCheckpoint.Close()
	err = errors.Join(err, s.checkpoint.Flush())
	switch {
	case err != nil:
	case behind > 0 || s.flags.Has(base.FlagNotWritable|base.FlagLogicsQueueError|base.FlagQueueFlushError) ||
		s.cl.FlushedWhere() < s.cl.WroteEnd():
		s.log.Warn("store closed with work left, the next start is an abnormal one", "dispatchBehindBytes", behind,
			"flushedWhere", s.cl.FlushedWhere(), "maxPhyOffset", s.cl.MaxOffset())
	default:
		err = s.abort.Remove()
	}
	if err != nil {
		err = fmt.Errorf("store: close: %w", err)
	}
	return err
}

// release unmaps the files, as far as nobody reads them, and lets go of the directory.
func (s *MessageStore) release() error {
	err := s.queues.Close()
	s.cl.Release()
	return errors.Join(err, s.index.Release(), s.checkpoint.Log.Close(), s.lock.Close())
}

// logFailed makes the store read-only: a write to the log's disk failed and nobody knows what is on it.
func (s *MessageStore) logFailed(err error) { s.writeFailed(base.FlagNotWritable, err) }

// queuesFailed is the same for queues and index. A full disk or a lack of descriptors is left to another try.
func (s *MessageStore) queuesFailed(err error) {
	if mayPass(err) {
		s.log.Error("queues not flushed", "err", err)
		s.o.WriteError(err)
		return
	}
	s.writeFailed(base.FlagQueueFlushError, err)
}

func (s *MessageStore) writeFailed(flag base.Flag, err error) {
	if s.flags.Set(flag, err) {
		s.log.Error("write failed, messages are refused until the broker is restarted", "err", err)
		s.o.WriteError(err)
	}
}

// MinPhyOffset is the start of the CommitLog.
func (s *MessageStore) MinPhyOffset() PhyOffset { return s.cl.MinOffset() }

// MaxPhyOffset is the end of what readers find in the CommitLog: where the next record goes, or the file behind it; with a
// transient store pool the end of what was committed (Java getMaxPhyOffset).
func (s *MessageStore) MaxPhyOffset() PhyOffset { return s.cl.MaxOffset() }

// LastStoreTime is the store time (ms) of the last record that was put, which is ahead of the clock when that was set back.
// It waits for a put under way.
func (s *MessageStore) LastStoreTime() int64 { return s.cl.LastStoreTime() }

// FlushedWhere is the end of what a power cut cannot take.
func (s *MessageStore) FlushedWhere() PhyOffset { return s.cl.FlushedWhere() }

// Flush brings what the CommitLog's files have to the disk now, also with ASYNC_FLUSH. It waits for the disk.
func (s *MessageStore) Flush() error { return s.cl.Files.Flush(0) }

// RemainHowManyDataToCommit is how many bytes are in write buffers only, 0 without a transient store pool.
func (s *MessageStore) RemainHowManyDataToCommit() int64 { return s.cl.RemainToCommit() }

// RemainTransientStoreBufferNumbs is how many write buffers are free, MaxInt32 without a transient store pool.
func (s *MessageStore) RemainTransientStoreBufferNumbs() int {
	if s.cl.Pool == nil {
		return math.MaxInt32
	}
	return s.cl.Pool.Available()
}

// TransientStorePoolDeficient tells that puts fail because no file can be made without a write buffer: the pool is empty
// and FastFailIfNoBufferInStorePool is set. Java says so whenever the pool is empty; ours then writes through the mapping.
func (s *MessageStore) TransientStorePoolDeficient() bool { return s.cl.Alloc.Deficient() }

// WriterPageFaults is how many pages a put touched before they were populated ahead of it, since Start. Each is a page
// fault under the put lock; it stays 0 while the helper keeps up.
func (s *MessageStore) WriterPageFaults() int64 { return s.cl.WriterFaults() }

// DispatchBehindBytes is how much of the log has no queue entries yet.
func (s *MessageStore) DispatchBehindBytes() int64 { return s.reput.behind() }

// Writable tells whether puts are accepted; why is ErrNotWritable with every reason (disk full, failed flush, closed).
func (s *MessageStore) Writable() (ok bool, why error) {
	why = s.flags.Refusal(base.FlagsThatStopWrites)
	return why == nil, why
}

// NotDurable is why Durable answered ServiceNotAvailable: ErrNotWritable with the failed flush, or ErrClosed. It is nil
// while flushes work.
func (s *MessageStore) NotDurable() error { return s.flags.Refusal(base.FlagsThatStopFlushes) }

// PageCacheBusy tells that a put has held the log for longer than OSPageCacheBusyTimeout (Java isOSPageCacheBusy).
func (s *MessageStore) PageCacheBusy() bool { return s.cl.Busy() }

// LockTimeMillis is how long the put lock has been held, 0 while it is free.
func (s *MessageStore) LockTimeMillis() int64 { return s.cl.LockTimeMillis() }
