// Package zerocopy carries message bytes from a mapped file to a socket without passing them through the Go
// heap: Segments are ranges of mappings, each holding a reference on the file behind it; Vec hands many runs
// to the kernel in one call.
//
// A run of MinSendfileBytes or more goes by sendfile, shorter ones together by writev. splice is no faster than
// sendfile, and MSG_ZEROCOPY is slower than a copy on loopback; it may be worth a trial with a network card that sends
// from memory.
//
// After sendfile the kernel uses the file's pages until the peer has acknowledged them, which may be after the last
// reference. So a file may be unlinked or unmapped, but never used again for other records.
package zerocopy
