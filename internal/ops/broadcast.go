package ops

import (
	"cmp"
	"context"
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
	// uncounted are the clients that choose their queues themselves, and report none.
	uncounted []string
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
		if reports[i], errs[i] = s.RunningInfo(ctx, b, h); errs[i] != nil {
			errs[i] = errorf("client %s of group %s does not tell its offsets: %w", h.ClientID, group, errs[i])
		}
	})
	p := broadcastProgress{topics: map[string]bool{}}
	if err := cmp.Or(errs...); err != nil {
		return p, err
	}
	for i, info := range reports {
		if members.ConsumeType == body.ConsumeActively && len(info.MQTable) == 0 {
			p.uncounted = append(p.uncounted, clients[i].ClientID)
			continue
		}
		var lag int64
		for _, q := range queues {
			if !slices.ContainsFunc(info.SubscriptionSet, func(sub *body.SubscriptionData) bool {
				return sub != nil && sub.Topic == q.Topic
			}) {
				continue
			}
			done := max(int64(q.MinOffset), 0)
			if held := info.MQTable[body.MessageQueue{Topic: q.Topic, BrokerName: b.Name, QueueID: q.ID}]; held != nil {
				done = max(done, held.CommitOffset)
			}
			lag += max(int64(q.MaxOffset)-done, 0)
			p.topics[q.Topic] = true
		}
		p.lag = max(p.lag, lag)
	}
	return p, nil
}
