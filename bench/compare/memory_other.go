//go:build !linux

package main

// feedMemory is needed on Linux only.
func feedMemory() (stop func()) { return func() {} }
