package messaging_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// Every limit holds on every path, and nothing that was refused is found after a kill.
func TestSizeLimits(t *testing.T) {
	const limit = 4 << 20
	b := Start(t, Setup{FS: vfs.NewMem(),
		Conf: "mappedFileSizeCommitLog=16777216\nautoCreateSubscriptionGroup=true\n"})
	stored := map[string]int{}
	var largest *codec.Command
	f := func(name string, code int, req *codec.Command) *codec.Command {
		t.Helper()
		answer := b.Do(req)
		require.Equal(t, code, answer.Code, "%s: %s", name, answer.Remark)
		if code == codec.RespSuccess {
			stored[name]++
		} else {
			require.NotEmpty(t, answer.Remark)
		}
		return answer
	}
	plain := func(props string, data []byte) *codec.Command { return SendRequest("T", 0, props, data) }
	largest = f("a", codec.RespSuccess, plain("", make([]byte, limit)))
	f("a+1", codec.RespMessageIllegal, plain("", make([]byte, limit+1)))
	// What the broker adds counts: UNIQ_KEY, MSG_REGION, TRACE_ON and CLUSTER.
	own := len("MSG_REGION\x01DefaultRegion\x02TRACE_ON\x01true\x02CLUSTER\x01DefaultCluster\x02") + len("UNIQ_KEY") + 32 + 2
	f("b", codec.RespSuccess, plain(Property("p", 32600), []byte("b")))
	f("b max", codec.RespSuccess, plain(Property("p", codec.MaxPropertiesBytes-own-3), []byte("b")))
	f("b max+1", codec.RespMessageIllegal, plain(Property("p", codec.MaxPropertiesBytes-own-2), []byte("b")))
	f("b 32768", codec.RespMessageIllegal, plain(Property("p", 32768-2), []byte("b")))
	f("b 70000", codec.RespMessageIllegal, plain(Property("p", 70000), []byte("b")))
	good := BatchEntry(t, "one", "k\x01v")
	at := func(e []byte, i int, v []byte) []byte { e = bytes.Clone(e); copy(e[i:], v); return e }
	bodyLenAt, propsLenAt := 16, 20+len("one")
	for name, bad := range map[string][]byte{
		"c properties length with the top bit": at(good, propsLenAt, []byte{0x80, 0x03}),
		"c properties beyond the entry":        at(good, propsLenAt, []byte{0x70, 0}),
		"c body beyond the buffer":             at(good, bodyLenAt, []byte{0, 0, 0x10, 0}),
		"c negative body":                      at(good, bodyLenAt, []byte{0xFF, 0xFF, 0xFF, 0xFF}),
		"c cut":                                good[:len(good)-1],
		"c rubbish":                            []byte("no batch"),
	} {
		f(name, codec.RespMessageIllegal, BatchRequest("T", "", append(bytes.Clone(good), bad...)))
		f(name+" first", codec.RespMessageIllegal, BatchRequest("T", "", append(bytes.Clone(bad), good...)))
	}
	// A batch that is too large in sum, and one that is just legal.
	f("d", codec.RespMessageIllegal, BatchRequest("T", Property("p", 20000), append(bytes.Clone(good),
		BatchEntry(t, "two", Property("q", 20000))...)))
	f("d legal", codec.RespSuccess, BatchRequest("T", Property("p", 10000), append(bytes.Clone(good),
		BatchEntry(t, "two", Property("q", 20000))...)))
	entry := BatchEntry(t, strings.Repeat("x", 1<<20), "")
	f("e", codec.RespMessageIllegal, BatchRequest("T", "", bytes.Repeat(entry, 4)))
	f("e legal", codec.RespSuccess, BatchRequest("T", "", bytes.Repeat(entry, 3)))
	f("f", codec.RespMessageIllegal, plain("", nil))
	f("f batch", codec.RespMessageIllegal, BatchRequest("T", "", nil))
	f("f empty entry is one", codec.RespSuccess, BatchRequest("T", "", BatchEntry(t, "", "")))
	largestOffset := LogOffset(t, largest)
	b.Beat("c1", Consumer(t, "G", 1, "T *"))
	answer := b.Call(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: largestOffset,
		Group: "G", DelayLevel: 1, OriginMsgID: "m", OriginTopic: "T"}, nil)
	require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
	retry := codec.RetryTopic("G")
	b.WaitQueue(retry, 0, 1)
	rec := b.All(retry, 0)[0]
	require.Equal(t, limit, len(rec.Body))
	require.EqualValues(t, 1, rec.ReconsumeTimes)

	messages := stored["a"] + stored["b"] + stored["b max"] + 2*stored["d legal"] + 3*stored["e legal"] + 1
	b.WaitQueue("T", 0, messages)
	require.EqualValues(t, messages, b.Store().MaxOffset("T", 0))
	b = b.Kill()
	b.WaitQueue("T", 0, messages)
	for i, rec := range b.All("T", 0) {
		require.EqualValues(t, i, rec.QueueOffset)
	}
	b.MustSend("T", 0, "", "after")
	b.WaitQueue("T", 0, messages+1)
	require.Equal(t, messages+1, len(b.All("T", 0)))
	for _, rec := range b.All(retry, 0) { // twice if the delay offset was not written yet
		require.Equal(t, limit, len(rec.Body))
	}
	answer, h := b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSuccess, answer.Code)
	require.NotZero(t, h.NextBeginOffset)
}

