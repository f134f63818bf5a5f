package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/objstore"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
)

const (
	// maxWait bounds how long a start, a search or the deletion of a log file waits for an archive.
	maxWait = 5 * time.Second
	// roundInterval is the time between two rounds of background work.
	roundInterval = time.Second
	// firstRelist is when a slave first looks again for uploads that are older than its log. The interval then doubles.
	firstRelist = time.Minute
	// workers bounds the concurrent requests of one job. A writer holds one segment in memory.
	workers = 4
)

// Generations below those of a master, which are times.
const (
	slaveGeneration = iota
	importGeneration
)

var errBusy = errors.New("store: its messages are not archived yet")

// Policy is what the broker says of a topic.
type Policy struct {
	Known    bool // the topic exists
	Selected bool // its messages go to this archive
	// Reserve is how long they stay, from their store time on; 0 is for ever.
	Reserve time.Duration
	// Dropped covers the messages that nobody will read again.
	Dropped base.Horizon
	// Whole exempts the topic from compaction.
	Whole bool
	// Outlasts means that other settings may have sent its messages to this archive.
	Outlasts bool
}

// Options of an Archive.
type Options struct {
	Bucket objstore.Bucket
	Policy func(topic string) Policy
	// Wanted is false while no topic is selected.
	Wanted func() bool
	// StopAtLoss reports whether a read fails at lost or damaged records instead of skipping them. Nil means false.
	StopAtLoss func() bool
	// JavaDir holds the files of Java's broker as topic/queue/...; it may be empty.
	JavaDir      string
	SegmentBytes int
	// TidyInterval is the time between two compactions or searches for expired segments.
	TidyInterval time.Duration
	// KeyTableBytes, if not 0, makes this the local archive, which compacts. Otherwise it is a tier, which replicas share.
	KeyTableBytes int
	// A tier uploads a queue when UploadCount messages wait, or one has waited for UploadDelay.
	UploadCount int64
	UploadDelay time.Duration
}

// Local is the rest of the store.
type Local struct {
	*base.Settings
	CommitLog  *commitlog.Log
	Queues     queue.Store
	Dispatched func() codec.PhyOffset
	// Read appends checked records from an offset on to dst. They have the consecutive offsets [first, next).
	Read func(dst []byte, cq queue.Queue, offset int64) (records []byte, first, next int64, err error)
	// Floor is the offset behind the hidden messages of a queue, as far as they are known.
	Floor func(cq queue.Queue) int64
	// AwaitsFront tells that a replica may still supply a record from before end that precedes a queue's first entry.
	AwaitsFront func(cq queue.Queue, end int64) bool
	// SaveQueueEnds makes what Queues.StartAt has done durable.
	SaveQueueEnds func() error
}

