package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const keyedCount, keyedKeys = 60, 7

var keyedPops = popper{group: "keyed", topic: "Keyed", invisible: 4 * time.Second, orderly: true}

func putOrderScope(group, scope string) *codec.Command {
	g := body.NewSubscriptionGroupConfig(group)
	g.Attributes = map[string]string{"+order.scope": scope}
	return request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g)
}

// sendKeyed sends messages whose keys take turns.
func sendKeyed(topic string, count int) *codec.Command {
	var data []byte
	for i := range count {
		data = sure(codec.AppendBatchEntry(data, codec.BatchEntry{Body: []byte("k"),
			Properties: codec.AppendProperty(nil, codec.PropShardingKey, fmt.Sprint(i%keyedKeys))}))
	}
	return client.NewSend(&codec.SendMessageHeader{Topic: []byte(topic), Batch: true}, data)
}

// receiveKind is what a pop asks for. A proxy asks for oneKey for a gRPC push consumer, and for onePerKey if its SDK goes on
// after a failure.
type receiveKind string

const anyKeys, oneKey, onePerKey receiveKind = "any keys", "one key", "one per key"

func (k receiveKind) ask(h *codec.PopMessageRequestHeader) {
	if k != anyKeys {
		h.OneKey, h.OnePerKey = new(true), new(k == onePerKey)
	}
}

// keyedConsumer stands for the members of a group that orders by key, and now and then by queue. A message's key is its
// offset modulo keyedKeys.
type keyedConsumer struct {
	*world
	*session
	held []heldMessage
	// byKey means that the group is known to order by key. It never is once a change to queue may still be under way.
	byKey, unanswered bool
	// The first unfinished message of each key is at least done, by the acks that succeeded, and at most perhapsDone.
	done, perhapsDone [keyedKeys]codec.QueueOffset
}

func (c *keyedConsumer) setUp(master *machine) {
	c.must(master, putTopicWith(keyedPops.topic, 1, longReserve))
	c.must(master, putOrderScope(keyedPops.group, "key"))
	c.byKey = true
	c.must(master, sendKeyed(keyedPops.topic, keyedCount))
	for key := range codec.QueueOffset(keyedKeys) {
		c.done[key], c.perhapsDone[key] = key, key
	}
}

func (c *keyedConsumer) step() {
	switch n := c.session.rnd.IntN(20); {
	case n == 0:
		scope := pick(c.session.rnd, "key", "key", "queue")
		answer := c.call(putOrderScope(keyedPops.group, scope), "order by "+scope)
		c.unanswered = c.unanswered || scope == "queue" && answer == nil
		c.byKey = scope == "key" && !c.unanswered && (succeeded(answer) || c.byKey)
	case n < 12 && len(c.held) > 0:
		c.acknowledge(pick(c.session.rnd, c.held...).at.offset % keyedKeys)
	default:
		c.popSome(pick(c.session.rnd, 1, 1, 2, 9, 9), pick(c.session.rnd, anyKeys, anyKeys, oneKey, onePerKey))
	}
}

func (c *keyedConsumer) popSome(count int, kind receiveKind) int {
	began, last := time.Now(), map[codec.QueueOffset]codec.QueueOffset{}
	got := c.deliveries(c.call(keyedPops.pop(count, kind.ask), fmt.Sprintf("keyed pop of %d, %s", count, kind)))
	c.held = slices.DeleteFunc(c.held, func(h heldMessage) bool { return !time.Now().Before(h.until) })
	for _, d := range got {
		at, key := d.at.offset, d.at.offset%keyedKeys
		c.session.note("got offset %d", at)
		before, follows := last[key]
		if follows && kind == onePerKey {
			c.failf("two messages of a key: offsets %d and %d are in one response", before, at)
		}
		if first := got[0].at.offset; kind != anyKeys && c.byKey && key != first%keyedKeys {
			c.failf("two keys: offsets %d and %d are in one response", first, at)
		}
		switch last[key] = at; {
		case follows && at != before+keyedKeys, !follows && at > c.perhapsDone[key]:
			c.failf("keyed message skipped: offset %d overtakes one of its key", at)
		case follows:
		case firstHeld(c.held, key) >= 0:
			c.failf("two holders of a key: offset %d is popped while its key is held", at)
		case at < c.done[key]:
			c.failf("keyed ack undone: offset %d comes again", at)
		default:
			c.done[key] = at
		}
		c.held = append(c.held, heldMessage{d, began.Add(keyedPops.invisible)})
	}
	return len(got)
}

func firstHeld(held []heldMessage, key codec.QueueOffset) int {
	return slices.IndexFunc(held, func(h heldMessage) bool { return h.at.offset%keyedKeys == key })
}

