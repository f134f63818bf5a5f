package queuefile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path"
	"strconv"
	"sync"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// ExtDirName is the tree beside consumequeue that holds the units.
	ExtDirName = "consumequeue_ext"
	// ExtHeaderBytes is the length of a unit without its bit map.
	ExtHeaderBytes = 20
	// MaxExtUnitBytes is Java's limit of a unit.
	MaxExtUnitBytes = math.MaxInt16
	// ExtEndBytes stay free at the end of a file (Java END_BLANK_DATA_LENGTH): room for the mark that the rest is unused.
	ExtEndBytes = 4
	// maxExtAddress is the largest tagsCode that is an address, MaxExtOffset the position it stands for.
	maxExtAddress = math.MinInt32 - 1
	MaxExtOffset  = maxExtAddress - math.MinInt64
	// extCheckBytes of a file are looked at for residency at once.
	extCheckBytes = 4 << 10
	// ExtSearchEntries bounds how far from the end of a queue recovery looks for its last address.
	ExtSearchEntries = 1024
)

// errExtFull answers a unit that cannot be stored: too large for a unit or for a file, or no address is left.
var errExtFull = errors.New("store: no room in ConsumeQueueExt")

// extAddress is the tagsCode that stands for a position in the files (Java decorate), ExtOffset the way back.
func extAddress(offset int64) int64  { return offset + math.MinInt64 }
func ExtOffset(address int64) int64  { return address - math.MinInt64 }
func extUnitBytes(bitMap []byte) int { return ExtHeaderBytes + len(bitMap) }

// appendExtUnit encodes a unit, which is what ConsumeQueueExt keeps of a message, all big-endian:
//
//	offset  size  field
//	0       2     length of the unit, 20 + n
//	2       8     tagsCode: what the ConsumeQueue entry would say
//	10      8     store time of the message, ms
//	18      2     n, 0 without a bit map
//	20      n     bit map: the bits of every SQL92 consumer whose condition the message fits (package filter)
//
// A unit does not cross files and the last 4 bytes of a file stay free; where the next one does not fit, a length of -1
// says that the rest is unused.
func appendExtUnit(b []byte, u queue.Unit) []byte {
	be := binary.BigEndian
	b = be.AppendUint16(b, uint16(extUnitBytes(u.BitMap)))
	b = be.AppendUint64(b, uint64(u.TagsCode))
	b = be.AppendUint64(b, uint64(u.StoreTimestamp))
	b = be.AppendUint16(b, uint16(len(u.BitMap)))
	return append(b, u.BitMap...)
}

// ExtUnitSize is the length of the unit at the start of b, 0 if none stands there: nothing was written, or not all of it
// reached the disk.
func ExtUnitSize(b []byte) int {
	if len(b) < ExtHeaderBytes {
		return 0
	}
	size := int(int16(binary.BigEndian.Uint16(b)))
	n := int(int16(binary.BigEndian.Uint16(b[18:])))
	if n < 0 || size != ExtHeaderBytes+n {
		return 0
	}
	return size
}

// DecodeExtUnit reads the unit at the start of b; false if it is none.
func DecodeExtUnit(b []byte) (u queue.Unit, ok bool) {
	size := ExtUnitSize(b)
	if size == 0 || size > len(b) {
		return u, false
	}
	u.TagsCode = int64(binary.BigEndian.Uint64(b[2:]))
	u.StoreTimestamp = int64(binary.BigEndian.Uint64(b[10:]))
	u.BitMap = b[ExtHeaderBytes:size:size]
	return u, true
}

