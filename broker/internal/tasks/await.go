package tasks

import (
	"context"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

// awaitInterval is how often Await looks.
const awaitInterval = 2 * time.Millisecond

// Await polls cond until it holds. It returns false if limit has passed or ctx has ended before that.
func Await(ctx context.Context, c clock.Clock, limit time.Duration, cond func() bool) bool {
	if cond() {
		return true
	}
	deadline := c.Now().Add(limit)
	t := c.NewTicker(awaitInterval)
	defer t.Stop()
	for !cond() {
		if !Tick(t, ctx.Done()) {
			return false
		}
		if !c.Now().Before(deadline) {
			return cond()
		}
	}
	return true
}

// Dispatcher is the part of the store that gives records their queue entries.
type Dispatcher interface {
	DispatchedWhere() codec.PhyOffset
}

// AwaitDispatch is Await until the records before end are in their queues. A send is acknowledged before that.
func AwaitDispatch(ctx context.Context, c clock.Clock, limit time.Duration, s Dispatcher, end codec.PhyOffset) bool {
	return Await(ctx, c, limit, func() bool { return s.DispatchedWhere() >= end })
}
