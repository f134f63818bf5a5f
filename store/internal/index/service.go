package index

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

const (
	DirName = "index"
	// IndexFileNameDigits is the length of a name: yyyyMMddHHmmssSSS.
	IndexFileNameDigits = 17
	// indexBatchKeys is how many keys are written at once at most; 80 KB.
	indexBatchKeys = 4096
	// indexRetryInterval is how long a failed write of the index waits for another try.
	indexRetryInterval = time.Second
	// indexCloseTimeout is how long close goes on indexing; what is left then waits for the next start.
	indexCloseTimeout = 5 * time.Second
	// maxIndexSteps bounds the entries one query reads along chains: half a second.
	maxIndexSteps = 1 << 20
)

// Service keeps the IndexFiles (Java IndexService): which records have a key.
//
// It is not part of the dispatch, as it is in Java, but follows it: a goroutine of its own writes the keys that the
// dispatch hands over, and reads from the log what it has missed. So a consumer never waits for a page of the index, a disk
// that is full stops the index and not the delivery, and whatever is missing after a crash is made up for in the background.
//
// # Locks
//
// mu guards the list of files, their headers and slots: the service holds it for writing during a batch, queries for
// reading. ioMu keeps a file open while the flusher syncs it. Order: ioMu, mu.
type Service struct {
	o          *base.Settings
	log        *slog.Logger
	fs         vfs.FS
	dir        string
	cl         *commitlog.Log
	flags      *base.Flags
	checkpoint *checkpoint.Store
	// limit is how far the dispatch has come.
	limit  func() codec.PhyOffset
	paused bool // run has seen that MessageIndexEnable is off

	mu        sync.RWMutex
	files     []*indexFile    // oldest first
	indexedTo codec.PhyOffset // every record before it is in the index

	ioMu       sync.Mutex
	savedMarks []checkpoint.IndexMark // guarded by ioMu
	savedTo    atomic.Int64
	namesDirty bool        // guarded by ioMu
	closed     atomic.Bool // no key will be added

	// What load found, for begin.
	loaded          checkpoint.QueueMarks
	clean, complete bool
	// MarksMoved: see queuefile.Table.
	MarksMoved bool

	cutTo    atomic.Int64 // see cut; 0 = nothing to do
	position atomic.Int64 // indexedTo for those who must not wait for mu
	Walker   commitlog.Walker
	dropFrom atomic.Pointer[string] // see RebuildFrom
	// rebuilding is owned by run: it has given a file up after a failed write, and has written no batch since.
	rebuilding bool
	keyCollector
	handover handover
	deadline time.Time // owned by run: set at the stop
	signal   base.Signal
	pace     indexPace
	Started  bool
	stop     chan struct{}
	done     chan struct{}
}

func New(o *base.Settings, cl *commitlog.Log, flags *base.Flags, checkpoint *checkpoint.Store,
	limit func() codec.PhyOffset) *Service {
	return &Service{o: o, log: o.Log, fs: o.FS, dir: path.Join(o.RootDir, DirName), cl: cl, flags: flags,
		checkpoint: checkpoint, limit: limit, Walker: cl.WalkFrom(0), signal: base.NewSignal(),
		pace: newIndexPace(), stop: make(chan struct{}), done: make(chan struct{})}
}

// Load opens the files that can be trusted and deletes the others; what they held is indexed again by and by. The end of
// the log must be known.
//
// After a clean stop all files count. After a crash a file counts if it was full and flushed, or up to its mark; Java
// deletes the file that was being filled and loses its keys.
func (x *Service) Load(clean bool, marks checkpoint.QueueMarks) error {
	names, err := x.fs.List(x.dir)
	if base.IgnoreNotExist(err) != nil {
		return fmt.Errorf("store: %w", err)
	}
	if x.o.Offline && !x.o.Live().MessageIndexEnable { // files of an unknown shape are left alone
		x.indexedTo, x.savedMarks = min(marks.IndexedTo, x.cl.MaxOffset()), marks.Index
		x.savedTo.Store(int64(x.indexedTo))
		return nil
	}
	x.loaded, x.complete, x.clean = marks, true, clean
	for _, name := range names {
		if !mapped.IsNumberName(name, IndexFileNameDigits) {
			x.log.Warn("file with a foreign name ignored", "file", path.Join(x.dir, name))
			continue
		}
		f := newIndexFile(x.o, path.Join(x.dir, name))
		if x.complete {
			if x.complete, err = x.loadFile(f); err != nil {
				return err
			}
			if x.complete || f.file != nil {
				x.files = append(x.files, f)
				continue
			}
		}
		x.log.Warn("index file removed, its keys are indexed again", "file", f.path)
		if err := f.destroy(); err != nil {
			return fmt.Errorf("store: remove %s: %w", f.path, err)
		}
	}
	return x.begin(x.cl.MaxOffset())
}

