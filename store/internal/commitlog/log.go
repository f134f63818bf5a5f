package commitlog

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

// Log is the run of files that holds every record (Java CommitLog).
//
// # One put, in four resources
//
//	copies       the body twice: into the pooled scratch record before any lock, from there into the mapping
//	allocations  none (a batch: its list of offsets)
//	syscalls     none; the clock is a vdso read. A wake-up only when a service sleeps or a populate mark is passed
//	locks        the put lock, held for a clock read, the patches and the copy
//
// Java takes a topic-queue lock around the whole and encodes inside it, because the queue offset is part of the encoding.
// Ours is a hole that is filled under the put lock, where the queue's next offset is read and moved as well: one lock
// fewer, and the records of a queue are in the log in the order of their offsets all the same.
// A refused put uses up no offset.
//
// The copy stays inside the put lock. Copying outside, into a claimed range that is published in order, was considered:
// a 1 KiB copy takes 30 ns, less than the second handshake would, and two cores have one writer each at most.
//
// # The put lock
//
// Whoever holds it owns the end of the log: the active file, its positions and the monotone store timestamp. It is never
// held across I/O: when the next file is not there, put lets go, waits for the AllocateMappedFileService and tries again.
type Log struct {
	Settings *base.Settings
	Files    *mapped.FileQueue
	flags    *base.Flags
	fail     func(error) // makes the store read-only

	Alloc    *AllocateMappedFileService
	Populate *PopulateAheadService
	Flusher  Flusher
	Pool     *mapped.TransientStorePool // nil without
	// writerFaults counts the pages that the writer touched before the PopulateAheadService did.
	writerFaults atomic.Int64

	active atomic.Pointer[mapped.File] // the file being written, nil before the first put

	putLock       sync.Mutex
	lastTimestamp int64 // store timestamp of the last record, ms; guarded by putLock
	// epoch counts the calls of StopPuts: a queue found in an earlier one may be gone.
	epoch atomic.Uint64
	// cuts counts how often a slave's log was cut.
	cuts atomic.Uint64
	// following tells that the log is a copy of a master's (see MessageStore.Follow).
	following atomic.Bool
	// bulk tells that a slave's log is written with system calls (see copyPace).
	bulk atomic.Bool
	// confirmLimit bounds what consumers of a slave are shown to whole records, confirmTo what anybody's are (ConfirmTo);
	// MaxInt64 without a bound.
	confirmLimit, confirmTo atomic.Int64
	// lockedAt is when putLock was taken, by clock.Steady; 0 while it is free (Java beginTimeInLock).
	lockedAt atomic.Int64

	// The state of a slave's log, owned by whoever appends to it.
	tail   tailScan
	CopyTo CopyFile
	pace   copyPace

	// DamageEnd returns where the log goes on behind the damage at from, at limit at the latest. Set before any walk.
	DamageEnd func(from, limit int64) (int64, error)
}

// Errors of put.
var (
	ErrLogBusy        = errors.New("store: the put lock is held for too long: the writer waits for the disk")
	ErrTooLongForFile = errors.New("store: message is longer than a commit log file can hold")
	ErrNoFile         = errors.New("store: no commit log file to write to")
	ErrStaleQueue     = errors.New("store: queue was looked up before a deletion")
)

// Flusher is GroupCommitService or FlushRealTimeService.
type Flusher interface {
	start()
	// Appended tells that the log grew; cheap when the service is awake.
	Appended()
	// Durable is MessageStore.Durable.
	Durable(end codec.PhyOffset, timeout time.Duration, done FlushWaiter) bool
	close()
}

// rollNeeded is the answer of place when the next file has to be waited for.
type rollNeeded struct{ from int64 }

