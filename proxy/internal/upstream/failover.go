package upstream

import (
	"context"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

const (
	// FailoverTime is how long after the loss of a master the proxy expects another.
	FailoverTime = 10 * time.Second
	// PollWait is how long a failed poll waits for that. Clients allow at least 3 s beyond the time of a poll.
	PollWait = 3 * time.Second
)

// expectsMaster reports whether the broker name has a master, or had one a moment ago.
func (b broker) expectsMaster() bool { return b.master || time.Since(b.vacant) < FailoverTime }

// ExpectsMaster reports whether a broker name has a master, or is likely to get one in a moment.
func (c *Cluster) ExpectsMaster(name string) bool {
	b := (*c.brokers.Load())[name]
	return b.expectsMaster() && b.unlisted.IsZero()
}

// Silent reports whether the requests for a broker name go to a broker that does not answer the proxy's probes.
func (c *Cluster) Silent(name string) bool {
	return (*c.brokers.Load())[c.ownName(name)].silent && !(*c.detours.Load())[name].Active()
}

// failingOver reports whether the name servers may list another master at any moment.
func (c *Cluster) failingOver() bool {
	for name, b := range *c.brokers.Load() {
		h := c.healthOf(name, b.addr)
		if idle := time.Since(h.served); !b.master && b.expectsMaster() ||
			b.master && b.replicated && idle < FailoverTime && (h.failure != nil || idle > 2*probeInterval) {
			return true
		}
	}
	return false
}

// Unavailable reports whether a poll has failed in a way that a failover can cause. A slave refuses pulls as busy, and pops
// with a system error.
func Unavailable(resp *codec.Command, err error) bool {
	if resp == nil {
		return Code(err) == codec.RespServiceNotAvailable
	}
	return resp.Code == codec.RespServiceNotAvailable || resp.Code == codec.RespSystemBusy || resp.Code == codec.RespSystemError
}

// AwaitSuccessor reports whether a broker name has got another master since a request was sent, and waits up to limit if
// one is to be expected. A poll should then end without messages, because clients repeat it at once, but pause after an
// error.
func (c *Cluster) AwaitSuccessor(ctx context.Context, name string, sent time.Time, limit time.Duration) bool {
	for failed := time.Now(); ; {
		switch b := (*c.brokers.Load())[name]; {
		case b.master && b.promoted.After(sent):
			return true
		case !b.expectsMaster(), time.Since(failed) >= limit,
			b.master && (!b.replicated || c.healthOf(name, b.addr).served.After(failed)):
			return false
		}
		if !clock.Sleep(clock.System, failoverInterval, nil, ctx.Done()) {
			return false
		}
	}
}
