package operations_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// Counters by name; delayed messages count; what is deleted is gone; totals survive nothing but
// stay sane.
func TestCounters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "autoDeleteUnusedStats=true\n" +
			"serverChannelMaxIdleTimeSeconds=100000\n"})
		b.Dial().Beat("c1", Consumer(t, "G", 1, "T *")) // it will fall silent
		for i := range 60 {
			b.MustSend("T", i%4, "", "plain")
		}
		for i := range 30 {
			b.MustSend("T", i%4, "DELAY\x011", "late")
		}
		for q := range 4 {
			b.WaitQueue("T", q, 15)
		}
		answer := b.Do(PullWith("G", "T", 0, 0, func(h *codec.PullMessageHeader) { h.MaxMsgNums = 10 }))
		require.Len(t, Bodies(t, answer), 10)
		time.Sleep(75 * time.Second)

		put := b.Stat("TOPIC_PUT_NUMS", "T")
		require.NotNil(t, put)
		require.EqualValues(t, 90, put.StatsHour.Sum)
		require.NotNil(t, b.Stat("TOPIC_PUT_SIZE", "T"))
		require.NotNil(t, b.Stat("BROKER_PUT_NUMS", "DefaultCluster"))
		require.Nil(t, b.Stat("BROKER_PUT_NUMS", "broker-a"))
		get := b.Stat("GROUP_GET_NUMS", "T@G")
		require.NotNil(t, get)
		require.EqualValues(t, 10, get.StatsHour.Sum)
		require.EqualValues(t, 10, b.Stat("BROKER_GET_NUMS", "DefaultCluster").StatsHour.Sum)
		require.Nil(t, b.Stat("NO_SUCH_STAT", "T"))
		require.Nil(t, b.Stat("TOPIC_PUT_NUMS", "unknown"))
		require.Nil(t, b.Stat("GROUP_GET_NUMS", "unknown@G"))

		for range 60 { // a minute at a steady rate
			b.MustSend("T", 0, "", "steady")
			time.Sleep(time.Second)
		}
		put = b.Stat("TOPIC_PUT_NUMS", "T")
		require.InEpsilon(t, float64(put.StatsMinute.Sum)/60, put.StatsMinute.TPS, 0.1)
		require.InDelta(t, 60, put.StatsMinute.Sum, 12)

		info := b.RuntimeInfo()
		for _, key := range []string{"putTps", "getTotalTps", "getFoundTps", "getMissTps", "getTransferredTps",
			"getTransferedTps", "msgPutTotalTodayMorning", "msgPutTotalTodayNow", "msgGetTotalTodayNow", "dispatchBehindBytes",
			"commitLogDiskRatio", "putMessageDistributeTime", "sendThreadPoolQueueSize", "brokerVersionDesc", "runtime",
			"scheduleMessageOffset_1", "earliestMessageTimeStamp", "pageCacheLockTimeMills"} {
			require.Contains(t, info, key, "%v", maps.Keys(info))
		}
		require.Equal(t, "0", info["dispatchBehindBytes"])
		var table body.KVTable
		b.MustCall(codec.ReqGetBrokerRuntimeInfo, nil, &table)
		require.Equal(t, info["msgPutTotalTodayNow"], table.Table["msgPutTotalTodayNow"])
		require.NotEqual(t, "0", info["msgPutTotalTodayNow"])

		b.MustCall(codec.ReqDeleteSubscriptionGroup, &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G"},
			nil)
		b.RemoveTopic("T")
		require.Nil(t, b.Stat("TOPIC_PUT_NUMS", "T"))
		require.Nil(t, b.Stat("GROUP_GET_NUMS", "T@G"))

		b = b.Restart()
		for key, value := range b.RuntimeInfo() {
			require.NotContains(t, value, "-1.", "%s is negative", key)
			require.NotContains(t, []string{"-"}, value[:min(1, len(value))], "%s is %s", key, value)
		}
	})
}

// A pull that finds nothing is a miss, and what is stored under a delay belongs to the schedule topic.
func TestCountersOfMissesAndDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateTopic("T", 1, 6)
		for range 5 {
			answer, _ := b.Pull("T", 0, 0)
			require.Equal(t, codec.RespPullNotFound, answer.Code)
		}
		b.MustSend("T", 0, "DELAY\x012", "late")
		time.Sleep(4 * time.Second)
		require.NotNil(t, b.Stat("TOPIC_PUT_NUMS", codec.ScheduleTopic))
		require.Nil(t, b.Stat("TOPIC_PUT_NUMS", "T"), "not yet")
		Elapse(2 * time.Second)
		require.NotNil(t, b.Stat("TOPIC_PUT_NUMS", "T"))
		time.Sleep(time.Minute)
		require.NotEmpty(t, b.RuntimeInfo()["getMissTps"])
		require.NotEqual(t, "0.0 0.0 0.0", b.RuntimeInfo()["getMissTps"])
	})
}