// begin sets where indexing begins. The log ends at end; 0 means that there is no log and no use for an index. Entries
// that point behind the end do no harm: a query looks whether the record has the key.
func (x *Service) begin(end codec.PhyOffset) error {
	if end == 0 {
		for _, f := range x.files {
			if err := f.destroy(); err != nil {
				return fmt.Errorf("store: remove index file: %w", err)
			}
		}
		x.files = nil
	}
	x.indexedTo = x.startPosition(end)
	x.Walker.At, x.Walker.Written = x.indexedTo, end
	x.position.Store(int64(x.indexedTo))
	x.savedTo.Store(int64(x.indexedTo))
	x.savedMarks = x.lastMark()
	x.MarksMoved = x.loaded.Present && x.loaded.IndexedTo > x.indexedTo
	x.loaded = checkpoint.QueueMarks{}
	return nil
}

// loadFile tells whether all of a file can be trusted. A file that was restored to its mark is open and not complete.
func (x *Service) loadFile(f *indexFile) (complete bool, err error) {
	if err := f.load(); err != nil {
		if base.IsCorrupt(err) || errors.Is(err, syscall.EIO) {
			x.log.Warn("index file is damaged", "err", err)
			return false, nil
		}
		return false, err
	}
	if torn := f.header.endTimestamp == math.MaxInt64; !torn && (x.clean || x.finished(f)) {
		return true, nil
	}
	i := slices.IndexFunc(x.loaded.Index, func(m checkpoint.IndexMark) bool { return m.Name == f.name() })
	if i < 0 {
		return false, nil
	}
	if err := f.restore(x.loaded.Index[i]); err != nil {
		x.log.Warn("index file cannot be restored", "err", err)
		return false, f.close()
	}
	return false, nil
}

// finished tells that a file was full and on the disk before the crash. With marks those are the files before the marked
// one. Times alone are not enough: a file that is built again after a crash ends at the time it ended at before.
func (x *Service) finished(f *indexFile) bool {
	if n := len(x.loaded.Index); x.loaded.Present {
		return n > 0 && f.full() && f.name() < x.loaded.Index[n-1].Name
	}
	// A file of copies alone begins and ends at the time of the one before, flushed or not.
	return f.full() && f.header.beginTimestamp < f.header.endTimestamp && f.header.endTimestamp <= x.checkpoint.IndexTime()
}

// startPosition is the offset below which every record is in the index.
func (x *Service) startPosition(end codec.PhyOffset) codec.PhyOffset {
	from, marks := x.cl.MinOffset(), &x.loaded
	own := marks.Present && (!x.clean || marks.LogEnd == end) // else Java's broker was here meanwhile
	switch {
	case len(x.files) == 0:
		if own && len(marks.Index) == 0 && x.complete {
			from = max(from, marks.IndexedTo) // nothing had a key
		}
	case x.clean && !own && x.complete:
		// Java indexes whole records, but on a slave only those that are confirmed.
		from = max(from, x.behind(codec.PhyOffset(x.files[len(x.files)-1].header.endPhyOffset), end))
	default:
		// The last record may have more keys than those that found room; it is indexed once more.
		last := x.files[len(x.files)-1]
		from = max(from, codec.PhyOffset(last.header.endPhyOffset))
		if n := len(marks.Index); own && n > 0 && marks.Index[n-1].Name == last.name() {
			from = max(from, marks.IndexedTo)
		}
	}
	return min(from, end)
}

