package group

import (
	"fmt"
	"time"

	"skylark/codec"
)

const (
	queues        = 2
	pullGroup     = "pull"
	invisibleTime = 5 * time.Second
)

var (
	sharedPops = popper{group: consumers, topic: topic, invisible: invisibleTime}
	retryQueue = slot{topic: codec.RetryTopic(pullGroup)}
)

// producer sends messages of every kind and decides transactions.
type producer struct {
	*world
	*session
	last []*message // of the last send
	// open are the half messages without a decision, with the answers to their sends.
	open     []*message
	answers  map[*message]*codec.Command
	lastBeat time.Time
	// ends are the offsets after the last acknowledged message of each queue.
	ends [queues]codec.QueueOffset
}

func (p *producer) step() {
	p.serveChecks()
	switch n := p.session.rnd.IntN(10); {
	case n < 2 && len(p.open) > 0:
		p.decide()
	case p.has(suppression) && p.last != nil && (n < 4 || !p.isAcknowledged(p.last[0])):
		p.send(p.last)
	default:
		p.sendNew()
	}
}

func (p *producer) isAcknowledged(m *message) (ok bool) {
	p.locked(func() { ok = m.acknowledged })
	return ok
}

func (p *producer) sendNew() {
	rnd := p.session.rnd
	k, queueID, count := pick(rnd, plain, plain, batch, delayed, timed, half), rnd.Int32N(queues), 1
	if k == batch {
		count = 2 + rnd.IntN(2)
	}
	p.last = nil
	for range count {
		p.last = append(p.last, p.add(p.newMessage(k, topic, queueID)))
	}
	if k == half {
		p.open = append(p.open, p.last[0])
	}
	p.send(p.last)
}

func (p *producer) send(messages []*message) {
	first := messages[0]
	req := first.request()
	if first.kind == batch {
		var all []*outgoing
		for _, m := range messages {
			all = append(all, m.outgoing)
		}
		req = sendBatch(all, false)
	}
	answer := p.call(req, fmt.Sprint("send ", first.body, " of ", len(messages)))
	if !succeeded(answer) {
		return
	}
	h, _ := stored(answer)
	if first.single() && p.answers[first] == nil {
		if h.QueueOffset < p.ends[h.QueueID] {
			p.failf("out of order: %s is at offset %d, before a message that was acknowledged earlier", first.body,
				h.QueueOffset)
		}
		p.ends[h.QueueID] = h.QueueOffset + codec.QueueOffset(len(messages))
	}
	p.answers[first] = answer
	p.locked(func() {
		for i, m := range messages {
			if m.acknowledged = true; m.single() {
				p.occupy(slot{topic, h.QueueID, h.QueueOffset + codec.QueueOffset(i)}, m)
			}
		}
	})
}

// decide ends the oldest transaction at the producer, which tells the broker or waits to be asked.
func (p *producer) decide() {
	m, decision := p.open[0], int32(codec.SysFlagTransactionRollback)
	answer := p.answers[m]
	if p.open = p.open[1:]; answer != nil && p.session.rnd.IntN(4) > 0 {
		decision = codec.SysFlagTransactionCommit
	}
	p.locked(func() { m.decision = decision })
	p.session.note("decides %s: %d", m.body, decision)
	if to := p.route(); answer != nil && to != nil && p.session.rnd.IntN(4) > 0 {
		p.oneway(to, endTransaction(topic, answer, decision))
	}
}

func (p *producer) serveChecks() {
	to := p.route()
	if to == nil {
		return
	}
	if time.Since(p.lastBeat) > time.Second {
		p.lastBeat = time.Now()
		p.oneway(to, producerHeartbeat())
	}
	p.answerChecks(to, func(body string) (decision int32) {
		p.locked(func() { decision = p.messages[body].decision })
		return decision
	})
}

// puller follows the queues, and sends some messages back.
type puller struct {
	*world
	*session
	next     [queues]codec.QueueOffset
	unfailed []delivery
}

func (p *puller) step() {
	rnd := p.session.rnd
	if len(p.unfailed) > 0 && rnd.IntN(2) == 0 {
		d := p.unfailed[0]
		p.unfailed = p.unfailed[1:]
		if succeeded(p.call(sendBack(pullGroup, d.phyOffset), "send back "+d.body)) {
			p.locked(func() { p.messages[d.body].retryOwed = true })
		}
		return
	}
	from := slot{topic: topic, queueID: rnd.Int32N(queues)}
	from.offset = p.next[from.queueID]
	answer := p.call(pull(pullGroup, from), fmt.Sprint("pull ", from))
	p.next[from.queueID] = max(from.offset, skipsTo(answer))
	for _, d := range p.deliveries(answer) {
		p.locked(func() {
			if m := p.arrived(d); m != nil {
				p.occupy(d.at, m)
				if m.single() && rnd.IntN(2) == 0 {
					p.unfailed = append(p.unfailed, d)
				}
			}
		})
		p.next[from.queueID] = d.at.offset + 1
	}
}

// popConsumer pops, and acknowledges most messages, some of them late.
type popConsumer struct {
	*world
	*session
	held []heldMessage
	// idleness is how many steps it takes for each pop. An idle consumer has a backlog.
	idleness int
}

type heldMessage struct {
	delivery
	until time.Time
}

func (p *popConsumer) step() {
	if p.session.rnd.IntN(p.idleness) == 0 {
		p.popSome(4)
	}
	for len(p.held) > 0 && p.session.rnd.IntN(5) > 0 {
		h := p.held[0]
		if p.held = p.held[1:]; p.session.rnd.IntN(5) > 0 && time.Now().Before(h.until) && !p.acknowledge(h) {
			return
		}
	}
}

func (p *popConsumer) popSome(count int) int {
	began := time.Now()
	answer := p.call(sharedPops.pop(count), "pop")
	got := p.deliveries(answer)
	p.locked(func() {
		if !succeeded(answer) && !foundNothing(answer) {
			p.lastLostPop = time.Now().Add(forever) // until the next audit
		}
		for _, d := range got {
			p.session.note("got %s as %q", d.body, d.receipt)
			if p.popped(d, began) != nil {
				p.held = append(p.held, heldMessage{d, began.Add(invisibleTime - time.Second)})
			}
		}
	})
	return len(got)
}

func (p *popConsumer) acknowledge(h heldMessage) bool {
	ok := succeeded(p.call(sharedPops.ack(h.receipt), "ack "+h.body))
	p.locked(func() {
		m := p.messages[h.body]
		if m.ackSent = true; !ok || !time.Now().Before(h.until) {
			return
		}
		if p.ackedCopies[copyName(h.delivery)] = time.Now(); m.pops == 1 && !m.hiddenUntil.IsZero() {
			m.hiddenUntil = time.Now().Add(forever)
		}
	})
	return ok
}

// auditQueues reads the queues from their starts. Every message that anybody was told of must be in its
// place. It returns the bodies in the topic.
func (w *world) auditQueues(master *machine) map[string]bool {
	found, seen := map[string]bool{}, map[slot]bool{}
	for _, from := range []slot{{topic, 0, 0}, {topic, 1, 0}, retryQueue} {
		for _, d := range w.readQueue(master, pullGroup, from) {
			m := w.arrived(d)
			if m == nil {
				continue
			}
			w.occupy(d.at, m)
			if seen[d.at] = true; from == retryQueue {
				m.retryOwed = false
			} else {
				found[m.body] = true
			}
		}
	}
	for at, body := range w.slots {
		if !seen[at] && !w.mayExpire[at] {
			w.fatalf("message lost: %s, which was at %v", body, at)
		}
	}
	return found
}
