package checkpoint

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Other releases read these files.
func TestStoredBytes(t *testing.T) {
	fsys := vfs.NewMem()
	int64s := func(values ...int64) string {
		b, err := binary.Append(nil, binary.BigEndian, values)
		require.NoError(t, err)
		return string(b)
	}
	var log Log
	require.NoError(t, log.Open(fsys, "/", LogMark{1, 2, FileSizes{3, 4, 5, 6}}))
	require.NoError(t, log.Close())
	c := NewQueues(fsys, "/")
	require.NoError(t, c.Save(func() (QueueMarks, error) { return QueueMarks{LogEnd: 9, Complete: true}, nil }))
	_, err := c.SaveDeletion("T", 5, c.Saves())
	require.NoError(t, err)
	page := "SKYLOG01" + int64s(1, 2, 3, 4, 5, 6) + "\xf8\xb0\x2d\x5a" + strings.Repeat("\x00", 4096-60)
	marks := "skylark-queues 1\nlog 9\ndispatched 0\nindexed 0\ntable\ncrc 07ce9637\n"
	deletions := "skylark-queues 1\nlog 0\ndispatched 0\nindexed 0\ndeleted 5 \"T\"\namends 130979383\ncrc fefaa30d\n"
	for name, want := range map[string]string{
		"/logCheckpoint":       page + page,
		"/queueCheckpoint":     marks,
		"/queueCheckpoint.bak": marks,
		"/queueDeletions":      deletions,
		"/queueDeletions.bak":  deletions,
	} {
		got, err := vfs.ReadFile(fsys, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got), name)
	}
}
