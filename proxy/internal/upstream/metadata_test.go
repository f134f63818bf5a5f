package upstream

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
)

// The grace of topic update relies on this for routes.
func TestFirstRequestAfterAPauseSeesTheChanges(t *testing.T) {
	for name, seesChange := range map[string]func(*Cluster) bool{
		"route":        func(c *Cluster) bool { t, _ := c.Topic(c.ctx, "T", false); return t.All[0].BrokerName == "true" },
		"type":         func(c *Cluster) bool { t, _ := c.Topic(c.ctx, "T", false); return t.Type == "true" },
		"relayed type": func(c *Cluster) bool { kind, _ := c.MessageType(c.ctx, "T"); return kind == "true" },
		"group":        func(c *Cluster) bool { g, _ := c.Group(c.ctx, "G"); return g.ConsumeMessageOrderly },
		"order":        func(c *Cluster) bool { ordered, _ := c.OrderedAt(c.ctx, "a", "G"); return ordered },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var changed, hangs atomic.Bool
				load := func() bool {
					if hangs.Load() {
						<-t.Context().Done()
					}
					return changed.Load()
				}
				loadGroup := func(string) (groupCopy, error) {
					return groupCopy{config: &body.SubscriptionGroupConfig{ConsumeMessageOrderly: load()}}, nil
				}
				limits := cacheLimits{20, 300, 2}
				c := &Cluster{ctx: t.Context(), groups: newCache(limits, loadGroup), groupCopies: newCache(limits, loadGroup)}
				c.routes = newCache(limits, func(string) (route, error) {
					return route{placed: []body.QueueData{{BrokerName: strconv.FormatBool(load())}}}, nil
				})
				c.types = newCache(limits, func(string) (topicKind, error) {
					return topicKind{messageType: strconv.FormatBool(load())}, nil
				})
				c.brokers.Store(&directory{})
				c.detours.Store(&detours{})
				require.False(t, seesChange(c))
				changed.Store(true)
				elapse(26 * time.Second)
				require.True(t, seesChange(c))

				hangs.Store(true)
				elapse(time.Minute)
				began := time.Now()
				for range 3 {
					require.True(t, seesChange(c), "the old value serves while its source hangs")
				}
				require.LessOrEqual(t, time.Since(began), 2*recentWait)
			})
		})
	}
}
