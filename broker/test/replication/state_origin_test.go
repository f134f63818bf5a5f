package replication_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/vfs"
	"skylark/store"
)

func TestStartKnowsWhoHasCrashed(t *testing.T) {
	const inLog, inFile = 11, 222
	b := StartLogging(t, "flushConsumerOffsetInterval=3600000\n")
	b.Commit("g", "T", 0, inLog)
	require.NoError(t, b.State.Sync())
	require.NoError(t, b.Offsets.Persist())
	crashed, options := b.Setup.FS.(*vfs.MemFS).CloneAll(), b.StoreOptions()
	b.Stop()
	const file = "/data/config/consumerOffset.json"
	text, err := vfs.ReadFile(crashed, file)
	require.NoError(t, err)
	require.Contains(t, string(text), "{0:11")
	require.NoError(t, vfs.WriteFileAtomic(crashed, file, bytes.Replace(text, []byte("{0:11"), []byte("{0:222"), 1), false))

	// written are the files that another broker has left since, when it crashed too.
	f := func(name string, written map[string]string, want int) {
		for suffix, rebuild := range map[string]bool{"": false, ", then a rebuild": true} {
			t.Run(name+suffix, func(t *testing.T) {
				s := b.Setup
				s.FS = crashed.CloneAll()
				for file, text := range written {
					require.NoError(t, vfs.WriteFileAtomic(s.FS, "/data/"+file, []byte(text), false))
				}
				if rebuild {
					tool := store.Offline{Options: options}
					tool.Options.FS, tool.Options.Listener = s.FS, store.Listener{}
					_, err := tool.Rebuild()
					require.NoError(t, err)
				}
				require.EqualValues(t, want, Start(t, s).Committed("g", "T"))
			})
		}
	}
	f("this build", nil, inLog)
	f("an earlier release", map[string]string{"abort": "4711"}, inFile)
	f("Java", map[string]string{"abort": "4711", "lock": "lock"}, inFile)
	f("Java, which leaves abort as it is", map[string]string{"lock": "lock"}, inFile)
}
