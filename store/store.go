package store

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"

	"skylark/internal/vfs"
)

// MessageStore is one directory of files (Java DefaultMessageStore): the CommitLog with every record, the ConsumeQueues
// and the IndexFiles that are built from it. All methods may be called from any goroutine between Start and Close.
type MessageStore struct {
	o   *settings
	fs  vfs.FS
	log *slog.Logger

	flags      runningFlags
	lock       directoryLocks
	abort      abortFile
	checkpoint *storeCheckpoint
	cl         *commitLog
	queues     queueStore
	index      *indexService

	reput           *reputMessageService
	flushQueues     *flushConsumeQueueService
	writeCheckpoint *checkpointService
	clean           *cleanService
	readAhead       *readAheadService
	repairs         *repairer
	scrub           *scrubService

	showsAtOnce bool // see commitLog.shownAtOnce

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
	s, err := lockStore(o)
	if err != nil {
		return nil, err
	}
	in, err := inspect(s.o)
	if err == nil {
		err = s.recover(in)
	}
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	return s, nil
}

// lockStore makes a store that holds its directories, as far as they exist, and has read nothing yet.
func lockStore(o Options) (*MessageStore, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if strings.Contains(o.CommitLogDir, ",") {
		return nil, fmt.Errorf("store: storePathCommitLog %q: more than one directory is not supported; move the files "+
			"into one and check it with `skylark store verify -commitlog DIR %s`", o.CommitLogDir, o.RootDir)
	}
	s := &MessageStore{o: o.settings(), log: o.Log}
	s.fs = &syncGuard{FS: o.FS, fail: s.logFailed}
	s.o.FS = s.fs
	s.flags.set(flagClosed, nil)
	s.stats.startMillis = o.Clock.Millis()
	if err := s.lock.takeExisting(s.o); err != nil {
		return nil, errors.Join(err, s.lock.Close())
	}
	s.wire(o.Listener.Arrived)
	s.SetReadAhead(!o.DataReadAheadDisable)
	return s, nil
}

// wire makes the parts and tells them of each other.
func (s *MessageStore) wire(arrived func([]Arrival)) {
	o := s.o
	s.abort = newAbortFile(s.fs, o.RootDir)
	s.checkpoint = newStoreCheckpoint(s.fs, o.RootDir)
	s.cl = newCommitLog(o, &s.flags, s.checkpoint, s.logFailed)
	s.queues = newConsumeQueueTable(o, s.cl, s.checkpoint, func() ([]indexMark, PhyOffset) { return s.index.marks() })
	s.reput = newReputMessageService(o, s.cl, s.queues, &s.flags, arrived)
	s.index = newIndexService(o, s.cl, &s.flags, s.checkpoint, s.reput.where)
	s.reput.index = s.index
	s.flushQueues = newFlushConsumeQueueService(o, s.queues, s.index, s.checkpoint, s.reput, s.queuesFailed)
	s.reput.wrote = s.flushQueues.wrote
	if o.ConfirmedOnly {
		s.reput.wrote = func() {
			s.flushQueues.wrote()
			s.checkpoint.signal.raise()
		}
	}
	s.writeCheckpoint = newCheckpointService(s.checkpoint, o, s.logFailed)
	s.clean = newCleanService(o, s.cl.files, &s.flags, cleanHooks{flush: s.commitAndFlush, expired: s.expireEntries,
		tick: func() { s.stats.sample(o.Clock.Now()) }})
	s.repairs = newRepairer(o, s.cl, s.queues, &s.flags, s.reput.where)
	s.scrub = newScrubService(s.repairs, s.index)
	s.readAhead = newReadAheadService()
	s.showsAtOnce = s.cl.shownAtOnce()
	s.cl.onVisible(s.reput.wake, s.grew)
	s.cl.damageEnd = func(from, limit int64) (int64, error) { return damageEnd(s.cl, from, limit) }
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
	if err := s.cl.usePool(); err != nil {
		return err
	}
	if err := s.abort.write(); err != nil {
		return fmt.Errorf("store: write %s: %w", s.abort.path, err)
	}
	s.started = true
	s.cl.start()
	s.reput.start(s.cl.maxOffset())
	s.index.start() // behind the dispatch, which says how far it may go
	s.flushQueues.start()
	s.writeCheckpoint.start()
	s.clean.watchDisk()
	s.clean.start()
	s.readAhead.start()
	s.scrub.start()
	s.flags.clear(flagClosed)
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
	s.flags.set(flagClosed, nil)
	s.repairs.close()
	s.scrub.close()
	var err error
	if s.started {
		err = s.stop()
	}
	return errors.Join(err, s.release())
}

