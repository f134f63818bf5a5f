package mapped

// Prefetch asks the CPU to load b into its cache. It does not wait, and it never faults.
//
//go:noescape
func Prefetch(b []byte)
