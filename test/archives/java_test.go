//go:build interop

package archives

import (
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/insight"
	"skylark/test/internal/rig"
)

// Java writes, compacts, tiers and expires; Skylark gets the same settings file; Java takes the log back.
func TestTakeOverFromJava(t *testing.T) {
	rig.QuickJVMs()
	n := newNode(t)
	maps.Copy(n.settings, map[string]string{"storePathCommitLog": n.dir + "/log1," + n.dir + "/log2",
		"messageStorePlugIn": config.TieredPlugIn, "tieredStoreFilePath": n.dir + "/tier", "tieredStoreGroupCommit": "false",
		"tieredBackendServiceProvider": "org.apache.rocketmq.tieredstore.provider.PosixFileSegment",
		"tieredStoreCommitLogMaxSize":  "200000", "compactionMappedFileSize": "100000", "compactionCqMappedFileSize": "9200",
		"compactionScheduleInternal": "1000", "timerWheelEnable": "false"})
	java := n.startJava()
	n.createTopic("Tiered", map[string]string{"reserve.time": "100"})
	n.createTopic("Compacted", map[string]string{"cleanup.policy": "COMPACTION"})
	n.fill("Tiered", 0, 1000, math.MaxInt)
	n.fill("Compacted", 0, 100, 100)
	n.fill("Compacted", 100, 1000, 50)
	await(t, func() bool {
		files, _ := filepath.Glob(n.dir + "/tier/*/broker-a/Tiered/0/CONSUME_QUEUE/*")
		info, err := os.Stat(strings.Join(files, ""))
		return err == nil && info.Size() == 1000*20
	})
	await(t, func() bool { return len(n.offsets("Compacted")) < 500 })
	n.expire()
	n.fill("Tiered", 1000, 3000, math.MaxInt)

	slave := newNode(t, map[string]string{"brokerRole": "SLAVE", "brokerId": "1", "slaveReadEnable": "true",
		"syncFromLastFile": "false"})
	slave.start()
	slave.follow(n)
	require.Equal(t, n.info("commitLogMinOffset"), slave.info("commitLogMinOffset"))
	last := append(sequence(50, 100), sequence(950, 1000)...)
	await(t, func() bool { return slices.Equal(last, slave.offsets("Compacted")) })
	require.NoError(t, errors.Join(slave.process.Stop(), java.Stop()))

	n.start()
	require.Equal(t, sequence(0, 3000), n.offsets("Tiered"))
	await(t, func() bool { return slices.Equal(last, n.offsets("Compacted")) })
	n.requireFound("Tiered", "k7", 7)
	n.fill("Tiered", 3000, 5000, math.MaxInt)
	n.createTopic("Purged", map[string]string{"reserve.time": "1"})
	n.fill("Purged", 0, 10, math.MaxInt)
	purge := codec.NewRequest(codec.ReqPurgeTopic)
	codec.EncodeHeader(purge, &insight.PurgeHeader{Topic: "Purged", Before: math.MaxInt64})
	_, err := n.Client.Do(t.Context(), n.addr, purge)
	require.NoError(t, err)
	require.NoError(t, n.process.Stop())

	java = n.startJava()
	require.Equal(t, sequence(0, 5000), n.offsets("Tiered"))
	n.fill("Purged", 10, 20, math.MaxInt)
	await(t, func() bool { return slices.Equal(sequence(0, 20), n.offsets("Purged")) })
	require.NoError(t, java.Stop())

	n.start()
	require.Equal(t, sequence(10, 20), n.offsets("Purged"))
	n.fill("Compacted", 1000, 1050, 50)
	n.expire()
	require.Equal(t, sequence(0, 5000), n.offsets("Tiered"))
	await(t, func() bool { return slices.Equal(append(last[:50], sequence(1000, 1050)...), n.offsets("Compacted")) })
}

// follow tells a slave of its master, as a name server would, and waits for the copy.
func (n *node) follow(master *node) {
	req := codec.NewRequest(codec.ReqExchangeBrokerHAInfo)
	codec.EncodeHeader(req, &codec.ExchangeHAInfoHeader{MasterAddress: master.addr,
		MasterHAAddress: rig.Local(master.port + 1)})
	_, err := n.Client.Do(n.Context(), n.addr, req)
	require.NoError(n, err)
	await(n, func() bool { return n.info("commitLogMaxOffset") == master.info("commitLogMaxOffset") })
}
