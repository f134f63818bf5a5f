package broker

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store"
)

func TestStartKnowsWhoHasCrashed(t *testing.T) {
	const inLog, inFile = 11, 222
	b := startLogging(t, "flushConsumerOffsetInterval=3600000\n")
	b.commit("g", "T", 0, inLog)
	require.NoError(t, b.state.Sync())
	require.NoError(t, b.offsets.Persist())
	crashed, options := b.s.fs.(*vfs.MemFS).CloneAll(), b.storeOptions()
	b.stop()
	const file = "/data/config/consumerOffset.json"
	text, err := vfs.ReadFile(crashed, file)
	require.NoError(t, err)
	require.Contains(t, string(text), "{0:11")
	require.NoError(t, vfs.WriteFileAtomic(crashed, file, bytes.Replace(text, []byte("{0:11"), []byte("{0:222"), 1), false))

	// written are the files that another broker has left since, when it crashed too.
	f := func(name string, written map[string]string, want int) {
		for suffix, rebuild := range map[string]bool{"": false, ", then a rebuild": true} {
			t.Run(name+suffix, func(t *testing.T) {
				s := b.s
				s.fs = crashed.CloneAll()
				for file, text := range written {
					require.NoError(t, vfs.WriteFileAtomic(s.fs, "/data/"+file, []byte(text), false))
				}
				if rebuild {
					tool := store.Offline{Options: options}
					tool.Options.FS, tool.Options.Listener = s.fs, store.Listener{}
					_, err := tool.Rebuild()
					require.NoError(t, err)
				}
				require.EqualValues(t, want, start(t, s).committed("g", "T"))
			})
		}
	}
	f("this build", nil, inLog)
	f("an earlier release", map[string]string{"abort": "4711"}, inFile)
	f("Java", map[string]string{"abort": "4711", "lock": "lock"}, inFile)
	f("Java, which leaves abort as it is", map[string]string{"lock": "lock"}, inFile)
}
