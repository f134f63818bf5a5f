package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// broadcastGroup follows the members of a broadcasting group while some queues are drained. Only they know their offsets.
// A member that has disconnected still counts, since clients take a while to return after a restart or a failover.
type broadcastGroup struct {
	name string
	// topics are those in which the lag of the connected group covers every queue.
	topics []string
	// pulled are the topics from which a broker has seen the group pull.
	pulled []string
	// lastPulls outlasts a reconnect, a restart and a failover.
	lastPulls map[body.MessageQueue]insight.PulledQueue
	// members is by client id.
	members map[string]broadcaster
	// recorded has the topics for which a broker lists readers of the group, with true if one has no client id.
	recorded map[string]bool
	// clusters says that the connected members do not broadcast, so the known broadcasters do not answer for them.
	clusters bool
	// commits says that a broker has offsets of the group. It is known once they are searched.
	commits, searched bool
	absences
}

// broadcastGroups is by name.
type broadcastGroups map[string]*broadcastGroup

func (all broadcastGroups) get(name string) *broadcastGroup {
	if all[name] == nil {
		all[name] = &broadcastGroup{name: name, members: map[string]broadcaster{}, recorded: map[string]bool{},
			lastPulls: map[body.MessageQueue]insight.PulledQueue{}}
	}
	return all[name]
}

// broadcaster is what was last known of a member.
type broadcaster struct {
	// whole are the topics of which it may read every queue. Of other topics, it reads the queues that it holds.
	whole []string
	held  map[body.MessageQueue]*body.ProcessQueueInfo
	// told says that this is the member's own report.
	told bool
}

func (m broadcaster) topics() []string {
	var topics []string
	for q := range m.held {
		topics = append(topics, q.Topic)
	}
	return union(topics, m.whole)
}