// ConsumeQueueExt keeps, beside one ConsumeQueue, what an entry of 20 bytes has no room for (Java ConsumeQueueExt, key
// enableConsumeQueueExt): each entry's tagsCode is then the address of a unit.
//
// Per unit written: the unit copied into a mapping, no system call but one for each step of reserved blocks, nothing
// allocated. Per unit read: no lock, nothing allocated, no copy.
//
// Units are there to save work. What is lost or cannot be read is made up for from the message itself: Java lets such a
// message pass and leaves it to the consumer. A unit is never taken for that of another message: the end of the files is
// always behind the unit of the queue's last entry, or new units go to a new file.
//
// The writer of the queue writes, the flusher of the queue flushes; the locks are the queue's.
type ConsumeQueueExt struct {
	o     *base.Settings
	Files *mapped.FileQueue
	// startAt is where the first file goes when there is none.
	startAt int64
	// readyTo is the byte of the file set up to which pages behind the end are in memory; owned by the writer.
	readyTo int64
	// lastPhy is the record whose unit was written last, at lastAddress: an entry that is tried again does not get another.
	lastPhy, lastAddress int64
	refused              bool // the last unit could not be stored, and that was logged

	mu sync.Mutex
	// unsynced are files whose name or length may not be durable: they were made or cut since the last flush.
	unsynced []string
}

func extDir(rootDir, topic string) string { return path.Join(rootDir, ExtDirName, topic) }

// newConsumeQueueExt is nil unless Options.EnableConsumeQueueExt.
func newConsumeQueueExt(o *base.Settings, topic string, queueID int32) *ConsumeQueueExt {
	if !o.EnableConsumeQueueExt {
		return nil
	}
	dir := path.Join(extDir(o.RootDir, topic), strconv.Itoa(int(queueID)))
	return &ConsumeQueueExt{o: o, Files: mapped.NewFileQueue(o, dir, o.MappedFileSizeConsumeQueueExt, false), lastPhy: -1}
}

// Put writes a record's unit and returns its address. An error leaves the entry with its plain tagsCode.
func (x *ConsumeQueueExt) Put(phyOffset int64, unit []byte) (address int64, made bool, err error) {
	if phyOffset == x.lastPhy {
		return x.lastAddress, false, nil
	}
	mf, made, err := x.room(int64(len(unit)))
	if err != nil {
		return 0, made, err
	}
	offset := mf.End()
	if err := mf.Append(unit); err != nil {
		return 0, made, err
	}
	x.lastPhy, x.lastAddress = phyOffset, extAddress(offset)
	if offset+2*int64(len(unit)) > x.readyTo {
		x.makeReady(mf)
	}
	return x.lastAddress, made, nil
}

// forget has the record that comes next get a unit of its own, whatever its place in the log. What was cut off the queue
// keeps its units: they may be read at this moment.
func (x *ConsumeQueueExt) forget() {
	if x != nil {
		x.lastPhy = -1
	}
}

// room is the file for a unit of n bytes; made tells that it is new. A last file without room is closed, as Java does.
func (x *ConsumeQueueExt) room(n int64) (mf *mapped.File, made bool, err error) {
	fileSize := x.Files.FileSize
	if n > MaxExtUnitBytes || n+ExtEndBytes > fileSize || x.Files.WroteEnd() > MaxExtOffset-n-fileSize {
		return nil, false, fmt.Errorf("%w: %s: a unit of %d bytes", errExtFull, x.Files.Dir, n)
	}
	if last := x.Files.Last(); last != nil && !last.Full() {
		if last.Size-last.WrotePosition.Load()-ExtEndBytes >= n {
			return last, false, nil
		}
		if err := closeExtFile(last); err != nil {
			return nil, false, err
		}
	}
	mf, err = x.Files.Appendable(x.startAt, n)
	if err != nil {
		return nil, false, err
	}
	x.sync(mf.Path)
	return mf, true, nil
}

// sync has the next flush make files durable, with their names.
func (x *ConsumeQueueExt) sync(files ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unsynced = append(x.unsynced, files...)
}

// closeExtFile marks the rest of a file as unused.
func closeExtFile(mf *mapped.File) error {
	if err := mf.Reserve(mf.Size); err != nil {
		return err
	}
	if err := mf.Append([]byte{0xff, 0xff}); err != nil {
		return err
	}
	mf.WrotePosition.Store(mf.Size)
	return nil
}

