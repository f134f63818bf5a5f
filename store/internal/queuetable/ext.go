package queuetable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// ExtEndBytes stay free at the end of a file (Java END_BLANK_DATA_LENGTH): room for the mark that the rest is unused.
	ExtEndBytes = 4
	// ExtSearchEntries bounds how far from an end of a queue an address is looked for.
	ExtSearchEntries = 1024
)

// errExtFull answers a unit that cannot be stored: too large for a unit or for a file, or no address is left.
var errExtFull = errors.New("store: no room in ConsumeQueueExt")

// ConsumeQueueExt keeps, beside one ConsumeQueue, what an entry of 20 bytes has no room for (Java ConsumeQueueExt, key
// enableConsumeQueueExt): each entry's tagsCode is then the address of a unit.
//
// Units are there to save work. What is lost or cannot be read is made up for from the message itself: Java lets such a
// message pass and leaves it to the consumer. A unit is never taken for that of another message: the end of the files is
// always behind the unit of the queue's last entry, or new units go to a new file.
type ConsumeQueueExt struct {
	units strip
	// lastPhy is the record whose unit was written last, at lastAddress: an entry that is tried again does not get another.
	lastPhy, lastAddress int64
	positioned           bool // the writer has found the end; until then readers may ask for any address
	refused              bool // the last unit could not be stored, and that was logged
}

// Ext is nil for a batch queue and without enableConsumeQueueExt. It is made on first use, without I/O.
func (cq *Queue) Ext() *ConsumeQueueExt {
	if cq.ext.Load() == nil && cq.batch == nil && cq.topic.table.o.EnableConsumeQueueExt {
		x := &ConsumeQueueExt{units: strip{cq: cq, part: queue.Units}, lastPhy: -1}
		x.units.stored.Store(queue.MaxExtOffset)
		cq.ext.CompareAndSwap(nil, x)
	}
	return cq.ext.Load()
}

// End is the position of the next unit, once one was put.
func (x *ConsumeQueueExt) End() int64 { return x.units.end() }

func (x *ConsumeQueueExt) fileBytes() int64 { return x.units.table().o.MappedFileSizeConsumeQueueExt }

// rest is what is left of the last file.
func (x *ConsumeQueueExt) rest() int64 { return x.fileBytes() - x.End()%x.fileBytes() }

// appendsAtOnce tells whether a unit of n bytes needs no waiting.
func (x *ConsumeQueueExt) appendsAtOnce(n int64) bool {
	return x == nil || x.positioned && x.rest()-ExtEndBytes >= n && x.units.appendsAtOnce(n)
}

// Put writes a record's unit and returns its address. An error leaves the entry with its plain tagsCode.
func (x *ConsumeQueueExt) Put(phyOffset int64, unit []byte) (address int64, err error) {
	if phyOffset == x.lastPhy {
		return x.lastAddress, nil
	}
	if t := x.units.table(); !x.positioned {
		t.ioMu.Lock()
		err = x.position()
		t.ioMu.Unlock()
	}
	switch n, rest := int64(len(unit)), x.rest(); {
	case err != nil:
	case n > queue.MaxUnitBytes || n+ExtEndBytes > x.fileBytes() || x.End() > queue.MaxExtOffset-n-x.fileBytes():
		err = fmt.Errorf("%w: a unit of %d bytes", errExtFull, n)
	case rest-ExtEndBytes < n:
		unused := make([]byte, rest)
		copy(unused, "\xff\xff")
		err = x.units.append(unused)
	}
	if err != nil {
		return 0, err
	}
	address = queue.ExtAddress(x.End())
	if err := x.units.append(unit); err != nil {
		return 0, err
	}
	x.lastPhy, x.lastAddress = phyOffset, address
	return address, nil
}

// position finds the end of the units: behind that of the queue's last entry. If that cannot be read, or none of the last
// entries has one, nothing tells which bytes are in use, and the next unit goes to a new file. The caller holds ioMu.
func (x *ConsumeQueueExt) position() error {
	t, cq := x.units.table(), x.units.cq
	if x.positioned {
		return nil
	}
	if cq.maxOffset.Load() == 0 {
		return x.reset()
	}
	extent, _, err := t.backend.Mend(x.units.stream())
	if err != nil {
		return err
	}
	nextFile := func(pos int64) int64 { return (pos + x.fileBytes() - 1) / x.fileBytes() * x.fileBytes() }
	extent.To = nextFile(extent.To)
	last, found := cq.findUnit(cq.maxOffset.Load()-1, -1)
	if u, ok := x.Unit(last); found && ok {
		if extent.To = last + queue.UnitHeaderBytes + int64(len(u.BitMap)); t.mapper != nil {
			err = t.backend.Apply(x.units.change(queue.DropFrom, extent.To)) // Java would count what stands there
		}
	} else if found && last >= extent.To {
		// The files that the entries point to are gone. What is left would leave a hole, over which Java does not find files.
		t.log.Warn("filter bits of the last entry are lost, new ones go to a new file", "topic", cq.Topic, "queueId", cq.QueueID)
		extent.From = nextFile(min(last+1, queue.MaxExtOffset))
		extent.To, err = extent.From, x.units.remove()
	}
	x.units.setExtent(extent)
	x.positioned = err == nil
	return err
}