func New(o *base.Settings, flags *base.Flags, checkpoint *checkpoint.Store, fail func(error)) *Log {
	cl := &Log{Settings: o, flags: flags, fail: fail}
	cl.confirmLimit.Store(math.MaxInt64)
	cl.confirmTo.Store(math.MaxInt64)
	cl.Files = mapped.NewFileQueue(o, o.CommitLogDir, o.MappedFileSizeCommitLog)
	cl.Files.Boundary = cl.RecordBoundary
	cl.Files.Flushed = func(where, boundary int64) error {
		defer checkpoint.Signal.Raise()
		if now := cl.RecordBoundary(); now <= where { // the flush took along what was put meanwhile
			boundary = now
		}
		return checkpoint.Log.Flushed(where, boundary)
	}
	cl.Alloc = newAllocateMappedFileService(cl.Files, o)
	cl.Populate = newPopulateAheadService(cl.Alloc, &cl.active, &cl.following, &cl.bulk, o)
	flush := func() *FlushRealTimeService { return newFlushRealTimeService(cl.Files, o, checkpoint, fail) }
	switch {
	case o.SyncFlush:
		cl.Flusher = newGroupCommitService(cl.Files, o, checkpoint, fail)
	case o.TransientStorePoolEnable:
		cl.Flusher = newCommitRealTimeService(cl.Files, o, flush(), fail)
	default:
		cl.Flusher = flush()
	}
	return cl
}

func (cl *Log) Epoch() uint64       { return cl.epoch.Load() }
func (cl *Log) Cuts() uint64        { return cl.cuts.Load() }
func (cl *Log) Following() bool     { return cl.following.Load() }
func (cl *Log) WriterFaults() int64 { return cl.writerFaults.Load() }

// UsePool makes the write buffers, before start. Recovery is over.
func (cl *Log) UsePool() error {
	if !cl.Settings.TransientStorePoolEnable {
		return nil
	}
	pool, err := mapped.NewTransientStorePool(cl.Settings.TransientStorePoolSize, cl.Settings.MappedFileSizeCommitLog,
		cl.Settings.Log)
	if err != nil {
		return err
	}
	cl.Pool, cl.Alloc.pool = pool, pool
	cl.Files.UseBuffers()
	return nil
}

// Start begins the services; recovery is over.
func (cl *Log) Start() {
	last := cl.Files.Last()
	if last != nil {
		cl.active.Store(last)
		if err := cl.ready(last); err != nil {
			cl.Settings.Log.Warn("the rest of the last commit log file has no room on the disk", "file", last.Path, "err", err)
		} else {
			// First: blocks that an earlier run has written ahead are read, with read-ahead.
			mapped.PrepareAhead(last, min(last.WrotePosition()+mapped.PopulateChunk, last.Size), 0, cl.Settings)
			last.StartZeros(cl.Settings)
		}
	}
	cl.Alloc.start(last)
	cl.Populate.start()
	cl.Flusher.start()
}

// ready makes a file of an earlier run writable to its end. Java leaves sparse files, so this may find the disk full.
func (cl *Log) ready(mf *mapped.File) error { return mf.Reserve(mf.Size) }

// Close stops the services; what was written is flushed unless a flush failed before. Appends are refused by now.
func (cl *Log) Close() {
	cl.putLock.Lock() // the last put is out
	cl.active.Store(nil)
	cl.putLock.Unlock()
	cl.Populate.close()
	cl.Alloc.close()
	cl.Flusher.close()
}

// Placed is where a run of records went.
type Placed struct {
	PhyOffset      codec.PhyOffset
	QueueOffset    codec.QueueOffset
	StoreTimestamp int64
	// SinceMillis is when the put began to wait for the lock or a file, or had the lock.
	// lockedMillis is when it had the lock. Both are of clock.Steady.
	SinceMillis, lockedMillis int64
	Waited                    bool
}

