package rate

import (
	"sync"

	"skylark/internal/clock"
)

// turnsPerSecond sets the size of the shares in which waiting requests get the rate.
const turnsPerSecond = 50

// Pacer hands a rate out to readers, who learn only afterwards how much they have used. Those that find no tokens stand in
// a line. It is safe for concurrent use.
type Pacer struct {
	clock clock.Clock

	mu sync.Mutex
	tokens
	stamp    int32 // its low bits; these two keep a Pacer at 80 bytes
	reserved int32 // taken, and not settled yet
	held     int64
	line     *line // nil while nobody waits
}

// NewPacer returns a Pacer with a full second of tokens.
func NewPacer(c clock.Clock, perSecond int64) *Pacer {
	return &Pacer{clock: c, tokens: tokens{rate: perSecond}}
}

// Grant is the permission to read N messages. It must be settled.
type Grant struct {
	N        int
	pacer    *Pacer
	reserved bool
}

// Take grants up to want messages. It grants none if the request has to wait for its turn. For stamp see Bucket.Take.
func (p *Pacer) Take(want int, stamp int64) Grant {
	g := Grant{pacer: p, reserved: true}
	p.mu.Lock()
	if int32(stamp) != p.stamp || !p.has(int64(want)) {
		p.stamp = int32(stamp)
		p.refill(clock.Steady(p.clock))
	}
	if p.line == nil && p.has(p.share(want)) {
		n := min(int64(max(want, 1)), (p.rate*second-p.used)/second)
		p.spend(n)
		g.N, p.reserved = int(n), p.reserved+int32(n)
	}
	p.mu.Unlock()
	return g
}

// share is what a request gets in its turn.
func (p *Pacer) share(want int) int64 { return max(min(int64(want), p.rate/turnsPerSecond), 1) }

// Settle ends a grant. used may exceed it, since a stored batch is read whole. Settling the zero Grant does nothing.
func (g *Grant) Settle(used int) {
	if g.pacer != nil {
		g.pacer.settle(g, used)
	}
}

func (p *Pacer) settle(g *Grant, used int) {
	p.mu.Lock()
	if p.spend(int64(used - g.N)); g.reserved {
		p.reserved -= int32(g.N)
	}
	if used < g.N {
		p.hurry()
	}
	p.mu.Unlock()
	*g = Grant{}
}

// lifted is the rate of a limit that was removed while requests waited.
const lifted = 1e12

// SetRate changes the rate. 0 lets everybody go.
func (p *Pacer) SetRate(perSecond int64) {
	if perSecond == 0 {
		perSecond = lifted
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if perSecond != p.rate {
		p.refill(clock.Steady(p.clock))
		p.setRate(perSecond)
		p.hurry()
	}
}

// Usage describes a Pacer.
type Usage struct {
	PerSecond int64
	// Held counts the requests that have had to wait.
	Held    int64
	Waiting bool
}

// Usage returns the zero value for a nil Pacer.
func (p *Pacer) Usage() Usage {
	if p == nil {
		return Usage{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return Usage{p.rate, p.held, p.line != nil}
}