// findUnit is the position of the first unit that the entries from the i-th on name, in steps of 1 or -1.
func (cq *Queue) findUnit(i, step int64) (pos int64, found bool) {
	for range ExtSearchEntries {
		e, ok := cq.Entry(i)
		if !ok {
			break
		}
		if queue.IsExtAddress(e.TagsCode) && !e.MayLackTags(i, cq.topic.table.o.MappedFileSizeConsumeQueue) {
			return queue.ExtOffset(e.TagsCode), true
		}
		i += step
	}
	return -1, false
}

// reset removes the units.
func (x *ConsumeQueueExt) reset() error {
	if x == nil {
		return nil
	}
	err := x.units.remove()
	x.lastPhy, x.positioned = -1, x.positioned || err == nil
	return err
}

// dropExpiredUnits is strip.dropBefore for the units that no entry from MinOffset on names.
func (cq *Queue) dropExpiredUnits(changes []queue.Change) []queue.Change {
	x := cq.Ext()
	if x == nil || x.position() != nil {
		return changes
	}
	before, found := cq.findUnit(cq.minOffset.Load(), 1)
	if !found && cq.maxOffset.Load()-cq.minOffset.Load() <= ExtSearchEntries {
		before = x.End()
	}
	return x.units.dropBefore(before, changes)
}

// Unit reads the unit at a position; it may wait for the disk.
func (x *ConsumeQueueExt) Unit(pos int64) (queue.Unit, bool) {
	r := unitReader{x: x}
	u, status := r.unit(pos)
	return u, status == queue.ReadOK
}

// unitReader reads as many units at once as its buffer has room for.
type unitReader struct {
	x     *ConsumeQueueExt
	pages *mapped.Pager
	buf   []byte
	from  int64 // position of buf
}

// unit reads the unit at a position. The bit map is valid until the next call.
func (r *unitReader) unit(pos int64) (queue.Unit, queue.ReadStatus) {
	b, status := r.bytes(pos, queue.UnitHeaderBytes)
	if size := queue.UnitSize(b); size > len(b) {
		b, status = r.bytes(pos, int64(size))
	}
	u, ok := queue.DecodeUnit(b)
	if !ok && status == queue.ReadOK {
		status = queue.ReadGone
	}
	return u, status
}

// bytes returns at least n bytes from pos on, or none.
func (r *unitReader) bytes(pos, n int64) ([]byte, queue.ReadStatus) {
	if r.x == nil {
		return nil, queue.ReadGone
	}
	if pos < r.from || pos+n > r.from+int64(len(r.buf)) {
		n = max(n, min(int64(cap(r.buf)), r.x.End()-pos, r.x.fileBytes()-pos%r.x.fileBytes()))
		r.buf, r.from = slices.Grow(r.buf[:0], int(n))[:n], pos
		if status := r.x.units.read(r.buf, pos, r.pages); status != queue.ReadOK {
			r.buf = r.buf[:0]
			return nil, status
		}
	}
	return r.buf[pos-r.from:], queue.ReadOK
}

// unitBytes is the largest unit that appendWithUnit writes.
func (t *Table) unitBytes() int64 {
	return queue.UnitHeaderBytes + int64(t.o.BitMapLengthConsumeQueueExt+7)/8
}

// appendWithUnit is Queue.append with the unit of the record before its entry. The caller holds writeMu.
func (t *Table) appendWithUnit(cq *Queue, e queue.Ref, d *record.Dispatch) error {
	if e.End() <= cq.maxPhy.Load() {
		return nil
	}
	if err := cq.makePlace(int64(d.QueueOffset)); err != nil {
		return err
	}
	x := cq.Ext()
	address, err := x.Put(e.PhyOffset, t.MakeUnit(d))
	switch {
	case err == nil:
		e.TagsCode, x.refused = address, false
	case !x.refused:
		x.refused = true
		t.log.Warn("filter bits not stored, entries have their plain tags code", "topic", cq.Topic, "queueId", cq.QueueID,
			"err", err)
	}
	return cq.appendEntry(e, int64(d.QueueOffset))
}

// MakeUnit is the unit of a record, valid until the next call.
func (t *Table) MakeUnit(d *record.Dispatch) []byte {
	u := queue.Unit{TagsCode: d.TagsCode, StoreTimestamp: d.StoreTimestamp}
	if d.Copied && (d.StoreTimestamp <= 0 || d.StoreTimestamp > t.o.Clock.Millis()) {
		u.StoreTimestamp = 1 // or a filter that is born before that time would trust these bits
	}
	t.unit = queue.AppendUnit(t.unit[:0], u)
	if calc := t.o.CalcFilterBitMap; calc != nil {
		t.unit = calc(t.unit, d.Topic, d.Properties)
		n := len(t.unit) - queue.UnitHeaderBytes
		if len(t.unit) > queue.MaxUnitBytes {
			t.unit, n = t.unit[:queue.UnitHeaderBytes], 0
		}
		binary.BigEndian.PutUint16(t.unit, uint16(queue.UnitHeaderBytes+n))
		binary.BigEndian.PutUint16(t.unit[18:], uint16(n))
	}
	return t.unit
}

// removeOrphanUnits removes the units of queues that are gone.
func (t *Table) removeOrphanUnits() error {
	if !t.o.EnableConsumeQueueExt {
		return nil
	}
	keys, err := t.backend.List(queue.Units)
	var changes []queue.Change
	for _, k := range keys {
		if t.Find(k.Topic, k.QueueID) == nil {
			changes = append(changes, queue.Change{Stream: queue.Stream{QueueKey: k, Part: queue.Units}, Op: queue.DropFrom})
		}
	}
	return errors.Join(err, t.backend.Apply(changes...))
}
