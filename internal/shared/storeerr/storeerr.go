// Package storeerr judges the store's errors for the services that keep their state in the commit log.
package storeerr

import (
	"errors"
	"log/slog"

	"skylark/codec"
	"skylark/store"
)

// IsGone reports whether a read failed for good.
func IsGone(err error) bool {
	return errors.Is(err, store.ErrNotFound) || store.IsCorrupt(err) || codec.IsCorrupt(err)
}

// RetryLevel is the level at which to log a write that is repeated. After a change of role, the next master makes it.
func RetryLevel(err error) slog.Level {
	if errors.Is(err, store.ErrNotMaster) {
		return slog.LevelInfo
	}
	return slog.LevelError
}
