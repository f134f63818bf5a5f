package storage_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/replicas"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/vfs"
)

func TestChangeIsRefusedIfItStopsTheNextStart(t *testing.T) {
	const refused, accepted = true, false
	f := func(conf string, fill func(*Instance), change string, want bool) {
		t.Run(change, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: WaitingConf + conf})
				b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
				fill(b)
				synctest.Wait()
				resp := b.UpdateConfig(change + "\nfileReservedTime=7")
				shown := string(b.Call(codec.ReqGetBrokerConfig, nil, nil).Body)
				b.HangUpAndStop()
				s := b.Setup
				file, _ := config.Parse(s.Conf, "")
				changes, _ := config.Parse(change, "")
				s.Conf = file.Edited(changes.Map())
				next, err := TryStart(t, s)
				if err == nil {
					next.Stop()
				}
				require.Equal(t, want, err != nil, "the start: %v", err)
				require.Equal(t, want, resp.Code == codec.RespInvalidParameter, "the change: %s", resp.Remark)
				require.Equal(t, !want, strings.Contains(shown, "\nfileReservedTime=7\n"))
				_, err = s.FS.Stat("/data/config/broker.properties")
				require.Equal(t, want, err != nil)
			})
		})
	}
	empty := func(*Instance) {}
	plain := func(b *Instance) { b.MustSend("T", 0, "", "m") }
	waiting := func(b *Instance) { WaitingKinds["timer"](b, "") }
	delivered := func(b *Instance) { waiting(b); Elapse(time.Minute) }
	batch := func(b *Instance) { b.CreateWithAttributes("B", "+queue.type=BatchCQ"); b.MustSend("B", 0, "", "m") }
	named := func(b *Instance) {
		id := replicas.Identity{Cluster: "DefaultCluster", Name: "old", ID: 1}
		require.NoError(b.T, id.Save(b.Setup.FS, "/data/brokerIdentity"))
	}
	const ext, database = "enableConsumeQueueExt=true\nmappedFileSizeConsumeQueueExt=4096\n", "storeType=defaultRocksDB\n"
	f("", plain, "mappedFileSizeCommitLog=131072", refused)
	f("", plain, "mappedFileSizeCommitLog=32768", refused)
	f("", plain, "mappedFileSizeCommitLog=065536", accepted)
	f("", empty, "mappedFileSizeCommitLog=131072", accepted)
	f("", empty, "mappedFileSizeCommitLog=32768", accepted)
	f("", plain, "mappedFileSizeConsumeQueue=40000", refused)
	f("", plain, "mappedFileSizeConsumeQueue=19999", accepted) // it is rounded up
	f("", empty, "mappedFileSizeConsumeQueue=40000", accepted)
	f(database, plain, "mappedFileSizeConsumeQueue=40000", accepted)
	f("mapperFileSizeBatchConsumeQueue=4600\n", batch, "mapperFileSizeBatchConsumeQueue=9200", refused)
	f("", plain, "mapperFileSizeBatchConsumeQueue=9200", accepted)
	f(ext, plain, "mappedFileSizeConsumeQueueExt=8192", refused)
	f(ext, plain, "mappedFileSizeConsumeQueueExt=8192\nenableConsumeQueueExt=false", accepted)
	f("", plain, "mappedFileSizeConsumeQueueExt=8192\nenableConsumeQueueExt=true", accepted)
	f("", waiting, "mappedFileSizeTimerLog=8192", refused)
	f("", delivered, "mappedFileSizeTimerLog=8192", refused)
	f("", plain, "mappedFileSizeTimerLog=8192", accepted)
	f("", waiting, "timerPrecisionMs=500", refused)
	f("", waiting, "timerPrecisionMs=1000", accepted)
	f("", waiting, "timerPrecisionMs=500\ntimerWheelEnable=false", accepted)
	f("", delivered, "timerPrecisionMs=500", accepted)
	f(database, plain, "storeType=default", refused)
	f("", plain, "storeType=defaultRocksDB", accepted)
	f("", func(b *Instance) { b.MustSend("T", 0, "KEYS\x01k\x02", "m") }, "maxHashSlotNum=7\nmaxIndexNum=70", accepted)
	f("", empty, "maxIndexNum=1", refused)
	f("", empty, "maxMessageSize=9", refused)
	f("", named, "brokerName=new\nenableControllerMode=true\ncontrollerAddr=127.0.0.1:1", refused)
	f("", named, "brokerName=new", accepted)
}

func TestOvertakenChangeBlocksNoOtherAndCanBeUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		require.Zero(t, b.UpdateConfig("timerPrecisionMs=500").Code)
		WaitingKinds["timer"](b, "")
		Elapse(5 * time.Second)
		require.Zero(t, b.UpdateConfig("flushDiskType=SYNC_FLUSH").Code)
		require.Contains(t, b.UpdateConfig("timerPrecisionMs=200").Remark, "timerPrecisionMs=1000")
		require.Zero(t, b.UpdateConfig("timerPrecisionMs=1000").Code)
	})
}
