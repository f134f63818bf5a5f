package vfs

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// ErrFault reports that the kernel could not supply a page of a mapping (SIGBUS).
var ErrFault = errors.New("vfs: fault on a mapped file: the disk is full or failing, or the file was truncated")

// ArmFault makes a fault on a mapping panic in this goroutine instead of ending the process. It returns the previous
// setting, for CatchFault.
func ArmFault() (wasArmed bool) { return debug.SetPanicOnFault(true) }

// CatchFault ends what ArmFault began and turns a fault into ErrFault. Other panics pass. Use it as
//
//	defer vfs.CatchFault(vfs.ArmFault(), &err)
//
// err may be nil if the function's other results already tell of a failure. Locks taken further down the stack must be
// released by deferred calls.
func CatchFault(wasArmed bool, err *error) {
	debug.SetPanicOnFault(wasArmed)
	switch r := recover().(type) {
	case nil:
	case interface{ Addr() uintptr }:
		if err != nil {
			*err = fmt.Errorf("%w (address %#x)", ErrFault, r.Addr())
		}
	default:
		panic(r)
	}
}
