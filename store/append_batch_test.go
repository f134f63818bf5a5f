package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Java's 5.x producers give a batch an id, and with autoBatch the keys of all its messages.
func TestMessagesOfABatchKeepTheirIdsKeysAndTags(t *testing.T) {
	s := openStore(t, testOptions(vfs.NewMem(), "/store"))
	const shared = "UNIQ_KEY\x01batch\x02KEYS\x01a b\x02TAGS\x01t\x02CLUSTER\x01c\x02"
	entries := [][2]string{
		{"UNIQ_KEY\x01first\x02KEYS\x01a\x02TAGS\x01u", "UNIQ_KEY\x01first\x02KEYS\x01a\x02TAGS\x01u\x02CLUSTER\x01c\x02"},
		{"UNIQ_KEY\x01second\x02", "UNIQ_KEY\x01second\x02KEYS\x01a b\x02TAGS\x01t\x02CLUSTER\x01c\x02"},
		{"CLUSTER\x01mine\x02", "CLUSTER\x01mine\x02" + shared},
		{"", shared},
	}
	m := batchWith(t, entries[0][0], entries[1][0], entries[2][0], entries[3][0])
	m.Properties = []byte(shared)
	r := s.PutBatch(m)
	require.Equal(t, PutOK, r.Status, "%v", r.Err)
	for i, e := range entries {
		rec, err := readRecord(s, r.PhyOffsets[i])
		require.NoError(t, err)
		require.Equal(t, e[1], string(rec.Properties))
	}
}
