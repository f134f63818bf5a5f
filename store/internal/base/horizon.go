package base

import "skylark/codec"

// ImportedFrom is the least log offset that a record names which came to an archive from elsewhere.
const ImportedFrom = 1 << 62

// Horizon hides the records that were stored before a time and lie before an offset of the log. Either bound protects newer
// records where the other fails: a log may be cut and written again, and Java's store times can go back.
// The zero value hides nothing.
type Horizon struct {
	Before int64 // ms
	End    codec.PhyOffset
}

// Hides reports whether a record lies behind the horizon.
func (h Horizon) Hides(storeMillis, phyOffset int64) bool {
	return h.Before > 0 && storeMillis < h.Before && (phyOffset < int64(h.End) || phyOffset >= ImportedFrom)
}
