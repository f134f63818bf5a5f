package base

import "skylark/codec"

// ImportedFrom is the least log offset that a record names which came to an archive from elsewhere.
const ImportedFrom = 1 << 62

// Horizon hides the older records of a topic. Store times can go back when a broker starts, so it is also bound to places in
// the log. The zero value hides nothing, and any other has a positive Before.
type Horizon struct {
	// Records that were stored before Before (ms) are hidden if they lie before End.
	Before int64
	End    codec.PhyOffset
	// Those that lie before All, which is at most End, are hidden whatever their time.
	All codec.PhyOffset
}

// Hides reports whether a record lies behind the horizon.
func (h Horizon) Hides(storeMillis, phyOffset int64) bool {
	return phyOffset < int64(h.All) || storeMillis < h.Before && phyOffset < int64(h.End)
}
