package store

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
)

// In both cases the disk stays far below its limit.
func TestFileThatDoesNotFitRefusesOnlyProducers(t *testing.T) {
	for why, change := range map[string]func(*Options){
		"no room for another file": func(o *Options) { o.MessageIndexEnable = false },
		"IndexFile":                func(o *Options) { o.MaxHashSlotNum = 1 << 20 },
	} {
		synctest.Test(t, func(t *testing.T) {
			o := testOptions(vfs.NewMemWith(vfs.MemOptions{LimitBytes: 3 << 20}), "/store")
			o.MappedFileSizeCommitLog = 1 << 20
			change(&o)
			s := openStore(t, o)
			var r PutResult
			for r.Status == PutOK {
				m := testMessage("T", 0, strings.Repeat("x", 4000))
				m.Properties = codec.AppendProperty(nil, codec.PropKeys, "key")
				r = s.Append(m)
				time.Sleep(10 * time.Millisecond)
			}
			require.ErrorContains(t, r.Err, why)
			require.False(t, s.CanLead())
			require.Equal(t, PutOK, s.AppendFromReserve(testMessage("T", 0, "due")).Status)
			require.Equal(t, PutOK, s.Append(testMessage(codec.DLQTopic("G"), 0, "dead")).Status)
		})
	}
}
