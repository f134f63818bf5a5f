package group

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	arrivalTopic = "Arrivals"
	// remodelledGroup is clustering before each episode, and broadcasts in it.
	remodelledGroup = "remodelled"
	// recordTime is how long a master takes to store a denial, or that a group is clustering again.
	recordTime = 11 * time.Second
	// lateStart is how long after its heartbeat a group must begin to be led back.
	lateStart = 3*time.Second + time.Millisecond
)

// newcomers are the consumers that start at the end of a queue during an episode, and are owed earlier messages: a group
// that takes its queue late, one that is denied at first, and the first broadcasting member of a clustering group.
type newcomers struct {
	*rig
	*session // sends, and grants rights
	topic    string
	queues   int32 // that may exist, if there are several
	sharded  bool  // the messages have sharding keys
	arrivals int
	members  []*newcomer
}

// newcomer acts as a push consumer with CONSUME_FROM_LAST_OFFSET does in one queue, or pops all queues from their ends.
type newcomer struct {
	*session
	group, topic string
	queueID      int32
	taken        *sync.Map // by id, the queues that its client has taken, with their offsets in its file or -1
	pops         *popper   // or nil
	drops        bool      // it may lose its connections before its first pull
	model        body.MessageModel
	due          time.Time      // it takes its queue no earlier
	grant        *codec.Command // the rights that it lacks, or nil
	// conns are those of a late group's first heartbeats, until it has begun.
	conns   map[*machine]*client.Conn
	greeted time.Time
	at      codec.QueueOffset // where it pulls, or -1
	owed    map[string]bool   // the acknowledged messages that it must still get; nil if none are promised

	quits   func(*newcomer) bool // is asked before it processes an answer, unless it is nil
	answers int                  // counts those questions
	partner *session             // another member of its group, or nil
	placed  time.Time            // when an answer first gave it an offset to store
}

// newNewcomers has its own random numbers, so a seed's other choices do not depend on it.
func newNewcomers(r *rig, master *machine) *newcomers {
	r.must(master, putTopicWith(arrivalTopic, 1, longReserve))
	return &newcomers{rig: r, topic: arrivalTopic, session: r.newSeededSession(r.clients, "arrivals", r.credentials(), r.seed)}
}

func (n *newcomers) add(master *machine, kind string, user client.Credentials) *newcomer {
	name := fmt.Sprint(kind, n.arrivals)
	c := &newcomer{session: n.newSeededSession(n.clients, name, user, n.session.rnd.Uint64()), group: name,
		topic: n.topic, model: body.Clustering, at: -1, taken: new(sync.Map), owed: map[string]bool{}}
	if kind == remodelledGroup {
		c.group, c.model = kind, body.Broadcasting
	}
	n.must(master, putGroup(c.group, 16))
	n.members = append(n.members, c)
	return c
}

// arrive needs a healthy group, since only then is it certain that the master has stored what the next one must know.
func (n *newcomers) arrive(master *machine) {
	n.arrivals++
	n.master = master
	epoch, first := n.lookUp().epoch, n.add(master, remodelledGroup, n.credentials())
	n.must(master, commit(first.group, slot{arrivalTopic, 0, offsetIn(n.must(master, askForEnd(arrivalTopic)))}))
	if n.has(guarded) {
		user := fmt.Sprint("denied", n.arrivals)
		n.must(master, createUser(user, "Normal"))
		c := n.add(master, "denied", client.Credentials{AccessKey: user, SecretKey: "hush-" + user})
		c.grant = request(codec.ReqAuthCreateACL, nil, &body.ACLInfo{Subject: "User:" + user, Policies: []*body.ACLPolicy{
			{Entries: []*body.ACLEntry{{Resource: "Group:" + c.group, Actions: []string{"Sub"}, Decision: "Allow"},
				{Resource: "Topic:" + arrivalTopic, Actions: []string{"Sub", "Get"}, Decision: "Allow"}}}}})
		if answer := c.callAt(master, c.heartbeat()); answer == nil || answer.Code != codec.RespNoPermission {
			n.fatalf("wrong answer: a heartbeat without rights gets %s", outcome(answer))
		}
	}
	n.send()
	early, late := n.members, n.add(master, "late", n.credentials())
	if elapse(recordTime); n.lookUp().epoch != epoch { // a controller has still acted on the last fault
		for _, c := range early {
			c.owed = nil
		}
	}
	late.conns, late.greeted = map[*machine]*client.Conn{}, time.Now()
	for _, m := range n.brokers { // as clients do
		conn, err := late.client.Conn(context.Background(), m.addr())
		if err == nil && succeeded(late.callAt(m, late.heartbeat())) {
			late.conns[m] = conn
		}
	}
	for _, c := range n.members {
		c.due = time.Now().Add(time.Duration(c.rnd.Int64N(int64(8 * time.Second))))
	}
	late.due = late.due.Add(lateStart)
	n.send()
}

