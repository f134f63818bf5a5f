package brokertest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/metrics"
	"skylark/internal/rate"
	"skylark/internal/shared/insight"
)

// ResetOffset asks for a reset as tools do.
func (p *Peer) ResetOffset(alter func(h *codec.ResetOffsetRequestHeader)) *codec.Command {
	p.T.Helper()
	h := codec.ResetOffsetRequestHeader{Topic: "T", Group: "G", QueueID: -1, Timestamp: -1, IsForce: true}
	alter(&h)
	return p.Call(codec.ReqInvokeBrokerToResetOffset, &h, nil)
}

// OffsetOfGroup asks as a client does; -1: none.
func (p *Peer) OffsetOfGroup(groupName, topicName string, queueID int32) int64 {
	p.T.Helper()
	answer := p.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: groupName,
		Topic: topicName, QueueID: queueID, SetZeroIfNotFound: new(false)}, nil)
	if answer.Code == codec.RespQueryNotFound {
		return -1
	}
	Permitted(p.T, answer)
	var h codec.OffsetResponseHeader
	require.NoError(p.T, codec.DecodeHeader(answer, &h))
	return int64(h.Offset)
}

// Metric sums the lines of Prometheus's page that match a query such as "name label=value". It is -1 without any.
func (b *Instance) Metric(query string) float64 {
	s, words := &metrics.Scrape{Limit: b.Options.Config.Broker().MetricsOtelCardinalityLimit}, strings.Fields(query)
	b.Collect(s)
	var page strings.Builder
	require.NoError(b.T, s.WriteText(&page))
	sum := -1.0
	for line := range strings.Lines(page.String()) {
		lacks := func(label string) bool { return !strings.Contains(line, strings.Replace(label, "=", `="`, 1)+`"`) }
		if strings.HasPrefix(line, words[0]+"{") && !slices.ContainsFunc(words[1:], lacks) {
			v, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64)
			require.NoError(b.T, err)
			sum = max(sum, 0) + v
		}
	}
	return sum
}

// RequireMetrics runs in a bubble, and takes names without "rocketmq_".
func (b *Instance) RequireMetrics(want map[string]float64) {
	b.T.Helper()
	synctest.Wait()
	got := map[string]float64{}
	for query := range want {
		got[query] = max(b.Metric("rocketmq_"+query), b.Metric(query))
	}
	require.Equal(b.T, want, got)
}

func (p *Peer) LimitTopic(name string, queues int32, attributes string) {
	Permitted(p.T, p.Do(TopicRequest(name, queues, 6, attributes)))
}

func (p *Peer) LimitGroup(name string, perSecond int) {
	p.CreateGroup(name, func(g *body.SubscriptionGroupConfig) {
		if g.Attributes = map[string]string{"+" + rate.ReceiveRate: fmt.Sprint(perSecond)}; perSecond == 0 {
			g.Attributes = map[string]string{"-" + rate.ReceiveRate: ""}
		}
	})
}

func (p *Peer) LimitUser(name, attribute, value string) {
	Permitted(p.T, p.CallJSON(codec.ReqAuthUpdateUser, &codec.UserRequestHeader{Username: name},
		&insight.User{Attributes: map[string]string{attribute: value}}))
}

func Percentile(times []time.Duration, p int) float64 {
	slices.Sort(times)
	return float64(times[len(times)*p/100])
}

func (p *Peer) RecallFromT(handle string) *codec.Command {
	return p.Call(codec.ReqRecallMessage, &codec.RecallMessageRequestHeader{Topic: "T", RecallHandle: handle}, nil)
}

func (p *Peer) UpdateConfig(text string) *codec.Command {
	return p.Call(codec.ReqUpdateBrokerConfig, nil, []byte(text))
}

// BodyStats is how far a group is behind in a queue.
type BodyStats struct {
	body.OffsetWrapper
	Lag int64
}

func (b *Instance) Lag(groupName, topicName string, queueID int32) *BodyStats {
	b.T.Helper()
	var stats body.ConsumeStats
	b.MustCall(codec.ReqGetConsumeStats, &codec.GetConsumeStatsRequestHeader{ConsumerGroup: groupName,
		Topic: topicName}, &stats)
	o := stats.OffsetTable[b.Self.Queue(topicName, queueID)]
	require.NotNil(b.T, o)
	return &BodyStats{*o, int64(o.BrokerOffset - o.ConsumerOffset)}
}

// Stat asks for a counter; nil if there is none.
func (b *Instance) Stat(name, key string) *body.BrokerStatsData {
	b.T.Helper()
	answer := b.Call(codec.ReqViewBrokerStatsData, &codec.ViewBrokerStatsDataRequestHeader{StatsName: name,
		StatsKey: key}, nil)
	if answer.Code != codec.RespSuccess {
		require.Equal(b.T, codec.RespSystemError, answer.Code)
		require.Equal(b.T, fmt.Sprintf("The stats <%s> <%s> not exist", name, key), answer.Remark)
		return nil
	}
	var data body.BrokerStatsData
	require.NoError(b.T, body.Decode(answer.Body, &data))
	return &data
}
