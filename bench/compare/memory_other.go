//go:build !linux

package main

// touchMemory is needed on Linux only.
func touchMemory() {}
