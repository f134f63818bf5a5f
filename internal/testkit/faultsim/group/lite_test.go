package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	liteSettings          = "enableLmq=true\nenableMultiDispatch=true\nminLiteTTl=0\nliteTtlCheckInterval=5000\n"
	liteParent, liteGroup = "Chats", "chatting"
	liteIdleTime          = time.Minute
	liteInvisible         = 3 * time.Second
)

var liteNames, liteMembers = []string{"a", "b", "c", "d"}, []string{"one", "two"}

// liteTopic is what a liteConsumer knows of one.
type liteTopic struct {
	sent []*liteMessage // those that were acknowledged
	// begun counts the lives in which the group has popped. A later one may expire unread.
	begun     int
	heldUntil time.Time
}

type liteMessage struct {
	body   string
	at     codec.PhyOffset
	sentAt time.Time
	life   int // grows whenever the lite topic may have expired
	// ackSent means that the consumer is done with it, and confirmed that the broker has agreed.
	ackSent, confirmed bool
}

// owes reports whether a message has yet to arrive.
func (t *liteTopic) owes(m *liteMessage) bool {
	return !m.ackSent && (m.life <= t.begun || time.Since(m.sentAt) < liteIdleTime)
}

// liteConsumer stands for the producer of some lite topics, and for the members of a group that come and go in them.
type liteConsumer struct {
	*rig
	*session
	topics map[string]*liteTopic
}

// newLiteConsumer has its own random numbers, so a seed's other choices do not depend on it.
func newLiteConsumer(r *rig, master *machine) *liteConsumer {
	c := &liteConsumer{r, r.newSeededSession(r.clients, "lite", r.credentials(), r.seed), map[string]*liteTopic{}}
	r.must(master, putTopicWith(liteParent, 1, "+message.type=LITE,+lite.topic.expiration=1"))
	g := body.NewSubscriptionGroupConfig(liteGroup)
	g.RetryMaxTimes, g.Attributes = 1000, map[string]string{"+lite.bind.topic": liteParent}
	r.must(master, request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g))
	for _, name := range liteNames {
		c.topics[name] = &liteTopic{}
	}
	return c
}

func (c *liteConsumer) step() {
	rnd := c.session.rnd
	switch n, member, name := rnd.IntN(10), pick(rnd, liteMembers...), pick(rnd, liteNames...); {
	case n == 0:
		c.subscribe(member, pick(rnd, body.LitePartialRemove, body.LiteCompleteRemove), name)
	case n < 3:
		c.subscribe(member, pick(rnd, body.LitePartialAdd, body.LiteCompleteAdd), name, pick(rnd, liteNames...))
	case n < 6:
		c.send(name)
	default:
		c.consume(member, 25)
	}
}

func (c *liteConsumer) subscribe(member string, action body.LiteAction, names ...string) {
	change := &body.LiteSubscription{Action: action, ClientID: member, Group: liteGroup, Topic: liteParent, LiteTopicSet: names}
	content := &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []*body.LiteSubscription{change}}
	c.call(request(codec.ReqLiteSubscriptionCtl, nil, content), fmt.Sprintf("%s: %s %s", member, action, names))
}

func (c *liteConsumer) send(name string) {
	out, t := c.newMessage(plain, liteParent, 0), c.topics[name]
	h, m := out.header(), &liteMessage{body: out.body, sentAt: time.Now(), life: 1}
	h.Properties.Value = codec.AppendProperty(h.Properties.Value, codec.PropLiteTopic, name)
	answer := c.call(client.NewSend(h, []byte(m.body)), "send "+m.body+" to "+name)
	if !succeeded(answer) {
		return
	}
	if _, m.at = stored(answer); len(t.sent) > 0 {
		last := t.sent[len(t.sent)-1]
		emptied := slices.ContainsFunc(c.brokers, func(b *machine) bool {
			files := b.logFiles()
			return len(files) > 0 && files[0] > int64(last.at)
		})
		if m.life = last.life; emptied || time.Since(last.sentAt) >= liteIdleTime {
			m.life++
		}
	}
	t.sent = append(t.sent, m)
}

// consume fails the given percentage of messages, and then leaves the rest of their lite topics. It returns how many it got.
func (c *liteConsumer) consume(member string, failing int) (count int) {
	began, byName := time.Now(), map[string][]delivery{}
	answer := c.call(request(codec.ReqPopLiteMessage, &codec.PopLiteMessageRequestHeader{ClientID: member, Topic: liteParent,
		ConsumerGroup: liteGroup, MaxMsgNum: pick[int32](c.session.rnd, 1, 3, 32), InvisibleTime: liteInvisible.Milliseconds(),
		BornTime: began.UnixMilli()}, nil), "pop as "+member)
	if !succeeded(answer) {
		return 0
	}
	sure(0, client.EachRecord(answer.Body, func(rec *codec.Record) error {
		name, _ := rec.Property(codec.PropLiteTopic)
		d := delivery{body: string(rec.Body), receipt: pop.Receipt{Invisible: liteInvisible.Milliseconds(), Broker: brokerName,
			ReviveQID: codec.PopOrderReviveQueue, Offset: rec.OffsetIn(codec.LiteQueue(liteParent, string(name)))}}
		sure(fmt.Sscan(answer.Get("popTime"), &d.receipt.PopTime))
		c.check(string(name), d, byName[string(name)])
		byName[string(name)], count = append(byName[string(name)], d), count+1
		return nil
	}))
	for _, name := range liteNames {
		for _, d := range byName[name] {
			if c.session.rnd.IntN(100) < failing {
				c.topics[name].heldUntil = began.Add(liteInvisible)
				break
			} else if !c.acknowledge(name, d) {
				break
			}
		}
	}
	return count
}

