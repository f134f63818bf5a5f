package group

import (
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/internal/shared/liveness"
)

// outageLimit leaves the proxies a part of the 5 s in which their clients must resume.
const outageLimit = 4500 * time.Millisecond

// closePorts cuts the connections that the other brokers and the controllers make to ports of m. It also cuts those that m
// makes to the same ports of the others.
func (r *rig) closePorts(m *machine, ports ...uint16) {
	r.note("nothing reaches the ports %v of %v", ports, m)
	for _, port := range ports {
		r.net.add(linkFault{to: m, port: port, delay: forever}, linkFault{from: m, port: port, delay: forever})
	}
}

// settledMaster returns the master of a group that has been quiet for a while.
func (r *rig) settledMaster() *machine {
	m := r.awaitService()
	elapse(12*time.Second + r.upTo(time.Second))
	return m
}

// expectSuccessor checks that another master serves in time, and keeps its role.
func (r *rig) expectSuccessor(old *machine, limit time.Duration) {
	r.t.Helper()
	for began := time.Now(); !slices.ContainsFunc(r.others(old), func(m *machine) bool {
		return m.running() && succeeded(r.observer.callAt(m, r.newMessage(plain, probeTopic, 0).request()))
	}); elapse(50 * time.Millisecond) {
		if time.Since(began) > limit {
			r.fatalf("no progress: no successor of %v serves after %v", old, limit)
		}
	}
	r.expectElections(0, 30*time.Second)
}

func (r *rig) expectElections(most int32, during time.Duration) {
	r.t.Helper()
	before := lastEpoch(r.epochs(r.awaitMaster()))
	elapse(during)
	if after := lastEpoch(r.epochs(r.awaitMaster())); after > before+2*most {
		r.failf("needless elections: the epoch went from %d to %d", before, after)
	}
}

func TestUnreachableMasterIsReplaced(t *testing.T) {
	t.Parallel()
	ports := func(ports ...uint16) func(*rig, *machine) {
		return func(r *rig, m *machine) { r.closePorts(m, ports...) }
	}
	for name, c := range map[string]struct {
		settings string
		fault    func(*rig, *machine)
		idle     bool
	}{
		"both ports":            {majority + syncFlush + guarded, ports(brokerPort, replicationPort), false},
		"both ports, idle":      {majority, ports(brokerPort, replicationPort), true},
		"both ports, no quorum": {allAck, ports(brokerPort, replicationPort), true},
		"replication":           {majority, ports(replicationPort), false},
		"replication, idle":     {majority + syncFlush, ports(replicationPort), true},
		"client port":           {majority + guarded, ports(brokerPort), false},
		"the log":               {majority, func(r *rig, m *machine) { r.delayLog(m, forever) }, false},
		"the reports": {majority + syncFlush, func(r *rig, m *machine) {
			r.net.add(linkFault{to: m, port: replicationPort, delay: forever})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, 3, c.settings, func(r *rig) {
				old := r.settledMaster()
				if c.fault(r, old); !c.idle { // its log becomes the longest
					defer r.observer.begin(old, r.newMessage(plain, probeTopic, 0).request())()
				}
				r.expectSuccessor(old, outageLimit)
				if old.process.leads() == nil || old.process.ready() == nil {
					r.failf("probe: %v leads: %v, is ready: %v", old, old.process.leads(), old.process.ready())
				}
				r.net.heal()
				r.awaitSync()
			})
		})
	}
}

func TestUnreachableMastersLoseNothing(t *testing.T) {
	t.Parallel()
	run(t, 1, 3, majority+syncFlush, func(r *rig) {
		w := newWorld(r)
		w.setUp()
		for _, port := range []uint16{replicationPort, brokerPort} {
			w.episode(func() {
				old := w.awaitMaster()
				r.closePorts(old, port)
				if w.pass(8 * time.Second); w.awaitMaster() == old {
					r.failf("no progress: %v is still the master", old)
				}
			})
		}
		w.finish()
	})
}