// topicNames are names that no door may let in.
var topicNames = []string{"", " ", "\t", strings.Repeat("n", 128), strings.Repeat("n", 70000), "a.b",
	"../../x", "a/b",
	`a\b`, "主题", "a\x00b", "a b", "a\nb", ".", "..", "a:b", "%00/../../y"}

// What one door refuses the other refuses with the same words, and nothing is left of it.
func TestTopicNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		b := Start(t, Setup{FS: fsys, Virtual: true})
		b.Pull("T", 0, 0) // makes the group
		synctest.Wait()
		before := b.Topics.Len()
		files := Tree(t, fsys, "/")
		create := func(name string) *codec.Command {
			return b.Do(TopicRequest(name, 4, 6, ""))
		}
		refusals := []int{codec.RespSystemError, codec.RespMessageIllegal, codec.RespInvalidParameter,
			codec.RespNoPermission}
		for _, name := range topicNames {
			sent, created := b.Send(name, 0, "", []byte("b")), create(name)
			require.Contains(t, refusals, sent.Code, "%q", name)
			require.Contains(t, refusals, created.Code, "%q", name)
			require.Equal(t, created.Remark, sent.Remark, "%.20q", name)
			require.NotEmpty(t, sent.Remark)
			old := SendRequest(name, 0, "", []byte("b"))
			old.Code = codec.ReqSendMessage
			batch := b.Do(BatchRequest(name, "", BatchEntry(t, "b", "")))
			require.Contains(t, refusals, batch.Code, "%q", name)
			list := &body.CreateTopicListRequestBody{TopicConfigList: []*body.TopicConfig{{TopicName: name,
				ReadQueueNums: 4, WriteQueueNums: 4, Perm: 6, TopicFilterType: body.SingleTag}}}
			require.Contains(t, refusals, b.CallJSON(codec.ReqUpdateAndCreateTopicList, nil, list).Code, "%q", name)
			require.NotEqual(t, codec.RespSuccess, b.Do(PullRequest("g", name, 0, 0, 0)).Code)
		}
		system := []string{codec.ScheduleTopic, codec.HalfTopic, codec.OpHalfTopic, codec.TransCheckMaxTimeTopic,
			codec.OffsetMovedEventTopic}
		for _, name := range system {
			answer := b.Send(name, 0, "", []byte("b"))
			require.Equal(t, codec.RespNoPermission, answer.Code, name)
			require.Equal(t, "Sending message to topic["+name+"] is forbidden.", answer.Remark)
			require.Equal(t, codec.RespInvalidParameter, create(name).Code, name)
		}
		require.Equal(t, before, b.Topics.Len())
		require.Equal(t, files, Tree(t, fsys, "/"), "no file or directory")

		long := strings.Repeat("n", 127)
		b.MustSend(long, 3, "", "long")
		b.WaitQueue(long, 3, 1)
		answer, _ := b.Pull(long, 3, 0)
		require.Equal(t, []string{"long"}, Bodies(t, answer))
		require.Equal(t, codec.RespSuccess, create(strings.Repeat("m", 127)).Code)
		b = b.Restart()
		answer, _ = b.Pull(long, 3, 0)
		require.Equal(t, []string{"long"}, Bodies(t, answer))
	})
}

// A group whose retry topic is longer than 127 bytes either works to the dead letters or is
// refused when it first shows up.
func TestLongGroupNames(t *testing.T) { synctest.Test(t, longGroupNames) }

func longGroupNames(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
	sent := b.MustSend("T", 0, "", "again")
	b.WaitQueue("T", 0, 1)
	for _, n := range []int{120, 121, 127, 245, 255, 300} {
		name := strings.Repeat("g", n)
		sub := &body.SubscriptionGroupConfig{GroupName: name, ConsumeEnable: true,
			RetryQueueNums: 1, RetryMaxTimes: 1}
		created := b.CallJSON(codec.ReqUpdateAndCreateSubscriptionGroup, nil, sub)
		pulled := b.Do(PullRequest(name, "T", 0, 0, 0))
		back := func(times int32) *codec.Command {
			return b.Call(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{
				Offset: LogOffset(t, sent), Group: name, DelayLevel: 1, OriginMsgID: "m", OriginTopic: "T",
				MaxReconsumeTimes: &times}, nil)
		}
		if created.Code != codec.RespSuccess {
			require.Greater(t, n, 120)
			require.NotEmpty(t, created.Remark)
			require.Equal(t, codec.RespSubscriptionGroupNotExist, pulled.Code,
				"a group that cannot be made is refused at once")
			require.Equal(t, codec.RespSubscriptionGroupNotExist, back(3).Code)
			require.Contains(t, []int{codec.RespSubscriptionGroupNotExist, codec.RespInvalidParameter},
				b.Send(codec.RetryTopic(name), 0, "", []byte("b")).Code, "%d", n)
			continue
		}
		require.Equal(t, codec.RespSuccess, pulled.Code)
		require.Equal(t, codec.RespSuccess, back(3).Code)
		b.WaitQueue(codec.RetryTopic(name), 0, 1)
		require.Equal(t, codec.RespSuccess, back(0).Code)
		b.WaitQueue(codec.DLQTopic(name), 0, 1)
		b.Beat("c1", Consumer(t, name, 1, "T *"))
		answer := b.Do(PullRequest(name, codec.RetryTopic(name), 0, 0, 0))
		require.Equal(t, []string{"again"}, Bodies(t, answer))
		require.Equal(t, "again", string(b.All(codec.DLQTopic(name), 0)[0].Body))
	}
}
