package upstream

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/broker/group"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/fanout"
)

// A broker that is asked for a group that it lacks makes one up, unordered and with default settings. So no single broker's
// answer counts for the others: the proxy asks all of its cluster, and takes the copy that somebody has configured.

// lateCopyWait is how long the other brokers may take after one has answered. One that hangs is known as silent by then.
const lateCopyWait = 2 * silenceLimit

// groupCopy is a consumer group as one broker has it, or the best of those copies.
type groupCopy struct {
	config *body.SubscriptionGroupConfig
	// unheard has the broker names whose masters have not answered, as they were listed then. A slave that lags, or one of
	// Java without its disk, makes groups up too, so its copy serves only while it stands in for a master.
	unheard directory
}

// outdated reports whether a master that has not answered may do so now.
func (g groupCopy) outdated(now directory) bool {
	for name, b := range g.unheard {
		if !b.sameRole(now[name]) || b.silent && !now[name].silent {
			return true
		}
	}
	return false
}

// current replaces a cached group that is outdated.
func (c *Cluster) current(ctx context.Context, from *cache[groupCopy], key string, g groupCopy, err error) (groupCopy,
	error) {
	if err == nil && g.outdated(*c.brokers.Load()) {
		return from.reload(ctx, key)
	}
	return g, err
}

// Group implements backend.Metadata.
func (c *Cluster) Group(ctx context.Context, name string) (*body.SubscriptionGroupConfig, error) {
	g, err := c.groups.getTimely(ctx, name)
	if err == nil {
		g, err = c.groups.getRecent(ctx, name, c.groups.expiry) // waits if a broker has come back
	}
	g, err = c.current(ctx, c.groups, name, g, err)
	return g.config, Refusal(err)
}

// ReloadGroup implements backend.Metadata.
func (c *Cluster) ReloadGroup(ctx context.Context, name string) {
	if c.groups.has(name) {
		_, _ = c.groups.getRecent(ctx, name, 0) // Group reports a failure
	}
}

// OrderedAt reports whether a broker's own copy of a group is ordered. Group does not know the copy of a broker that is new,
// was away, or belongs to another cluster.
func (c *Cluster) OrderedAt(ctx context.Context, broker, name string) (bool, error) {
	if (*c.detours.Load())[broker].Active() {
		return false, nil // the mirror brings the source's groups to this cluster
	}
	key := copyKey(c.ownName(broker), name)
	g, err := c.groupCopies.getTimely(ctx, key)
	if g, err = c.current(ctx, c.groupCopies, key, g, err); Code(err) == codec.RespNoPermission {
		return false, nil // the pop needs only the rights of a consumer
	}
	return err == nil && g.config.ConsumeMessageOrderly, Refusal(err)
}

// copyKey relies on group names having no spaces.
func copyKey(broker, name string) string { return name + " " + broker }

func (c *Cluster) loadCopy(key string) (g groupCopy, err error) {
	name, broker, _ := strings.Cut(key, " ")
	addr, err := c.ownAddr(c.ctx, broker)
	if err != nil {
		return g, err
	}
	if b := (*c.brokers.Load())[broker]; !b.master || b.addr != addr {
		b.addr, b.master = addr, false
		g.unheard = directory{broker: b}
	}
	g.config, err = c.own.For(c.ownName(broker)).GroupConfig(c.ctx, addr, name)
	// In another cluster, the proxy may have only the rights of a consumer. What it has learned there before stays in force.
	if Code(err) == codec.RespNoPermission &&
		!slices.Contains(c.brokers.Load().home(c.o.Config.Proxy().RocketMQClusterName), broker) {
		g.config, err = cmp.Or(c.groupCopies.last(key).config, body.NewSubscriptionGroupConfig(name)), nil
	}
	if absent := Code(err) == codec.RespSubscriptionGroupNotExist; g.unheard != nil && (err == nil || absent) {
		if cached := c.groupCopies.last(key).config; cached != nil && c.groupCopies.has(key) {
			g.config, err = cautious(cached, cmp.Or(g.config, cached)), nil
		} else if absent { // a consumer would start without order
			err = noMaster(broker)
		}
	}
	return g, missingIf(err, codec.RespSubscriptionGroupNotExist)
}

// cautious merges the cached copy of a group with a slave's. Either can be the older one, so the result is ordered if one of
// them is, and makes no dead letter earlier than either.
func cautious(cached, slaves *body.SubscriptionGroupConfig) *body.SubscriptionGroupConfig {
	merged := *cached
	if compareCopies(slaves, cached) < 0 {
		merged = *slaves
	}
	merged.RetryMaxTimes = max(cached.RetryMaxTimes, slaves.RetryMaxTimes)
	return &merged
}

// loadGroup counts the last copy of a broker that does not answer, until that expires.
func (c *Cluster) loadGroup(name string) (groupCopy, error) {
	brokers, err := c.Home(c.ctx)
	if err != nil {
		return groupCopy{}, err
	}
	known := *c.brokers.Load()
	brokers = known.bestFirst(brokers)
	patient, cancel := context.WithCancel(c.ctx)
	defer cancel()
	answered := sync.OnceFunc(func() { time.AfterFunc(lateCopyWait, cancel) })
	copies, errs := make([]groupCopy, len(brokers)), make([]error, len(brokers))
	fanout.Range(len(brokers), len(brokers), func(i int) {
		ctx, key := patient, copyKey(brokers[i], name)
		if known[brokers[i]].silent && !known[brokers[0]].silent {
			ctx = noWait
		}
		g, err := c.groupCopies.getRecent(ctx, key, 0)
		if copies[i], errs[i] = c.current(ctx, c.groupCopies, key, g, err); errs[i] == nil {
			answered()
		}
	})
	best := groupCopy{unheard: directory{}}
	for i, g := range copies {
		if maps.Copy(best.unheard, g.unheard); errs[i] != nil {
			best.unheard[brokers[i]] = known[brokers[i]]
		} else if best.config == nil || compareCopies(g.config, best.config) < 0 {
			best.config = g.config
		}
	}
	if best.config == nil { // a refusal counts more than a failure to reach a broker
		refused := slices.IndexFunc(errs, func(err error) bool { return Code(err) != codec.RespServiceNotAvailable })
		return groupCopy{}, errs[max(refused, 0)]
	}
	return best, nil
}

// compareCopies puts the copy first that differs from a default group in what matters most to a proxy.
func compareCopies(a, b *body.SubscriptionGroupConfig) int {
	return cmp.Or(trueFirst(a.Attributes[group.LiteBindTopic] != "", b.Attributes[group.LiteBindTopic] != ""),
		trueFirst(a.ConsumeMessageOrderly, b.ConsumeMessageOrderly), trueFirst(hasOwnRetries(a), hasOwnRetries(b)))
}

func hasOwnRetries(g *body.SubscriptionGroupConfig) bool {
	plain, p := body.NewSubscriptionGroupConfig(""), g.GroupRetryPolicy
	return g.RetryMaxTimes != plain.RetryMaxTimes || p != nil && *p != *plain.GroupRetryPolicy
}