// Put places a run of encoded records, one behind the other in the same file, and fills their holes: physical offsets,
// queue offsets from next on (all 0 if next is nil), one store timestamp; next moves on. All or nothing. Errors:
// ErrLogBusy, ErrTooLongForFile, ErrStaleQueue (next was found before epoch changed), or whatever kept the next file from
// being made, wrapped in ErrNoFile. A run with a numbering x can also be refused with ErrOffsetWidth. With
// seal, each record ends in a placeholder for its checksum.
func (cl *Log) Put(run []byte, next *Counter, epoch uint64, x *Numbering, seal bool) (Placed, error) {
	if int64(len(run))+codec.BlankRecordBytes > cl.Files.FileSize {
		return Placed{}, ErrTooLongForFile
	}
	since := int64(0)
	for {
		if !cl.putLock.TryLock() {
			if cl.Busy() {
				return Placed{}, ErrLogBusy
			}
			if since == 0 {
				since = clock.Steady(cl.Settings.Clock)
			}
			cl.putLock.Lock()
		}
		at, roll, err := cl.place(run, next, epoch, x, seal)
		cl.putLock.Unlock()
		if err != nil {
			return Placed{}, err
		}
		if roll == nil {
			if since != 0 {
				at.SinceMillis, at.Waited = since, true
			}
			return at, nil
		}
		if since == 0 {
			since = clock.Steady(cl.Settings.Clock)
		}
		// Somebody else may fill the new file before we come back; each turn is a whole file of progress.
		if err := cl.Alloc.wait(roll.from); err != nil {
			return Placed{}, fmt.Errorf("%w: %w", ErrNoFile, err)
		}
	}
}

// place is Put under the lock.
func (cl *Log) place(run []byte, next *Counter, epoch uint64, x *Numbering,
	seal bool) (Placed, *rollNeeded, error) {
	now := clock.Steady(cl.Settings.Clock)
	cl.lockedAt.Store(now)
	defer cl.lockedAt.Store(0)
	if err := cl.flags.Refusal(base.FlagsUnderLock); err != nil {
		return Placed{}, nil, err
	}
	if epoch != cl.epoch.Load() {
		return Placed{}, nil, ErrStaleQueue
	}
	if x != nil && !x.Fits() {
		return Placed{}, nil, ErrOffsetWidth
	}
	mf, roll, err := cl.room(int64(len(run)))
	if mf == nil {
		return Placed{}, roll, err
	}
	cl.lastTimestamp = max(cl.Settings.Clock.Millis(), cl.lastTimestamp)
	pos := mf.WrotePosition()
	at := Placed{PhyOffset: codec.PhyOffset(mf.FileFrom + pos), StoreTimestamp: cl.lastTimestamp, SinceMillis: now,
		lockedMillis: now}
	step := codec.QueueOffset(0)
	if next != nil {
		at.QueueOffset, step = codec.QueueOffset(next.Load()), 1
	}
	if x != nil {
		x.fill(run, seal)
		step = codec.QueueOffset(x.Step)
	}
	q := at.QueueOffset
	for from := 0; from < len(run); q += step {
		size, _ := codec.RecordSize(run[from:])
		codec.PatchRecord(run[from:from+size], q, at.PhyOffset+codec.PhyOffset(from), at.StoreTimestamp)
		if seal {
			record.Seal(run[from : from+size])
		}
		from += size
	}
	if err := cl.write(mf, pos, run, at.StoreTimestamp); err != nil {
		return Placed{}, nil, err
	}
	if next != nil {
		next.Set(int64(q))
	}
	if x != nil {
		x.placed()
	}
	return at, nil, nil
}

// write copies finished records to the end of the log, which is at pos of mf. The caller holds the put lock.
func (cl *Log) write(mf *mapped.File, pos int64, run []byte, storeTimestamp int64) error {
	end := pos + int64(len(run))
	if populated := mf.Populated(); end > populated {
		cl.writerFaults.Add(pagesTouched(max(pos, populated), end))
		mf.Claim(end)
	}
	if err := cl.store(mf, pos, run); err != nil {
		return err
	}
	mf.Publish(end)
	mf.Stamp(storeTimestamp)
	cl.Populate.passed(mf.FileFrom + end)
	return nil
}

// store copies b into a file. A fault leaves a part of b behind the end of the log, which only recovery may remove, so it
// makes the store read-only.
func (cl *Log) store(mf *mapped.File, pos int64, b []byte) error {
	if err := mapped.Copy(mf.Writable()[pos:], b); err != nil {
		err = fmt.Errorf("write %s at %d: %w", mf.Path, pos, err)
		cl.fail(err)
		return fmt.Errorf("%w: %w", base.ErrNotWritable, err)
	}
	return nil
}