// lag counts the messages in some queues of b that follow the member's offsets.
func (m broadcaster) lag(b Broker, queues []Queue) (lag int64) {
	for _, q := range queues {
		done := max(int64(q.MinOffset), 0)
		if held := m.held[body.MessageQueue{Topic: q.Topic, BrokerName: b.Name, QueueID: q.ID}]; held != nil {
			done = max(done, held.CommitOffset)
		} else if !slices.Contains(m.whole, q.Topic) {
			continue
		}
		lag += max(int64(q.MaxOffset)-done, 0)
	}
	return lag
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// drainedQueues returns the queues of some topics that are being drained and have messages.
type drainedQueues func(ctx context.Context, topics []string) ([]Queue, error)

// untoldError says that a connected member does not tell its offsets.
type untoldError struct{ error }

func (e untoldError) Unwrap() error { return e.error }

func (g *broadcastGroup) untold(clientID string, cause error) error {
	return untoldError{errorf("client %s of group %s does not tell its offsets: %w", clientID, g.name, cause)}
}

// lagOfConnected returns that of the slowest connected member. It asks them, unless the queues have nothing for them.
func (g *broadcastGroup) lagOfConnected(ctx context.Context, s *Session, b Broker, online *body.ConsumerConnection,
	drained drainedQueues,
) (most int64, _ error) {
	if !broadcasts(online) {
		return g.lagAmongClustering(ctx, s, b, *online, drained)
	}
	pulls := online.ConsumeType == body.ConsumeActively
	if g.topics = nil; !pulls {
		g.pulled = nil
	} else if len(g.pulled)+len(online.SubscriptionTable) == 0 {
		g.searchPulls(ctx, s)
	}
	known := union(sortedKeys(online.SubscriptionTable), g.pulled)
	for _, c := range online.ConnectionSet {
		if m := g.members[c.ClientID]; !m.told || len(m.topics()) == 0 { // in case it leaves before it tells
			g.members[c.ClientID] = broadcaster{whole: union(m.whole, known)}
		}
	}
	queues, err := drained(ctx, known)
	if err != nil || len(queues) == 0 && (!pulls || len(online.SubscriptionTable) > 0) {
		return 0, err
	}
	topics, err := g.ask(ctx, s, b, online)
	if err != nil && (len(queues) > 0 || len(known) == 0) { // else it is known to read something else
		return 0, err
	}
	queues, err = drained(ctx, topics)
	for _, c := range online.ConnectionSet {
		m := g.members[c.ClientID]
		lag := m.lag(b, queues)
		if pulls && len(m.held) == 0 && (lag > 0 || len(m.whole) == 0) {
			return 0, g.untold(c.ClientID, errorf("it is still starting, or is a pull consumer that lists no queues"))
		}
		most = max(most, lag)
	}
	g.topics = slices.DeleteFunc(topics, func(topic string) bool {
		return slices.ContainsFunc(queues, func(q Queue) bool { return q.Topic == topic && !g.reads(b, topic, q.ID) })
	})
	return most, err
}

// lagAmongClustering asks the connected members that have broadcast. A group has the model of its last heartbeat, so they
// may still do so.
func (g *broadcastGroup) lagAmongClustering(ctx context.Context, s *Session, b Broker, online body.ConsumerConnection,
	drained drainedQueues,
) (most int64, _ error) {
	var topics []string
	connected := online.ConnectionSet
	online.ConnectionSet = nil
	for _, c := range connected {
		if m, known := g.members[c.ClientID]; known {
			online.ConnectionSet, topics = append(online.ConnectionSet, c), union(topics, m.topics())
		}
	}
	if len(topics) == 0 {
		return 0, nil
	}
	queues, err := drained(ctx, topics)
	if err != nil || len(queues) == 0 {
		return 0, err
	}
	_, err = g.ask(ctx, s, b, &online)
	for _, c := range online.ConnectionSet {
		most = max(most, g.members[c.ClientID].lag(b, queues))
	}
	return most, err
}

// reads reports whether the lag of a known member includes a queue.
func (g *broadcastGroup) reads(b Broker, topic string, id int32) bool {
	for _, m := range g.members {
		if slices.Contains(m.whole, topic) || m.held[body.MessageQueue{Topic: topic, BrokerName: b.Name, QueueID: id}] != nil {
			return true
		}
	}
	return false
}

// lagByPulls counts what follows the group's pulls in the queues for which no member answers, and returns their topics.
// It leaves out the topics whose lag the broker has counted. It follows lagOfAbsent.
func (g *broadcastGroup) lagByPulls(ctx context.Context, b Broker, now []insight.PulledQueue, counted []string,
	drained drainedQueues,
) (lag int64, topics []string, _ error) {
	for _, q := range now {
		if key := (body.MessageQueue{Topic: q.Topic, QueueID: q.ID}); q.Begun || !g.lastPulls[key].Begun {
			g.lastPulls[key] = q
		}
	}
	for q := range g.lastPulls {
		topics = append(topics, q.Topic)
	}
	topics = union(topics, sortedKeys(g.recorded))
	topics = slices.DeleteFunc(topics, func(topic string) bool { return slices.Contains(counted, topic) })
	if len(topics) == 0 {
		return 0, nil, nil
	}
	queues, err := drained(ctx, topics)
	for _, q := range queues {
		last, pulled := g.lastPulls[body.MessageQueue{Topic: q.Topic, QueueID: q.ID}]
		if g.hasUnnamed(q.Topic) {
			continue
		}
		if g.clusters && (pulled || g.recorded[q.Topic]) || !g.reads(b, q.Topic, q.ID) && (last.Begun || len(g.members) == 0) {
			lag += max(int64(q.MaxOffset-max(last.Done, q.MinOffset)), 0)
		}
	}
	return lag, topics, err
}

func (g *broadcastGroup) notePulled(queues []insight.PulledQueue) {
	for _, q := range queues {
		g.pulled = append(g.pulled, q.Topic)
	}
	g.pulled = union(g.pulled, sortedKeys(g.recorded))
}

// searchPulls asks all brokers what the group pulls, since clients also send heartbeats to brokers that they do not read.
func (g *broadcastGroup) searchPulls(ctx context.Context, s *Session) {
	cluster, req := s.fork(), Request(codec.ReqInspectGroup, &insight.GroupHeader{Group: g.name})
	// Without an answer, the group is taken to read any topic.
	views, _ := Gather(ctx, cluster, cluster.Readers, func(b Broker) (insight.Group, error) {
		return decodeInsight[insight.Group](cluster.Call(ctx, b, req))
	})
	for _, v := range views {
		g.notePulled(v.Value.Pulled)
	}
}

// ask updates the connected members, and returns their topics.
func (g *broadcastGroup) ask(ctx context.Context, s *Session, b Broker, online *body.ConsumerConnection,
) (topics []string, err error) {
	clients := online.ConnectionSet
	reports, errs := make([]*body.ConsumerRunningInfo, len(clients)), make([]error, len(clients))
	parallel(len(clients), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, commitDelay)
		defer cancel()
		h := &codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: g.name, ClientID: clients[i].ClientID}
		for again := true; again; again = errors.Is(errs[i], errEmptyReport) && Wait(ctx, lookInterval) {
			reports[i], errs[i] = s.RunningInfo(ctx, b, h)
		}
	})
	for i, info := range reports {
		if errs[i] != nil {
			err = cmp.Or(err, g.untold(clients[i].ClientID, errs[i]))
			topics = union(topics, g.members[clients[i].ClientID].topics())
			continue
		}
		m := broadcaster{held: info.MQTable, told: true}
		for _, sub := range info.SubscriptionSet {
			if sub != nil {
				m.whole = append(m.whole, sub.Topic)
			}
		}
		if len(m.held) == 0 {
			m.whole = union(m.whole, g.pulled)
		}
		if !broadcasts(online) && info.Properties["messageModel"] != string(body.Broadcasting) {
			m.whole = nil // it may share the queues with others
		}
		g.members[clients[i].ClientID], topics = m, union(topics, m.topics())
	}
	return topics, err
}

func broadcasts(online *body.ConsumerConnection) bool {
	return len(online.ConnectionSet) > 0 && online.MessageModel == body.Broadcasting
}
