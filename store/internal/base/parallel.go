package base

import (
	"errors"
	"sync"
	"sync/atomic"

	"skylark/internal/vfs"
)

// DiskWorkers is the number of goroutines for work on many small files, which waits for the disk most of the time.
const DiskWorkers = 8

// ForEach runs f on every item, on so many goroutines, until one fails on each.
func ForEach[T any](items []T, workers int, f func(item T) error) error {
	var at atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, min(len(items), workers))
	for w := range errs {
		wg.Go(func() {
			defer vfs.CatchFault(vfs.ArmFault(), &errs[w])
			for i := at.Add(1) - 1; i < int64(len(items)) && errs[w] == nil; i = at.Add(1) - 1 {
				errs[w] = f(items[i])
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
