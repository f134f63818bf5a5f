package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

const (
	// seedsPerSpread is how many of the flag's seeds stand for one of TestSpreadSeeds.
	seedsPerSpread = 8
	registersTwice = "namesrvAddr=" + sourceNameServer + ";127.0.0.42:9876\n"
	// popsFromEnd does not let the broker start a young queue at 0, which would hide a skip.
	popsFromEnd = "initPopOffsetByCheckMsgInMem=false\n"
	// saveInterval is how often a broadcasting consumer writes its offset file.
	saveInterval = 5 * time.Second
)

// spreadMix is the features that a seed turns on. One that is off draws no random numbers.
type spreadMix struct {
	moreQueues  int32 // than one, when the topic comes
	addedQueues int32 // at most, while the clients work
	pops        bool  // a plain and an ordered POP group are stopped too
	drops       bool  // consumers lose their connections before their first pulls
	secondName  bool  // there is a second name server
	popsByKey   bool  // a POP group with order.scope=key is stopped too
	handsOver   bool  // a queue passes to a second member of the clustering group after one of its first pulls
	contends    bool  // two members of the clustering group take each queue at once
	replaces    bool  // consumers are replaced by new processes after one of their first pulls
	wipes       bool  // the first of two name servers loses its disk
}

func drawSpreadMix(seed uint64) spreadMix {
	rnd := rand.New(rand.NewPCG(seed, 1))
	return spreadMix{moreQueues: rnd.Int32N(3), addedQueues: rnd.Int32N(3), pops: rnd.IntN(2) == 0, drops: rnd.IntN(2) == 0,
		secondName: rnd.IntN(2) == 0, popsByKey: rnd.IntN(2) == 0, handsOver: rnd.IntN(2) == 0, contends: rnd.IntN(2) == 0,
		replaces: rnd.IntN(2) == 0, wipes: rnd.IntN(2) == 0}
}

// spread brings a topic to the group while its consumers are stopped, and known only to another replica group.
type spread struct {
	*world
	spreadMix
	other       *machine
	nameServers []*machine
	*newcomers       // of the episode's topic
	created     bool // the group has acknowledged the topic with its present queues
}

func TestSpreadSeeds(t *testing.T) {
	for seed := *firstSeed; seed <= *firstSeed+*seeds/seedsPerSpread; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulateSpread(t, seed, drawSpreadMix(seed)) })
	}
}

func TestTopicSpreadsDuringRareFaults(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"failover while the other group hangs":             8,
		"failover while the name server hangs":             13,
		"failover before a deleted topic's group is named": 14,
		"name server down":                                 16,
		"failover before an early broadcaster is named":    17,
		"start before the question is overdue":             137,
		"the other group registers again during a round":   172,
	} {
		t.Run(name, func(t *testing.T) { simulateSpread(t, seed, spreadMix{}) })
	}
	for name, seed := range map[string]uint64{
		"a broadcaster reconnects and pulls before its heartbeat":  1013,
		"an answer comes while a consumer reconnects":              1014,
		"the other group dies unasked while a name server is dark": 1414,
	} {
		mix := drawSpreadMix(seed)
		mix.popsByKey, mix.handsOver, mix.contends, mix.replaces, mix.wipes = false, false, false, false, false
		t.Run(name, func(t *testing.T) { simulateSpread(t, seed, mix) })
	}
	for name, seed := range map[string]uint64{
		"a broadcaster is killed before it has written its offsets": 7012,
		"a former master forwards a group's first pull":             7177,
		"a slave meets a broadcaster before the master does":        8098,
	} {
		t.Run(name, func(t *testing.T) { simulateSpread(t, seed, drawSpreadMix(seed)) })
	}
}

func TestOnlyASilentNameServerRemembersTheOtherGroup(t *testing.T) {
	runSpread(t, 1, spreadMix{secondName: true}, func(s *spread) {
		r := s.world.rig
		s.begin("Spreading")
		s.nameServers[0].wipe()
		s.other.kill()
		r.cutPower(s.nameServers[1])
		s.nameServers[0].start()
		elapse(time.Minute)
		r.must(r.awaitService(), s.putTopic())
		s.send()
		s.newcomers.finish()
	})
}

func simulateSpread(t *testing.T, seed uint64, mix spreadMix) {
	runSpread(t, seed, mix, func(s *spread) {
		for i := range episodes {
			s.episode(fmt.Sprint("Spreading", i))
		}
	})
}

