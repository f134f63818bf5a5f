package idle

import (
	"syscall"
	_ "unsafe" // for linkname
)

// The runtime keeps these two linkable, and their signatures fixed (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// Syscall gives the P up and makes a system call that waits. An argument must not be an address on the stack, which may
// move before the call, and must not grow during it.
//
//go:nosplit
//go:norace
func Syscall(trap, a1, a2, a3, a4 uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(trap, a1, a2, a3, a4, 0, 0)
	exitsyscall()
	return errno
}
