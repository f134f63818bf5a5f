package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// broadcastProgress is how far the members of a broadcasting group have read some queues.
type broadcastProgress struct {
	// lag is that of the slowest member.
	lag int64
	// topics are those in which a member's lag was counted.
	topics map[string]bool
	// reports are the answers by client id.
	reports map[string]*body.ConsumerRunningInfo
}

// askBroadcasters asks each member of a group about some queues of b. Only the members know their offsets.
func (s *Session) askBroadcasters(ctx context.Context, b Broker, group string, members *body.ConsumerConnection,
	queues []Queue,
) (broadcastProgress, error) {
	clients := members.ConnectionSet
	reports, errs := make([]*body.ConsumerRunningInfo, len(clients)), make([]error, len(clients))
	parallel(len(clients), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, commitDelay)
		defer cancel()
		h := &codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: group, ClientID: clients[i].ClientID}
		for again := true; again; again = errors.Is(errs[i], errEmptyReport) && Wait(ctx, lookInterval) {
			reports[i], errs[i] = s.RunningInfo(ctx, b, h)
		}
		if errs[i] == nil && members.ConsumeType == body.ConsumeActively && len(reports[i].MQTable) == 0 &&
			reportedLag(reports[i], b, queues) > 0 {
			errs[i] = errorf("it is still starting, or is a pull consumer that lists no queues")
		}
		if errs[i] != nil {
			errs[i] = errorf("client %s of group %s does not tell its offsets: %w", h.ClientID, group, errs[i])
		}
	})
	p := broadcastProgress{topics: map[string]bool{}, reports: map[string]*body.ConsumerRunningInfo{}}
	if err := cmp.Or(errs...); err != nil {
		return p, err
	}
	for i, info := range reports {
		p.reports[clients[i].ClientID], p.lag = info, max(p.lag, reportedLag(info, b, queues))
		for _, topic := range reportedTopics(info) {
			p.topics[topic] = slices.ContainsFunc(queues, func(q Queue) bool { return q.Topic == topic })
		}
	}
	maps.DeleteFunc(p.topics, func(_ string, counted bool) bool { return !counted })
	return p, nil
}

// reportedTopics returns the topics to which a client subscribes. info may be nil.
func reportedTopics(info *body.ConsumerRunningInfo) (topics []string) {
	if info != nil {
		for _, sub := range info.SubscriptionSet {
			if sub != nil {
				topics = append(topics, sub.Topic)
			}
		}
	}
	return topics
}

// reportedLag counts the messages in some queues of b that follow a client's offsets.
func reportedLag(info *body.ConsumerRunningInfo, b Broker, queues []Queue) (lag int64) {
	topics := reportedTopics(info)
	for _, q := range queues {
		if slices.Contains(topics, q.Topic) {
			done := max(int64(q.MinOffset), 0)
			if held := info.MQTable[body.MessageQueue{Topic: q.Topic, BrokerName: b.Name, QueueID: q.ID}]; held != nil {
				done = max(done, held.CommitOffset)
			}
			lag += max(int64(q.MaxOffset)-done, 0)
		}
	}
	return lag
}
