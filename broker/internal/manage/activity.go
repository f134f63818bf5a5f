package manage

import (
	"time"

	"skylark/broker/internal/history"
	"skylark/broker/stats"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
)

// survey sums figures by topic and group. It leaves out the idle ones.
type survey map[history.Key]insight.Figures

func (s survey) add(k history.Key, part insight.Figures) {
	if part != (insight.Figures{}) {
		f := s[k]
		s[k] = insight.Figures{InRate: f.InRate + part.InRate, OutRate: f.OutRate + part.OutRate, Lag: f.Lag + part.Lag,
			LagSeconds: max(f.LagSeconds, part.LagSeconds)}
	}
}

// rates reads the counters of one topic, or with "" of all.
func (svc *Service) rates(topic string) survey {
	all := survey{}
	for s := range svc.o.Stats.AllSeries {
		switch k := (history.Key{Topic: s.Topic}); {
		case topic != "" && s.Topic != topic:
		case s.Group == "":
			all.add(k, insight.Figures{InRate: svc.o.Stats.TPS(stats.TopicPutNums, s.Topic)})
		default:
			out := insight.Figures{OutRate: svc.o.Stats.GroupTPS(s.Group, s.Topic)}
			all.add(history.Key{Group: s.Group}, out)
			if !insight.IsOwnGroup(s.Group) {
				all.add(k, out)
			}
		}
	}
	return all
}

// addLag reads the offsets of one topic, or with "" of all. It may wait for the disk.
func (svc *Service) addLag(all survey, topic string, ages bool) {
	open := svc.Unacked("", 0)
	for _, g := range svc.o.Groups.All() {
		svc.eachQueueOf(g.Name, topic, open, ages, func(q insight.Queue) {
			if ages && q.Delivered > q.Committed {
				svc.watchOrder(g.Name, &q)
			}
			all.add(history.Key{Group: g.Name}, insight.Figures{Lag: q.Lag, LagSeconds: float64(q.LagMillis) / 1000})
			if !insight.IsOwnGroup(g.Name) {
				all.add(history.Key{Topic: q.Topic}, insight.Figures{Lag: q.Lag})
				all.add(history.Key{}, insight.Figures{Lag: q.Lag})
			}
		})
	}
}

// RecordActivity adds a sample to the history. A slave leaves the lag to its master, whose offsets are newer.
func (svc *Service) RecordActivity(sendP99 time.Duration) {
	all, c := svc.rates(""), svc.o.Config.Broker()
	slave := c.BrokerId != codec.MasterID
	if !slave {
		svc.addLag(all, "", true)
	}
	all[history.Key{}] = insight.Figures{Lag: all[history.Key{}].Lag,
		InRate:        svc.o.Stats.TPS(stats.BrokerPutNums, c.BrokerClusterName),
		OutRate:       svc.o.Stats.TPS(stats.BrokerGetNums, c.BrokerClusterName),
		SendP99Millis: sendP99.Seconds() * 1000, DiskUsed: max(svc.o.Store.CommitLogDiskRatio(), 0)}
	svc.history.Add(clock.Steady(svc.o.Clock), slave, all)
	svc.stalls.prune(clock.Steady(svc.o.Clock))
}

// Activity returns the history of a topic, a group or the broker, or the present figures of all topics.
func (svc *Service) Activity(h *insight.ActivityHeader) *insight.Activity {
	samples := func(k history.Key) []insight.Sample { return svc.history.Samples(clock.Steady(svc.o.Clock), k) }
	switch {
	case h.Topic != "":
		return &insight.Activity{History: samples(history.Key{Topic: h.Topic}), Topics: svc.topicFigures(h.Topic)}
	case h.Group != "":
		return &insight.Activity{History: samples(history.Key{Group: h.Group})}
	case h.AllTopics:
		return &insight.Activity{Topics: svc.topicFigures("")}
	}
	return &insight.Activity{History: samples(history.Key{}), Elections: svc.o.Elections()}
}

func (svc *Service) topicFigures(topic string) map[string]insight.Figures {
	topics := map[string]insight.Figures{}
	all := svc.rates(topic)
	svc.addLag(all, topic, false)
	for k, f := range all {
		if k.Topic != "" {
			topics[k.Topic] = f
		}
	}
	return topics
}
