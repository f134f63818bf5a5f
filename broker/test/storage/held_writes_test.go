package storage_test

import (
	"hash/crc32"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/vfs"
)

// checksums describes every file and directory of a broker.
func checksums(t *testing.T, fsys vfs.FS) map[string]uint32 {
	out := map[string]uint32{}
	for _, name := range Tree(t, fsys, "/data") {
		data, _ := vfs.ReadFile(fsys, name) // a directory has none
		out[name] = crc32.ChecksumIEEE(data)
	}
	return out
}

func TestRefusedSettingsLeaveTablesAndTimerAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		got := WaitingKinds["timer"](b, "")
		b.FinishLogFile()
		b.Stop()
		truncate(t, b.Setup.FS, "/data/config/topics.json", 10) // a start restores it from its backup
		before := checksums(t, b.Setup.FS)
		for key, conf := range map[string]string{
			"timerPrecisionMs":        WaitingConf + "timerPrecisionMs=500\n",
			"mappedFileSizeTimerLog":  strings.Replace(WaitingConf, "=4096", "=8192", 1),
			"mappedFileSizeCommitLog": strings.Replace(WaitingConf, "=65536", "=131072", 1),
		} {
			s := b.Setup
			s.Conf = conf
			_, err := TryStart(t, s)
			require.ErrorContains(t, err, key)
			require.Equal(t, before, checksums(t, b.Setup.FS), key)
		}
		b = Start(t, b.Setup)
		Elapse(42 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
	})
}
