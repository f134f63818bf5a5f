//go:build !linux

package vfs

// Evict has no equal here.
func Evict(File, int64, int64) {}