// appendsAtOnce tells whether a unit of n bytes goes into pages that are in memory.
func (x *ConsumeQueueExt) appendsAtOnce(n int64) bool {
	last := x.Files.Last()
	return last != nil && last.Size-last.WrotePosition.Load()-ExtEndBytes >= n && last.End()+n <= x.readyTo
}

// makeReady faults in pages behind the end of the last file, as many as hold units already.
func (x *ConsumeQueueExt) makeReady(mf *mapped.File) {
	pos := mf.WrotePosition.Load()
	n := min(max(pos, firstReadyBytes), maxReadyBytes)
	n = min((pos+n+vfs.PageSize)/vfs.PageSize*vfs.PageSize, mf.Reserved) - pos
	if n > 0 && mf.Populate(pos, n) == nil {
		x.readyTo = mf.FileFrom + pos + n
	}
}

// Unit reads the unit at a position, without its bit map; it may wait for the disk, by a system call.
func (x *ConsumeQueueExt) Unit(offset int64) (u queue.Unit, ok bool) {
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	b, mf, ok := x.bytes(offset)
	if !ok {
		return u, false
	}
	defer mf.Release()
	u, ok = DecodeExtUnit(b)
	u.BitMap = append([]byte(nil), u.BitMap...)
	return u, ok
}

// bytes is what was written from a position on, at most the largest unit, with a reference of the file.
func (x *ConsumeQueueExt) bytes(offset int64) (b []byte, mf *mapped.File, ok bool) {
	mf = x.Files.Find(offset)
	if mf == nil {
		return nil, nil, false
	}
	pos := offset - mf.FileFrom
	b, ok = mf.Slice(pos, min(MaxExtUnitBytes, mf.ReadPosition()-pos))
	if !ok {
		return nil, nil, false
	}
	if n := int64(min(len(b), extCheckBytes)); !mf.Resident(pos, n) {
		_ = mf.Prefetch(pos, n) // else the fault reads it in
	}
	return b, mf, true
}

// extReader is where a Get reads units.
type extReader struct {
	x  *ConsumeQueueExt
	mf *mapped.File // with a reference
	to int64        // position in mf up to which pages are known to be in memory, from the last unit on
}

func (r *extReader) release() {
	if r.mf != nil {
		r.mf.Release()
		r.mf = nil
	}
}

// enter makes the file of a position current; false if there is none.
func (r *extReader) enter(offset int64) bool {
	if r.mf != nil && r.mf.Contains(offset) {
		return true
	}
	r.release()
	if r.x == nil {
		return false
	}
	mf := r.x.Files.Find(offset)
	if mf == nil || !mf.Acquire() {
		return false
	}
	r.mf, r.to = mf, 0
	return true
}

// unit reads the unit at a position. The bit map is valid until the next call. here is false if it is not in memory and the
// request may not wait.
func (r *extReader) unit(pages *mapped.Pager, offset int64) (u queue.Unit, ok, here bool) {
	if !r.enter(offset) {
		return u, false, true
	}
	pos := offset - r.mf.FileFrom
	wrote := r.mf.ReadPosition()
	for need := int64(ExtHeaderBytes); ; {
		if pos+need > wrote {
			return u, false, true
		}
		if pos+need > r.to || pos < r.to-extCheckBytes {
			n := min(max(need, extCheckBytes), wrote-pos)
			if !pages.InMemory(r.mf, pos, n) {
				return u, false, false
			}
			r.to = pos + n
		}
		b := r.mf.Data()[pos : pos+need : pos+need]
		size := int64(ExtUnitSize(b))
		if size <= need {
			u, ok = DecodeExtUnit(b)
			return u, ok, true
		}
		need = size
	}
}

// load maps the files. One that is too short was lost in a crash: it is taken away, and its units are missed by nobody.
func (x *ConsumeQueueExt) load() error {
	if x == nil {
		return nil
	}
	for {
		_, err := x.Files.Load()
		var bad *base.BadFileError
		if err == nil || !errors.As(err, &bad) {
			return err
		}
		x.Files.Log.Warn("damaged file of filter bits removed", "file", bad.Path, "sizeBytes", bad.SizeBytes)
		if err := x.Files.FS.Remove(bad.Path); err != nil {
			return fmt.Errorf("store: remove %s: %w", bad.Path, err)
		}
	}
}