// behind is the end of the record at p. It is p if that has expired, and end if there is no record to be read.
func (x *Service) behind(p, end codec.PhyOffset) (next codec.PhyOffset) {
	if p < x.cl.MinOffset() {
		return p
	}
	w := x.cl.WalkFrom(p)
	defer w.Release()
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	next = end
	if ok, _ := w.Next(end, new(record.Dispatch)); ok { // damage is left to reads and the scrubber
		next = w.At
	}
	return next
}

// active reports whether records are being indexed.
func (x *Service) active() bool { return x.Started && x.o.Live().MessageIndexEnable }

// Start begins to index. The service pauses while MessageIndexEnable is off.
func (x *Service) Start() {
	x.Started = true
	go x.run()
}

// Wake tells that the dispatch went on.
func (x *Service) Wake() {
	if x.o.Live().MessageIndexEnable {
		x.signal.Raise()
	}
}

// Reconfigured tells that MessageIndexEnable may have changed.
func (x *Service) Reconfigured() { x.signal.Raise() }

// Behind is how many bytes of dispatched records are not indexed.
func (x *Service) Behind() int64 {
	if !x.active() {
		return 0
	}
	return max(0, int64(x.limit())-x.position.Load())
}

func (x *Service) work() bool {
	return x.cutTo.Load() != 0 || x.dropFrom.Load() != nil || x.Behind() > 0 || x.paused == x.active()
}

func (x *Service) run() {
	defer close(x.done)
	defer x.Walker.Release()
	for x.signal.Await(x.work, x.stop) {
		x.rewind()
		x.dropDamaged()
		if x.paused = !x.active(); x.paused {
			x.Walker.Release() // or it would keep an expired log file
			x.flags.Clear(base.FlagIndexFileError)
			x.pace.reached(math.MaxInt64)
			continue
		}
		x.gather()
		if !x.IndexBatch() {
			return
		}
		x.pace.reached(x.position.Load())
	}
}

// IndexBatch indexes one batch of records; false at the stop while the disk refuses.
func (x *Service) IndexBatch() bool {
	err := x.collect()
	if errors.Is(err, vfs.ErrFault) {
		err = x.Walker.SkipDamage(x.limit(), err)
	}
	if err != nil {
		x.log.Error("record not indexed", "err", err)
		if !base.IsCorrupt(err) && !x.pause() {
			return false
		}
	}
	for {
		rest, err := x.append(x.keys)
		x.keys = x.keys[:copy(x.keys, rest)] // the array stays
		if err == nil {
			x.mu.Lock()
			x.indexedTo = x.Walker.At
			x.mu.Unlock()
			x.position.Store(int64(x.Walker.At))
			x.flags.Clear(base.FlagIndexFileError)
			x.rebuilding = false
			break
		}
		rebuilds := x.dropFrom.Load() != nil
		if rebuilds && !x.rebuilding { // puts are refused only if the new file fails too
			x.rebuilding = true
			break
		}
		if x.flags.Set(base.FlagIndexFileError, err) {
			x.log.Error("index cannot be written; puts are refused until it can", "err", err)
			x.o.WriteError(err)
		}
		if !x.pause() {
			return false
		}
		if rebuilds || !x.active() {
			x.Walker.Seek(codec.PhyOffset(x.keys[0].phyOffset)) // the rest is collected again
			break
		}
	}
	select {
	case <-x.stop:
		if x.deadline.IsZero() {
			x.deadline = x.o.Clock.Now().Add(indexCloseTimeout)
		}
		return x.o.Clock.Now().Before(x.deadline)
	default:
		return true
	}
}

// pause waits for the next try; false at the stop.
func (x *Service) pause() bool {
	return clock.Sleep(x.o.Clock, indexRetryInterval, nil, x.stop)
}

// collect gathers the keys of the next records.
func (x *Service) collect() (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	var to codec.PhyOffset
	if x.keys, to = x.handover.take(x.Walker.At, x.keys[:0]); to > x.Walker.At {
		x.Walker.Seek(to)
		return nil
	}
	end := x.limit()
	var d record.Dispatch
	for len(x.keys) < indexBatchKeys {
		ok, err := x.Walker.Next(end, &d)
		if err != nil {
			return err
		}
		if !ok {
			x.Walker.At = max(x.Walker.At, min(end, x.cl.MinOffset()))
			break
		}
		if d.Indexed() {
			x.addKeys(&d)
		}
	}
	return nil
}

