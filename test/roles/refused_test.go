package roles

import (
	"hash/crc32"
	"maps"
	"path"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// snapshot returns the checksum of every file below dir.
func snapshot(t *testing.T, fs vfs.FS, dir string) map[string]uint32 {
	names, err := fs.List(dir)
	require.NoError(t, err)
	sums := map[string]uint32{}
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := fs.Stat(name)
		require.NoError(t, err)
		if info.IsDir() {
			maps.Copy(sums, snapshot(t, fs, name))
			continue
		}
		data, err := vfs.ReadFile(fs, name)
		require.NoError(t, err)
		sums[name] = crc32.ChecksumIEEE(data)
	}
	return sums
}

func TestRefusedStartChangesNothing(t *testing.T) {
	for cause, files := range map[string][]string{"brokerName": {"brokerIdentity", "brokerIdentity.copy"},
		"epochs": {"epochFileCheckpoint", "epochFileCheckpoint.copy", "epochFileCheckpoint.bak"}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, "timerWheelEnable=false\n")
			defer s.close()
			m := s.settled(1)
			s.createTopic("T")
			s.mustSend("T", 3)
			s.kill(0)
			for _, name := range files {
				require.NoError(t, vfs.WriteFileAtomic(m.fs, "/data/"+name, []byte("c#other#1"), false))
			}
			before := snapshot(t, m.fs, "/data")
			_, err := s.try(0)
			require.ErrorContains(t, err, cause)
			require.Equal(t, before, snapshot(t, m.fs, "/data"))
		})
	}
}