func askForEnd(topic string) *codec.Command {
	return request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: topic}, nil)
}

func (n *newcomers) send() {
	var id int32
	if n.queues > 1 {
		id = n.session.rnd.Int32N(n.queues)
	}
	m := n.newMessage(plain, n.topic, id)
	if n.sharded {
		m.shard = fmt.Sprint(m.id % keyedKeys)
	}
	if succeeded(n.call(m.request(), fmt.Sprint("send ", m.body, " to queue ", id))) {
		for _, c := range n.members {
			if c.owed != nil && (c.queueID == id || c.pops != nil) {
				c.owed[m.body] = true
			}
		}
	}
}

func (n *newcomers) step() {
	if n.session.rnd.IntN(4) == 0 {
		n.send()
	} else {
		n.advance(pick(n.session.rnd, n.members...))
	}
}

// advance takes a member's next step, and reports whether it is at the end of the queue.
func (n *newcomers) advance(c *newcomer) bool {
	if c.pops != nil {
		return c.pop(c.rnd.Int32N(n.queues+1) - 1)
	}
	if time.Now().Before(c.due) {
		if c.model == body.Clustering {
			c.call(c.heartbeat(), "heartbeat")
		}
		return false
	}
	if c.grant != nil && succeeded(n.call(c.grant.Clone(), "grant the rights of "+c.name)) {
		c.grant = nil
	}
	return succeeded(c.call(c.heartbeat(), "heartbeat")) && (c.at >= 0 || c.takeQueue() && !c.reconnects()) && c.pull()
}

// reconnects reports whether a member that has just taken its queue has lost its connections. Its first pull then comes
// later, or before its next heartbeat.
func (c *newcomer) reconnects() bool {
	if !c.drops || c.rnd.IntN(3) == 0 {
		return false
	}
	if c.note("loses its connections"); c.rnd.IntN(2) == 0 {
		c.note("stays a member on them")
		c.rig.net.abandon(c.process)
	}
	c.disconnect()
	c.due = time.Now().Add(pick(c.rnd, 0, 0, 3*time.Second, 15*time.Second))
	if c.rnd.IntN(4) == 0 {
		c.note("pulls without a heartbeat")
		c.pull(asJavaSDK)
	}
	return true
}

// asJavaSDK alters a pull so that a broker waits for its sender's heartbeat.
func asJavaSDK(req *codec.Command) {
	req.Language = codec.LanguageJava
	req.SetInt("subVersion", subVersion)
	req.SetInt("suspendTimeoutMillis", 15_000)
}

func (c *newcomer) disconnect() {
	for _, m := range c.rig.brokers {
		c.client.Drop(m.addr())
	}
}

// pop reads one queue, or with -1 all, and reports whether it has found nothing.
func (c *newcomer) pop(id int32) bool {
	answer := c.call(c.pops.pop(32, func(h *codec.PopMessageRequestHeader) {
		h.QueueID, h.InitMode = id, codec.ConsumeInitModeMax
	}), fmt.Sprint("pop queue ", id))
	if c.quits != nil && c.quits(c) {
		return false
	}
	for _, d := range c.rig.deliveries(answer) {
		c.at = d.at.offset
		delete(c.owed, d.body)
		if c.master != nil { // else the message comes again
			c.call(c.pops.ack(d.receipt), "ack "+d.body)
		}
	}
	return foundNothing(answer)
}

