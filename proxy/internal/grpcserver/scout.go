package grpcserver

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/rate"
	"skylark/internal/shared/backend"
)

// A simple consumer sends each receive to one broker, and would wait there while the others have messages. The SDKs
// acknowledge at the proxy's address with the receipt, which names the broker, so any broker can serve the receive.
//
// Only one pop runs at a time, and none is given up for another, because the messages in its response would stay invisible.
// The other brokers are therefore asked a question that takes nothing, and a long poll is made of several short ones.

const (
	// scoutInterval is how long a receive waits at its own broker before it asks the others again.
	scoutInterval = time.Second
	// scoutTimeout is how long it waits for their answers.
	scoutTimeout = 200 * time.Millisecond
)

// Scout tells at which brokers a pop is worthwhile.
type Scout interface {
	// Silent reports whether a broker is known not to answer. It does not wait.
	Silent(broker string) bool
	// HasMessages reports whether a pop may find messages now. It takes none, and returns false after an error.
	HasMessages(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader) bool
}

// popAnywhere is pop for all of r.brokers. It leaves the broker and the header of the last pop in r.
func (s *Server) popAnywhere(ctx context.Context, c *call, r *receiver) (popped backend.Popped, err error) {
	var live []string
	for _, q := range r.brokers {
		if readable(q) > 0 && !s.o.Scout.Silent(q.BrokerName) {
			live = append(live, q.BrokerName)
		}
	}
	if len(live) > 0 && !slices.Contains(live, r.broker) { // the route of a FIFO topic has silent brokers too
		r.broker = live[rand.IntN(len(live))]
	}
	if len(live) < 2 {
		return s.pop(ctx, c, r)
	}
	own, header, end := r.broker, r.header, time.Now().Add(millis(r.header.PollTime))
	var ownErr error // the consumer learns of another broker's error when it asks that one
	ends := func(broker string, wait time.Duration) bool {
		if ctx.Err() != nil { // the backend would send the pop, and then drop its response
			return true
		}
		r.broker, r.header = broker, header // a pop may change the header
		if r.header.PollTime, r.header.BornTime = wait.Milliseconds(), time.Now().UnixMilli(); wait == 0 {
			r.header.BornTime = end.UnixMilli() // brokers refuse a pop that is 500 ms late by their clock
		}
		if popped, err = s.pop(ctx, c, r); broker == own {
			ownErr = err
		}
		return len(popped.Records) > 0 || ctx.Err() != nil
	}
	first := own
	if header.LiteClient != "" { // lite consumers always ask the same broker, whose backlog would starve the others
		first = live[rand.IntN(len(live))]
	}
	if ends(first, 0) {
		return popped, err
	}
	others := slices.DeleteFunc(live, func(name string) bool { return name == own })
	for cutShort := false; ; {
		for broker := range s.stocked(ctx, c.Call, others, header) {
			if s.hasTimeForPop(ctx) && ends(broker, 0) {
				return popped, err
			}
		}
		if ownErr != nil {
			return popped, ownErr
		}
		began := time.Now()
		switch left := end.Sub(began); {
		case left < time.Millisecond && !s.hasTimeForPop(ctx):
			return backend.Popped{}, nil
		case left < 2*scoutInterval, cutShort:
			ends(own, max(left, 0))
			return popped, err
		}
		if ends(own, scoutInterval) {
			return popped, err
		}
		cutShort = time.Since(began) < scoutInterval/2 // by a broker whose clock is ahead, say; more would be a busy loop
	}
}

// hasTimeForPop reports whether a pop without a wait ends before the client's deadline, even if a rate limit holds it up.
func (s *Server) hasTimeForPop(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return !ok || time.Until(deadline) >= millis(rate.ShortWaitMillis+s.cfg.LongPollingReserveTimeInMillis)
}

// stocked asks brokers at once, and yields each that has messages for a pop as soon as it has answered.
func (s *Server) stocked(ctx context.Context, c backend.Call, brokers []string,
	h codec.PopMessageRequestHeader) iter.Seq[string] {
	return func(yield func(string) bool) {
		ctx, cancel := context.WithTimeout(ctx, scoutTimeout)
		defer cancel()
		answers := make(chan string, len(brokers))
		for _, name := range brokers {
			go func() {
				if !s.o.Scout.HasMessages(ctx, &c, name, &h) {
					name = ""
				}
				answers <- name
			}()
		}
		for range brokers {
			if name := <-answers; name != "" && !yield(name) {
				return
			}
		}
	}
}