// Archive serves one bucket. One goroutine does its background work.
type Archive struct {
	o        Options
	local    Local
	backfill *Backfill
	catalog  catalog
	vanished catalog // the local segments that reads must wait for
	cache    cache
	builders sync.Pool
	skew     int64 // wall less steady time at the start, ms

	// complete tells that the bucket was listed and Java's files were imported, so what the catalog lacks does not exist.
	complete atomic.Bool
	// listedAsSlave tells that a master may have uploaded more since the last listing.
	listedAsSlave atomic.Bool
	// numbered tells that a queue which the store lacks has no segments, unless the catalog or absent has it.
	numbered  atomic.Bool
	absent    atomic.Pointer[absentQueues] // nil after the first listing
	lookingUp atomic.Bool                  // RecordAt is asking the bucket
	// outdated asks for a new listing.
	outdated          atomic.Bool
	awaitsRestore     atomic.Bool // a read has stopped at a loss whose repair only a listing shows
	replacing         atomic.Bool // a segment that has left catalog may not be in vanished yet
	failure           atomic.Pointer[error]
	secured, prepared atomic.Pointer[securedLog] // the last results for Secure and for Backfill.Prepare
	damagedSegments   sync.Map                   // those in which a read has met damage
	unreadable        sync.Map                   // the local ones for which the disk has answered EIO
	verified          sync.Map                   // the segments that were read whole since secure last succeeded
	written, damaged  atomic.Int64
	offsetSums        offsetSums
	unproven          unprovenQueues
	uncertain         uncertainSegments
	losses            tierLosses
	directory         atomic.Pointer[fs.FileInfo] // the one that was claimed; nil unless the bucket is a directory
	claimed           atomic.Bool                 // the archive must have its marker
	claiming          sync.Mutex                  // held while that is written, and for stamps
	stamps            stampState
	// inherited is the end of the log at the start. Only records before it can have lost their queues to Java's broker.
	inherited atomic.Int64
	javaEnd   atomic.Int64 // javaLog.End, or 0
	searches  sync.Map     // an orphanSearch by queue

	work            sync.Mutex // held while the bucket is changed or listed, and for the next fields; readers never take it
	listed, tidied  time.Time
	relists         int // periodic listings since this broker became a slave
	backOff         backOff
	unsecured       unsecured
	markers         map[string]bool // objects other than segments
	uploads         map[base.QueueKey]*upload
	lagging         bool  // the last round of uploads was long
	compactionErr   error // of the last compaction, which is not repeated before it is due
	uploadedTo      logPosition
	vanishedUnsaved bool

	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	wake     chan struct{}
	requests chan task
}

// logPosition is an offset in the log as it was after so many cuts.
type logPosition struct {
	offset int64
	cuts   uint64
}

// task is a job for the background goroutine that somebody waits for.
type task struct {
	job  func() error
	done chan error
}

// New returns an Archive that does nothing before Start.
func New(o Options, local Local) *Archive {
	a := &Archive{o: o, local: local, wake: make(chan struct{}, 1), requests: make(chan task, 1),
		skew: local.Clock.Millis() - clock.Steady(local.Clock), tidied: local.Clock.Now()}
	a.catalog.deletedBefore = func(topic string) int64 { return int64(local.Queues.Deletions()[topic]) }
	a.vanished.deletedBefore = a.catalog.deletedBefore
	a.cache.parts = map[partKey]*part{}
	a.losses.told, a.losses.reserves = map[Offer]bool{}, map[string]time.Duration{}
	a.builders.New = func() any { return new(builder) }
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.outdated.Store(true)
	return a
}

func (a *Archive) compacts() bool { return a.o.KeyTableBytes > 0 }

// asSlave tells that the bucket belongs to a master, whose segments this broker must neither hide nor delete.
func (a *Archive) asSlave() bool { return !a.compacts() && a.local.CommitLog.Following() }

func (a *Archive) position(offset int64) logPosition {
	return logPosition{offset, a.local.CommitLog.Cuts()}
}

