// Package atomicmax keeps the largest of the values that several goroutines report.
package atomicmax

import "sync/atomic"

// Raise makes v at least x.
func Raise(v *atomic.Int64, x int64) {
	for old := v.Load(); old < x && !v.CompareAndSwap(old, x); {
		old = v.Load()
	}
}
