package mapped

import (
	"sync/atomic"

	"skylark/internal/vfs"
)

// MapPart maps the first n bytes of a sparse file that starts at an offset of its queue. The caller owns one reference,
// and calls Extend before it reads.
func MapPart(f vfs.File, from, n int64, writable bool) (*File, error) {
	mf := &File{Path: f.Name(), FileFrom: from, Size: n, live: new(atomic.Int64)}
	if err := mf.mapView(f, n, writable); err != nil {
		return nil, err
	}
	// Read-ahead would fill memory with read_ahead_kb of zeros at the first touch of each of thousands of queues.
	_ = mf.view.Load().Mapping.Advise(0, n, vfs.AdviseRandom)
	mf.refs.Store(1)
	return mf, nil
}

// Extend declares the bytes before stored as written, unless those before need already are. Any reader may call it.
func (mf *File) Extend(need, stored int64) {
	for end := mf.wrotePosition.Load(); end < need; end = mf.wrotePosition.Load() {
		mf.wrotePosition.CompareAndSwap(end, stored)
	}
}
