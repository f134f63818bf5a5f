package ops

import (
	"context"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// activity returns nil for a broker that does not know the request, such as Java's.
func (s *Session) activity(ctx context.Context, b Broker, h *insight.ActivityHeader) (*insight.Activity, error) {
	return decodeOptional[*insight.Activity](s.Call(ctx, b, Request(codec.ReqGetActivity, h)))
}

// HistoryArgs select a topic, a group, or else the brokers.
type HistoryArgs struct {
	Topic string `json:"topic" help:"show the figures of this topic"`
	Group string `json:"group" help:"show the figures of this consumer group"`
}

// Point is the figures of one minute.
type Point struct {
	Time time.Time `json:"time"`
	// AgeMillis serves a browser whose clock differs.
	AgeMillis int64 `json:"ageMillis" table:"-"`
	insight.Figures
}

// ListHistory returns the last hour, the oldest minute first. It asks slaves too, since they may have been masters.
func (s *Session) ListHistory(ctx context.Context, a *HistoryArgs) (*Page[Point], error) {
	var err error
	var holders []Broker
	switch {
	case a.Topic != "" && a.Group != "":
		err = Invalidf("give a topic or a group, not both")
	case a.Topic != "":
		var configs []Answer[*body.TopicConfig]
		configs, err = s.TopicConfigs(ctx, s.Readers, a.Topic)
		holders = answerers(configs)
	case a.Group != "":
		var views []Answer[*insight.Group]
		views, err = s.inspectAll(ctx, s.Readers, a.Group)
		holders = answerers(slices.DeleteFunc(views, func(v Answer[*insight.Group]) bool { return len(v.Value.Queues) == 0 }))
	}
	if err != nil {
		return nil, err
	}
	now := time.Now()
	answers, err := Gather(ctx, s, s.Brokers, func(b Broker) (*insight.Activity, error) {
		return s.activity(ctx, b, &insight.ActivityHeader{Topic: a.Topic, Group: a.Group})
	})
	answers = withShare(answers, holders)
	for _, r := range answers {
		if r.Value == nil {
			s.warnf("%v keeps no history", r.Broker)
			if r.Broker.ID == codec.MasterID { // the others' sum would pass for the whole
				return pageOf[Point](ListArgs{}, nil), nil
			}
		}
	}
	answers = present(answers)
	for name, minutes := range lostMinutes(answers) {
		s.warnf("the history lacks the share of %s for %d minutes: it is new or has restarted", name, minutes)
	}
	return pageOf(ListArgs{}, mergeHistories(now, answers)), err
}

// withShare keeps the replica groups that hold a queue now, or that remember figures: the queues may be gone, or unknown to
// the replica that was asked. Without holders, as for a broadcasting group, it keeps all.
func withShare(answers []Answer[*insight.Activity], holders []Broker) []Answer[*insight.Activity] {
	if len(holders) == 0 {
		return answers
	}
	names := map[string]bool{}
	for _, b := range holders {
		names[b.Name] = true
	}
	active := func(s insight.Sample) bool { return s.Figures != insight.Figures{} }
	for _, r := range answers {
		if r.Value != nil && slices.ContainsFunc(r.Value.History, active) {
			names[r.Broker.Name] = true
		}
	}
	return slices.DeleteFunc(answers, func(r Answer[*insight.Activity]) bool { return !names[r.Broker.Name] })
}

// lostMinutes counts by broker name the minutes that some broker remembers, and none of its masters. Brokers take their
// samples at different times, so one may have a minute more.
func lostMinutes(answers []Answer[*insight.Activity]) map[string]int {
	known, most := map[string]int{}, 0
	for _, r := range answers {
		n := known[r.Broker.Name]
		for _, s := range r.Value.History {
			if !s.Slave {
				n++
			}
		}
		known[r.Broker.Name], most = n, max(most, len(r.Value.History))
	}
	lost := map[string]int{}
	for name, n := range known {
		if most-n > 1 {
			lost[name] = most - n
		}
	}
	return lost
}

// mergeHistories pairs the brokers' samples from the newest on. It drops a minute of which a share is unknown,
// or that only slaves remember.
func mergeHistories(now time.Time, answers []Answer[*insight.Activity]) (points []Point) {
	for i := 0; ; i++ {
		p, unknown, ofMaster, lags := Point{}, false, false, map[string]int64{}
		for _, r := range answers {
			if i >= len(r.Value.History) {
				continue
			}
			s, name := r.Value.History[i], r.Broker.Name
			p.Time, p.AgeMillis, unknown = now.Add(-time.Duration(s.AgeMillis)*time.Millisecond), s.AgeMillis, unknown || s.Unknown
			p.InRate, p.OutRate, p.LagSeconds = p.InRate+s.InRate, p.OutRate+s.OutRate, max(p.LagSeconds, s.LagSeconds)
			p.SendP99Millis, p.DiskUsed = max(p.SendP99Millis, s.SendP99Millis), max(p.DiskUsed, s.DiskUsed)
			ofMaster = ofMaster || !s.Slave
			lags[name] = max(lags[name], s.Lag) // two replicas report it in the minute of a handover
		}
		if len(lags) == 0 {
			slices.Reverse(points)
			return points
		}
		for _, lag := range lags {
			p.Lag += lag
		}
		if ofMaster && !unknown {
			points = append(points, p)
		}
	}
}

// Traffic is a topic's messages stored and delivered per second over the last minute, and the lag of all its groups.
type Traffic struct {
	InRate  float64 `json:"inRate"`
	OutRate float64 `json:"outRate"`
	Lag     int64   `json:"lag"`
}

func (t *Traffic) add(f insight.Figures) {
	t.InRate, t.OutRate, t.Lag = t.InRate+f.InRate, t.OutRate+f.OutRate, t.Lag+f.Lag
}

// listTraffic returns the Java brokers, which must be asked for each topic's InRate. A failure is only a warning.
func (s *Session) listTraffic(ctx context.Context, brokers []Broker, topics []*TopicSummary) (java []Broker) {
	figures, isJava := make([]map[string]insight.Figures, len(brokers)), make([]bool, len(brokers))
	parallel(len(brokers), func(i int) {
		a, err := s.activity(ctx, brokers[i], &insight.ActivityHeader{AllTopics: true})
		if a != nil {
			figures[i] = a.Topics
		} else if isJava[i] = err == nil; isJava[i] {
			figures[i], err = s.javaTraffic(ctx, brokers[i])
		}
		if err != nil {
			s.warnf("rates and lag are incomplete: %v", err)
		}
	})
	for i, b := range brokers {
		for _, t := range topics {
			t.add(figures[i][t.Name])
		}
		if isJava[i] {
			java = append(java, b)
		}
	}
	return java
}

// addTraffic is listTraffic for one topic, whose groups are known.
func (s *Session) addTraffic(ctx context.Context, brokers []Broker, t *Topic) {
	answers, err := Gather(ctx, s, Only(brokers...), func(b Broker) (insight.Figures, error) {
		a, err := s.activity(ctx, b, &insight.ActivityHeader{Topic: t.Name})
		if a != nil {
			return a.Topics[t.Name], err
		}
		figures := map[string]insight.Figures{t.Name: {InRate: s.javaInRate(ctx, b, t.Name)}}
		for i := 0; i < len(t.Groups) && err == nil; i++ {
			stats, err := s.ConsumeStats(ctx, b, t.Groups[i], t.Name)
			if addConsumeStats(figures, &stats); err != nil {
				s.warnf("rates and lag are incomplete: %v", err)
			}
		}
		return figures[t.Name], err
	})
	if err != nil {
		s.warnf("rates and lag are incomplete: %v", err)
	}
	for _, r := range answers {
		t.add(r.Value)
	}
}

func (s *Session) javaInRate(ctx context.Context, b Broker, topic string) float64 {
	minute, _ := s.Statistic(ctx, b, "TOPIC_PUT_NUMS", topic)
	return minute.TPS
}

func (s *Session) javaTraffic(ctx context.Context, b Broker) (map[string]insight.Figures, error) {
	req := Request(codec.ReqGetBrokerConsumeStats, &codec.GetBrokerConsumeStatsRequestHeader{})
	all, err := Decode[body.ConsumeStatsList](s.Call(ctx, b, req))
	figures := map[string]insight.Figures{}
	for _, entry := range all.ConsumeStatsList {
		for group, topics := range entry {
			for _, stats := range topics {
				if !insight.IsOwnGroup(group) {
					addConsumeStats(figures, stats)
				}
			}
		}
	}
	return figures, err
}

// addConsumeStats takes the progress of one group in one topic.
func addConsumeStats(into map[string]insight.Figures, stats *body.ConsumeStats) {
	for q, o := range stats.OffsetTable {
		f := into[q.Topic]
		f.Lag += int64(max(o.BrokerOffset-o.ConsumerOffset, 0))
		f.OutRate += stats.ConsumeTPS / float64(len(stats.OffsetTable))
		into[q.Topic] = f
	}
}