// check judges a delivery that follows some others of its lite topic in a response.
func (c *liteConsumer) check(name string, d delivery, before []delivery) {
	c.session.note("got %s at offset %d of %s", d.body, d.receipt.Offset, name)
	t := c.topics[name]
	if time.Now().Before(t.heldUntil) {
		c.failf("two holders of a lite topic: %s is popped while %s is held", d.body, name)
	}
	i := slices.IndexFunc(t.sent, func(m *liteMessage) bool { return m.body == d.body })
	if i < 0 {
		return // its send has failed, so it has no place in the order
	}
	if t.sent[i].confirmed {
		c.failf("lite ack undone: %s of %s comes again", d.body, name)
	}
	life := t.sent[i].life
	expired := func(m *liteMessage) bool { return m.life < life && !m.ackSent && !t.owes(m) }
	t.sent = slices.DeleteFunc(t.sent, expired)
	for _, m := range t.sent {
		if m.body == d.body {
			t.begun = max(t.begun, m.life)
			return
		}
		if !m.ackSent && !slices.ContainsFunc(before, func(b delivery) bool { return b.body == m.body }) {
			c.failf("lite message skipped: %s overtakes %s in %s", d.body, m.body, name)
		}
	}
}

func (c *liteConsumer) acknowledge(name string, d delivery) bool {
	ok := succeeded(c.call(request(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: liteGroup,
		Topic: liteParent, LiteTopic: name, Offset: d.receipt.Offset, ExtraInfo: d.receipt.String()}, nil), "ack "+d.body))
	for _, m := range c.topics[name].sent {
		if m.body == d.body {
			m.ackSent, m.confirmed = true, ok
		}
	}
	return ok
}

// finish lets one member subscribe once, and consume all that is owed.
func (c *liteConsumer) finish(master *machine) {
	c.master = master
	c.subscribe(liteMembers[0], body.LiteCompleteAdd, liteNames...)
	elapse(liteInvisible)
	c.await("all lite messages have arrived", func() bool {
		for c.consume(liteMembers[0], 0) > 0 {
		}
		return !slices.ContainsFunc(liteNames, func(name string) bool {
			return slices.ContainsFunc(c.topics[name].sent, c.topics[name].owes)
		})
	})
}

// strikeExpiringLiteTopics lets the master fail while it deletes finished lite topics. One that is unfinished must stay.
func (w *world) strikeExpiringLiteTopics() {
	w.stopClients()
	c, master := w.lite, w.awaitService()
	for _, name := range liteNames {
		c.send(name)
	}
	c.finish(master)
	c.send(liteNames[0])
	for _, member := range liteMembers {
		c.subscribe(member, body.LiteCompleteRemove)
	}
	idle := liteNames[1]
	w.strikeWhen(master, "a lite topic expires", func() {}, func() bool {
		if offsetIn(w.must(master, request(codec.ReqGetMaxOffset,
			&codec.GetMaxOffsetRequestHeader{Topic: codec.LiteQueue(liteParent, idle)}, nil))) > 0 {
			return false
		}
		if w.rnd.IntN(2) == 0 {
			c.send(idle)
		}
		return true
	})
}

// The master deletes the queue and dies before the others learn of that. It gets the group's offset back from them.
func TestLiteTopicThatExpiredOnlyOnAFormerMasterSkipsNothing(t *testing.T) {
	for _, failsAgain := range []bool{false, true} {
		t.Run(fmt.Sprint("fails again=", failsAgain), func(t *testing.T) {
			singleRun(t, majority+syncFlush+liteSettings, func(r *rig, master *machine) {
				c, name := newLiteConsumer(r, master), liteNames[0]
				c.master = master
				c.send(name)
				c.finish(master)
				c.subscribe(liteMembers[0], body.LiteCompleteRemove)
				r.delayLog(master, lateLog)
				for offsetIn(r.must(master, request(codec.ReqGetMaxOffset,
					&codec.GetMaxOffsetRequestHeader{Topic: codec.LiteQueue(liteParent, name)}, nil))) > 0 {
					elapse(lateLog / 10)
				}
				master.kill()
				r.net.heal()
				r.awaitService()
				master.start()
				r.awaitComplete(master)
				r.makeMaster(master)
				if c.send(name); len(c.topics[name].sent) != 2 {
					r.fatalf("the second send has failed")
				}
				if failsAgain {
					master = r.failOver(master)
				}
				c.finish(master)
			})
		})
	}
}
