package operations_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// A static topic is in the routes with its mapping, and what tools ask for has it; an error changes nothing.
func TestStaticTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := NewNamesrv(t)
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns, Conf: "namesrvAddr=ns1:9876\n" +
			"serverChannelMaxIdleTimeSeconds=1000000\n"})
		synctest.Wait()
		ns.Take()
		mapped := func() *body.TopicQueueMappingInfo { // of the last registration
			synctest.Wait()
			list := ns.Take()
			require.NotEmpty(t, list)
			var reg body.RegisterBrokerBody
			require.NoError(t, body.Decode(list[len(list)-1].Body, &reg))
			return reg.TopicConfigSerializeWrapper.TopicQueueMappingInfoMap["T"]
		}
		must := func(req *codec.Command) {
			t.Helper()
			answer := b.Do(req)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		}
		must(StaticRequest(t, "T", 10, 2, nil))
		require.Equal(t, map[int32]int32{0: 0, 1: 1}, mapped().CurrIDMap)
		must(StaticRequest(t, "T", 20, 2, nil)) // the topic itself has not changed
		require.EqualValues(t, 20, mapped().Epoch)

		yes := true
		lo := &codec.TopicRequestHeader{Topic: "T", TopicHeader: codec.TopicHeader{Logical: &yes}}
		detail := func() *body.TopicQueueMappingDetail {
			var c body.TopicConfigAndQueueMapping
			b.MustCall(codec.ReqGetTopicConfig, lo, &c)
			require.EqualValues(t, 2, c.WriteQueueNums)
			return c.MappingDetail
		}
		require.Len(t, detail().HostedQueues, 2)
		var all body.TopicConfigAndMappingSerializeWrapper
		b.MustCall(codec.ReqGetAllTopicConfig, nil, &all)
		require.Len(t, all.TopicQueueMappingDetailMap["T"].HostedQueues, 2)

		f := func(code int, req *codec.Command) {
			t.Helper()
			answer := b.Do(req)
			require.Equal(t, code, answer.Code, answer.Remark)
			require.EqualValues(t, 20, detail().Epoch)
		}
		f(codec.RespInvalidParameter, StaticRequest(t, "T", 10, 2, nil))
		f(codec.RespInvalidParameter, StaticRequest(t, "T", 30, 2,
			func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) { h.Perm = 64 }))
		f(codec.RespInvalidParameter, StaticRequest(t, "T", 30, 2,
			func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) { h.WriteQueueNums = 1 }))
		f(codec.RespInvalidParameter, StaticRequest(t, "T", 30, 2,
			func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) { h.TopicFilterType = "NONE" }))
		f(codec.RespInvalidParameter, StaticRequest(t, "T", 30, 2,
			func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) { d.Topic = "U" }))
		f(codec.RespInvalidParameter, StaticRequest(t, "T", 30, 2,
			func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) { d.TotalQueues = 1 }))
		f(codec.RespInvalidParameter, StaticRequest(t, codec.ScheduleTopic, 30, 2, nil))
		broken := StaticRequest(t, "T", 30, 2, nil)
		broken.Body = []byte("{")
		f(codec.RespInvalidParameter, broken)
		require.Nil(t, b.Statics.Get(codec.ScheduleTopic))

		b.MustSend("T", 1, "", "m")
		b = b.Restart()
		require.Len(t, detail().HostedQueues, 2)
		require.Equal(t, map[int32]int32{0: 0, 1: 1}, mapped().CurrIDMap)
		b.RemoveTopic("T")
		require.Nil(t, b.Statics.Get("T"))
	})
}
