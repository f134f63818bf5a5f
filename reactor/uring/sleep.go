//go:build iouring && linux

package uring

import (
	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"

	"skylark/internal/idle"
)

// submitAndWait returns when the ring has so many completions.
func (lp *loop) submitAndWait(completions uint32) error {
	if !lp.pace.Sparse() {
		_, err := lp.ring.SubmitAndWait(completions)
		return err
	}
	if _, err := lp.ring.Submit(); err != nil || lp.ring.SQReady() > 0 {
		return err
	}
	if errno := idle.Syscall(unix.SYS_IO_URING_ENTER, uintptr(lp.ring.RingFd()), 0, uintptr(completions),
		uintptr(giouring.EnterGetEvents)); errno != 0 {
		return errno
	}
	return nil
}
