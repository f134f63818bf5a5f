//go:build interop

package handover

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

const (
	topicLite, groupLite = "HandoverLite", "GID_handover_lite"
	topicPriority        = "HandoverPriority"
)

// liteAndPriority has each broker consume a lite topic and a priority topic from where the one before has left them.
func (r *relay) liteAndPriority() {
	t := r.t
	r.d.props["enableLmq"], r.d.props["enableMultiDispatch"] = "true", "true"
	for _, kind := range []string{java55, skylark, java55} {
		l := r.d.start(t, kind)
		w := &writer{t: t, l: l, b: r.b}
		if l.number == 1 {
			w.typedTopics()
			w.put(&message{queue: queueKey{topicLite, 0}, body: []byte("0")}, map[string]string{codec.PropLiteTopic: "a"})
		} else {
			var order []string
			for range 3 {
				_, rec := l.popOne(t, codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: groupPop,
					Topic: topicPriority, QueueID: -1, MaxMsgNums: 1, InvisibleTime: popHidden.Milliseconds()})
				order = append(order, string(rec.Body))
			}
			require.Equal(t, []string{"9", "2", "0"}, order, "%s", l)
		}
		l.subscribeLite(t, "c", "a")
		l.subscribeLite(t, "idle", "b")
		require.True(t, l.notifiedLite(t, "c", popBack), "%s: what was stored before the subscription", l)
		require.Equal(t, fmt.Sprint(l.number-1), l.consumeLite(t, "a"), "%s", l)
		if l.number == 3 {
			return
		}
		w.put(&message{queue: queueKey{topicLite, 0}, body: fmt.Append(nil, l.number)},
			map[string]string{codec.PropLiteTopic: "a"})
		require.True(t, l.notifiedLite(t, "c", popBack), "%s: a new message", l)
		require.False(t, l.notifiedLite(t, "idle", 0), "%s: another lite topic's message", l)
		for _, priority := range []string{"0", "9", "2"} {
			w.put(&message{queue: queueKey{topicPriority, 1}, body: []byte(priority)},
				map[string]string{codec.PropPriority: priority})
		}
		l.stop(t)
	}
}

func (w *writer) typedTopics() {
	for name, kind := range map[string]string{topicLite: "LITE", topicPriority: "PRIORITY"} {
		w.l.do(w.t, codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: name,
			ReadQueueNums: 4, WriteQueueNums: 4, DefaultTopic: codec.AutoCreateTopicKey, Perm: 6,
			TopicFilterType: "SINGLE_TAG", Attributes: "+message.type=" + kind})
	}
	w.group(groupLite, func(g *body.SubscriptionGroupConfig) {
		g.Attributes = map[string]string{"+lite.bind.topic": topicLite}
	})
}

func (l *life) do(t *testing.T, code int, header any) {
	t.Helper()
	req := protocol.NewRequest(code, header)
	_, err := l.client.Do(l.ctx, l.addr, req)
	require.NoError(t, err, "%s", l)
}

// popOne repeats a pop until it gets a message.
func (l *life) popOne(t *testing.T, code int, header any) (answer *codec.Command, rec codec.Record) {
	t.Helper()
	var err error
	require.True(t, poll(popBack, func() bool {
		req := protocol.NewRequest(code, header)
		req.Set("bornTime", fmt.Sprint(time.Now().UnixMilli()))
		if answer, err = l.client.Do(l.ctx, l.addr, req); err == nil {
			rec, err = codec.ParseRecord(answer.Body, true)
		}
		return err == nil
	}), "%s: %v", l, err)
	return answer, rec
}

func (l *life) subscribeLite(t *testing.T, clientID, name string) {
	t.Helper()
	req := codec.NewRequest(codec.ReqLiteSubscriptionCtl)
	req.Body, _ = body.Encode(&body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []*body.LiteSubscription{{
		Action: body.LiteCompleteAdd, ClientID: clientID, Group: groupLite, Topic: topicLite, LiteTopicSet: []string{name}}}})
	_, err := l.client.Do(l.ctx, l.addr, req)
	require.NoError(t, err, "%s", l)
}

// notifiedLite reports whether a notification tells a lite consumer of a message within limit.
func (l *life) notifiedLite(t *testing.T, clientID string, limit time.Duration) bool {
	t.Helper()
	return poll(limit, func() bool {
		req := codec.NewRequest(codec.ReqNotification)
		codec.EncodeHeader(req, &codec.NotificationRequestHeader{ConsumerGroup: groupLite, Topic: topicLite, QueueID: -1,
			PollTime: 500, BornTime: time.Now().UnixMilli(), IsLiteConsumer: new(true), ClientID: clientID})
		answer, err := l.client.Do(l.ctx, l.addr, req)
		require.NoError(t, err, "%s", l)
		return answer.Get("hasMsg") == "true"
	})
}

// consumeLite acknowledges and returns the next message of a lite topic.
func (l *life) consumeLite(t *testing.T, name string) string {
	t.Helper()
	answer, rec := l.popOne(t, codec.ReqPopLiteMessage, &codec.PopLiteMessageRequestHeader{ClientID: "c",
		ConsumerGroup: groupLite, Topic: topicLite, MaxMsgNum: 1, InvisibleTime: 60000, PollTime: 1000,
		AttemptID: l.String()})
	at := rec.OffsetIn(codec.LiteQueue(topicLite, name))
	l.do(t, codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: groupLite, Topic: topicLite, LiteTopic: name,
		Offset: at, ExtraInfo: fmt.Sprintf("%d %s 60000 999 0 broker-a 0 %[1]d", at, answer.Get("popTime"))})
	return string(rec.Body)
}
