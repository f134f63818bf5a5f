package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// moveTime is how long retries may take to reach another kind of consumer. After a forwarded pull of the retry topic, a
// master waits for subscriptionExpiredTimeout.
const moveTime = 15 * time.Minute

var (
	switchingPops = popper{group: "switching", topic: "Switching", invisible: 3 * time.Second}
	pushRetries   = codec.RetryTopic(switchingPops.group)
	popRetries    = codec.PopRetryTopicV1(switchingPops.topic, switchingPops.group)
)

// consumerKind says how a consumer gets its retries. A popping one is like a gRPC consumer, which never reads pushRetries.
type consumerKind string

const pushing, popping, litePulling consumerKind = "push", "pop", "lite pull"

// switcher is a group that fails many messages, and whose only member is replaced by one of another kind.
type switcher struct {
	*rig
	*session
	kind consumerKind
	next map[string]codec.QueueOffset // by topic, where the member pulls
	owed map[string]bool              // the acknowledged messages that it has not processed
	// A failover may store a retry twice. So what must not come again are the copies whose ack or commit was confirmed, and
	// the messages from before a time when the group had no lag.
	confirmed map[codec.PhyOffset]bool
	processed map[string]bool
	settled   map[string]bool
	// leftBefore means that a response with retries has left the lite pull consumer one before its offset. Only the broker that
	// sent it knows why, so after a failover the message there comes again.
	leftBefore bool
	// lateCommit means that a commit may still be under way, and take the group back.
	lateCommit bool
	// uncommitted has the topics whose last commit failed. A real client commits every few seconds, with messages or without.
	uncommitted map[string]bool
}

// newSwitcher has its own random numbers, so a seed's other choices do not depend on it.
func newSwitcher(r *rig, master *machine) *switcher {
	s := &switcher{rig: r, session: r.newSeededSession(r.clients, "switcher", r.credentials(), r.seed), owed: map[string]bool{},
		confirmed: map[codec.PhyOffset]bool{}, processed: map[string]bool{}, settled: map[string]bool{},
		uncommitted: map[string]bool{}}
	r.must(master, putTopic(switchingPops.topic, 1))
	r.must(master, putGroup(switchingPops.group, 2))
	r.must(master, commit(switchingPops.group, slot{topic: switchingPops.topic}))
	s.become(pick(s.session.rnd, pushing, popping))
	return s
}

func (s *switcher) become(kind consumerKind) {
	s.session.note("is a %s consumer", kind)
	for _, m := range s.brokers {
		s.client.Drop(m.addr())
	}
	s.kind, s.next, s.leftBefore = kind, map[string]codec.QueueOffset{}, false
}

func (s *switcher) step() {
	switch n := s.session.rnd.IntN(20); {
	case n == 0:
		s.become(pick(s.session.rnd, pushing, pushing, popping, popping, litePulling))
	case n < 8:
		s.send()
	default:
		s.consume(50)
	}
}

func (s *switcher) send() {
	if m := s.newMessage(plain, switchingPops.topic, 0); succeeded(s.call(m.request(), "send "+m.body)) {
		s.owed[m.body] = true
	}
}

// consume fails the given percentage of messages.
func (s *switcher) consume(failing int) {
	if s.kind == popping {
		began := time.Now()
		for _, d := range s.deliveries(s.call(switchingPops.pop(8), "pop")) {
			if s.process(d, failing) && succeeded(s.call(switchingPops.ack(d.receipt), "ack "+d.body)) {
				s.confirmed[d.phyOffset] = time.Since(began) < switchingPops.invisible-time.Second
			}
		}
		return
	}
	member := &body.ConsumerData{GroupName: switchingPops.group, MessageModel: body.Clustering,
		ConsumeType: body.ConsumeActively}
	topics := []string{switchingPops.topic}
	if s.kind == pushing {
		member.ConsumeType, topics = body.ConsumePassively, append(topics, pushRetries)
	} else {
		failing = 0 // it cannot send a message back
	}
	for _, name := range topics {
		member.SubscriptionDataSet = append(member.SubscriptionDataSet, &body.SubscriptionData{Topic: name, SubString: "*"})
	}
	if succeeded(s.call(request(codec.ReqHeartBeat, nil,
		&body.HeartbeatData{ClientID: s.name, ConsumerDataSet: []*body.ConsumerData{member}}), "heartbeat")) {
		for _, name := range topics {
			s.pull(name, failing)
		}
	}
}

// askForOffset often goes to a slave, as a client does whose route is old or lists no master.
func (s *switcher) askForOffset(name string) *codec.Command {
	req, to := queryOffset(switchingPops.group, slot{topic: name}), pick(s.session.rnd, s.brokers...)
	var role body.EpochEntryCache
	if decoded(s.callAt(to, request(codec.ReqGetBrokerEpochCache, nil, nil)), &role) && role.BrokerID != codec.MasterID {
		answer := s.callAt(to, req.Clone())
		if s.session.note("ask the slave %v for the offset in %s: %s", to, name, outcome(answer)); answer != nil &&
			answer.Code != codec.RespServiceNotAvailable {
			return answer
		}
	}
	return s.call(req, "ask for the offset in "+name)
}

