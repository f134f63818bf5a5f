package messaging_test

import (
	"cmp"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// The tests of this file cover the requests and fields that RocketMQ 5.5 added.

func TestQueryByTag(t *testing.T) {
	for _, conf := range []string{"", "enableConsumeQueueExt=true\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, conf)
			began := time.Now().UnixMilli()
			for i := range 400 {
				tag := cmp.Or(map[int]string{0: "Aa", 151: "Aa", 399: "Aa", 7: "a || b"}[i], "BB") // Aa and BB have one hash
				b.MustSend("T", i%2, "KEYS\x01k\x02TAGS\x01"+tag, strconv.Itoa(i))
				time.Sleep(time.Millisecond)
			}
			query := func(kind, tag string, limit int32, from, to int64) *codec.Command {
				return b.Call(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: "T", Key: tag, IndexType: kind,
					MaxNum: limit, BeginTimestamp: began + from, EndTimestamp: began + to}, nil)
			}
			require.Equal(t, []string{"0", "151", "399"}, Bodies(t, query("T", "Aa", 64, -began, math.MaxInt64-began)))
			require.Equal(t, []string{"151"}, Bodies(t, query("T", "Aa", 64, 151, 151)))
			require.Equal(t, []string{"396", "397", "398"}, Bodies(t, query("T", "BB", 3, 0, 1000)))
			require.Equal(t, []string{"7"}, Bodies(t, query("T", "a || b", 64, 0, 1000)))
			require.Equal(t, codec.RespQueryNotFound, query("T", "k", 64, 0, 1000).Code)
			require.Equal(t, codec.RespQueryNotFound, query("K", "Aa", 64, 0, 1000).Code)
			require.Equal(t, codec.RespInvalidParameter, query("X", "k", 64, 0, 1000).Code)
			b.Stop()
		})
	}
}

func TestNotificationFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "maxMessageFilterNumForNotification=2\n")
		watch := func(kind, exp string, millis int64) *codec.Command {
			return Request(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1,
				PollTime: millis, ExpType: kind, Exp: exp}, nil)
		}
		b.MustSend("T", 0, "TAGS\x01other", "m")
		note := b.Begin(watch("TAG", "wanted", 20000))
		b.MustSend("T", 0, "TAGS\x01other", "m")
		synctest.Wait()
		require.Empty(t, note)
		b.MustSend("T", 1, "TAGS\x01wanted\x02n\x015", "m")
		require.Equal(t, "true", Await(t, note).Get("hasMsg"))
		require.Equal(t, "true", b.Do(watch("SQL92", "n = 5", 0)).Get("hasMsg"))
		require.Equal(t, "false", b.Do(watch("SQL92", "n = 6", 0)).Get("hasMsg"))
		require.Equal(t, codec.RespSubscriptionParseFailed, b.Do(watch("SQL92", "n =", 0)).Code)
		b.MustSend("T", 0, "TAGS\x01other", "m")
		synctest.Wait()
		require.Equal(t, "true", b.Do(watch("SQL92", "n = 6", 0)).Get("hasMsg"), "too many to look at")
		b.Stop()
	})
}

func TestDeleteLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		for _, name := range []string{"A", "B", "C"} {
			b.MustSend(name, 0, "", "m")
			b.CreateGroup(name, nil)
			b.Commit(name, "A", 0, 1)
		}
		f := func(code int, text string, want int) {
			t.Helper()
			require.Equal(t, want, b.Call(code, nil, []byte(text)).Code)
		}
		f(codec.ReqDeleteTopicInBrokerList, `{"topicList":["A","SCHEDULE_TOPIC_XXXX"]}`, codec.RespInvalidParameter)
		f(codec.ReqDeleteTopicInBrokerList, `{}`, codec.RespInvalidParameter)
		f(codec.ReqDeleteTopicInBrokerList, `{"topicList":["B","C","B","unknown"]}`, codec.RespSuccess)
		f(codec.ReqDeleteSubscriptionGroupList, `{"groupNameList":["A",""]}`, codec.RespInvalidParameter)
		f(codec.ReqDeleteSubscriptionGroupList, `{"groupNameList":["B","C"],"cleanOffset":true}`, codec.RespSuccess)
		for name, kept := range map[string]bool{"A": true, "B": false, "C": false} {
			require.Equal(t, kept, b.Topics.Get(name) != nil, name)
			require.Equal(t, kept, b.Groups.Get(name) != nil, name)
		}
		require.Equal(t, []string{"A"}, b.Offsets.GroupsOf("A"))
		b.Stop()
	})
}

func TestAnswersThatDependOnTheClientVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, lmqConf+"maxLmqConsumeQueueNum=1\n")
		b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a", "m")
		f := func(build func() *codec.Command, old, newest int) {
			t.Helper()
			require.Equal(t, old, b.Do(build()).Code)
			req := build()
			req.Version = codec.Version550 + 2
			require.Equal(t, newest, b.Do(req).Code)
		}
		for name, want := range map[string]int{"": 0, "T": 0, "%LMQ%a": 0, "U": codec.RespNoPermission} {
			f(func() *codec.Command {
				return Request(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Topic: name}, nil)
			}, 0, want)
		}
		another := func() *codec.Command { return SendRequest("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%b", []byte("m")) }
		f(another, codec.RespSystemError, codec.RespLMQQuotaExceeded)
		b.Options.Config.Override("enableLmqQuota", "false")
		f(another, 0, 0)
		b.Stop()
	})
}
