//go:build !race

package vfs

// copyUnseen is copy; see mem_copy_race.go.
func copyUnseen(dst, src []byte) int { return copy(dst, src) }

func samePage(a, b *memPage) bool { return a == b || *a == *b }
