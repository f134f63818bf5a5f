package storeconf

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
)

func TestOnlyANewStoreOnASmallVolumeGetsSmallFiles(t *testing.T) {
	f := func(volume int64, conf, filledDir string, logBytes, indexEntries int) {
		t.Helper()
		disk, set := vfs.NewMem(), config.NewBrokerSet()
		disk.SetLimit(volume)
		if filledDir != "" {
			require.NoError(t, vfs.WriteSecret(disk, filledDir+"/00000000000000000000", nil))
		}
		testconf.Load(t, set, "storePathRootDir=/data\n"+conf)
		_, err := ChooseDefaults(disk, set, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		require.Equal(t, logBytes, set.Store().MappedFileSizeCommitLog)
		require.Equal(t, indexEntries, set.Store().MaxIndexNum)
	}
	f(2<<30, "", "", 16<<20, 400_000)
	f(2<<30, "maxIndexNum=20000000", "", 16<<20, 20_000_000)
	f(2<<30, "maxMessageSize=16777216", "", 32<<20, 400_000)
	f(3<<30, "", "", 1<<30, 20_000_000)
	f(2<<30, "mappedFileSizeCommitLog=1073741824", "", 1<<30, 400_000)
	f(512<<20, "mappedFileSizeCommitLog=33554432", "", 32<<20, 400_000)
	for _, replica := range []string{"brokerRole=SLAVE\nbrokerId=1", "brokerRole=SYNC_MASTER",
		"enableControllerMode=true\ncontrollerAddr=127.0.0.1:9878"} {
		f(2<<30, replica, "", 1<<30, 400_000)
		f(1100<<20, replica, "", 1<<30, 400_000)
		f(512<<20, replica, "/data/commitlog", 1<<30, 20_000_000)
	}
	f(1<<30, "", "/data/commitlog", 1<<30, 20_000_000)
	f(1<<30, "storePathCommitLog=/a,/b", "/b", 1<<30, 20_000_000)
}
