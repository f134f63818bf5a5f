package upstream

import (
	"context"
	"time"

	"skylark/internal/fanout"
)

// attemptInterval is how often the brokers hear of denied consumers, and how long they have to answer.
const attemptInterval = time.Second

// relayAttempts tells the brokers of the denied consumers, for the diagnosis and for the start of a new group.
func (c *Cluster) relayAttempts() {
	requests := c.Access.TakeAttempts(attemptInterval)
	if len(requests) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, attemptInterval)
	defer cancel()
	brokers, _ := c.Home(ctx) // the consumers will try again
	fanout.Range(len(brokers), len(brokers), func(i int) {
		addr, err := c.ownAddr(ctx, brokers[i])
		for j := 0; j < len(requests) && err == nil && ctx.Err() == nil; j++ {
			_, _ = c.own.For(brokers[i]).Do(ctx, addr, requests[j].Clone()) // the next denial repeats it
		}
	})
}
