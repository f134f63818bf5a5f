//go:build !amd64

package mapped

// Prefetch does nothing on this architecture.
func Prefetch([]byte) {}
