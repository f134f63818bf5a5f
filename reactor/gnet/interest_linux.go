//go:build !poll_opt

package gnet

import (
	"os"
	"reflect"

	"golang.org/x/sys/unix"
)

// setReadInterest starts or stops the reports that the socket is readable. Errors and hang-ups are always reported. It
// runs on the connection's loop.
//
// gnet has no call for this, so the descriptor of the loop's epoll comes from an unexported field. If another version of
// gnet lacks that field, reading goes on and the budget closes connections instead; the contract tests notice that.
func (c *conn) setReadInterest(on bool) error {
	v := reflect.ValueOf(c.g.EventLoop())
	for _, name := range []string{"poller", "fd"} {
		if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
			return nil
		}
		v = v.FieldByName(name)
	}
	if !v.CanInt() {
		return nil
	}
	event := unix.EpollEvent{Fd: int32(c.FD)}
	if on {
		event.Events = unix.EPOLLIN | unix.EPOLLPRI
	}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(int(v.Int()), unix.EPOLL_CTL_MOD, c.FD, &event))
}
