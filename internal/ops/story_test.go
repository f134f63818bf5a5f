package ops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

func TestARecallOutlastsTheTimersRoll(t *testing.T) {
	h := &history{topic: "T"}
	for _, rolls := range []string{"", "1"} {
		for _, recalls := range []string{"", "T+id"} {
			h.sent = append(h.sent, &Message{Topic: codec.TimerTopic, OffsetID: rolls + recalls,
				Stored:     time.Unix(int64(len(h.sent)), 0),
				Properties: map[string]string{codec.PropTimerRollTimes: rolls, codec.PropTimerDelUniqKey: recalls}})
		}
	}
	events := h.sendEvents(h.sent[0], func(m *Message) time.Time { return m.Stored })
	require.Equal(t, []Event{storeEvent(h.sent[0], "sent"), storeEvent(h.sent[1], "recalled")}, events)
}

func TestAClientsPasswordsAreHidden(t *testing.T) {
	var r ClientReport
	r.fill(&body.ConsumerRunningInfo{Properties: map[string]string{"pullBatchSize": "32",
		"socksProxyConfig": `{"10.0.0.0/8":{"addr":"gate:1080","username":"u","password":"p"}}`}})
	require.Equal(t, []ClientOption{{"pullBatchSize", "32"}, {"socksProxyConfig", "******"}}, r.Settings)
}

func TestADeadLetterEndsTheEventsOfItsMillisecond(t *testing.T) {
	at := time.Unix(1, 0)
	h := &history{topic: "T", groups: []Delivery{{Group: "g"}}, retries: [][]*Message{{
		{Topic: codec.RetryTopic("g"), OffsetID: "1", Stored: at, Retries: 1},
		{Topic: codec.DLQTopic("g"), OffsetID: "2", Stored: at, Offset: 1}}}}
	traced := []Event{{Time: at, Event: "delivered", Group: "g", Attempt: new(int64(2)), Source: "trace"}}
	for n, want := range [][]string{{"sent", "retried", "dead"}, {"sent", "retried", "delivered", "dead"}} {
		var got []string
		for _, e := range h.timeline(&Message{}, traced[:n], nil) {
			got = append(got, e.Event)
		}
		require.Equal(t, want, got)
	}
}
