package storage_test

import (
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

// What the commands of mqadmin delete, and what they leave.
func TestCleanCommands(t *testing.T) {
	b := StartBroker(t, "mappedFileSizeCommitLog=1048576\ndeleteCommitLogFilesInterval=1\n")
	for _, name := range []string{"Kept", "Gone", "Old"} {
		b.MustSend(name, 0, "", "m")
		b.WaitQueue(name, 0, 1)
	}

	b.Topics.Delete("Gone") // a crash between the two halves of a deletion leaves the queues
	b.MustCall(codec.ReqCleanUnusedTopic, nil, nil)
	require.Empty(t, b.Store().Queues("Gone"))
	require.NotEmpty(t, b.Store().Queues("Kept"))

	b.MustCall(codec.ReqCleanExpiredConsumeQueue, nil, nil)
	require.NotEmpty(t, b.Store().Queues("Old"), "its message is there")

	for range 4 {
		b.MustSend("Kept", 0, "", string(make([]byte, 600<<10)))
	}
	b.WaitQueue("Kept", 0, 5)
	first := b.Store().MinPhyOffset()
	b.MustCall(codec.ReqDeleteExpiredCommitLog, nil, nil)
	log := path.Join(b.Setup.Dir, "commitlog")
	names, err := vfs.OS.List(log)
	require.NoError(t, err)
	require.Equal(t, first, b.Store().MinPhyOffset(), "nothing is older than fileReservedTime")
	for _, name := range names {
		require.NoError(t, vfs.OS.Chtimes(path.Join(log, name), time.Now().Add(-100*time.Hour)))
	}
	b.MustCall(codec.ReqDeleteExpiredCommitLog, nil, nil)
	b.Eventually(func() bool { return b.Store().MinPhyOffset() > first })
	b.MustCall(codec.ReqCleanExpiredConsumeQueue, nil, nil)
	require.Equal(t, "1", b.MustSend("Old", 0, "", "m").Get("queueOffset"), "an offset is never given twice")
	require.NotEmpty(t, b.Store().Queues("Kept"))
}
