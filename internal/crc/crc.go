// Package crc computes the checksum that every message needs.
//
// In hash/crc32, the AVX-512 code directly follows the branch that skips it. A Skylake or Cascade Lake server takes that
// branch, but runs the code speculatively when it mispredicts it, and then lowers the core's clock by up to a quarter.
// How often that happens depends on the binary's layout. On those processors, this package uses 128-bit instructions only.
package crc

import "hash/crc32"

// ieee is a variable because a branch could be mispredicted in the same way.
var ieee = crc32.ChecksumIEEE

// IEEE returns the same value as crc32.ChecksumIEEE.
func IEEE(data []byte) uint32 { return ieee(data) }
