// Package storeerr judges the store's errors for the services that keep their state in the commit log.
package storeerr

import (
	"errors"

	"skylark/codec"
	"skylark/store"
)

// IsGone reports whether a read failed for good.
func IsGone(err error) bool {
	return errors.Is(err, store.ErrNotFound) || store.IsCorrupt(err) || codec.IsCorrupt(err)
}