// RaiseTime gives later records a store time of at least millis, and returns the end of the earlier ones.
func (cl *Log) RaiseTime(millis int64) (end codec.PhyOffset) {
	cl.StopPuts(func() { cl.lastTimestamp, end = max(cl.lastTimestamp, millis), cl.WroteEnd() })
	return end
}

// LastStoreTime is the store time (ms) of the last record.
func (cl *Log) LastStoreTime() int64 {
	cl.putLock.Lock()
	defer cl.putLock.Unlock()
	return cl.lastTimestamp
}

// ResumeTime makes millis the least store time of later records. No put is under way.
func (cl *Log) ResumeTime(millis int64) { cl.lastTimestamp = millis }

// StopPuts runs f, which takes queues away, while no message is between its queue and the log. A put that has found its
// queue before looks again.
func (cl *Log) StopPuts(f func()) {
	cl.putLock.Lock()
	defer cl.putLock.Unlock()
	f()
	cl.epoch.Add(1)
}

// room is the file that takes need bytes and the blank behind them. When the active file has less, the rest of it
// becomes a blank record and the spare file is next; roll says which file is missing.
func (cl *Log) room(need int64) (mf *mapped.File, roll *rollNeeded, err error) {
	mf = cl.active.Load()
	if mf == nil {
		next := cl.Alloc.take(0)
		if next == nil {
			return nil, &rollNeeded{0}, nil
		}
		return cl.begin(next), nil, nil
	}
	if mf.Reserved < mf.Size {
		if err := cl.ready(mf); err != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrNoFile, err)
		}
	}
	pos := mf.WrotePosition()
	rest := mf.Size - pos
	if need+codec.BlankRecordBytes <= rest {
		return mf, nil, nil
	}
	from := mf.FileFrom + mf.Size
	next := cl.Alloc.take(from)
	if next == nil {
		return nil, &rollNeeded{from}, nil
	}
	// The rest becomes a blank record (Java BLANK_MAGIC_CODE): 8 bytes are written, all count.
	if rest >= codec.BlankRecordBytes {
		mf.Claim(pos + codec.BlankRecordBytes)
		var blank [codec.BlankRecordBytes]byte
		if err := cl.store(mf, pos, codec.AppendBlank(blank[:0], int(rest))); err != nil {
			next.Release()
			return nil, nil, err
		}
		pos += codec.BlankRecordBytes
	}
	mf.Fill(pos)
	return cl.begin(next), nil, nil
}

// begin makes a new file the active one.
func (cl *Log) begin(next *mapped.File) *mapped.File {
	if left := cl.active.Load(); left != nil {
		next.Continue(left)
		left.UnpinAfter(unlockDelay, cl.Settings)
	}
	cl.Files.Add(next)
	cl.active.Store(next)
	cl.Populate.Wake()
	return next
}

// CanAppend is MessageStore.CanAppend: room in pages that are in memory.
func (cl *Log) CanAppend(sizeBytes int64) bool {
	mf := cl.active.Load()
	if mf != nil {
		end := mf.WrotePosition() + sizeBytes
		if end+codec.BlankRecordBytes <= mf.Size {
			return end <= mf.ReadyEnd()
		}
	}
	next := cl.Alloc.Ready()
	return next != nil && sizeBytes <= next.ReadyEnd()
}

// Busy tells that a put has held the lock for too long: it waits for the disk in a page fault.
func (cl *Log) Busy() bool {
	return cl.LockTimeMillis() > cl.Settings.Live().OSPageCacheBusyTimeout.Milliseconds()
}

// LockTimeMillis is how long the put lock has been held, 0 when it is free.
func (cl *Log) LockTimeMillis() int64 {
	at := cl.lockedAt.Load()
	if at == 0 {
		return 0
	}
	return max(0, clock.Steady(cl.Settings.Clock)-at)
}

