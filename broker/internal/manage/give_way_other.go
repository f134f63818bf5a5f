//go:build !linux

package manage

func yieldCore() {}
