package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queuefile"
)

func TestExpiredRocksDBQueuesKeepTheirNumbering(t *testing.T) {
	sp := newSpecimen(t, 200, nil)
	for _, keyValue := range []bool{false, true} {
		fs := sp.stopped.CloneAll()
		for _, name := range []string{queuefile.DirName, queuefile.BatchQueuesDirName, checkpoint.LogFile, checkpoint.QueuesFile,
			checkpoint.QueuesFile + ".bak", "commitlog/00000000000000000000"} {
			require.NoError(t, fs.RemoveAll("/store/"+name))
		}
		require.NoError(t, fs.MkdirAll("/store/consumequeue"))
		patch(t, fs, "/store/consumequeue/CURRENT", 0, []byte("MANIFEST-000005\n"))
		patch(t, fs, "/store/lock", 0, []byte(checkpoint.JavaLockContent))
		o, _ := damageOptions(fs)
		o.KeyValueQueues = keyValue
		want := map[base.QueueKey]QueueOffset{{Topic: "Idle"}: 1234, {Topic: "B", QueueID: 1}: 77,
			{Topic: "Idle", QueueID: 1}: QueueOffset(o.MappedFileSizeConsumeQueue)} // at the start of a file
		o.Consumed = func(visit func(string, int32, QueueOffset)) {
			for k, next := range want {
				visit(k.Topic, k.QueueID, next)
				visit(k.Topic, k.QueueID, 1)
			}
			visit("T", 0, 5000) // the log knows better
		}
		first := openStore(t, o)
		o.FS = fs.CrashClone(1)
		for _, s := range []*MessageStore{first, openStore(t, o)} {
			require.EqualValues(t, 50, s.MaxOffset("T", 0))
			for k, next := range want {
				require.Equal(t, next, mustPut(t, s, testMessage(k.Topic, k.QueueID, "x")).QueueOffset, k)
				awaitDispatch(t, s)
				require.Equal(t, next, s.MinOffset(k.Topic, k.QueueID), k)
			}
		}
	}
}
