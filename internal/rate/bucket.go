// Package rate has the token buckets of the rate limits. A Bucket refuses what exceeds its rate, and a Pacer lets it wait.
// See docs/manual/limits.md.
package rate

import (
	"strconv"
	"sync"
	"sync/atomic"

	"skylark/internal/clock"
	"skylark/internal/wording"
)

// The attributes that set limits.
const (
	SendRate    = "max.send.rate"
	SendBytes   = "max.send.bytes"
	ReceiveRate = "max.receive.rate"
	Connections = "max.connections"
)

// Parse returns the value of one of these attributes, or 0 with an error.
func Parse(attribute, value string) (int64, error) {
	most := int64(1e9)
	switch attribute {
	case SendBytes:
		most = 1e12
	case Connections:
		most = 1e6
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < 1 || n > most {
		return 0, wording.Errorf("want a number from 1 to %d", most)
	}
	return n, nil
}

// Of returns the limit that an attribute sets, or 0.
func Of(attributes map[string]string, attribute string) (limit int64) {
	if value, ok := attributes[attribute]; ok {
		limit, _ = Parse(attribute, value) // a table from elsewhere may have anything
	}
	return limit
}

// Remark begins the text of every refusal by a limit.
const Remark = "[RATE_LIMITED] "

const (
	// second is in ms. Tokens are counted in parts of this size, so that each ms adds a whole number.
	second = 1000
	// repayMillis is how long a bucket refills at half its rate once a burst has emptied it. A plain bucket would let eleven
	// seconds' worth pass in the first ten. This makes it 10.25, and affects nobody who stays within the limit.
	repayMillis = 1500
	// maxDebtSeconds bounds how long a storm of calls to Charge keeps Take failing after it has ended.
	maxDebtSeconds = 10
)

// tokens holds up to one second of a rate. The zero value is full.
type tokens struct {
	used       int64 // in parts; more than a second's worth is a debt
	rate       int64
	refilled   int64 // steady ms
	repayUntil int64 // steady ms; 0 unless the bucket has run out since it was full
}

func (t *tokens) refill(now int64) {
	if now <= t.refilled {
		return
	}
	elapsed := min(now-t.refilled, t.used/max(t.rate, 1)+2*repayMillis) // more could overflow
	slow := min(max(t.repayUntil-t.refilled, 0), elapsed)
	t.refilled, t.used = now, t.used-elapsed*t.rate+slow*t.rate/2
	if t.used <= 0 {
		t.used, t.repayUntil = 0, 0
	}
}

// setRate forgives what the new rate would take more than a second to refill.
func (t *tokens) setRate(rate int64) { t.rate, t.used = rate, min(t.used, rate*second) }

func (t *tokens) has(n int64) bool { return t.used+n*second <= t.rate*second }

func (t *tokens) spend(n int64) { t.used = max(t.used+n*second, 0) }

// ranOut begins the repayment. A request for most of a second's worth finds the bucket full each time, without any burst.
func (t *tokens) ranOut(wanted int64) {
	if t.repayUntil == 0 && 4*wanted <= t.rate {
		t.repayUntil = t.refilled + repayMillis
	}
}

// Bucket is a token bucket that holds one second of its rate. The zero value is full. It is safe for concurrent use.
type Bucket struct {
	// spare are the whole tokens that are left. While stamp and rate stay the same, they are taken without the lock.
	spare, stamp, spareRate atomic.Int64

	mu sync.Mutex
	tokens
	offered int64 // what spare was set to
	refused int64
}

// Take takes n tokens and reports whether there were enough. More than one second's worth are taken from a full bucket,
// which then has a debt. stamp is a recent reading of any clock in ms; while it stays the same, c is not read.
func (b *Bucket) Take(n, perSecond int64, c clock.Clock, stamp int64) bool {
	if b.TakeSpare(n, perSecond, stamp) {
		return true
	}
	need := min(n, perSecond)
	b.mu.Lock()
	b.collect()
	if b.rate != perSecond {
		b.setRate(perSecond)
		b.spareRate.Store(perSecond)
	}
	if stamp != b.stamp.Load() || !b.has(need) {
		b.stamp.Store(stamp)
		b.refill(clock.Steady(c))
	}
	ok := b.has(need)
	if ok {
		b.spend(n)
		b.offered = max(b.rate*second-b.used, 0) / second
		b.spare.Store(b.offered)
	} else {
		b.ranOut(need)
		b.refused++
	}
	b.mu.Unlock()
	return ok
}

// Charge takes n tokens for something that cannot be refused. What is missing becomes a debt.
func (b *Bucket) Charge(n, perSecond int64, c clock.Clock) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.collect()
	if b.rate != perSecond {
		b.setRate(perSecond)
		b.spareRate.Store(perSecond)
	}
	b.refill(clock.Steady(c))
	b.used = max(b.used, min(b.used+n*second, (1+maxDebtSeconds)*perSecond*second))
}

// TakeSpare is the quick part of Take. If it fails, Take may still succeed.
func (b *Bucket) TakeSpare(n, perSecond, stamp int64) bool {
	spare := b.spare.Load()
	return spare > n && stamp == b.stamp.Load() && perSecond == b.spareRate.Load() && b.spare.CompareAndSwap(spare, spare-n)
}

// collect spends what was taken without the lock.
func (b *Bucket) collect() {
	if b.offered > 0 {
		b.spend(b.offered - b.spare.Swap(0))
		b.offered = 0
	}
}

// Return gives back tokens that were not used.
func (b *Bucket) Return(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.collect()
	b.spend(-n)
}

// Refused counts the calls of Take that have failed.
func (b *Bucket) Refused() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.refused
}

// Limit is a rate with its bucket. A changed limit is a new Limit with the same bucket.
type Limit struct {
	PerSecond int64
	*Bucket
}
