package group

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	broadcastGroup = "everyone"
	beatInterval   = 30 * time.Second
	// A reset waits so long for a member's pull, and for a member that the master does not know. Some faults rest the clients
	// for longer.
	resetWaits, resetWaitsForStrangers = 10 * time.Minute, time.Minute
)

// audience is a broadcasting group and the operator who resets it. The ledger's mutex guards what they share.
type audience struct {
	*world
	operator *session
	members  []*broadcaster
	// routed is how many queues the members know.
	routed int32
	// targets stay the same until the next audit, so that no reset excuses a member from an earlier one.
	targets map[int32]slot
}

// newAudience has its own random numbers, so a seed's other choices do not depend on it.
func newAudience(w *world, master *machine) *audience {
	rnd := rand.New(rand.NewPCG(w.seed, 2))
	connect := func(name string) *session { return w.newSeededSession(w.clients, name, w.credentials(), rnd.Uint64()) }
	a := &audience{world: w, operator: connect("resetter"), routed: queues, targets: map[int32]slot{}}
	w.must(master, putGroup(absentee.Group, 16))
	w.greetAsAbsentee(master)
	w.must(master, putGroup(broadcastGroup, 16))
	w.workloads = append(w.workloads, workload{a.operator, a.step})
	for i := range 2 + rnd.IntN(2) {
		b := &broadcaster{world: w, session: connect(fmt.Sprint("member", i)), greets: i == 1, lite: i == 2,
			got: map[slot]time.Time{}}
		if b.report = b.runningInfo; w.seed%3 == uint64(i) {
			b.reportDelay = 1200 * time.Millisecond
		}
		a.members, w.workloads = append(a.members, b), append(w.workloads, workload{b.session, b.step})
	}
	return a
}

// step sometimes resets a queue to an offset that each member has reached.
func (a *audience) step() {
	rnd := a.operator.rnd
	if rnd.IntN(6) > 0 {
		return
	}
	id := rnd.Int32N(queues)
	to, ok := a.targets[id]
	if !ok {
		a.locked(func() {
			to = slot{topic, id, a.members[0].queues[id].reached}
			for _, b := range a.members {
				to.offset = min(to.offset, b.queues[id].reached)
			}
			for n := 1 + rnd.IntN(4); n > 0 && to.offset > 0 && !a.mayExpire[slot{topic, id, to.offset - 1}]; n-- {
				to.offset, ok = to.offset-1, true
			}
		})
	}
	if ok {
		a.targets[id] = to
		a.rewind(to)
	}
}

// rewind reports how many members are owed the messages again: those that were registered throughout a confirmed reset.
func (a *audience) rewind(to slot) (owed int) {
	elected, waits := a.operator.lookUp().master, resetWaits
	master, began, conns := a.operator.route(), time.Now(), map[*broadcaster]*client.Conn{}
	if elected != nil && elected != master { // the reset is forwarded to a master that may not know the members
		waits = resetWaitsForStrangers
	}
	a.locked(func() {
		for _, b := range a.members {
			if b.knownAt(master) {
				conns[b] = b.registeredOn
			}
		}
	})
	if succeeded(a.operator.call(reset(broadcastGroup, to), fmt.Sprint("reset to ", to))) {
		a.locked(func() {
			for b, conn := range conns {
				if q := &b.queues[to.queueID]; conn.Err() == nil {
					q.reset, owed = owedReset{to.offset, began, began.Add(waits)}, owed+1
				}
			}
		})
	}
	return owed
}

// audit lets the members read to the end, and compares what they have got with the ledger.
func (a *audience) audit(master *machine) {
	a.expectAbsentee(master)
	for _, b := range a.members {
		// It sends its next heartbeat now, since a starting broker answers one without knowing the group.
		b.locked(func() { b.registeredAt = nil })
		for id := range a.routed {
			a.await(b.name+" has read its queue", func() bool {
				master = cmp.Or(b.lookUp().master, master) // a controller may still act on the last fault
				b.master = master
				known := b.knownAt(master) // only a heartbeat tells the broker which member pulls
				answer := b.read(id)
				if !b.knownAt(master) {
					b.beat() // waiting for it would let the other clients' locks and pops expire
				}
				return known && foundNothing(answer)
			})
		}
		for at, text := range a.slots {
			if at.topic != topic || a.mayExpire[at] {
				continue
			}
			if q := &b.queues[at.queueID]; b.got[at].IsZero() && a.messages[text].sentAt.After(b.started) {
				a.fatalf("broadcast lost: %s has not got %s at %v", b.name, text, at)
			} else if at.offset >= q.reset.to && b.got[at].Before(q.reset.at) {
				a.fatalf("broadcast reset lost: %s has not got %v since the reset at %.4f s", b.name, at,
					q.reset.at.Sub(a.began).Seconds())
			}
		}
	}
	clear(a.targets)
}