func runSpread(t *testing.T, seed uint64, mix spreadMix, test func(*spread)) {
	t.Parallel()
	names := registers
	if mix.secondName {
		names = registersTwice
	}
	run(t, seed, 3, majority+syncFlush+popsFromEnd+names+[]string{"", guarded}[seed%2], func(r *rig) {
		r.note("mix: %+v", mix)
		s := &spread{world: newWorld(r), spreadMix: mix, nameServers: []*machine{r.startNameServer()}}
		defer s.nameServers[0].end(false)
		if mix.secondName {
			second := r.newMachine("namesrv2", 42, nameServerPort)
			second.start()
			defer second.end(false)
			s.nameServers = append(s.nameServers, second)
		}
		r.startStranger()
		s.other, r.stranger = r.stranger.machine, nil // it fails too, so it keeps to its own address
		defer s.other.end(false)
		elapse(time.Minute) // until the group has registered
		test(s)
	})
}

func (s *spread) begin(topic string) {
	r := s.world.rig
	s.newcomers, s.created = &newcomers{rig: r, topic: topic, session: r.newSession(r.clients, topic)}, false
	s.acknowledged, s.arrivals, s.queues = s.world.acknowledged, len(r.sessions), 1+s.moreQueues
	s.sharded = s.popsByKey
	s.stopConsumers(r.awaitService())
}

func (s *spread) episode(topic string) {
	r := s.world.rig
	s.begin(topic)
	s.workloads = []workload{{s.session, s.step}}
	defer s.stopClients()
	early := r.rnd.IntN(2) == 0
	if early {
		s.startClients()
	}
	for range r.rnd.IntN(1 + 2*len(s.nameServers)) {
		s.strikeOutside()
		s.pass(s.someTime())
	}
	if !early {
		s.startClients()
	}
	if s.pass(s.someTime()); r.rnd.IntN(4) == 0 {
		s.powerCut()
	} else {
		s.mixedFaults()
	}
	if s.secondName {
		s.strikeOutside()
	}
	s.pass(r.upTo(pick(r.rnd, time.Second, time.Minute)))
	s.other.revive()
	for _, m := range s.nameServers {
		m.revive()
	}
	master := s.repairAll()
	r.must(master, s.putTopic()) // a late request may have set an earlier count of queues
	s.members = slices.DeleteFunc(s.members, func(c *newcomer) bool { return c.queueID >= s.queues })
	elapse(r.upTo(pick(r.rnd, time.Second, time.Minute, 10*time.Minute)))
	s.newcomers.finish()
	r.await("the other group has a master", func() bool { return s.other.process.leads() == nil })
	elapse(r.upTo(2 * time.Minute))
}

// stopConsumers runs them at the other group, where the topic exists, has been deleted, or has never been.
func (s *spread) stopConsumers(master *machine) {
	r := s.world.rig
	history := pick(r.rnd, "exists", "exists", "deleted", "never")
	r.note("at the other group, the topic %s: %s", s.topic, history)
	if history != "never" {
		r.must(s.other, putTopic(s.topic, int(s.queues)))
		r.must(s.other, r.newMessage(plain, s.topic, s.queues-1).request())
		first := s.newcomers.add(master, "clustering", r.credentials())
		if s.handsOver {
			first.partner = r.newSession(r.clients, first.name+"-partner")
		}
		if s.contends {
			s.newcomers.add(master, "clustering", r.credentials()).name += "-rival"
		}
		if s.pops {
			for _, kind := range []string{"popping", "ordered"} {
				c := s.newcomers.add(master, kind, r.credentials())
				c.pops = &popper{group: c.group, topic: s.topic, invisible: invisibleTime, orderly: kind == "ordered"}
			}
		}
		for _, c := range s.members {
			r.must(s.other, putGroup(c.group, 16))
			r.must(s.other, commit(c.group, slot{s.topic, s.queues - 1, 1}))
		}
		if s.popsByKey {
			c := s.newcomers.add(master, "keyed", r.credentials())
			c.pops = &popper{group: c.group, topic: s.topic, invisible: invisibleTime, orderly: true}
			r.must(master, putOrderScope(c.group, "key"))
			r.must(s.other, putOrderScope(c.group, "key"))
			r.must(s.other, commit(c.group, slot{s.topic, s.queues - 1, 1}))
		}
	}
	c := s.newcomers.add(master, "broadcasting", r.credentials())
	c.model = body.Broadcasting
	r.must(s.other, putGroup(c.group, 16))
	if answer := c.callAt(s.other, c.heartbeat()); !succeeded(answer) {
		r.fatalf("refused without a fault: a heartbeat: %s", outcome(answer))
	}
	elapse(recordTime)
	c.client.Drop(s.other.addr())
	if c.report = nil; history == "deleted" {
		r.must(s.other, deleteTopic(s.topic))
		for _, m := range s.nameServers {
			r.must(m, request(codec.ReqDeleteTopicInNamesrv, &codec.TopicRequestHeader{Topic: s.topic}, nil))
		}
	}
	elapse(time.Minute)
	for _, c := range s.members {
		c.due = time.Now().Add(r.upTo(pick(r.rnd, 10*time.Second, time.Minute)))
		if s.contends && c.group == s.members[0].group {
			c.due = s.members[0].due
		}
		if c.drops = s.drops; s.replaces || c.partner != nil {
			c.quits = s.quits
		}
		for id := int32(1); id < s.queues+s.addedQueues && c.pops == nil; id++ {
			sibling := *c // on the same connection
			sibling.queueID, sibling.owed = id, maps.Clone(c.owed)
			s.members = append(s.members, &sibling)
		}
	}
}

