package main

import "golang.org/x/sys/unix"

// touchBytes are more than one round takes of the page cache.
const touchBytes = 1500 << 20

// touchMemory uses some free memory and frees it again. A virtual machine may give free pages back to its host, and then
// their first use costs any broker as much as the rest of a send. A busy server has no free pages, so it never pays that.
func touchMemory() {
	b, err := unix.Mmap(-1, 0, touchBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return // there is no free memory to worry about
	}
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE) // a hint
	for i := 0; i < len(b); i += unix.Getpagesize() {
		b[i] = 1
	}
	_ = unix.Munmap(b)
}