func (c *keyedConsumer) acknowledge(key codec.QueueOffset) {
	i := firstHeld(c.held, key)
	h := c.held[i]
	c.held, c.perhapsDone[key] = slices.Delete(c.held, i, i+1), max(c.perhapsDone[key], h.at.offset+keyedKeys)
	switch answer := c.call(keyedPops.ack(h.receipt), fmt.Sprint("keyed ack ", h.at.offset)); {
	case succeeded(answer) && c.done[key] == h.at.offset:
		c.done[key] += keyedKeys
	case answer != nil && answer.Code == codec.RespNoMessage && time.Now().Before(h.until):
		c.failf("keyed receipt refused: offset %d: %s", h.at.offset, outcome(answer))
	}
}

// finish consumes until the group's offset is at the end. Then it resets the group, which may read from an archive next.
func (c *keyedConsumer) finish(master *machine) {
	c.await("the keyed consumer has finished", func() bool {
		for c.popSome(32, anyKeys); len(c.held) > 0; {
			c.acknowledge(c.held[0].at.offset % keyedKeys)
		}
		at, err := c.client.ConsumerOffset(c.t.Context(), master.addr(), keyedPops.group, keyedPops.topic, 0)
		return err == nil && at == keyedCount
	})
	if first := slices.Min(c.perhapsDone[:]); first < keyedCount {
		c.failf("keyed message skipped: the offset has passed %d", first)
	}
	to := codec.QueueOffset(c.session.rnd.IntN(keyedCount / 2))
	c.must(master, reset(keyedPops.group, slot{keyedPops.topic, 0, to}))
	for at := to; at < to+keyedKeys; at++ {
		c.done[at%keyedKeys], c.perhapsDone[at%keyedKeys] = at, at
	}
}

// If its log is confirmed late, a new master serves locks before it has read the last deliveries.
func TestNewMasterLocksNoQueueWithAnOpenKey(t *testing.T) {
	scenario(t, majority+syncFlush, func(r *rig, master *machine) {
		pops := keyedPops
		pops.invisible = time.Hour
		r.must(master, putTopic(pops.topic, 1))
		r.must(master, putOrderScope(keyedPops.group, "key"))
		r.must(master, client.NewSend(&codec.SendMessageHeader{Topic: []byte(pops.topic)}, []byte("k")))
		elapse(time.Second)
		r.net.add(linkFault{port: replicationPort, delay: 200 * time.Millisecond})
		if len(r.deliveries(r.must(master, pops.pop(1)))) != 1 {
			r.failf("nothing was popped")
		}
		master.kill()
		r.net.add(linkFault{port: replicationPort, delay: 600 * time.Millisecond})
		defer time.AfterFunc(8*time.Second, r.net.heal).Stop()
		r.await("a master answers the request for a lock", func() bool {
			return slices.ContainsFunc(r.others(master), func(m *machine) bool {
				answer := r.observer.callAt(m, lockQueue(codec.ReqLockBatchMQ, pops.group, "puller", slot{topic: pops.topic}))
				if granted(answer) {
					r.failf("two holders of a key: its queue is locked while it is held")
				}
				return succeeded(answer)
			})
		})
	})
}

// The puller may have repeated the second message and not the third. The master dies as soon as it has answered.
func TestLockEndsTheAcksBeyondTheOffsetOnEveryMaster(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		for _, unlocks := range []bool{false, true} {
			t.Run(fmt.Sprint(scope, "/", unlocks), func(t *testing.T) {
				singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
					pops, queue := keyedPops, slot{topic: keyedPops.topic}
					r.must(master, putTopic(pops.topic, 1))
					r.must(master, putOrderScope(keyedPops.group, scope))
					for _, text := range []string{"a1", "b1", "b2"} {
						r.must(master, client.NewSend(&codec.SendMessageHeader{Topic: []byte(pops.topic),
							Properties: codec.Field{Value: codec.AppendProperty(nil, codec.PropShardingKey, text[:1])}}, []byte(text)))
					}
					elapse(time.Second)
					for _, d := range r.deliveries(r.must(master, pops.pop(3)))[1:] {
						r.must(master, pops.ack(d.receipt))
					}
					elapse(pops.invisible + time.Second)
					if !granted(r.must(master, lockQueue(codec.ReqLockBatchMQ, pops.group, "puller", queue))) {
						r.fatalf("the queue was not locked")
					}
					if unlocks {
						r.must(master, lockQueue(codec.ReqUnlockBatchMQ, pops.group, "puller", queue))
					}
					master.kill()
					master = r.awaitService()
					r.must(master, lockQueue(codec.ReqUnlockBatchMQ, pops.group, "puller", queue))
					if got := r.acknowledgeFor(master, pops, 3*time.Second); !slices.Equal(got, []string{"a1", "b1", "b2"}) {
						r.failf("after the puller, the pops got %v", got)
					}
				})
			})
		}
	}
}