// stop ends the services, each after those that feed it.
func (s *MessageStore) stop() error {
	s.clean.close()
	s.readAhead.close()
	err := s.stopCopying()
	s.cl.close()
	behind := s.reput.close()
	s.index.close()
	err = errors.Join(err, s.flushQueues.close())
	s.writeCheckpoint.close()
	err = errors.Join(err, s.checkpoint.flush())
	switch {
	case err != nil:
	case behind > 0 || s.flags.has(flagNotWritable|flagLogicsQueueError) || s.cl.flushedWhere() < s.cl.wroteEnd():
		s.log.Warn("store closed with work left, the next start is an abnormal one", "dispatchBehindBytes", behind,
			"flushedWhere", s.cl.flushedWhere(), "maxPhyOffset", s.cl.maxOffset())
	default:
		err = s.abort.remove()
	}
	if err != nil {
		err = fmt.Errorf("store: close: %w", err)
	}
	return err
}

// release unmaps the files, as far as nobody reads them, and lets go of the directory.
func (s *MessageStore) release() error {
	s.queues.close()
	s.cl.release()
	return errors.Join(s.index.release(), s.checkpoint.log.close(), s.lock.Close())
}

// logFailed makes the store read-only: a write to the log's disk failed and nobody knows what is on it.
func (s *MessageStore) logFailed(err error) { s.writeFailed(flagNotWritable, err) }

// queuesFailed is the same for queues and index. A full disk is left to the disk watch and another try.
func (s *MessageStore) queuesFailed(err error) {
	if diskFull(err) {
		s.log.Error("queues not flushed", "err", err)
		s.o.WriteError(err)
		return
	}
	s.writeFailed(flagLogicsQueueError, err)
}

func (s *MessageStore) writeFailed(flag runningFlag, err error) {
	if s.flags.set(flag, err) {
		s.log.Error("write failed, messages are refused until the broker is restarted", "err", err)
		s.o.WriteError(err)
	}
}

// MinPhyOffset is the start of the CommitLog.
func (s *MessageStore) MinPhyOffset() PhyOffset { return s.cl.minOffset() }

// MaxPhyOffset is the end of what readers find in the CommitLog: where the next record goes, or the file behind it; with a
// transient store pool the end of what was committed (Java getMaxPhyOffset).
func (s *MessageStore) MaxPhyOffset() PhyOffset { return s.cl.maxOffset() }

// LastStoreTime is the store time (ms) of the last record that was put, which is ahead of the clock when that was set back.
// It waits for a put under way.
func (s *MessageStore) LastStoreTime() int64 { return s.cl.lastStoreTime() }

// FlushedWhere is the end of what a power cut cannot take.
func (s *MessageStore) FlushedWhere() PhyOffset { return s.cl.flushedWhere() }

// Flush brings what the CommitLog's files have to the disk now, also with ASYNC_FLUSH. It waits for the disk.
func (s *MessageStore) Flush() error { return s.cl.files.flush(0) }

// RemainHowManyDataToCommit is how many bytes are in write buffers only, 0 without a transient store pool.
func (s *MessageStore) RemainHowManyDataToCommit() int64 { return s.cl.remainToCommit() }

// RemainTransientStoreBufferNumbs is how many write buffers are free, MaxInt32 without a transient store pool.
func (s *MessageStore) RemainTransientStoreBufferNumbs() int {
	if s.cl.pool == nil {
		return math.MaxInt32
	}
	return s.cl.pool.available()
}

// TransientStorePoolDeficient tells that puts fail because no file can be made without a write buffer: the pool is empty
// and FastFailIfNoBufferInStorePool is set. Java says so whenever the pool is empty; ours then writes through the mapping.
func (s *MessageStore) TransientStorePoolDeficient() bool { return s.cl.alloc.deficient() }

// WriterPageFaults is how many pages a put touched before they were populated ahead of it, since Start. Each is a page
// fault under the put lock; it stays 0 while the helper keeps up.
func (s *MessageStore) WriterPageFaults() int64 { return s.cl.writerFaults.Load() }

// DispatchBehindBytes is how much of the log has no queue entries yet.
func (s *MessageStore) DispatchBehindBytes() int64 { return s.reput.behind() }

// Writable tells whether puts are accepted; why is ErrNotWritable with every reason (disk full, failed flush, closed).
func (s *MessageStore) Writable() (ok bool, why error) {
	why = s.flags.refusal(flagsThatStopWrites)
	return why == nil, why
}

// NotDurable is why Durable answered ServiceNotAvailable: ErrNotWritable with the failed flush, or ErrClosed. It is nil
// while flushes work.
func (s *MessageStore) NotDurable() error { return s.flags.refusal(flagsThatStopFlushes) }

// PageCacheBusy tells that a put has held the log for longer than OSPageCacheBusyTimeout (Java isOSPageCacheBusy).
func (s *MessageStore) PageCacheBusy() bool { return s.cl.busy() }

// LockTimeMillis is how long the put lock has been held, 0 while it is free.
func (s *MessageStore) LockTimeMillis() int64 { return s.cl.lockTimeMillis() }
