package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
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
}

// broadcastGroups is by name.
type broadcastGroups map[string]*broadcastGroup

func (all broadcastGroups) get(name string) *broadcastGroup {
	if all[name] == nil {
		all[name] = &broadcastGroup{name: name, members: map[string]broadcaster{},
			lastPulls: map[body.MessageQueue]insight.PulledQueue{}}
	}
	return all[name]
}

// broadcaster is what was last known of a member.
type broadcaster struct {
	// whole are the topics of which it may read every queue. Of other topics, it reads the queues that it holds.
	whole []string
	held  map[body.MessageQueue]*body.ProcessQueueInfo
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
	pulls := online.ConsumeType == body.ConsumeActively
	if g.topics = nil; !pulls {
		g.pulled = nil
	} else if len(g.pulled)+len(online.SubscriptionTable) == 0 {
		g.searchPulls(ctx, s)
	}
	known := union(sortedKeys(online.SubscriptionTable), g.pulled)
	for _, c := range online.ConnectionSet {
		if len(g.members[c.ClientID].topics()) == 0 { // it has read nothing, in case it leaves before it tells
			g.members[c.ClientID] = broadcaster{whole: known}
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
// It leaves out the topics whose lag the broker has counted.
func (g *broadcastGroup) lagByPulls(ctx context.Context, b Broker, now []insight.PulledQueue, counted []string,
	drained drainedQueues,
) (lag int64, topics []string, _ error) {
	for _, q := range now {
		if key := (body.MessageQueue{Topic: q.Topic, QueueID: q.ID}); q.Begun || !g.lastPulls[key].Begun {
			g.lastPulls[key] = q
		}
	}
	for q := range g.lastPulls {
		if !slices.Contains(counted, q.Topic) {
			topics = append(topics, q.Topic)
		}
	}
	if topics = union(topics, nil); len(topics) == 0 {
		return 0, nil, nil
	}
	queues, err := drained(ctx, topics)
	for _, q := range queues {
		last := g.lastPulls[body.MessageQueue{Topic: q.Topic, QueueID: q.ID}]
		if !g.reads(b, q.Topic, q.ID) && (last.Begun || len(g.members) == 0) {
			lag += int64(max(q.MaxOffset-max(last.Done, q.MinOffset), 0))
		}
	}
	return lag, topics, err
}

func (g *broadcastGroup) notePulled(queues []insight.PulledQueue) {
	for _, q := range queues {
		g.pulled = append(g.pulled, q.Topic)
	}
	g.pulled = union(g.pulled, nil)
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
		m := broadcaster{held: info.MQTable}
		for _, sub := range info.SubscriptionSet {
			if sub != nil {
				m.whole = append(m.whole, sub.Topic)
			}
		}
		if len(m.held) == 0 {
			m.whole = union(m.whole, g.pulled)
		}
		g.members[clients[i].ClientID], topics = m, union(topics, m.topics())
	}
	return topics, err
}

// lagOfAbsent returns that of the slowest member that has left, and the client ids of all such members that are behind.
func (g *broadcastGroup) lagOfAbsent(ctx context.Context, b Broker, online *body.ConsumerConnection, drained drainedQueues,
) (most int64, behind []string, _ error) {
	if !broadcasts(online) {
		if g.topics = nil; len(online.ConnectionSet) > 0 { // it has changed its model
			clear(g.members)
		}
	}
	absent := maps.Clone(g.members)
	for _, c := range online.ConnectionSet {
		delete(absent, c.ClientID)
	}
	if len(absent) == 0 {
		return 0, nil, nil
	}
	var topics []string
	for _, m := range absent {
		topics = union(topics, m.topics())
	}
	queues, err := drained(ctx, topics)
	for _, id := range sortedKeys(absent) {
		if lag := absent[id].lag(b, queues); lag > 0 {
			most, behind = max(most, lag), append(behind, id)
		}
	}
	return most, behind, err
}

func broadcasts(online *body.ConsumerConnection) bool {
	return len(online.ConnectionSet) > 0 && online.MessageModel == body.Broadcasting
}
