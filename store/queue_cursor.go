package store

// cursorEntries is how many entries are read at once: as many as a plain pull asks for.
const cursorEntries = 32

// cursor is the scratch space of a reader of entries.
type cursor struct {
	// pages says whether the reader may wait for the disk.
	pages pager
	// wantUnits asks for the units of the entries that have one.
	wantUnits bool

	// index is that of the first entry, or of the one that has to be repaired.
	index   int64
	entries []batchEntry
	// units are those of entries. The storeTimestamp of one that is lost or was not asked for is not positive.
	units [cursorEntries]extUnit
	// last tells that an answer ends behind these entries, as Java's ends with the file.
	last bool
	// resume is where a reader goes on after readGone.
	resume int64

	buf  [cursorEntries]batchEntry
	bits []byte
}

// readStatus is the outcome of messageQueue.read.
type readStatus uint8

// The outcomes.
const (
	readOK      readStatus = iota // at least one entry
	readCold                      // it would have to wait for the disk
	readGone                      // the entries have just expired
	readSuspect                   // an entry is damaged
)

// reset empties the cursor.
func (c *cursor) reset(index int64) {
	c.index, c.entries, c.bits, c.last = index, c.buf[:0], c.bits[:0], false
}

// setUnit copies the unit of the i-th entry.
func (c *cursor) setUnit(i int, u extUnit) {
	c.bits = append(c.bits, u.bitMap...)
	u.bitMap = c.bits[len(c.bits)-len(u.bitMap):]
	c.units[i] = u
}

// extUnit is what ConsumeQueueExt keeps of a message.
type extUnit struct {
	tagsCode       int64
	storeTimestamp int64 // ms
	bitMap         []byte
}
