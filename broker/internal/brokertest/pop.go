package brokertest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

func (b *Instance) DeadLetters(group string) []string {
	b.Eventually(func() bool { return b.Store().DispatchBehindBytes() == 0 })
	if b.Store().MaxOffset(codec.DLQTopic(group), 0) <= 0 {
		return nil
	}
	return Texts(b.All(codec.DLQTopic(group), 0))
}

func (b *Instance) PopOrdered(attemptID string, most int) []Popped {
	b.T.Helper()
	got, _ := PopAnswer(b.T, b.Do(PopRequest("T", -1, most, time.Hour, 0,
		func(h *codec.PopMessageRequestHeader) { h.Order, h.AttemptID = true, attemptID })))
	return got
}

// PopOneKey pops as a proxy does for a gRPC push consumer of Java.
func (b *Instance) PopOneKey(most int) []Popped {
	b.T.Helper()
	got, _ := PopAnswer(b.T, b.Do(PopRequest("T", -1, most, time.Hour, 0,
		func(h *codec.PopMessageRequestHeader) { h.Order, h.OneKey = true, new(true) })))
	return got
}

// SendKeyed stores messages of the form "key:body" in queue 0 of T.
func (b *Instance) SendKeyed(messages ...string) {
	for _, m := range messages {
		key, text, _ := strings.Cut(m, ":")
		if key != "" {
			key = codec.PropShardingKey + "\x01" + key
		}
		b.MustSend("T", 0, key, text)
	}
	synctest.Wait()
}

func (b *Instance) SetOrderScope(scope string) {
	b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.Attributes = map[string]string{"+order.scope": scope} })
}

const PopConf = "mappedFileSizeTimerLog=4096\n"

// Popped is a message as a client sees it.
type Popped struct {
	Body      string
	Topic     string // the real one
	Receipt   pop.Receipt
	Reconsume int32
	Props     []byte
}

func PopRequest(topicName string, queueID, num int, invisible, wait time.Duration,
	alter func(h *codec.PopMessageRequestHeader)) *codec.Command {
	h := codec.PopMessageRequestHeader{ConsumerGroup: "g", Topic: topicName, QueueID: int32(queueID), MaxMsgNums: int32(num),
		InvisibleTime: invisible.Milliseconds(), PollTime: wait.Milliseconds(), BornTime: time.Now().UnixMilli()}
	if wait == 0 { // a request that is half a second old when it is served is refused; a busy machine must not fail a test
		h.BornTime += time.Minute.Milliseconds()
	}
	if alter != nil {
		alter(&h)
	}
	return Request(codec.ReqPopMessage, &h, nil)
}

// PopAnswer reads what a client reads of a pop's answer.
func PopAnswer(t testing.TB, answer *codec.Command) (out []Popped, h codec.PopMessageResponseHeader) {
	t.Helper()
	if answer.Code != codec.RespSuccess && answer.Code != codec.RespPollingTimeout {
		require.Fail(t, "pop refused", "%d %s", answer.Code, answer.Remark)
	}
	require.NoError(t, codec.DecodeHeader(answer, &h))
	starts, offsets := map[string]int64{}, map[string][]string{}
	for _, e := range split(h.StartOffsetInfo, ";") {
		f := strings.Fields(e)
		require.NotContains(t, starts, f[0]+" "+f[1], "an entry comes once")
		starts[f[0]+" "+f[1]], _ = strconv.ParseInt(f[2], 10, 64)
	}
	for _, e := range split(h.MsgOffsetInfo, ";") {
		f := strings.Fields(e)
		offsets[f[0]+" "+f[1]] = strings.Split(f[2], ",")
	}
	for _, rec := range Records(t, answer.Body) {
		m := Popped{Body: string(rec.Body), Topic: string(rec.Topic), Reconsume: rec.ReconsumeTimes, Props: rec.Properties}
		if ck, ok := rec.Property(codec.PropPopCK); ok {
			var err error
			m.Receipt, err = pop.ParseReceipt(string(ck))
			require.NoError(t, err)
			m.Topic = pop.RealTopic(m.Topic, "g", strconv.Itoa(m.Receipt.Flag))
		} else {
			k := fmt.Sprintf("0 %d", rec.QueueID)
			require.Contains(t, offsets[k], strconv.FormatInt(int64(rec.QueueOffset), 10))
			m.Receipt = pop.Receipt{StartOffset: codec.QueueOffset(starts[k]), PopTime: h.PopTime, Invisible: h.InvisibleTime,
				ReviveQID: h.ReviveQID, Broker: "broker-a", QueueID: rec.QueueID, Offset: rec.QueueOffset}
		}
		out = append(out, m)
	}
	return out, h
}

func split(s, sep string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, sep)
}

func (b *Instance) PopN(topicName string, n int, invisible time.Duration) []Popped {
	b.T.Helper()
	out, _ := PopAnswer(b.T, b.Do(PopRequest(topicName, -1, n, invisible, 0, nil)))
	return out
}

func (b *Instance) Ack(m Popped) *codec.Command {
	b.T.Helper()
	return b.Call(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: m.Topic,
		QueueID: m.Receipt.QueueID, ExtraInfo: m.Receipt.String(), Offset: m.Receipt.Offset}, nil)
}

func (b *Instance) MustAck(m Popped) {
	b.T.Helper()
	Permitted(b.T, b.Ack(m))
}

// Change gives the receipt that the answer makes.
func (b *Instance) Change(m Popped, invisible time.Duration) (Popped, *codec.Command) {
	b.T.Helper()
	answer := b.Call(codec.ReqChangeMessageInvisibleTime, &codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: "g",
		Topic: m.Topic, QueueID: m.Receipt.QueueID, ExtraInfo: m.Receipt.String(), Offset: m.Receipt.Offset,
		InvisibleTime: invisible.Milliseconds()}, nil)
	if answer.Code == codec.RespSuccess {
		var h codec.ChangeInvisibleTimeResponseHeader
		require.NoError(b.T, codec.DecodeHeader(answer, &h))
		m.Receipt.PopTime, m.Receipt.Invisible, m.Receipt.ReviveQID = h.PopTime, h.InvisibleTime, h.ReviveQID
		m.Receipt.StartOffset = m.Receipt.Offset
	}
	return m, answer
}

func StartPopBroker(t *testing.T, conf string) *Instance {
	if !strings.Contains(conf, "popFromRetryProbability") {
		conf += "popFromRetryProbability=0\n"
	}
	b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: PopConf + conf})
	time.Sleep(100 * time.Millisecond)
	return b
}

func (b *Instance) SendN(topicName string, queueID, n int) {
	b.T.Helper()
	end := codec.QueueOffset(n) + max(b.Store().MaxOffset(topicName, int32(queueID)), 0)
	for i := range n {
		b.MustSend(topicName, queueID, "TAGS\x01A\x02", fmt.Sprintf("m%d", i))
	}
	b.WaitQueue(topicName, queueID, int(end))
}

func PopTexts(list []Popped) (out []string) {
	for _, m := range list {
		out = append(out, m.Body)
	}
	return out
}

// PowerCut opens what a power cut leaves.
func (b *Instance) PowerCut(seed uint64) *Instance {
	b.T.Helper()
	s := b.Setup
	s.FS = s.FS.(*vfs.MemFS).CrashClone(seed)
	b.HangUpAndStop()
	return Start(b.T, s)
}

func (b *Instance) LagOf(group string) (lag int64) {
	var g insight.Group
	b.MustCall(codec.ReqInspectGroup, &insight.GroupHeader{Group: group}, &g)
	for _, q := range g.Queues {
		lag += q.Lag
	}
	return lag
}