func (s *switcher) pull(name string, failing int) {
	if _, known := s.next[name]; !known {
		answer := s.askForOffset(name)
		if succeeded(answer) {
			s.next[name] = offsetIn(answer)
		} else if answer == nil || answer.Code != codec.RespQueryNotFound {
			return
		}
	}
	from := slot{name, 0, s.next[name]}
	req, flags := pull(switchingPops.group, from), int64(0)
	if s.kind == litePulling {
		flags = int64(codec.PullFlagLitePull | codec.PullFlagSubscription)
	}
	req.SetInt("sysFlag", flags)
	answer := s.call(req, fmt.Sprint("pull ", from))
	got := s.deliveries(answer)
	for _, d := range got {
		if s.leftBefore && d.at.offset == from.offset {
			delete(s.confirmed, d.phyOffset)
			delete(s.settled, d.body)
		}
		if !s.process(d, failing) && !succeeded(s.call(sendBack(switchingPops.group, d.phyOffset), "send back "+d.body)) {
			return
		}
	}
	if succeeded(answer) {
		var h codec.PullMessageResponseHeader
		sure(0, codec.DecodeHeader(answer, &h))
		s.next[name] = h.NextBeginOffset
	} else {
		s.next[name] = cmp.Or(skipsTo(answer), from.offset)
	}
	if s.next[name] != from.offset {
		s.leftBefore = s.kind == litePulling && s.next[name] == from.offset-1
	}
	to := from
	if len(got) > 0 {
		to.offset = got[len(got)-1].at.offset + 1
	} else if !s.uncommitted[name] || s.leftBefore || answer == nil || answer.Code != codec.RespPullNotFound {
		return
	}
	answer = s.call(commit(switchingPops.group, to), fmt.Sprint("commit ", to))
	s.uncommitted[name] = !succeeded(answer)
	if s.lateCommit = s.lateCommit || answer == nil; !succeeded(answer) {
		delete(s.next, name) // it begins again at the group's offset
	}
	for _, d := range got { // the retries of a lite pull consumer lie before its offset, and a later commit finishes them
		s.confirmed[d.phyOffset] = succeeded(answer) && answer.Remark == "" && d.at.offset >= from.offset
	}
}

// process reports whether the application succeeds.
func (s *switcher) process(d delivery, failing int) bool {
	ok := s.session.rnd.IntN(100) >= failing
	s.session.note("got %s at %v, stored at %d; succeeds: %t", d.body, d.at, d.phyOffset, ok)
	if (s.confirmed[d.phyOffset] || s.settled[d.body]) && !s.lateCommit {
		s.failf("finished message returns: %s comes to a %s consumer", d.body, s.kind)
	}
	if s.processed[d.body] = true; ok {
		delete(s.owed, d.body)
	}
	return ok
}

// finish consumes, as the present kind alone, until each message is processed or a dead letter, and there is no lag.
func (s *switcher) finish(master *machine) {
	var lag int64
	s.master = master
	for end, calm := time.Now().Add(moveTime), 0; calm < 3; elapse(2 * time.Second) { // a send-back is no lag for a second
		if s.kind == litePulling {
			s.send()
		}
		s.consume(0)
		for _, d := range s.readQueue(master, switchingPops.group, slot{topic: codec.DLQTopic(switchingPops.group)}) {
			delete(s.owed, d.body)
		}
		var g insight.Group
		decoded(s.must(master, request(codec.ReqInspectGroup, &insight.GroupHeader{Group: switchingPops.group}, nil)), &g)
		lag = 0
		for _, q := range g.Queues {
			lag += q.Lag
		}
		if calm++; lag > 0 || len(s.owed) > 0 {
			calm = 0
		}
		if time.Now().After(end) {
			s.fatalf("retries lost: a %s consumer lacks %v, with a lag of %d", s.kind, slices.Sorted(maps.Keys(s.owed)), lag)
		}
	}
	s.settled, s.lateCommit = maps.Clone(s.processed), false
}

// strikeMovingRetries leaves retries to another kind of consumer, and lets the master fail while it moves them.
func (w *world) strikeMovingRetries() {
	w.stopClients()
	s, master := w.switcher, w.awaitService()
	from, to, target := pushing, pick(w.rnd, popping, litePulling), popRetries
	if w.rnd.IntN(2) == 0 {
		from, to, target = popping, pushing, pushRetries
	}
	s.become(from)
	for range 5 {
		s.send()
	}
	if s.consume(100); from == pushing {
		w.pass(10 * time.Second) // the broker has to see this member, or it moves the retries at its next look
	}
	s.become(to)
	w.pass(5 * time.Second)
	seen := int64(w.epochs(master).MaxOffset)
	w.strikeWhen(master, "retries move", func() { s.consume(50) }, func() bool {
		end := int64(w.epochs(master).MaxOffset)
		added := slices.Collect(maps.Values(recordsOf(master, seen-seen%logFileBytes, end)))
		return slices.ContainsFunc(added, func(data []byte) bool {
			rec := sure(codec.ParseRecord(data, false))
			return int64(rec.PhyOffset) >= seen && string(rec.Topic) == target
		})
	})
}

func TestFailoverAfterTheRetriesOfALitePullRepeatsOnlyTheMessageBeforeThem(t *testing.T) {
	t.Parallel()
	singleRun(t, majority+syncFlush, func(r *rig, master *machine) {
		s := newSwitcher(r, master)
		s.become(popping)
		for _, failing := range []int{100, 0} {
			s.send()
			s.consume(failing)
		}
		s.become(litePulling)
		r.await("the retry arrives", func() bool { s.consume(0); return len(s.owed) == 0 })
		s.finish(r.failOver(master))
	})
}
