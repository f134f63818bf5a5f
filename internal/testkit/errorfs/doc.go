// Package errorfs makes chosen file operations fail, stall or write half of what they should. It wraps any
// vfs.FS; the files and mappings it hands out are wrapped too.
//
// What fails is said by an Injector. The usual one is a Rule:
//
//	fsys := errorfs.Wrap(vfs.NewMem(), &errorfs.Rule{Ops: errorfs.OpMsync, Path: "*/commitlog/*", After: 3, Err: syscall.EIO})
//
// Stores into a mapping cannot be intercepted. To keep reads from going around the faults, Fd is always -1.
package errorfs
