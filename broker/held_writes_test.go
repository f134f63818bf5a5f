package broker

import (
	"hash/crc32"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// checksums describes every file and directory of a broker.
func checksums(t *testing.T, fsys vfs.FS) map[string]uint32 {
	out := map[string]uint32{}
	for _, name := range tree(t, fsys, "/data") {
		data, _ := vfs.ReadFile(fsys, name) // a directory has none
		out[name] = crc32.ChecksumIEEE(data)
	}
	return out
}

func TestRefusedSettingsLeaveTablesAndTimerAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "")
		got := waitingKinds["timer"](b, "")
		b.finishLogFile()
		b.stop()
		truncate(t, b.s.fs, "/data/config/topics.json", 10) // a start restores it from its backup
		before := checksums(t, b.s.fs)
		for key, conf := range map[string]string{
			"timerPrecisionMs":        waitingConf + "timerPrecisionMs=500\n",
			"mappedFileSizeTimerLog":  strings.Replace(waitingConf, "=4096", "=8192", 1),
			"mappedFileSizeCommitLog": strings.Replace(waitingConf, "=65536", "=131072", 1),
		} {
			s := b.s
			s.conf = conf
			_, err := tryStart(t, s)
			require.ErrorContains(t, err, key)
			require.Equal(t, before, checksums(t, b.s.fs), key)
		}
		b = start(t, b.s)
		elapse(42 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
	})
}
