//go:build interop && linux

package failover

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// stream is a kind of topic with its clients.
type stream struct {
	name, about string
	attributes  map[string]string
	lanes       int
	grpc        bool
	ordered     bool
	archived    bool // it has no consumer, and outlasts the log
}

var streams = []*stream{
	{name: "ordered", about: "remoting, orderly push consumer", lanes: 2, ordered: true},
	{name: "timer", about: "remoting, timers, push consumer", lanes: 2},
	{name: "kept", about: "remoting, long reserve.time", lanes: 2, archived: true,
		attributes: map[string]string{"reserve.time": "720"}},
	{name: "compacted", about: "remoting, compacted", lanes: 2, archived: true,
		attributes: map[string]string{"cleanup.policy": "COMPACTION"}},
	{name: "normal", about: "gRPC, simple consumer", lanes: 1, grpc: true,
		attributes: map[string]string{"message.type": "NORMAL"}},
	{name: "fifo", about: "gRPC, FIFO", lanes: 2, grpc: true, ordered: true,
		attributes: map[string]string{"message.type": "FIFO"}},
}

// versionsOfAKey is how many messages in a row have the same key in SoakRemoting.java.
const versionsOfAKey = 4

// lane is what became of the numbered messages of one thread of Lanes.java.
type lane struct {
	*stream
	topic string
	index int   // with remoting, also that of its broker group
	via   *host // the only proxy that its clients know, or nil if they know all

	acks     []ack         // by number
	arrivals []ack         // the times of first deliveries
	attempts map[int][]int // by number: the attempts that were delivered
	next     int           // all numbers below were delivered or are lost
	highest  int           // one more than the highest number delivered
	lost     map[int]bool
	tally
}

// tally counts messages.
type tally struct {
	acked, missing, disordered int
	resent                     int // duplicates from a send that the application repeated after an error
	redelivered                int // all other duplicates
}

func (t tally) plus(sign int, o tally) tally {
	return tally{t.acked + sign*o.acked, t.missing + sign*o.missing, t.disordered + sign*o.disordered,
		t.resent + sign*o.resent, t.redelivered + sign*o.redelivered}
}

func (l *lane) String() string { return fmt.Sprint(l.topic, "/", l.index) }

func (l *lane) deliver(number, attempt int) {
	switch had := l.attempts[number]; {
	case slices.Contains(had, attempt):
		l.redelivered++
		return
	case len(had) > 0:
		l.resent++
	default:
		if l.ordered && number < l.highest {
			l.disordered++
		}
		l.highest = max(l.highest, number+1)
		l.arrivals = append(l.arrivals, ack{end: time.Now()})
	}
	l.attempts[number] = append(l.attempts[number], attempt)
}

// undelivered lists the numbers below end that the consumer still has to get.
func (l *lane) undelivered(end int) (numbers []int) {
	for n := l.next; n < end && !l.archived; n++ {
		if len(l.attempts[n]) == 0 && !l.lost[n] {
			numbers = append(numbers, n)
		} else if n == l.next {
			l.next++
		}
	}
	return numbers
}

func (l *lane) lose(numbers []int) {
	for _, n := range numbers {
		l.lost[n] = true
	}
	l.missing = len(l.lost)
}

// unserved lists the numbers from first to before end that a queue does not have at their acknowledged offsets.
// In a compacted topic, a later message with the same key may have replaced one.
func (l *lane) unserved(first, end int, stored map[int64]string) (numbers []int) {
	newest := map[int]int64{}
	for offset, key := range stored {
		if _, number, _, err := parseKey(key); err == nil && l.name == "compacted" {
			newest[number/versionsOfAKey] = max(newest[number/versionsOfAKey], offset)
		}
	}
	for n, a := range l.acks[:end] {
		key, taken := stored[a.at.offset]
		if key != a.key && (taken || n >= first && a.at.offset >= newest[n/versionsOfAKey]) {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func parseKey(key string) (lane string, number, attempt int, err error) {
	parts := strings.Split(key, "/")
	if len(parts) != 4 {
		return "", 0, 0, fmt.Errorf("%q is not topic/lane/number/attempt", key)
	}
	if number, err = strconv.Atoi(parts[2]); err == nil {
		attempt, err = strconv.Atoi(parts[3])
	}
	return parts[0] + "/" + parts[1], number, attempt, err
}

// ledger holds the lanes. All are added before the clients start.
type ledger struct {
	mu     sync.Mutex
	lanes  []*lane
	byName map[string]*lane
}

func (g *ledger) add(s *stream, topic string, via *host) {
	if g.byName == nil {
		g.byName = map[string]*lane{}
	}
	for i := range s.lanes {
		l := &lane{stream: s, topic: topic, index: i, via: via, attempts: map[int][]int{}, lost: map[int]bool{}}
		g.lanes, g.byName[l.String()] = append(g.lanes, l), l
	}
}

// line takes in one line of Lanes.java.
func (g *ledger) line(w []string) error {
	sent, consumed := w[0] == "S" && len(w) == 3, w[0] == "C" && len(w) == 2
	if !sent && !consumed {
		return nil
	}
	name, number, attempt, err := parseKey(w[1])
	l := g.byName[name]
	if err != nil || l == nil {
		return fmt.Errorf("nobody has sent %s", w[1])
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if consumed {
		l.deliver(number, attempt)
		return nil
	}
	offset, err := strconv.ParseInt(w[2], 10, 64)
	l.acks = append(l.acks, ack{key: w[1], at: place{offset: offset}, end: time.Now()})
	l.acked++
	return err
}

// each yields the lanes while it holds the lock.
func (g *ledger) each(yield func(*lane) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	slices.Values(g.lanes)(yield)
}

// goal has a count of messages for some lanes.
type goal map[*lane]int

// ahead is the goal of n more messages in each lane.
func (g *ledger) ahead(n int) goal {
	to := goal{}
	for l := range g.each {
		to[l] = l.acked + n
	}
	return to
}

// sent returns an error that names the lanes whose producers have not reached the goal.
func (g *ledger) sent(to goal) error {
	var late []*lane
	for l := range g.each {
		if l.acked < to[l] {
			late = append(late, l)
		}
	}
	if late != nil {
		return fmt.Errorf("no send succeeds in %v", late)
	}
	return nil
}

// delivered is the same for consumers.
func (g *ledger) delivered(to goal) error {
	var late []string
	for l := range g.each {
		if numbers := l.undelivered(to[l]); numbers != nil {
			late = append(late, fmt.Sprintf("%d from %s/%d on", len(numbers), l, numbers[0]))
		}
	}
	if late != nil {
		return fmt.Errorf("messages are not delivered: %s", strings.Join(late, ", "))
	}
	return nil
}

// sum adds up the lanes of a stream, or all for nil.
func (g *ledger) sum(s *stream) (t tally) {
	for l := range g.each {
		if s == nil || l.stream == s {
			t = t.plus(1, l.tally)
		}
	}
	return t
}
