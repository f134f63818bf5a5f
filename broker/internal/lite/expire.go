package lite

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/clock"
)

// expiryBatch is the number of lite topics that refuse sends at a time.
const expiryBatch = 32

// maxDeletions bounds the deletions that the store remembers, because slaves fetch them in one frame.
const maxDeletions = 40_000

// allKeepers is the weight of Service.keepers. Unlike a sync.RWMutex, a semaphore lets virtual time pass while one waits.
const allKeepers = math.MaxInt64

// Tick expires subscriptions and lite topics when their intervals are over. Its calls must not overlap.
func (svc *Service) Tick(stop <-chan struct{}) {
	c, now := svc.o.Config.Broker(), clock.Steady(svc.o.Clock)
	if isSlave := svc.o.Self.IsSlave(); isSlave != svc.wasSlave ||
		now-svc.subscriptionsChecked >= c.LiteSubscriptionCheckInterval {
		svc.subscriptionsChecked, svc.wasSlave = now, isSlave
		svc.expireSubscriptions()
	}
	if svc.topicsChecked == 0 || svc.o.Self.IsSlave() { // a new master may not know all subscribers yet
		svc.topicsChecked = now
	} else if now-svc.topicsChecked >= c.LiteTtlCheckInterval {
		svc.topicsChecked = now
		svc.expireTopics(stop)
	}
}

func (svc *Service) isExpiring(queue string) bool {
	names := svc.expiring.Load()
	return names != nil && slices.Contains(*names, queue)
}

// isLive is false for a lite topic whose parent was deleted, and for one that is idle and that no group still has to finish.
func (svc *Service) isLive(queue string, wildcards map[string][]string) bool {
	parent, _, ok := codec.SplitLiteQueue(queue)
	t := svc.o.Topics.Get(parent)
	if !ok || t == nil || t.LiteExpiry() <= 0 {
		return !ok || t != nil || svc.o.Store.DeletedBefore(parent) == 0
	}
	first, end := svc.o.Store.MinOffset(queue, 0), svc.o.Store.MaxOffset(queue, 0)
	if first >= end {
		return false
	}
	last := svc.o.Store.StoreTimeOf(queue, 0, end-1)
	if last <= 0 || svc.o.Clock.Millis()-last <= max(t.LiteExpiry().Milliseconds(), svc.o.Config.Broker().MinLiteTTl) {
		return true
	}
	groups := slices.Concat(svc.o.Offsets.GroupsOf(queue), wildcards[parent]) // a group has no offset before its first pop
	svc.mu.Lock()
	for s := range svc.listeners[queue] {
		groups = append(groups, s.group)
	}
	svc.mu.Unlock()
	return slices.ContainsFunc(groups, func(g string) bool { return svc.isBehind(g, queue) })
}

// Unbegun returns, by lite topic with messages, the groups that have subscribed to it and have no offset in it yet.
func (svc *Service) Unbegun() map[string][]string {
	all := map[string][]string{}
	svc.mu.Lock()
	for queue, subscribers := range svc.listeners {
		for s := range subscribers {
			if _, begun := svc.o.Offsets.Query(s.group, queue, 0); !begun && codec.IsLMQ(queue) {
				all[queue] = append(all[queue], s.group)
			}
		}
		svc.mu.Unlock() // so that no event loop waits for the whole table
		svc.mu.Lock()
	}
	svc.mu.Unlock()
	maps.DeleteFunc(all, func(queue string, _ []string) bool { return svc.o.Store.MaxOffset(queue, 0) <= 0 })
	return all
}

// withoutLive takes the live queues out of a list.
func (svc *Service) withoutLive(queues []string) []string {
	wildcards := map[string][]string{} // the groups of each parent topic
	for _, g := range svc.o.Groups.All() {
		if isWildcard(g) {
			wildcards[g.LiteParent()] = append(wildcards[g.LiteParent()], g.Name)
		}
	}
	return slices.DeleteFunc(queues, func(name string) bool { return svc.isLive(name, wildcards) })
}

// expireTopics deletes the lite topics that are no longer live, until stop is closed. Slaves follow their master's
// deletions.
func (svc *Service) expireTopics(stop <-chan struct{}) {
	if svc.o.Self.IsSlave() || svc.o.Store.LightQueues() == 0 {
		return
	}
	for batch := range slices.Chunk(svc.withoutLive(svc.o.Store.Topics()), expiryBatch) {
		if chans.Closed(stop) {
			return
		}
		if limit := cmp.Or(svc.o.MaxDeletions, maxDeletions); len(svc.o.Store.Deletions()) >= limit {
			svc.o.Log.Warn("idle lite topics stay until log files expire: too many were deleted", "limit", limit)
			return
		}
		if err := svc.expire(batch); err != nil {
			svc.o.Log.Error("idle lite topics not deleted", "error", err)
			return
		}
	}
}

// Keep lets no lite topic expire until release is called. An offset that is set during an expiry could outlive its queue.
func (svc *Service) Keep() (release func()) { return svc.hold(1) }

func (svc *Service) hold(weight int64) (release func()) {
	_ = svc.keepers.Acquire(context.Background(), weight) // fails only with its context
	return func() { svc.keepers.Release(weight) }
}

func (svc *Service) expire(candidates []string) error {
	defer svc.hold(allKeepers)()
	svc.expiring.Store(&candidates)
	defer func() {
		svc.expiring.Store(nil)
		for _, name := range candidates {
			svc.Wake(name, "")
		}
	}()
	svc.o.DrainSends()
	end := svc.o.Store.MaxPhyOffset()
	if err := svc.o.Store.Flush(); err != nil {
		return err
	}
	if svc.o.Store.Dispatch(); svc.o.Store.DispatchedWhere() < end || svc.o.Self.IsSlave() {
		return nil // a message may be on its way to one of the queues; the next round tries again
	}
	idle := svc.withoutLive(slices.Clone(candidates))
	// The offsets go first. After a crash, one that outlived its queue would skip the messages of a new one.
	svc.o.Pop().Forget(func(queue, _ string) bool { return slices.Contains(idle, queue) })
	for _, name := range idle {
		svc.o.Offsets.DeleteTopic(name)
	}
	err := cmp.Or(svc.o.Offsets.Save(), svc.o.Pop().SaveOrder())
	for i := 0; i < len(idle) && err == nil; i++ {
		err = svc.o.Store.DeleteTopic(idle[i])
	}
	svc.o.PushDeletions() // before sends go on: a slave's old offsets would skip them after a failover
	return err
}