// broadcaster acts as Java's push consumer with CONSUME_FROM_LAST_OFFSET, except that its long polls are short.
type broadcaster struct {
	*world
	*session
	// greets says that a new connection prompts a heartbeat, as in 5.x. Even then a pull is first.
	greets bool
	// lite makes it a lite pull consumer of 4.9, which asks for the end before each pull until one is answered.
	lite             bool
	created, started time.Time
	version          int64 // of its subscription
	beatDue          time.Time
	// These describe the last heartbeat that was answered.
	registeredAt    *machine
	registeredOn    *client.Conn
	registeredSince time.Time

	queues [queues]broadcastQueue
	got    map[slot]time.Time // when last
}

type broadcastQueue struct {
	hasOffset     bool
	next, reached codec.QueueOffset      // reached follows the last message
	held          *body.ProcessQueueInfo // nil until it is taken, and once it is dropped
	// reset is the last one that the member is owed, and due the last one after which it has pulled in time.
	reset, due owedReset
}

type owedReset struct {
	to       codec.QueueOffset
	at, ends time.Time
}

func (b *broadcaster) step() {
	rnd := b.session.rnd
	id := rnd.Int32N(queues)
	if b.queues[id].held == nil || rnd.IntN(12) > 0 {
		b.read(id)
	} else {
		b.loseAnswer(id, rnd.IntN(2) == 0)
	}
}

// loseAnswer is a pull that times out, or whose connection breaks.
func (b *broadcaster) loseAnswer(id int32, disconnect bool) {
	to := b.route()
	b.session.note("loses the answer for queue %d: %s; disconnects: %v", id, outcome(b.pull(id, 1)), disconnect)
	if disconnect {
		b.client.Drop(to.addr())
	}
}

func (b *broadcaster) subscriptions() []*body.SubscriptionData {
	sub := sure(body.NewSubscription(topic, "*", "TAG"))
	sub.SubVersion = b.version
	return []*body.SubscriptionData{sub}
}

func (b *broadcaster) runningInfo() *body.ConsumerRunningInfo {
	b.mu.Lock()
	defer b.mu.Unlock()
	info := &body.ConsumerRunningInfo{SubscriptionSet: b.subscriptions(),
		MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{},
		Properties: map[string]string{body.RunningConsumeType: string(body.ConsumePassively),
			body.RunningConsumerStartTimestamp: fmt.Sprint(b.created.UnixMilli())}}
	if b.lite {
		info.Properties[body.RunningConsumeType] = string(body.ConsumeActively)
		info.Properties["messageModel"] = string(body.Broadcasting)
		info.Properties["consumeFromWhere"] = string(body.FromLastOffset)
		return info
	}
	for id, q := range b.queues {
		if q.held != nil {
			held := *q.held
			held.CommitOffset = int64(q.next)
			info.MQTable[body.MessageQueue{Topic: topic, BrokerName: brokerName, QueueID: int32(id)}] = &held
		}
	}
	return info
}

func (b *broadcaster) knownAt(m *machine) bool {
	return b.registeredAt == m && time.Since(b.registeredSince) < 2*beatInterval && b.registeredOn.Err() == nil
}

func (b *broadcaster) beat() {
	to := b.route()
	if b.beatDue = time.Now().Add(beatInterval); to == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	kind := body.ConsumePassively
	if b.lite {
		kind = body.ConsumeActively
	}
	conn, err := b.client.Conn(ctx, to.addr())
	if err == nil && succeeded(b.call(request(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: b.name,
		ProducerDataSet: []*body.ProducerData{{GroupName: codec.InnerProducerGroup}},
		ConsumerDataSet: []*body.ConsumerData{{GroupName: broadcastGroup, ConsumeType: kind,
			MessageModel: body.Broadcasting, ConsumeFromWhere: body.FromLastOffset,
			SubscriptionDataSet: b.subscriptions()}}}), "heartbeat")) {
		b.locked(func() { b.registeredAt, b.registeredOn, b.registeredSince = to, conn, time.Now() })
	}
}

