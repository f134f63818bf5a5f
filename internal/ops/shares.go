package ops

import (
	"context"
	"slices"
	"sync"

	"skylark/client"
	"skylark/internal/hedge"
	"skylark/internal/shared/liveness"
)

// rememberedShares includes the brokers that are down. It is empty unless a name server of Skylark answers. It asks all of
// them, because one may have lost its disk, and once for each topic, since every silent one costs a timeout.
func (s *Session) rememberedShares(ctx context.Context, topic string) map[string]liveness.Share {
	ask, _ := s.shares.LoadOrStore(topic, sync.OnceValue(func() (answers []map[string]liveness.Share) {
		if s.Direct == "" {
			answers, _ = hedge.All(ctx, s.NameServers, func(ctx context.Context, addr string) (map[string]liveness.Share, error) {
				return liveness.DecodeShares(client.NewNameServers(s.Client, []string{addr}).Do(ctx, liveness.SharesRequest(topic)))
			})
		}
		return answers
	}))
	return liveness.MergeShares(ask.(func() []map[string]liveness.Share)())
}

// warnOfAbsent names the brokers that a change of a whole topic leaves out, because they have left the name servers.
func (s *Session) warnOfAbsent(ctx context.Context, topic string) {
	for _, name := range s.absentBrokers(ctx, topic) {
		s.warnf("%s has queues of topic %s, but is down; repeat this for it when it is back", name, topic)
	}
}

// absentBrokers returns the names of the brokers that have queues of a topic, and have left the name servers.
func (s *Session) absentBrokers(ctx context.Context, topic string) (names []string) {
	listed, err := s.Brokers(ctx)
	if err != nil || s.Cluster != "" || s.Broker != "" {
		return nil
	}
	for name, share := range s.rememberedShares(ctx, topic) {
		if share.Queues > 0 && !share.Drained && !slices.ContainsFunc(listed, func(b Broker) bool { return b.Name == name }) {
			names = append(names, name)
		}
	}
	return names
}
