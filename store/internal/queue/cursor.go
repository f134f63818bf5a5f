package queue

import "skylark/store/internal/mapped"

// CursorEntries is how many entries are read at once: as many as a plain pull asks for.
const CursorEntries = 32

// Cursor is the scratch space of a reader of entries.
type Cursor struct {
	// Pages says whether the reader may wait for the disk.
	Pages mapped.Pager
	// WantUnits asks for the units of the entries that have one.
	WantUnits bool

	// Index is that of the first entry, or of the one that has to be repaired.
	Index   int64
	Entries []Entry
	// Units are those of entries. The storeTimestamp of one that is lost or was not asked for is not positive.
	Units [CursorEntries]Unit
	// Last tells that an answer ends behind these entries, as Java's ends with the file.
	Last bool
	// Resume is where a reader goes on after ReadGone.
	Resume int64

	// Raw is room for entries or units as they are stored.
	Raw [CursorEntries * EntryBytes]byte

	buf  [CursorEntries]Entry
	bits []byte
}

// ReadStatus is the outcome of Queue.read.
type ReadStatus uint8

// The outcomes.
const (
	ReadOK      ReadStatus = iota // at least one entry
	ReadCold                      // it would have to wait for the disk
	ReadGone                      // the entries have just expired
	ReadSuspect                   // an entry is damaged
)

// Reset empties the cursor.
func (c *Cursor) Reset(index int64) {
	c.Index, c.Entries, c.bits, c.Last = index, c.buf[:0], c.bits[:0], false
}

// SetUnit copies the unit of the i-th entry.
func (c *Cursor) SetUnit(i int, u Unit) {
	c.bits = append(c.bits, u.BitMap...)
	u.BitMap = c.bits[len(c.bits)-len(u.BitMap):]
	c.Units[i] = u
}

// Unit is what ConsumeQueueExt keeps of a message.
type Unit struct {
	TagsCode       int64
	StoreTimestamp int64 // ms
	BitMap         []byte
}