// keyCollector gathers the keys of records.
type keyCollector struct {
	keys      []indexKey
	topic     []byte // of the last key, and the hash of it with its '#'
	topicHash int32
}

// addKeys adds UNIQ_KEY and each of KEYS.
func (x *keyCollector) addKeys(d *record.Dispatch) {
	d.Scan()
	x.addScanned(d)
}

func (x *keyCollector) addScanned(d *record.Dispatch) {
	if len(d.UniqKey) > 0 {
		x.addKey(d, d.UniqKey)
	}
	for key := range record.EachKey(d.Keys) {
		x.addKey(d, key)
	}
}

func (x *keyCollector) addKey(d *record.Dispatch, key []byte) {
	if string(d.Topic) != string(x.topic) || x.topicHash == 0 {
		x.topic = append(append(x.topic[:0], d.Topic...), '#')
		x.topicHash = codec.JavaHashBytes(x.topic)
		x.topic = x.topic[:len(d.Topic)]
	}
	x.keys = append(x.keys, indexKey{indexHashOn(x.topicHash, key), d.Copied, int64(d.PhyOffset), d.StoreTimestamp})
}

// Hash is the hash of "topic#key": Java's, made positive (Integer.MIN_VALUE becomes 0).
func Hash(text []byte) int32 { return indexHashOn(0, text) }

// indexHashOn is Hash of a text of which the beginning has the hash h.
func indexHashOn(h int32, text []byte) int32 {
	h = codec.JavaHashOn(h, text)
	if h < 0 {
		h = -h
	}
	return max(h, 0)
}

// append writes keys, rolling to new files. On an error it returns those that are not written.
func (x *Service) append(keys []indexKey) (rest []indexKey, err error) {
	for len(keys) > 0 {
		f, err := x.appendable()
		if err != nil {
			return keys, err
		}
		x.mu.Lock()
		n, err := f.append(keys[:min(len(keys), indexBatchKeys)])
		x.mu.Unlock()
		if err != nil {
			return keys, x.rebuildIfUnreadable(f, err)
		}
		keys = keys[n:]
	}
	return keys, nil
}

// appendable is the file with room, made if there is none.
func (x *Service) appendable() (*indexFile, error) {
	var last *indexFile
	x.mu.RLock()
	if n := len(x.files); n > 0 { // only this goroutine adds files, and nobody deletes the last
		last = x.files[n-1]
	}
	x.mu.RUnlock()
	if last != nil && !last.full() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if err := last.open(); err != nil {
			err = errors.Join(x.rebuildIfUnreadable(last, err), last.close())
			return nil, fmt.Errorf("store: open index file %s: %w", last.path, err)
		}
		return last, nil
	}
	x.ioMu.Lock()
	defer x.ioMu.Unlock()
	var endPhyOffset, endTimestamp int64
	name := time.UnixMilli(x.o.Clock.Millis()).Format("20060102150405.000")
	name = name[:14] + name[15:]
	if last != nil {
		if err := x.finish(last); err != nil {
			return nil, err
		}
		endPhyOffset, endTimestamp = last.header.endPhyOffset, last.header.endTimestamp
		name = max(name, nextIndexName(last.name()))
	}
	if err := x.fs.MkdirAll(x.dir); err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	f := newIndexFile(x.o, path.Join(x.dir, name))
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := f.create(endPhyOffset, endTimestamp); err != nil {
		return nil, err
	}
	x.namesDirty = true
	x.files = append(slices.Clone(x.files), f)
	return f, nil
}

// nextIndexName is a name that sorts behind another: a clock set back must not change the order of the files.
func nextIndexName(name string) string {
	b := []byte(name)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] < '9' {
			b[i]++
			break
		}
		b[i] = '0'
	}
	return string(b)
}

// finish makes a full file durable and closes it. The checkpoint says so: after a crash the file counts as whole.
func (x *Service) finish(f *indexFile) error {
	if f.file == nil {
		return nil
	}
	if err := errors.Join(x.syncNames(), x.rebuildIfUnreadable(f, x.writeHeld(f)), f.file.Sync()); err != nil {
		return fmt.Errorf("store: flush index file %s: %w", f.path, err)
	}
	if err := x.checkpoint.FlushedIndex(f.header.endTimestamp); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return f.close()
}

