//go:build !poll_opt

package gnet

import (
	"os"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	gn "github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"skylark/internal/idle"
)

// poller is the epoll of a loop. gnet has no calls for what is done with it here, so it comes from unexported fields. If
// another version of gnet lacks them, poller does nothing, and the tests notice that.
type poller struct {
	epoll unix.PollFd
	// tasks is not 0 from when somebody gives the loop a task, and wakes it, until the loop has run its tasks.
	tasks *int32
	pace  idle.Pace
}

func (p *poller) find(el gn.EventLoop) {
	field := func(v reflect.Value, name string) reflect.Value {
		if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		return v.FieldByName(name)
	}
	theirs := field(reflect.ValueOf(el), "poller")
	if fd, tasks := field(theirs, "fd"), field(theirs, "wakeupCall"); fd.CanInt() && tasks.Kind() == reflect.Int32 {
		p.epoll, p.tasks = unix.PollFd{Fd: int32(fd.Int()), Events: unix.POLLIN}, (*int32)(tasks.Addr().UnsafePointer())
	}
}

// setReadInterest starts or stops the reports that a socket is readable. Errors and hang-ups are always reported. It runs
// on the loop.
func (p *poller) setReadInterest(fd int, on bool) error {
	if p.tasks == nil {
		return nil // the budget closes connections instead
	}
	event := unix.EpollEvent{Fd: int32(fd)}
	if on {
		event.Events = unix.EPOLLIN | unix.EPOLLPRI
	}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(int(p.epoll.Fd), unix.EPOLL_CTL_MOD, fd, &event))
}

// endTurn makes a sparse loop wait for its next event here, without a P, so that gnet finds it without waiting.
//
// Nothing that gnet has yet to do is held up. Sockets are level-triggered, so those that it has not read still make the
// epoll readable. The wake-up for tasks is reported only once, and therefore a loop with tasks does not wait.
func (p *poller) endTurn() {
	if p.pace.Turn(time.Now()); p.pace.Sparse() && p.tasks != nil && atomic.LoadInt32(p.tasks) == 0 {
		_ = idle.Syscall(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&p.epoll)), 1, 0, 0) // after a signal gnet waits
	}
}
