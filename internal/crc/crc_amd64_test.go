package crc

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryLengthAndAlignmentMatchesTheStandardLibrary(t *testing.T) {
	sum := IEEE
	if _, features := cpuid(); features&pclmulqdq != 0 {
		sum = ieee128 // also on processors that do not need it
	}
	random := make([]byte, 4<<20+77)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(random)
	for _, data := range [][]byte{random, make([]byte, 2000), bytes.Repeat([]byte{0xff}, 2000)} {
		require.Equal(t, crc32.ChecksumIEEE(data), sum(data))
		for from := range laneBytes {
			for n := range 1200 {
				part := data[from : from+n]
				require.Equal(t, crc32.ChecksumIEEE(part), sum(part), "%d bytes from %d", n, from)
			}
		}
	}
}

func BenchmarkIEEE(b *testing.B) {
	for _, size := range []int{100, 1 << 10, 64 << 10} {
		for name, sum := range map[string]func([]byte) uint32{"own": IEEE, "standard": crc32.ChecksumIEEE} {
			b.Run(fmt.Sprint(size, "/", name), func(b *testing.B) {
				data := make([]byte, size)
				for b.Loop() {
					sum(data)
				}
			})
		}
	}
}