// rebalance takes the queues that it does not hold. That renews the subscription, and a heartbeat follows.
func (b *broadcaster) rebalance() {
	for id := range b.audience.routed {
		q := &b.queues[id]
		if q.held != nil {
			continue
		} else if b.lite {
			b.locked(func() { q.held = &body.ProcessQueueInfo{} })
			continue
		}
		next := q.next
		if to := b.route(); !q.hasOffset && to != nil {
			end := b.callAt(to, request(codec.ReqGetMaxOffset,
				&codec.GetMaxOffsetRequestHeader{Topic: topic, QueueID: id, Committed: true}, nil))
			if b.master = nil; succeeded(end) {
				next = offsetIn(end)
			}
			b.locked(func() { q.hasOffset = succeeded(end) })
		}
		if now := time.Now().UnixMilli(); q.hasOffset {
			b.session.note("takes queue %d at %d", id, next)
			b.locked(func() {
				q.next, q.held = next, &body.ProcessQueueInfo{LastLockTimestamp: now, LastConsumeTimestamp: now}
				b.version, b.beatDue = now, time.Time{}
			})
		}
	}
}

func (b *broadcaster) pull(id int32, waitMillis int64) *codec.Command {
	q, req := &b.queues[id], codec.NewRequest(codec.ReqPullMessage)
	b.locked(func() {
		if q.held.LastPullTimestamp = time.Now().UnixMilli(); time.Now().After(q.reset.ends) {
			q.reset = q.due
		}
	})
	h := codec.PullMessageHeader{ConsumerGroup: []byte(broadcastGroup), Topic: []byte(topic), QueueID: id,
		QueueOffset: q.next, MaxMsgNums: 32, SysFlag: codec.PullFlagSuspend, SuspendTimeoutMillis: waitMillis,
		SubVersion: b.version, RequestSource: codec.RequestSourceSDK}
	if b.lite {
		h.SysFlag, h.Subscription = h.SysFlag|codec.PullFlagLitePull|codec.PullFlagSubscription, []byte("*")
	}
	if !q.hasOffset {
		end := b.call(request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: topic, QueueID: id}, nil), "end")
		if !succeeded(end) {
			return end
		}
		sure(fmt.Sscan(end.Get("offset"), &h.QueueOffset))
	}
	// Before a heartbeat, only Java's real long poll makes a broker wait for a slow report. It does not park a first pull.
	if to := b.route(); b.reportDelay > 0 && !b.knownAt(to) && (!q.hasOffset || !b.lite && q.reached == 0) {
		req.Language, h.SuspendTimeoutMillis = codec.LanguageJava, 15_000
	}
	h.Encode(req)
	return b.call(req, fmt.Sprint("pull ", slot{topic, id, h.QueueOffset}))
}

// read takes the next step towards a queue's messages, and returns the answer if that was a pull.
func (b *broadcaster) read(id int32) (answer *codec.Command) {
	switch {
	case b.created.IsZero():
		b.locked(func() { b.created, b.version = time.Now(), time.Now().UnixMilli() })
		b.beat()
		b.started = time.Now()
	case b.queues[id].held == nil:
		b.rebalance()
	default:
		wait := int64(300)
		if b.resting.Load() {
			wait = 1
		}
		answer = b.pull(id, wait)
		b.follow(&b.queues[id], answer)
	}
	if time.Now().After(b.beatDue) || b.greets && !b.knownAt(b.route()) {
		b.beat()
	}
	return answer
}

func (b *broadcaster) follow(q *broadcastQueue, answer *codec.Command) {
	if answer == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	inTime := q.held.LastPullTimestamp > q.reset.at.UnixMilli()
	switch answer.Code {
	case codec.RespSuccess, codec.RespPullNotFound, codec.RespPullRetryImmediately:
	case codec.RespPullOffsetMoved:
		q.held = nil
	default:
		return
	}
	if inTime {
		q.due = q.reset
	}
	var h codec.PullMessageResponseHeader
	sure(0, codec.DecodeHeader(answer, &h))
	q.next, q.hasOffset = h.NextBeginOffset, true
	for _, d := range b.deliveries(answer) {
		if m := b.arrived(d); m != nil {
			b.occupy(d.at, m)
		}
		b.got[d.at], q.reached, q.held.LastConsumeTimestamp = time.Now(), d.at.offset+1, time.Now().UnixMilli()+1
	}
}