// syncNames makes the names of new files durable. The caller holds ioMu.
func (x *Service) syncNames() error {
	if !x.namesDirty {
		return nil
	}
	if err := errors.Join(x.fs.SyncDir(x.dir), x.fs.SyncDir(path.Dir(x.dir))); err != nil {
		return err
	}
	x.namesDirty = false
	return nil
}

// Flush makes everything indexed so far durable; marks says how much that is.
func (x *Service) Flush() error {
	x.ioMu.Lock()
	defer x.ioMu.Unlock()
	x.mu.RLock()
	to, marks := x.indexedTo, x.lastMark()
	var file vfs.File
	var held *indexFile // whose slots are due
	if n := len(x.files); n > 0 {
		if file = x.files[n-1].file; x.closed.Load() && x.files[n-1].held != nil {
			held = x.files[n-1]
		}
	}
	x.mu.RUnlock()
	var err error
	if held != nil {
		err = x.writeHeld(held)
	} else if int64(to) == x.savedTo.Load() {
		return nil
	}
	if file != nil {
		if err := errors.Join(err, x.syncNames(), file.Sync()); err != nil {
			return fmt.Errorf("store: flush index: %w", err)
		}
	}
	x.savedMarks = marks
	x.savedTo.Store(int64(to))
	return nil
}

// lastMark describes the file being filled. The caller holds mu or is alone.
func (x *Service) lastMark() []checkpoint.IndexMark {
	n := len(x.files)
	if n == 0 {
		return nil
	}
	f := x.files[n-1]
	return []checkpoint.IndexMark{{Name: f.name(), Count: f.header.count, BeginTimestamp: f.header.beginTimestamp,
		EndTimestamp:   f.header.endTimestamp,
		BeginPhyOffset: f.header.beginPhyOffset, EndPhyOffset: f.header.endPhyOffset}}
}

// Marks is what the last flush made durable.
func (x *Service) Marks() ([]checkpoint.IndexMark, codec.PhyOffset) {
	x.ioMu.Lock()
	defer x.ioMu.Unlock()
	return x.savedMarks, codec.PhyOffset(x.savedTo.Load())
}

// Unsaved tells that a flush has something to do.
func (x *Service) Unsaved() bool { return x.active() && x.position.Load() != x.savedTo.Load() }

// Query calls found with records that have a key of this hash and may have been stored in [begin, end], newest first,
// until it returns false. end of the index: store time and offset of the last indexed record.
func (x *Service) Query(hash int32, begin, end int64, found func(phyOffset int64) bool,
) (lastTimestamp, lastPhyOffset int64, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if n := len(x.files); n > 0 {
		lastTimestamp, lastPhyOffset = x.files[n-1].header.endTimestamp, x.files[n-1].header.endPhyOffset
	}
	steps, more := maxIndexSteps, true
	visit := func(phyOffset int64) bool {
		more = found(phyOffset)
		return more
	}
	for i := len(x.files) - 1; i >= 0 && more; i-- {
		f := x.files[i]
		if f.header.matches(begin, end) || f.copies.matches(begin, end) {
			if err := f.walk(hash, begin, end, &steps, visit); err != nil {
				return lastTimestamp, lastPhyOffset, x.rebuildIfUnreadable(f, err)
			}
		}
	}
	return lastTimestamp, lastPhyOffset, nil
}

// DeleteExpired deletes the leading files, never the last, whose records all lie before MinPhy.
func (x *Service) DeleteExpired(minPhy int64) (deleted []string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := 0
	for n < len(x.files)-1 && x.files[n].header.endPhyOffset < minPhy {
		deleted = append(deleted, x.files[n].path)
		err = errors.Join(err, x.files[n].destroy())
		n++
	}
	x.files = slices.Clone(x.files[n:])
	return deleted, err
}

// Close stops the service when what was dispatched is indexed, or after indexCloseTimeout. The files stay open for a last
// flush and release.
func (x *Service) Close() {
	close(x.stop)
	if x.Started {
		<-x.done
	}
	x.closed.Store(true)
}

// Release closes the files.
func (x *Service) Release() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	var errs []error
	for _, f := range x.files {
		errs = append(errs, f.close())
	}
	return errors.Join(errs...)
}