func (s *spread) putTopic() *codec.Command { return putTopicWith(s.topic, int(s.queues), longReserve) }

// step lets no consumer start before a message has been acknowledged, since it would begin at offset 0 anyway. It may
// take further queues that are empty. Sends also go to a queue whose creation has got no answer, since routes may show it.
func (s *spread) step() {
	switch c := pick(s.session.rnd, s.members...); {
	case !s.created:
		s.created = succeeded(s.call(s.putTopic(), fmt.Sprint("set the topic's queues to ", s.queues)))
		s.send()
	case c.queueID >= s.queues:
		if s.session.rnd.IntN(8) == 0 {
			s.queues, s.created = s.queues+1, false
		}
	case s.session.rnd.IntN(2) == 0 || len(c.owed) == 0 && c.at < 0 && c.queueID == 0:
		s.send()
	case !time.Now().After(c.due):
	case s.contends && c.at < 0 && c.pops == nil && c.model == body.Clustering: // its rival may come before its pull
		_ = succeeded(c.call(c.heartbeat(), "heartbeat")) && c.takeQueue()
	default:
		s.advance(c)
	}
}

// quits reports whether a consumer has lost its queue before it could process an answer.
func (s *spread) quits(c *newcomer) bool {
	if c.answers++; c.answers > 3 || c.rnd.IntN(3) > 0 {
		return false
	}
	if c.partner != nil && (!s.replaces || c.rnd.IntN(2) == 0) {
		c.note("hands queue %d over", c.queueID)
		c.session, c.partner, c.at = c.partner, c.session, -1
	} else {
		s.replace(c)
	}
	return true
}

// replace ends the process of a consumer, and starts another. A broadcasting one keeps its client id and its offset file,
// which lacks the latest queues if the process was killed.
func (s *spread) replace(c *newcomer) {
	killed, due := c.rnd.IntN(2) == 0, time.Now().Add(pick(c.rnd, 0, 3*time.Second, 15*time.Second))
	if c.note("is replaced; killed: %v", killed); killed && c.rnd.IntN(2) == 0 {
		c.rig.net.abandon(c.process)
	}
	if c.disconnect(); c.model == body.Clustering {
		c.name += "+"
	}
	c.report = nil
	for _, m := range s.members {
		if m.session != c.session {
			continue
		}
		if m.due = due; m.model == body.Clustering || m.placed.IsZero() || killed && time.Since(m.placed) < saveInterval {
			m.at, m.placed = -1, time.Time{}
			m.taken.Delete(m.queueID)
		} else {
			m.taken.Store(m.queueID, int64(m.at))
			m.placed = m.placed.Add(-saveInterval) // its file has the queue, whenever the next process is killed
		}
	}
}

// strikeOutside does something to the other group or a name server.
func (s *spread) strikeOutside() {
	r := s.world.rig
	m := pick(r.rnd, append([]*machine{s.other, s.other}, s.nameServers...)...)
	switch n := r.rnd.IntN(6); {
	case !m.running():
		m.revive()
	case s.wipes && s.secondName && m == s.nameServers[0] && n < 4:
		m.wipe()
		if n%2 == 0 && s.other.running() { // so only the second one knows of it, and that is hard to reach
			s.other.kill()
			f := linkFault{to: s.nameServers[1], delay: pick(r.rnd, 1500*time.Millisecond, forever)}
			r.note("delay all links to %v by %v", f.to, f.delay)
			r.net.add(f)
		}
		m.start()
	case n == 0:
		m.kill()
	case n == 1:
		m.stop()
	case n == 2:
		m.pause()
	case n == 3:
		r.cutPower(m)
	default:
		f := linkFault{from: s.victim(), to: m, delay: pick(r.rnd, lateLog, 1500*time.Millisecond, forever)}
		if s.secondName && m != s.other && r.rnd.IntN(2) == 0 {
			f.from = s.other // so the name servers disagree about it
		}
		r.note("delay %v -> %v by %v", f.from, f.to, f.delay)
		r.net.add(f)
	}
}