// recoverExt finds the end of the units: behind that of the queue's last entry. If that cannot be read, or none of the
// last entries has one because units were not written for a while, nothing tells which bytes are in use, and the next
// unit goes to a new file.
func (cq *Queue) recoverExt() error {
	x := cq.Ext
	if x == nil {
		return nil
	}
	x.lastPhy, x.readyTo = -1, 0
	to := cq.MaxOffset.Load()
	if to == 0 {
		return x.reset()
	}
	from := max(to-ExtSearchEntries, cq.firstStored())
	for q := to - 1; q >= from; q-- {
		e, ok := cq.Entry(q)
		if !ok {
			break
		}
		if queue.IsExtAddress(e.TagsCode) {
			return x.endAfter(ExtOffset(e.TagsCode))
		}
	}
	return x.startFile(x.Files.WroteEnd())
}

// endAfter makes the unit at offset the last one.
func (x *ConsumeQueueExt) endAfter(offset int64) error {
	b, mf, ok := x.bytes(offset)
	size := 0
	if ok {
		if size = ExtUnitSize(b); size > len(b) {
			size = 0
		}
		mf.Release()
	}
	if size == 0 {
		x.Files.Log.Warn("filter bits of the last entry are lost, new ones go to a new file", "dir", x.Files.Dir,
			"offset", offset)
		return x.startFile(offset + 1)
	}
	end := offset + int64(size)
	if last := x.Files.Last(); last.Contains(end) && mapped.ZeroPage(last, end-last.FileFrom) {
		return x.Files.SetEnd(end)
	}
	x.sync(mf.Path)
	return x.Files.EndAt(end, (*mapped.File).CutLazily)
}

// startFile has the next unit go to a new file, at offset or behind it.
func (x *ConsumeQueueExt) startFile(offset int64) error {
	if offset > 0 {
		offset = (offset + x.Files.FileSize - 1) / x.Files.FileSize * x.Files.FileSize
	}
	if last := x.Files.Last(); last != nil {
		end := last.FileFrom + last.Size
		switch {
		case offset <= end && last.Reserved > 0 && !last.Full(): // written in this recovery
			return closeExtFile(last)
		case offset <= end:
			return x.Files.SetEnd(end)
		}
		// The files that the entries point to are gone. What is left would leave a hole, over which Java does not find files.
		if err := x.Files.Destroy(); err != nil {
			return err
		}
	}
	x.startAt = offset
	return nil
}

// reset removes the files.
func (x *ConsumeQueueExt) reset() error {
	if x == nil {
		return nil
	}
	x.startAt, x.readyTo, x.lastPhy = 0, 0, -1
	return x.Files.Destroy()
}

// deleteExpiredExt deletes leading files that no entry from MinOffset on points into.
func (cq *Queue) deleteExpiredExt(limit int) ([]string, error) {
	x := cq.Ext
	if x == nil || len(x.Files.List()) < 2 {
		return nil, nil
	}
	from, to := cq.MinOffset.Load(), cq.MaxOffset.Load()
	before := x.Files.WroteEnd() // where no entry is left
	for q := from; q < to; q++ {
		if q-from == ExtSearchEntries {
			return nil, nil
		}
		if e, ok := cq.Entry(q); ok && queue.IsExtAddress(e.TagsCode) {
			before = ExtOffset(e.TagsCode)
			break
		}
	}
	return x.Files.DeleteLeading(limit, func(mf *mapped.File) bool { return mf.FileFrom+mf.Size <= before })
}

