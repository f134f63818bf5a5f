package replication_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestSlaveWithoutTablesInventsNothing(t *testing.T) {
	t.Parallel()
	const heartbeat = `{"clientID":"c","consumerDataSet":[{"groupName":"g"},{"groupName":"h"}]}`
	query := &struct {
		Group         string `ext:"group"`
		ConsumerGroup string `ext:"consumerGroup"`
		Topic         string `ext:"topic"`
		QueueID       int32  `ext:"queueId"`
		QueueOffset   int64  `ext:"queueOffset"`
		MaxMsgNums    int32  `ext:"maxMsgNums"`
		SysFlag       int32  `ext:"sysFlag"`
		CommitOffset  int64  `ext:"commitOffset"`
		Suspend       int64  `ext:"suspendTimeoutMillis"`
		SubVersion    int64  `ext:"subVersion"`
	}{Group: "g", ConsumerGroup: "g", Topic: "unknown", MaxMsgNums: 1}
	check := func(slave *Instance, hasTables bool) {
		p := slave.Dial()
		require.Equal(t, codec.RespSuccess, p.Call(codec.ReqHeartBeat, nil, []byte(heartbeat)).Code)
		for _, code := range []int{codec.ReqGetSubscriptionGroupConfig, codec.ReqGetTopicConfig, codec.ReqQueryConsumerOffset,
			codec.ReqPullMessage, codec.ReqQueryAssignment} {
			resp := p.Call(code, query, []byte(`{"topic":"unknown","consumerGroup":"g"}`))
			require.Equal(t, !hasTables, resp.Code == codec.RespServiceNotAvailable, "%d: %s", code, resp.Remark)
		}
		require.Equal(t, hasTables, slave.Groups.Get("g") != nil)
		require.Equal(t, hasTables, slave.Topics.Get(codec.RetryTopic("h")) != nil)
	}
	for _, create := range []string{"true", "false"} {
		check(StartBroker(t, "brokerId=1\nbrokerRole=SLAVE\nslaveReadEnable=true\nautoCreateSubscriptionGroup="+create), false)
	}
	master := StartReplica(t, "")
	slave := StartSlaveOf(t, master, "")
	slave.Eventually(func() bool { return slave.State.Status().Complete })
	master.Stop()
	check(slave.Restart(), true)
}
