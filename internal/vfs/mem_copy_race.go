//go:build race

package vfs

// copyUnseen copies without telling the race detector. It is a loop because the built-in copy reports from
// inside the runtime, whatever its caller is marked with.
//
//go:norace
func copyUnseen(dst, src []byte) int {
	n := min(len(dst), len(src))
	i := 0
	for ; i+64 <= n; i += 64 {
		*(*[64]byte)(dst[i:]) = [64]byte(src[i:])
	}
	for ; i < n; i++ {
		dst[i] = src[i]
	}
	return n
}

// samePage compares without telling the race detector, which a comparison of the whole arrays would do.
//
//go:norace
func samePage(a, b *memPage) bool {
	for i := 0; i < PageSize && a != b; i += 8 {
		if [8]byte(a[i:]) != [8]byte(b[i:]) {
			return false
		}
	}
	return true
}
