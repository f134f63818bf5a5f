//go:build iouring && linux

package uring

import (
	"syscall"
	"time"
	_ "unsafe" // for linkname

	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"
)

// sparseTurn is the mean length of a turn from which a loop gives its P back before it waits. Go's monitor would take it
// during such a wait, and after each P that it takes it looks fifty times, 20 µs apart. With a request every few
// milliseconds that is half of the process's CPU time.
const sparseTurn = 3 * time.Millisecond

// The runtime keeps these two linkable, and their signatures fixed (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// sleep waits, without a P, until the ring has so many completions. The stack must not grow in between.
//
//go:nosplit
//go:norace
func sleep(ringFd, completions uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, ringFd, 0, completions, uintptr(giouring.EnterGetEvents), 0, 0)
	exitsyscall()
	return errno
}

// submitAndWait returns when the ring has so many completions.
func (lp *loop) submitAndWait(completions uint32) error {
	if lp.meanTurn < sparseTurn {
		_, err := lp.ring.SubmitAndWait(completions)
		return err
	}
	if _, err := lp.ring.Submit(); err != nil || lp.ring.SQReady() > 0 {
		return err
	}
	if errno := sleep(uintptr(lp.ring.RingFd()), uintptr(completions)); errno != 0 {
		return errno
	}
	return nil
}