// Slice is the n bytes at p, of one file; the caller owns one reference of mf when ok.
func (cl *Log) Slice(p codec.PhyOffset, n int) (b []byte, mf *mapped.File, ok bool) {
	return cl.Files.Slice(int64(p), int64(n))
}

// MinOffset and MaxOffset are the ends of the log.
func (cl *Log) MinOffset() codec.PhyOffset { return codec.PhyOffset(cl.Files.MinOffset()) }
func (cl *Log) MaxOffset() codec.PhyOffset { return codec.PhyOffset(cl.Files.MaxOffset()) }

// RecordBoundary is the end of the last whole record.
func (cl *Log) RecordBoundary() int64 {
	if limit := cl.confirmLimit.Load(); limit != math.MaxInt64 {
		return limit
	}
	return cl.Files.MaxOffset()
}

// WroteEnd is the end of what was put, which readers may not see yet.
func (cl *Log) WroteEnd() codec.PhyOffset { return codec.PhyOffset(cl.Files.WroteEnd()) }

// FlushedWhere is the end of what is durable.
func (cl *Log) FlushedWhere() codec.PhyOffset { return codec.PhyOffset(cl.Files.FlushedWhere()) }

// ConfirmOffset is how far messages may be shown to consumers (Java 5 getConfirmOffset): with SYNC_FLUSH only what a
// power cut cannot take back; on a slave only whole records; with ConfirmTo only what that says.
func (cl *Log) ConfirmOffset() codec.PhyOffset {
	limit := codec.PhyOffset(min(cl.confirmLimit.Load(), cl.confirmTo.Load()))
	if cl.Settings.SyncFlush {
		return min(limit, cl.FlushedWhere())
	}
	return min(limit, cl.MaxOffset())
}

// ConfirmTo bounds ConfirmOffset; math.MaxInt64 is no bound.
func (cl *Log) ConfirmTo(p codec.PhyOffset) { cl.confirmTo.Store(int64(p)) }

// CommitNow shows readers what is in write buffers. A failure is left to the service whose work this is: it will meet it.
func (cl *Log) CommitNow() {
	if err := cl.Files.Commit(); err != nil {
		cl.Settings.Log.Error("write buffers not committed", "err", err)
		return
	}
	if s, ok := cl.Flusher.(*commitRealTimeService); ok {
		s.committed()
		s.flush.Appended()
	}
}

// ShownAtOnce tells that readers see a record as soon as it is put: neither a flush nor a commit has to come first.
func (cl *Log) ShownAtOnce() bool {
	return !cl.Settings.SyncFlush && !cl.Settings.TransientStorePoolEnable
}

// RemainToCommit is how much is in write buffers only, and RemainToFlush how much of the files is not durable (Java
// remainHowManyDataToCommit, remainHowManyDataToFlush).
func (cl *Log) RemainToCommit() int64 {
	committed := cl.Files.MaxOffset() // first: the other only grows
	return cl.Files.WroteEnd() - committed
}

func (cl *Log) RemainToFlush() int64 {
	return max(0, cl.Files.MaxOffset()-cl.Files.FlushedWhere())
}

// OnVisible has visible called when a flush or a commit shows consumers more, and committed after each commit that no
// flush follows at once. It is called before start.
func (cl *Log) OnVisible(visible, committed func()) {
	switch f := cl.Flusher.(type) {
	case *GroupCommitService:
		f.flushed = visible
	case *commitRealTimeService:
		f.committed = func() {
			visible()
			committed()
		}
	}
}

// HurryCommit has write buffers committed without waiting for the interval.
func (cl *Log) HurryCommit() {
	if c, ok := cl.Flusher.(*commitRealTimeService); ok {
		c.hurry()
	}
}

// Release unmaps the files, as far as nobody reads them, and frees the write buffers.
func (cl *Log) Release() {
	cl.Files.Close()
	if cl.Pool != nil {
		cl.Pool.Close()
	}
}

// LockWait is what the put waited for the lock or a file.
func (p *Placed) LockWait() time.Duration {
	if !p.Waited {
		return 0
	}
	return time.Duration(max(p.lockedMillis-p.SinceMillis, 0)) * time.Millisecond
}
