package ops

import (
	"cmp"
	"context"
	"maps"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// This file derives from Java's requests what a Skylark broker tells in one. A detail that a broker refuses stays empty.

func (s *Session) javaGroups(ctx context.Context, b Broker) (list []insight.GroupSummary, err error) {
	req := Request(codec.ReqGetBrokerConsumeStats, &codec.GetBrokerConsumeStatsRequestHeader{})
	all, err := Decode[body.ConsumeStatsList](s.Call(ctx, b, req))
	for _, entry := range all.ConsumeStatsList {
		for name, topics := range entry {
			g := insight.GroupSummary{Name: name}
			for _, stats := range topics {
				g.Rate += stats.ConsumeTPS
				for q, o := range stats.OffsetTable {
					if g.Lag += int64(max(o.BrokerOffset-o.ConsumerOffset, 0)); !codec.IsRetryTopic(q.Topic) {
						g.Topics = append(g.Topics, q.Topic)
					}
				}
			}
			list = append(list, g)
		}
	}
	return list, err
}

// javaGroupDetails returns what javaGroups leaves out.
func (s *Session) javaGroupDetails(ctx context.Context, b Broker, g *GroupSummary) (part insight.GroupSummary) {
	members, _ := s.Connections(ctx, b, g.Name)
	part.Members = len(members.ConnectionSet)
	dead, _, _ := s.queues(ctx, Only(b), codec.DLQTopic(g.Name))
	for _, q := range dead {
		part.DeadLetters += int64(q.MaxOffset - q.MinOffset)
	}
	for _, topic := range append([]string{codec.RetryTopic(g.Name)}, g.Topics...) {
		if g.Lag == 0 {
			break
		}
		for _, millis := range s.javaLagMillis(ctx, b, g.Name, topic) {
			part.LagMillis = max(part.LagMillis, millis)
		}
	}
	return part
}

// javaLagMillis is by queue id.
func (s *Session) javaLagMillis(ctx context.Context, b Broker, group, topic string) map[int32]int64 {
	req := Request(codec.ReqQueryConsumeTimeSpan, &codec.QueryConsumeTimeSpanRequestHeader{Topic: topic, Group: group})
	spans, _ := Decode[body.QueryConsumeTimeSpanBody](s.Call(ctx, b, req))
	lags := map[int32]int64{}
	for _, span := range spans.ConsumeTimeSpanSet {
		if span.MinTimeStamp > 0 { // Java counts from 1970 if the next message has expired
			lags[span.MessageQueue.QueueID] = max(min(span.DelayTime, time.Now().UnixMilli()-span.MinTimeStamp), 0)
		}
	}
	return lags
}

// ConsumeStats returns Java's view of a group's progress in one topic, or with "" in all.
func (s *Session) ConsumeStats(ctx context.Context, b Broker, group, topic string) (body.ConsumeStats, error) {
	h := &codec.GetConsumeStatsRequestHeader{ConsumerGroup: group, Topic: topic}
	return Decode[body.ConsumeStats](s.Call(ctx, b, Request(codec.ReqGetConsumeStats, h)))
}

// Statistic returns one of a broker's counters, with zeros if it has none of that name.
func (s *Session) Statistic(ctx context.Context, b Broker, name, key string) (minute, day body.BrokerStatsItem) {
	req := Request(codec.ReqViewBrokerStatsData, &codec.ViewBrokerStatsDataRequestHeader{StatsName: name, StatsKey: key})
	data, _ := Decode[body.BrokerStatsData](s.Call(ctx, b, req))
	setIf(&minute, data.StatsMinute)
	setIf(&day, data.StatsDay)
	return minute, day
}

func (s *Session) inspectJava(ctx context.Context, b Broker, name string) (*insight.Group, error) {
	stats, err := s.ConsumeStats(ctx, b, name, "")
	if err != nil {
		return nil, err
	}
	table, err := s.groupTable(ctx, b) // the request for a single group would create it
	if table[name] == nil && len(stats.OffsetTable) == 0 {
		return nil, cmp.Or(err, unknownName("group", name, nil))
	}
	g := &insight.Group{Config: table[name], Rate: stats.ConsumeTPS, Subscriptions: map[string]insight.Subscription{}}
	members, _ := s.Connections(ctx, b, name)
	offsets := map[body.MessageQueue]*body.OffsetWrapper{}
	maps.Copy(offsets, stats.OffsetTable)
	for topic, sub := range members.SubscriptionTable {
		g.Subscriptions[topic] = insight.Subscription{Type: sub.ExpressionType, Expression: sub.SubString}
		if offsets[body.MessageQueue{Topic: topic, BrokerName: b.Name}] == nil { // nothing is committed yet
			more, _ := s.ConsumeStats(ctx, b, name, topic)
			maps.Copy(offsets, more.OffsetTable)
		}
	}
	if members.MessageModel == body.Broadcasting {
		return g, nil
	}
	lags := map[string]map[int32]int64{}
	for q, o := range offsets {
		if lags[q.Topic] == nil {
			lags[q.Topic] = s.javaLagMillis(ctx, b, name, q.Topic)
			minute, _ := s.Statistic(ctx, b, "SNDBCK_PUT_NUMS", q.Topic+codec.TopicGroupSeparator+name)
			g.SentBack, g.InRate = g.SentBack+minute.Sum, g.InRate+s.javaInRate(ctx, b, q.Topic)
		}
		at := min(o.ConsumerOffset, o.BrokerOffset)
		g.Queues = append(g.Queues, insight.Queue{Topic: q.Topic, ID: q.QueueID, Committed: at, End: o.BrokerOffset,
			Delivered: min(max(at, o.PullOffset), o.BrokerOffset), Lag: int64(o.BrokerOffset - at),
			LagMillis: lags[q.Topic][q.QueueID], Popped: members.ConsumeType == body.ConsumePop,
			Ordered: g.Config != nil && g.Config.ConsumeMessageOrderly})
	}
	return g, nil
}
