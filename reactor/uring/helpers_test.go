//go:build iouring && linux

package uring

import "time"

// waitLimit is how long a test waits for what must happen, looking every tick.
const (
	waitLimit = 20 * time.Second
	tick      = time.Millisecond
)
