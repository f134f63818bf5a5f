//go:build !linux

package vfs

import "errors"

// SyncFileSystem exists on Linux only.
func SyncFileSystem(File) error { return errors.ErrUnsupported }
