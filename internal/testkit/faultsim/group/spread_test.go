package group

import (
	"fmt"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

// seedsPerSpread is how many of the flag's seeds stand for one of TestSpreadSeeds.
const seedsPerSpread = 8

// spread brings a topic to the group while its consumers are stopped, and known only to another replica group.
type spread struct {
	*world
	other, nameServer *machine
	*newcomers             // of the episode's topic
	created           bool // the group has acknowledged the topic
}

func TestSpreadSeeds(t *testing.T) {
	for seed := *firstSeed; seed <= *firstSeed+*seeds/seedsPerSpread; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulateSpread(t, seed) })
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
		t.Run(name, func(t *testing.T) { simulateSpread(t, seed) })
	}
}

func simulateSpread(t *testing.T, seed uint64) {
	t.Parallel()
	run(t, seed, 3, majority+syncFlush+registers+[]string{"", guarded}[seed%2], func(r *rig) {
		s := &spread{world: newWorld(r), nameServer: r.startNameServer()}
		defer s.nameServer.end(false)
		r.startStranger()
		s.other, r.stranger = r.stranger.machine, nil // it fails too, so it keeps to its own address
		defer s.other.end(false)
		elapse(time.Minute) // until the group has registered
		for i := range episodes {
			s.episode(fmt.Sprint("Spreading", i))
		}
	})
}

func (s *spread) episode(topic string) {
	r := s.world.rig
	s.newcomers, s.created = &newcomers{rig: r, topic: topic, session: r.newSession(r.clients, topic)}, false
	s.acknowledged, s.arrivals = s.world.acknowledged, len(r.sessions)
	s.stopConsumers(r.awaitService())
	s.workloads = []workload{{s.session, s.step}}
	defer s.stopClients()
	early := r.rnd.IntN(2) == 0
	if early {
		s.startClients()
	}
	for range r.rnd.IntN(3) {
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
	s.pass(r.upTo(pick(r.rnd, time.Second, time.Minute)))
	s.other.revive()
	s.nameServer.revive()
	r.must(s.repairAll(), putTopicWith(topic, 1, longReserve))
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
		r.must(s.other, putTopic(s.topic, 1))
		r.must(s.other, r.newMessage(plain, s.topic, 0).request())
		c := s.newcomers.add(master, "clustering", r.credentials())
		r.must(s.other, putGroup(c.group, 16))
		r.must(s.other, commit(c.group, slot{s.topic, 0, 1}))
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
		r.must(s.nameServer, request(codec.ReqDeleteTopicInNamesrv, &codec.TopicRequestHeader{Topic: s.topic}, nil))
	}
	elapse(time.Minute)
	for _, c := range s.members {
		c.due = time.Now().Add(r.upTo(pick(r.rnd, 10*time.Second, time.Minute)))
	}
}

// step lets no consumer start before a message has been acknowledged, since it would begin at offset 0 anyway.
func (s *spread) step() {
	switch c := pick(s.session.rnd, s.members...); {
	case !s.created:
		s.created = succeeded(s.call(putTopicWith(s.topic, 1, longReserve), "create the topic"))
		s.send()
	case s.session.rnd.IntN(2) == 0 || len(c.owed) == 0 && c.at < 0:
		s.send()
	case time.Now().After(c.due):
		s.advance(c)
	}
}

// strikeOutside does something to the other group or the name server.
func (s *spread) strikeOutside() {
	r := s.world.rig
	m := pick(r.rnd, s.other, s.other, s.nameServer)
	switch n := r.rnd.IntN(6); {
	case !m.running():
		m.revive()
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
		r.note("delay %v -> %v by %v", f.from, f.to, f.delay)
		r.net.add(f)
	}
}