// within returns a context that ends after d, or with the archive.
func (a *Archive) within(d time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(a.ctx)
	timer := a.local.Clock.AfterFunc(d, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// Start begins the background work. It waits up to maxWait for the first listing, which only spares the first
// requests a refusal.
func (a *Archive) Start() {
	a.inherited.Store(int64(a.local.CommitLog.WroteEnd()))
	a.javaEnd.Store(int64(a.javaLogEnd()))
	if !a.compacts() {
		a.loadNumbering()
		a.loadTierInventory()
	}
	ctx, loaded := a.within(maxWait)
	a.running.Go(func() {
		_ = a.do(a.load) // reported, and tried again
		loaded()
		a.run()
	})
	<-ctx.Done()
}

// Close ends the work and all waits.
func (a *Archive) Close() {
	a.cache.mu.Lock() // no download starts after this
	a.cancel()
	a.cache.mu.Unlock()
	a.running.Wait()
}

// Wake asks for a round of work.
func (a *Archive) Wake() { base.Notify(a.wake) }

// Idle tells that the archive has nothing and is known to have nothing. It takes no lock.
func (a *Archive) Idle() bool {
	return a.complete.Load() && !a.stale() && !a.catalog.filled.Load() && !a.filling() && a.backfill.LacksTier() == nil
}

// stale tells that a new master has not listed the tier yet, which may have more of what is older than the log.
func (a *Archive) stale() bool {
	return a.listedAsSlave.Load() && !a.asSlave() && a.local.CommitLog.MinOffset() > 0
}

func (a *Archive) run() {
	for a.ctx.Err() == nil {
		var timer clock.Timer
		if !a.compacts() || !a.Idle() || a.failure.Load() != nil {
			timer = a.local.Clock.AfterFunc(min(roundInterval, a.o.TidyInterval), a.Wake)
		}
		select {
		case <-a.ctx.Done():
		case r := <-a.requests:
			r.done <- a.do(r.job)
		case <-a.wake:
			if a.do(a.round) != nil && a.complete.Load() {
				a.work.Lock()
				_ = a.number() // also while the bucket is down; a round reports its errors
				a.work.Unlock()
			}
			a.cache.dropIdle(a.local.Clock.Now())
		}
		if timer != nil {
			timer.Stop()
		}
	}
}

// do runs a job and logs when failures begin and end.
func (a *Archive) do(job func() error) error {
	a.work.Lock()
	defer a.work.Unlock()
	err := a.paced(job)
	switch failure := cmp.Or(err, a.holdingLog()); {
	case a.ctx.Err() != nil:
	case failure == nil && a.failure.Swap(nil) != nil:
		a.local.Log.Info("archive works again", "archive", a.Kind())
	case failure != nil && a.failure.Swap(&failure) == nil:
		a.local.Log.Error("archive fails, log files are kept until it works", "archive", a.Kind(), "err", failure)
	}
	return err
}

func (a *Archive) round() error {
	now := a.local.Clock.Now()
	if !a.asSlave() && (a.compacts() || a.damaged.Load() == 0) { // a slave may mend what a tier has lost
		a.relists = 0
	} else if a.local.CommitLog.MinOffset() > 0 && now.Sub(a.listed) >= firstRelist<<a.relists && !a.outdated.Swap(true) {
		a.relists++
	}
	awaited := now.Sub(a.listed) >= firstRelist && a.awaitsRestore.Swap(false)
	if awaited {
		a.outdated.Store(true)
	}
	if err := a.load(); err != nil {
		return err
	}
	due := now.Sub(a.tidied) >= a.o.TidyInterval
	if due {
		a.tidied = now
	}
	err := errors.Join(a.retryStamp(), a.number())
	if awaited || due { // before the sweep, which deletes a restored segment that the damaged one hides
		err = errors.Join(err, a.takeRestored())
	}
	if due {
		err = errors.Join(err, a.sweep())
	}
	if !a.compacts() {
		a.watchTier()
		return errors.Join(err, a.uploadAll())
	}
	if due || a.compactionErr == nil {
		a.compactionErr = a.compactAll(due)
	}
	a.sumOffsets()
	return errors.Join(err, a.compactionErr, a.noteVanished(nil))
}

// load brings the catalog up to date.
func (a *Archive) load() error {
	if err := a.settleUncertain(); err != nil {
		return err
	}
	_ = a.checkMounted() // the listing reports it
	if a.outdated.Swap(false) || a.listedAsSlave.Load() != a.asSlave() {
		err := a.list()
		if err == nil {
			err = a.noteListing()
		}
		if err != nil {
			a.outdated.Store(true)
			return err
		}
	}
	if a.complete.Load() {
		return nil
	}
	if err := errors.Join(a.importJava(), a.number(), a.findDisplaced()); err != nil {
		return err
	}
	a.findUnproven()
	a.complete.Store(true)
	return nil
}

func (a *Archive) list() error {
	asSlave := a.asSlave()
	told, drops := a.losses.beforeListing()
	found, err := a.listBucket()
	if err == nil {
		err = a.claim(found)
	}
	if err != nil {
		return bucketError{err}
	}
	if a.compacts() {
		a.replaceCatalog(found.segments)
	} else if !a.replaceTierCatalog(found.segments, told, drops) {
		return a.list()
	}
	a.markers, a.listed = found.markers, a.local.Clock.Now()
	a.listedAsSlave.Store(asSlave)
	return nil
}

// put stores a segment. generation < 0 stands for a new highest one.
func (a *Archive) put(b *builder, generation int64) error {
	if a.asSlave() {
		generation = slaveGeneration
	} else if generation < 0 {
		generation = a.newGeneration()
	}
	err := a.store(b.finish(generation))
	if err != nil {
		b.data = nil // a request that was given up may still read it
	}
	return err
}

func (a *Archive) newGeneration() int64 {
	return a.catalog.nextGeneration(max(a.local.Clock.Millis(), importGeneration+1, a.backfill.Gap().Generation+1))
}

func (a *Archive) store(s *segment, object []byte) error {
	if err := a.ctx.Err(); err != nil {
		return err
	}
	if err := a.putMounted(s.name(), object); err != nil {
		a.uncertain.add(s)
		return bucketError{fmt.Errorf("store: write %s: %w", s.name(), err)}
	}
	a.written.Add(s.size())
	a.catalog.add(s)
	return nil
}

// remove deletes the segments of a queue that drop selects.
func (a *Archive) remove(k base.QueueKey, drop func(s *segment, visible bool) bool) error {
	taken := a.catalog.take(k, drop)
	for i, s := range taken {
		a.damagedSegments.Delete(*s)
		a.unreadable.Delete(*s)
		if err := a.o.Bucket.Delete(a.ctx, s.name()); err != nil {
			a.uncertain.add(s)
			a.catalog.add(taken[i+1:]...)
			return bucketError{fmt.Errorf("store: delete %s: %w", s.name(), err)}
		}
	}
	return nil
}

// now is the time by which segments expire. A step of the clock does not advance it.
func (a *Archive) now() int64 { return min(a.local.Clock.Millis(), clock.Steady(a.local.Clock)+a.skew) }

// expired reports whether nobody will read a segment again.
func (s *segment) expired(p Policy, now int64) bool {
	return p.Known && (p.Reserve > 0 && now-s.maxTime > p.Reserve.Milliseconds() || s.behind(p.Dropped))
}

// sweep deletes the segments of deleted topics, those that have expired, and those that a compaction has replaced.
func (a *Archive) sweep() error {
	now := a.now()
	logStart, asSlave := int64(a.local.CommitLog.MinOffset()), a.asSlave()
	return base.ForEach(a.catalog.keys(), workers, func(k base.QueueKey) error {
		p, deleted := a.o.Policy(k.Topic), a.catalog.deletedBefore(k.Topic)
		return a.remove(k, func(s *segment, visible bool) bool {
			expired := s.expired(p, now) && s.endPhy <= logStart
			return (!asSlave || s.generation == slaveGeneration) && (s.endPhy <= deleted || expired || !visible && a.compacts())
		})
	})
}

// Kind is "compacted" or "tiered".
func (a *Archive) Kind() string {
	if a.compacts() {
		return "compacted"
	}
	return "tiered"
}

// RuntimeInfo adds the archive's figures, unless it is unused.
func (a *Archive) RuntimeInfo(info map[string]string) {
	if a.Idle() && !a.o.Wanted() {
		return
	}
	var segments, size int64
	for _, k := range a.catalog.keys() {
		for _, sp := range a.catalog.spans(k, math.MaxInt64) {
			segments, size = segments+1, size+sp.stored
		}
	}
	for name, n := range map[string]int64{"Segments": segments, "Bytes": size, "WrittenBytes": a.written.Load(),
		"DamagedBlocks": a.damaged.Load()} {
		info[a.Kind()+name] = strconv.FormatInt(n, 10)
	}
	state := "ready"
	if err := a.failure.Load(); err != nil {
		state = "failing: " + (*err).Error()
	} else if !a.complete.Load() {
		state = "loading"
	}
	info[a.Kind()+"State"] = state
}
