package mapped

import (
	"sync/atomic"

	"skylark/internal/vfs"
)

// MapPart maps the first n bytes of a sparse file that starts at an offset of its queue. The caller owns one reference,
// and sets WrotePosition.
func MapPart(f vfs.File, from, n int64, writable bool) (*File, error) {
	mf := &File{Path: f.Name(), FileFrom: from, Size: n, live: new(atomic.Int64)}
	if err := mf.mapView(f, n, writable); err != nil {
		return nil, err
	}
	// Read-ahead would fill memory with read_ahead_kb of zeros at the first touch of each of thousands of queues.
	_ = mf.View.Load().Mapping.Advise(0, n, vfs.AdviseRandom)
	mf.Refs.Store(1)
	return mf, nil
}
