package crc

import "hash/crc32"

// The fields of CPUID's leaf 1.
const (
	familyAndModel = 0x0fff0ff0
	skylakeServer  = 0x00050650 // also Cascade Lake and Cooper Lake
	pclmulqdq      = 1 << 1
)

// blockBytes is the least that fold takes. Below it, hash/crc32 uses a table.
const blockBytes, laneBytes = 64, 16

// factors are polynomials over GF(2) with their bits reversed. P is the polynomial of the CRC.
type factors struct {
	block, lane [2]uint64 // move the two halves of a lane forward by a block or a lane
	barrett     [2]uint64 // x^95 / P, and P
}

var ieeeFactors = factors{forward(blockBytes), forward(laneBytes), [2]uint64{0xb4e5b025f7011641, crc32.IEEE<<1 | 1}}

func init() {
	if version, features := cpuid(); version&familyAndModel == skylakeServer && features&pclmulqdq != 0 {
		ieee = ieee128
	}
}

// forward allows for the 33 bits by which the product with a 32-bit factor is shifted within a lane.
func forward(bytes int) [2]uint64 { return [2]uint64{power(8*bytes + 64 - 33), power(8*bytes - 33)} }

// power returns x^n mod P.
func power(n int) uint64 {
	p := uint64(1 << 31)
	for range n {
		p = p>>1 ^ p&1*crc32.IEEE
	}
	return p
}

func ieee128(data []byte) (sum uint32) {
	if n := len(data) &^ (laneBytes - 1); n >= blockBytes {
		sum, data = fold(data[:n], &ieeeFactors), data[n:]
	}
	return crc32.Update(sum, crc32.IEEETable, data)
}

// fold returns the checksum of four or more whole lanes, by carry-less multiplication.
//
//go:noescape
func fold(data []byte, f *factors) uint32

func cpuid() (version, features uint32)