func (c *newcomer) heartbeat() *codec.Command {
	if c.model == body.Broadcasting && c.report == nil {
		first := reportOf(c.topic, -1)()
		c.report = func() *body.ConsumerRunningInfo {
			info := *first
			info.MQTable = maps.Clone(first.MQTable)
			for id, stored := range c.taken.Range {
				queue := body.MessageQueue{Topic: c.topic, BrokerName: brokerName, QueueID: id.(int32)}
				info.MQTable[queue] = &body.ProcessQueueInfo{CommitOffset: stored.(int64)}
			}
			return &info
		}
	}
	return pushHeartbeat(c.name, c.group, c.model, c.topic)
}

// takeQueue does not let the broker start a young queue at 0, which would hide a skip.
func (c *newcomer) takeQueue() bool {
	var answer *codec.Command
	to := c.route()
	if c.model == body.Clustering {
		req := queryOffset(c.group, slot{topic: c.topic, queueID: c.queueID})
		req.Set("setZeroIfNotFound", "false")
		answer = c.call(req, "ask for the offset")
	}
	if c.model == body.Broadcasting || answer != nil && answer.Code == codec.RespQueryNotFound {
		c.master = to // the lack of an offset is no failure
		req := askForEnd(c.topic)
		req.SetInt("queueId", int64(c.queueID))
		answer = c.call(req, fmt.Sprint("ask for the end of queue ", c.queueID))
	}
	if succeeded(answer) {
		c.at = offsetIn(answer)
		c.taken.Store(c.queueID, int64(-1))
	}
	return c.at >= 0
}

func (c *newcomer) pull(alter ...func(*codec.Command)) (atEnd bool) {
	var before view
	if c.conns != nil {
		before = c.lookUp()
	}
	to, from := c.route(), slot{c.topic, c.queueID, c.at}
	req := longPoll(c.group, from)
	for _, f := range alter {
		f(req)
	}
	answer := c.call(req, fmt.Sprint("pull ", from))
	if c.quits != nil && c.quits(c) {
		return false
	}
	got := c.rig.deliveries(answer)
	switch { // a late group is owed nothing unless it begins at a master that has had it as a member all the time
	case c.conns == nil:
	case answer == nil || c.lookUp().epoch != before.epoch || !c.stayedAt(to) || !c.stayedAt(before.master):
		c.note("may not have stayed connected")
		c.conns, c.owed = nil, nil
	case len(got) > 0:
		c.conns = nil
	}
	for _, d := range got {
		delete(c.owed, d.body)
		c.at = d.at.offset + 1
	}
	if answer != nil && (answer.Code == codec.RespPullRetryImmediately || answer.Code == codec.RespPullOffsetMoved) {
		c.at = skipsTo(answer)
	}
	if c.placed.IsZero() && (c.at != from.offset || foundNothing(answer)) {
		c.placed = time.Now()
	}
	return foundNothing(answer)
}

// stayedAt reports whether a broker still answers on the connection of the first heartbeat, which cannot have expired.
func (c *newcomer) stayedAt(m *machine) bool {
	conn := c.conns[m]
	return conn != nil && succeeded(c.callAt(m, c.heartbeat())) && conn.Err() == nil && time.Since(c.greeted) < 2*beatInterval
}

// finish lets the members read to the end, and stops them.
func (n *newcomers) finish() {
	for _, c := range n.members {
		elapse(max(time.Until(c.due), time.Until(n.relistedAt)))
		if c.pops != nil { // the messages of a lost answer are invisible for a while
			within(waitLimit, func() bool { return c.pop(-1) && len(c.owed) == 0 })
		} else if c.quits != nil { // each new start takes a while
			within(3*waitLimit, func() bool { return n.advance(c) })
		}
		if n.await(c.name+" has read its queue", func() bool { return n.advance(c) }); len(c.owed) > 0 {
			n.fatalf("start skipped: %s has not got %v", c.name, slices.Sorted(maps.Keys(c.owed)))
		}
		c.disconnect()
	}
	n.members = nil
}
