package store

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

func TestDeletionOfATopicWithoutQueuesIsRemembered(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, testOptions(fs, "/store"))
	end := mustPut(t, s, testMessage("Other", 0, "waits for T")).EndOffset
	require.NoError(t, s.DeleteTopic("T"))
	s, _ = recoverStore(t, killStore(t, fs, s))
	require.Equal(t, map[string]PhyOffset{"T": end}, s.Deletions())
}

func TestReplicaAppliesADeletionEarlyOrLate(t *testing.T) {
	for _, late := range []bool{false, true} {
		master := openStore(t, testOptions(vfs.NewMem(), "/store"))
		fillStore(t, master, 8, "old")
		require.NoError(t, master.DeleteTopic("T"))
		mustPut(t, master, testMessage("T", 0, "new"))

		fs := vfs.NewMem()
		slave := followerStore(t, testOptions(fs, "/store"))
		if !late {
			require.NoError(t, slave.DeleteTopicBefore("T", master.DeletedBefore("T")))
		}
		copyLog(t, master, slave, 0, 4096, rand.New(rand.NewPCG(1, 1)))
		awaitDispatch(t, slave)
		require.NoError(t, slave.DeleteTopicBefore("T", master.DeletedBefore("T")))
		for range 2 {
			require.Equal(t, []string{"new"}, bodies(t, slave, "T", 0))
			require.Empty(t, bodies(t, slave, "T", 1))
			fs = killStore(t, fs, slave)
			slave, _ = recoverStore(t, fs)
		}
	}
}

func TestDeletionOfALightQueueExpiresWithTheLog(t *testing.T) {
	s, _ := cleanStore(t, vfs.NewMem(), nil)
	for _, name := range []string{"%LMQ%old", "%LMQ%new"} {
		for range 2 {
			mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 6<<10)))
		}
		require.NoError(t, s.DeleteTopic(name))
	}
	awaitDispatch(t, s)
	require.Len(t, s.Deletions(), 2)
	age(t, s, 1)
	s.DeleteExpiredFiles()
	require.Eventually(t, func() bool { return s.DeletedBefore("%LMQ%old") == 0 }, testutil.Wait, testutil.Tick)
	require.NotZero(t, s.DeletedBefore("%LMQ%new"))
}
