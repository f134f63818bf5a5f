package upstream

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/resperr"
)

// sharedFor is how long a namespace is taken to lack a topic. Without it each request would ask the name servers.
const sharedFor = time.Second

// Shadowed implements backend.Metadata.
func (c *Cluster) Shadowed(ctx context.Context, name, qualified string) (bool, error) {
	if !c.routes.has(qualified) {
		if _, err := c.shared.getRecent(ctx, name+" "+qualified, sharedFor); err == nil {
			return false, nil
		} else if !errors.As(err, new(missing)) {
			return false, Refusal(err)
		}
	}
	exists, err := c.namespaceHas(ctx, qualified)
	return exists, Refusal(err)
}

// loadShared succeeds if, of the two topics in key, only the first exists.
func (c *Cluster) loadShared(key string) (none struct{}, err error) {
	name, qualified, _ := strings.Cut(key, " ")
	exists, err := c.namespaceHas(c.ctx, qualified)
	if _, seen := c.isolated.Load(qualified); exists || seen {
		return none, missing{errors.New("the namespace has the topic")}
	}
	if err == nil {
		_, err = c.routes.get(c.ctx, name)
	}
	return none, err
}

// hearsay marks a topic in isolated that only the name servers remember. It counts until they forget it.
type hearsay struct{}

// namespaceHas reports whether a topic exists. One that the proxy or a name server remembers is gone only if its masters say
// so, because they may just be down, and its messages must not go to the shared topic then.
func (c *Cluster) namespaceHas(ctx context.Context, topic string) (bool, error) {
	r, err := c.routes.get(ctx, topic)
	known, _ := c.isolated.Load(topic)
	brokers, seen := known.([]string)
	switch {
	case err == nil:
		if !slices.Equal(brokers, r.names) {
			c.isolated.Store(strings.Clone(topic), r.names)
		}
		return true, nil
	case !errors.As(err, new(missing)):
		return false, err
	case !seen:
		remembered, err := c.sharesAt(c.answering(1), topic) // requests wait for this every second
		for name, share := range remembered {
			if share.Queues > 0 {
				brokers = append(brokers, name)
			}
		}
		if brokers == nil {
			if err == nil {
				c.isolated.CompareAndDelete(topic, hearsay{})
			}
			return false, err
		}
		c.isolated.LoadOrStore(strings.Clone(topic), hearsay{}) // so that loadShared drops an earlier answer
	}
	_, w, err := askBest(c, brokers, func(via *client.Client, _, addr string) (none struct{}, _ weight, err error) {
		if _, err = via.TopicConfig(ctx, addr, topic); Code(err) == codec.RespTopicNotExist {
			return none, lacking, nil
		}
		return none, final, err
	})
	if err != nil || w == final {
		return false, resperr.Newf(codec.RespServiceNotAvailable, "no broker of topic %s is available; "+
			"if its brokers are gone for good, create the topic on another broker", topic)
	}
	c.isolated.Delete(topic)
	return false, nil
}