func TestMasterStaysIfNoOtherWouldDoBetter(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault     func(r *rig, master *machine, slaves []*machine)
		elections int32
		ready     bool
	}{
		"one slave is cut off from it": {func(r *rig, m *machine, s []*machine) {
			r.net.add(linkFault{from: m, to: s[0], delay: forever}, linkFault{from: s[0], to: m, delay: forever})
		}, 0, true},
		"both slaves hang": {func(_ *rig, _ *machine, s []*machine) { s[0].pause(); s[1].pause() }, 0, false},
		"nobody can replicate": {func(r *rig, _ *machine, _ []*machine) {
			r.net.add(linkFault{port: replicationPort, delay: forever})
		}, 4, false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, 1, majority, func(r *rig) {
				master := r.settledMaster()
				c.fault(r, master, r.others(master))
				defer r.observer.begin(master, r.newMessage(plain, probeTopic, 0).request())()
				r.expectElections(c.elections, time.Minute)
				if err := r.awaitMaster().process.ready(); (err == nil) != c.ready {
					r.failf("probe: the master's readiness is %v", err)
				}
				r.net.heal()
				for _, m := range r.brokers {
					m.resume()
				}
				r.expectElections(0, 10*time.Second)
				r.awaitService()
			})
		})
	}
}

func TestMasterHangsTogetherWithTheLeadingController(t *testing.T) {
	t.Parallel()
	for seed, settings := range []string{majority, majority + syncFlush + guarded, allAck + guarded} {
		run(t, uint64(seed), 3, settings, func(r *rig) {
			old, leader := r.settledMaster(), r.observer.leader().Leader
			r.controllers[slices.IndexFunc(r.controllers, func(m *machine) bool { return m.name == leader })].pause()
			old.pause()
			// The controllers draw their timeouts at random, and may need several rounds.
			began := time.Now()
			r.await("the controllers have a leader", func() bool { return r.observer.leader() != nil })
			r.expectSuccessor(old, max(outageLimit-time.Since(began), 1500*time.Millisecond))
		})
	}
}

func TestReplacedMasterTellsProxiesToLeave(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		field string
		fault func(*rig, *machine)
	}{
		{liveness.MasterEpoch, (*rig).isolate},
		{liveness.CutOff, func(r *rig, m *machine) { r.closePorts(m, brokerPort) }},
		{liveness.CutOff, func(r *rig, m *machine) { r.closePorts(m, replicationPort) }},
	} {
		run(t, 1, 1, majority+guarded, func(r *rig) {
			probe := func(m *machine) *codec.Command {
				req := request(codec.ReqCheckClientConfig, nil, struct{}{})
				req.SetBool(liveness.NotServing, true)
				return r.must(m, req)
			}
			old := r.settledMaster()
			c.fault(r, old)
			r.expectSuccessor(old, outageLimit)
			was, is := probe(old), probe(r.awaitMaster())
			if was.Get(c.field) == "" || was.Get(c.field) == is.Get(c.field) || was.Get(liveness.NotServing) == "" ||
				is.Get(liveness.NotServing) != "" {
				r.failf("probe: the old master says %v, and the new one %v", was, is)
			}
		})
	}
}

// The master's host often has the leading controller too.
func TestNewLeaderDoesNotWatchAnUnreachableMasterAnew(t *testing.T) {
	t.Parallel()
	run(t, 1, 3, majority+syncFlush, func(r *rig) {
		old := r.settledMaster()
		r.closePorts(old, brokerPort, replicationPort)
		for _, c := range r.controllers {
			for _, other := range r.controllers {
				r.net.add(linkFault{from: c, to: other, delay: forever})
			}
		}
		elapse(5 * time.Second)
		r.net.change(func() { r.net.faults = slices.DeleteFunc(r.net.faults, func(f linkFault) bool { return f.port == 0 }) })
		r.await("a controller leads", func() bool { return r.observer.leader() != nil })
		r.expectSuccessor(old, 500*time.Millisecond)
	})
}
