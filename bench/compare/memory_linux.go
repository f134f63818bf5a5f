package main

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skylark/internal/clock"
)

const (
	// heldBytes are more than one round takes, with the page cache of the broker and the heap of its load generator.
	heldBytes = 2 << 30
	// leadBytes are freed ahead of their use, every feedInterval.
	leadBytes, feedInterval = 128 << 20, 20 * time.Millisecond
)

// feedMemory sees to it that new pages are ones that were in use a moment ago, until stop is called. A virtual machine may
// give pages back to its host when they have been free for a second or two, and then their first use costs any broker as
// much as the rest of a send. A busy server has no free pages, so it never pays that.
func feedMemory() (stop func()) {
	held, err := unix.Mmap(-1, 0, heldBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return func() {} // there is no free memory to worry about
	}
	_ = unix.Madvise(held, unix.MADV_HUGEPAGE) // a hint
	for i := 0; i < len(held); i += unix.Getpagesize() {
		held[i] = 1
	}
	rest, level := held, freeBytes()+leadBytes
	feed := func() {
		const piece = 2 << 20
		if n := min((level-freeBytes())/piece*piece, len(rest)); n > 0 && unix.Madvise(rest[:n], unix.MADV_DONTNEED) == nil {
			rest = rest[n:]
		}
	}
	feed()
	stopped := make(chan struct{})
	var feeding sync.WaitGroup
	feeding.Go(func() { clock.Every(clock.System.NewTicker(feedInterval), stopped, feed) })
	return func() {
		close(stopped)
		feeding.Wait()
		_ = unix.Munmap(held)
	}
}

func freeBytes() int {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad address
	return int(info.Freeram) * int(info.Unit)
}
