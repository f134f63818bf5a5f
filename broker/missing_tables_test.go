package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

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
	check := func(slave *testBroker, hasTables bool) {
		p := slave.dial()
		require.Equal(t, codec.RespSuccess, p.call(codec.ReqHeartBeat, nil, []byte(heartbeat)).Code)
		for _, code := range []int{codec.ReqGetSubscriptionGroupConfig, codec.ReqGetTopicConfig, codec.ReqQueryConsumerOffset,
			codec.ReqPullMessage, codec.ReqQueryAssignment} {
			resp := p.call(code, query, []byte(`{"topic":"unknown","consumerGroup":"g"}`))
			require.Equal(t, !hasTables, resp.Code == codec.RespServiceNotAvailable, "%d: %s", code, resp.Remark)
		}
		require.Equal(t, hasTables, slave.groups.Get("g") != nil)
		require.Equal(t, hasTables, slave.topics.Get(codec.RetryTopic("h")) != nil)
	}
	for _, create := range []string{"true", "false"} {
		check(startBroker(t, "brokerId=1\nbrokerRole=SLAVE\nslaveReadEnable=true\nautoCreateSubscriptionGroup="+create), false)
	}
	master := startWithHAPort(t, "")
	slave := startSlaveOf(t, master, "")
	slave.eventually(func() bool { return slave.state.Status().Complete })
	master.stop()
	check(slave.restart(), true)
}
