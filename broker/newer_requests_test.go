package broker

import (
	"cmp"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

// The tests of this file cover the requests and fields that RocketMQ 5.5 added.

func TestQueryByTag(t *testing.T) {
	for _, conf := range []string{"", "enableConsumeQueueExt=true\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := virtualBroker(t, conf)
			began := time.Now().UnixMilli()
			for i := range 400 {
				tag := cmp.Or(map[int]string{0: "Aa", 151: "Aa", 399: "Aa", 7: "a || b"}[i], "BB") // Aa and BB have one hash
				b.mustSend("T", i%2, "KEYS\x01k\x02TAGS\x01"+tag, strconv.Itoa(i))
				time.Sleep(time.Millisecond)
			}
			query := func(kind, tag string, limit int32, from, to int64) *codec.Command {
				return b.call(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: "T", Key: tag, IndexType: kind,
					MaxNum: limit, BeginTimestamp: began + from, EndTimestamp: began + to}, nil)
			}
			require.Equal(t, []string{"0", "151", "399"}, bodies(t, query("T", "Aa", 64, -began, math.MaxInt64-began)))
			require.Equal(t, []string{"151"}, bodies(t, query("T", "Aa", 64, 151, 151)))
			require.Equal(t, []string{"396", "397", "398"}, bodies(t, query("T", "BB", 3, 0, 1000)))
			require.Equal(t, []string{"7"}, bodies(t, query("T", "a || b", 64, 0, 1000)))
			require.Equal(t, codec.RespQueryNotFound, query("T", "k", 64, 0, 1000).Code)
			require.Equal(t, codec.RespQueryNotFound, query("K", "Aa", 64, 0, 1000).Code)
			require.Equal(t, codec.RespInvalidParameter, query("X", "k", 64, 0, 1000).Code)
			b.stop()
		})
	}
}

func TestNotificationFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "maxMessageFilterNumForNotification=2\n")
		watch := func(kind, exp string, millis int64) *codec.Command {
			return request(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1,
				PollTime: millis, ExpType: kind, Exp: exp}, nil)
		}
		b.mustSend("T", 0, "TAGS\x01other", "m")
		note := b.begin(watch("TAG", "wanted", 20000))
		b.mustSend("T", 0, "TAGS\x01other", "m")
		synctest.Wait()
		require.Empty(t, note)
		b.mustSend("T", 1, "TAGS\x01wanted\x02n\x015", "m")
		require.Equal(t, "true", await(t, note).Get("hasMsg"))
		require.Equal(t, "true", b.do(watch("SQL92", "n = 5", 0)).Get("hasMsg"))
		require.Equal(t, "false", b.do(watch("SQL92", "n = 6", 0)).Get("hasMsg"))
		require.Equal(t, codec.RespSubscriptionParseFailed, b.do(watch("SQL92", "n =", 0)).Code)
		b.mustSend("T", 0, "TAGS\x01other", "m")
		synctest.Wait()
		require.Equal(t, "true", b.do(watch("SQL92", "n = 6", 0)).Get("hasMsg"), "too many to look at")
		b.stop()
	})
}

func TestDeleteLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, "")
		for _, name := range []string{"A", "B", "C"} {
			b.mustSend(name, 0, "", "m")
			b.createGroup(name, func(*body.SubscriptionGroupConfig) {})
			b.commit(name, "A", 0, 1)
		}
		f := func(code int, text string, want int) {
			t.Helper()
			require.Equal(t, want, b.call(code, nil, []byte(text)).Code)
		}
		f(codec.ReqDeleteTopicInBrokerList, `{"topicList":["A","SCHEDULE_TOPIC_XXXX"]}`, codec.RespInvalidParameter)
		f(codec.ReqDeleteTopicInBrokerList, `{}`, codec.RespInvalidParameter)
		f(codec.ReqDeleteTopicInBrokerList, `{"topicList":["B","C","B","unknown"]}`, codec.RespSuccess)
		f(codec.ReqDeleteSubscriptionGroupList, `{"groupNameList":["A",""]}`, codec.RespInvalidParameter)
		f(codec.ReqDeleteSubscriptionGroupList, `{"groupNameList":["B","C"],"cleanOffset":true}`, codec.RespSuccess)
		for name, kept := range map[string]bool{"A": true, "B": false, "C": false} {
			require.Equal(t, kept, b.topics.Get(name) != nil, name)
			require.Equal(t, kept, b.groups.Get(name) != nil, name)
		}
		require.Equal(t, []string{"A"}, b.offsets.GroupsOf("A"))
		b.stop()
	})
}

func TestAnswersThatDependOnTheClientVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, lmqConf+"maxLmqConsumeQueueNum=1\n")
		b.mustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a", "m")
		f := func(build func() *codec.Command, old, newest int) {
			t.Helper()
			require.Equal(t, old, b.do(build()).Code)
			req := build()
			req.Version = codec.Version550 + 2
			require.Equal(t, newest, b.do(req).Code)
		}
		for name, want := range map[string]int{"": 0, "T": 0, "%LMQ%a": 0, "U": codec.RespNoPermission} {
			f(func() *codec.Command {
				return request(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Topic: name}, nil)
			}, 0, want)
		}
		another := func() *codec.Command { return sendRequest("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%b", []byte("m")) }
		f(another, codec.RespSystemError, codec.RespLMQQuotaExceeded)
		b.o.Config.Override("enableLmqQuota", "false")
		f(another, 0, 0)
		b.stop()
	})
}