// flush makes all units durable, up to names and lengths of files; the directories above are the table's.
func (x *ConsumeQueueExt) flush() (err error) {
	if x == nil {
		return nil
	}
	x.mu.Lock()
	files := x.unsynced
	x.unsynced = nil
	x.mu.Unlock()
	for _, name := range files {
		f, openErr := x.Files.FS.Open(name)
		if openErr == nil {
			openErr = errors.Join(f.Sync(), f.Close())
		}
		err = errors.Join(err, base.IgnoreNotExist(openErr))
	}
	if len(files) > 0 {
		err = errors.Join(err, mapped.SyncDirs(x.Files.FS, x.Files.Dir))
	}
	if err != nil {
		x.sync(files...)
		return fmt.Errorf("store: %w", err)
	}
	if x.Files.FlushedWhere.Load() < x.Files.MaxOffset() {
		return x.Files.Flush(0)
	}
	return nil
}

func (x *ConsumeQueueExt) syncParents() error {
	if x == nil || x.Files.Last() == nil {
		return nil
	}
	return syncParents(x.Files)
}

// close lets go of the files.
func (x *ConsumeQueueExt) close() {
	if x != nil {
		x.Files.Close()
	}
}

// close lets go of the files of the queue.
func (cq *Queue) close() {
	cq.Files.Close()
	cq.Ext.close()
}

// unitBytes is the largest unit that appendWithUnit writes.
func (t *Table) unitBytes() int64 {
	return ExtHeaderBytes + int64(t.o.BitMapLengthConsumeQueueExt+7)/8
}

// appendWithUnit is Queue.append with the unit of the record before its entry. The caller holds writeMu.
func (t *Table) appendWithUnit(cq *Queue, e queue.Ref, d *record.Dispatch) error {
	if t.o.Live().PauseConsumeQueueExt {
		return cq.append(e, int64(d.QueueOffset))
	}
	if e.End() <= cq.MaxPhy.Load() {
		return nil
	}
	if err := cq.makePlace(int64(d.QueueOffset)); err != nil {
		return err
	}
	x := cq.Ext
	address, made, err := x.Put(e.PhyOffset, t.MakeUnit(d))
	switch {
	case err == nil:
		e.TagsCode, x.refused = address, false
	case !x.refused:
		x.refused = true
		t.log.Warn("filter bits not stored, entries have their plain tags code", "dir", x.Files.Dir, "err", err)
	}
	if made {
		cq.namesDirty.Store(true)
	}
	return cq.appendEntry(e, int64(d.QueueOffset))
}

// MakeUnit is the unit of a record, valid until the next call.
func (t *Table) MakeUnit(d *record.Dispatch) []byte {
	u := queue.Unit{TagsCode: d.TagsCode, StoreTimestamp: d.StoreTimestamp}
	t.unit = appendExtUnit(t.unit[:0], u)
	if calc := t.o.CalcFilterBitMap; calc != nil {
		t.unit = calc(t.unit, d.Topic, d.Properties)
		n := len(t.unit) - ExtHeaderBytes
		if len(t.unit) > MaxExtUnitBytes {
			t.unit, n = t.unit[:ExtHeaderBytes], 0
		}
		binary.BigEndian.PutUint16(t.unit, uint16(ExtHeaderBytes+n))
		binary.BigEndian.PutUint16(t.unit[18:], uint16(n))
	}
	return t.unit
}

// removeOrphanUnits removes units of queues that are gone: a queue of the same name would take them for its own.
func (t *Table) removeOrphanUnits() error {
	if !t.o.EnableConsumeQueueExt {
		return nil
	}
	root := path.Join(t.o.RootDir, ExtDirName)
	topics, err := t.fs.List(root)
	if base.IgnoreNotExist(err) != nil {
		return fmt.Errorf("store: %w", err)
	}
	for _, topic := range topics {
		names, err := t.fs.List(path.Join(root, topic))
		if err != nil {
			continue // not a directory
		}
		for _, name := range names {
			id, err := strconv.ParseInt(name, 10, 32)
			if err != nil || t.Find(topic, int32(id)) != nil {
				continue
			}
			if err := mapped.RemoveOffsetFiles(t.fs, path.Join(root, topic, name)); err != nil {
				return fmt.Errorf("store: %w", err)
			}
		}
	}
	return nil
}
