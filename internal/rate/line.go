package rate

import (
	"net/netip"
	"slices"
	"time"

	"skylark/internal/clock"
)

// ShortWaitMillis is how long a request that is no long poll waits for its turn. It is well below the clients' timeouts.
const ShortWaitMillis = 1000

// Flow names the requests that share one place in the line: a member's pops of a topic, or its pulls of one queue.
type Flow struct {
	Client  netip.AddrPort
	Topic   string
	QueueID int32
}

// Ticket is a request in the line. The request itself is parked with the long polls, which bound its time and memory.
type Ticket struct {
	Want int
	// Wake is called in the request's turn. It must not wait.
	Wake func()
	// Gone reports that the request was dropped with its connection. It is called with a lock held.
	Gone func() bool

	pacer   *Pacer
	flow    *flow
	granted int
}

// flow keeps its place while it has no tickets. Otherwise a line that takes longer than a long poll would never reach
// its end.
type flow struct {
	key     Flow
	tickets []*Ticket
	backBy  int64 // steady ms; set when a request has ended without its turn
}

// returnMillis is how long a flow without requests can stay at the head of the line, where others pass it.
const returnMillis = 5000

// line serves its flows in a circle, and the tickets of each in their order.
type line struct {
	ring    []*flow
	flows   map[Flow]*flow
	pruneAt int
	timer   clock.Timer
}

// minPrune is the length from which a line is cleared of flows without requests, each time that it has doubled.
const minPrune = 1024

// Join puts a request into the line. Its turn may come before Join returns.
func (p *Pacer) Join(key Flow, t *Ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if need := p.share(t.Want); !p.has(need - int64(p.reserved)) { // else it waits only to learn what other readers have found
		p.held++
		p.ranOut(need)
	}
	if p.line == nil {
		p.line = &line{flows: map[Flow]*flow{}, pruneAt: minPrune}
		p.schedule(p.share(t.Want))
	}
	l := p.line
	if len(l.ring) >= l.pruneAt {
		l.ring = slices.DeleteFunc(l.ring, l.forgetIdle)
		l.pruneAt = max(minPrune, 2*len(l.ring))
	}
	f := l.flows[key]
	if f == nil {
		f = &flow{key: key}
		l.flows[key], l.ring = f, append(l.ring, f)
	}
	t.pacer, t.flow, f.tickets = p, f, append(f.tickets, t)
}

// forgetIdle reports whether a flow has no request left. The caller then takes it out of the ring.
func (l *line) forgetIdle(f *flow) bool {
	for len(f.tickets) > 0 && f.tickets[0].Gone() {
		f.tickets = slices.Delete(f.tickets, 0, 1)
	}
	if len(f.tickets) == 0 {
		delete(l.flows, f.key)
	}
	return len(f.tickets) == 0
}

// schedule sets the timer to when there will be need tokens.
func (p *Pacer) schedule(need int64) {
	millis := (p.used + (need-p.rate)*second + p.rate - 1) / p.rate
	p.line.timer = p.clock.AfterFunc(time.Duration(min(max(millis, 1), second))*time.Millisecond, p.serve)
}

// hurry has the line served at once.
func (p *Pacer) hurry() {
	if p.line != nil && p.line.timer.Stop() {
		p.line.timer = p.clock.AfterFunc(0, p.serve)
	}
}

// serve gives out turns while the tokens last.
func (p *Pacer) serve() {
	var turns []*Ticket
	var away []*flow
	p.mu.Lock()
	p.refill(clock.Steady(p.clock))
	l := p.line
	for len(l.ring) > 0 {
		if f := l.ring[0]; len(f.tickets) == 0 && p.refilled < f.backBy {
			away = append(away, f)
		} else if !l.forgetIdle(f) {
			t := f.tickets[0]
			n := p.share(t.Want)
			if !p.has(n) {
				p.schedule(n)
				break
			}
			p.spend(n)
			t.granted, f.backBy, turns = int(n), 0, append(turns, t)
			if f.tickets = slices.Delete(f.tickets, 0, 1); !l.forgetIdle(f) {
				l.ring = append(l.ring, f)
			}
		}
		l.ring[0], l.ring = nil, l.ring[1:]
	}
	if len(l.ring) == 0 {
		p.line = nil
	} else if away != nil {
		l.ring = append(away, l.ring...)
	}
	p.mu.Unlock()
	for _, t := range turns {
		t.Wake()
	}
}

// Due reports whether the ticket has had its turn, and has not left.
func (t *Ticket) Due() bool {
	t.pacer.mu.Lock()
	defer t.pacer.mu.Unlock()
	return t.granted > 0
}

// Leave ends the wait. The Grant is zero if the turn has not come, or if t is nil.
func (t *Ticket) Leave() (g Grant) {
	if t == nil {
		return g
	}
	t.pacer.mu.Lock()
	defer t.pacer.mu.Unlock()
	if t.granted > 0 {
		g, t.granted = Grant{N: t.granted, pacer: t.pacer}, 0
	} else if i := slices.Index(t.flow.tickets, t); i >= 0 {
		t.flow.tickets = slices.Delete(t.flow.tickets, i, i+1)
		t.flow.backBy = clock.Steady(t.pacer.clock) + returnMillis
	}
	return g
}
