package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// A master is fenced when its lease ends. It cannot know whether the controllers have elected another one.
func TestFenceNamesTheLease(t *testing.T) {
	s := openStore(t, testOptions(vfs.NewMem(), "/store"))
	s.Fence(true)
	refused := s.Put(testMessage("T", 0, "m"))
	require.Equal(t, ServiceNotAvailable, refused.Status)
	require.ErrorContains(t, refused.Err, "the master's lease has ended")
	s.Fence(false)
	mustPut(t, s, testMessage("T", 0, "m"))
}
