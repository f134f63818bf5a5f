//go:build !linux

package doctor

import "runtime"

func fileSystem(string) (kind, flaw string) {
	return runtime.GOOS, "only Linux is meant for production"
}

func unsynchronized() bool { return false }
