package group

import (
	"slices"
	"testing"
	"time"

	"skylark/codec"
	"skylark/codec/body"
)

const fixedAddress = "masterAddrs=default=balancer:1\nhandoverForwardMillis=3000\n"

// awaitProbes waits until the master that serves is the only broker that a load balancer would choose.
func (r *rig) awaitProbes() {
	r.t.Helper()
	began := time.Now()
	r.await("only the master passes the probe", func() bool {
		master := r.servingMaster(r.observer.lookUp())
		return master != nil && !slices.ContainsFunc(r.brokers, func(m *machine) bool {
			return m.running() && (m.process.leads() == nil) != (m == master)
		})
	})
	r.note("the probes agree after %v", time.Since(began))
}

func TestOnlyTheMasterPassesTheProbe(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{majority, allAck} {
		run(t, 1, 3, mode+fixedAddress, func(r *rig) {
			w := newWorld(r)
			w.setUp()
			for _, fault := range []func(*machine){(*machine).kill, r.isolate, func(m *machine) { r.handOver(m) }} {
				w.episode(func() {
					fault(w.awaitMaster())
					w.pass(4 * time.Second)
					w.awaitProbes()
				})
			}
			w.episode(w.mixedFaults)
			w.awaitProbes()
			w.finish()
		})
	}
}

func TestMasterPassesTheProbeWithoutControllersOrWithoutSlaves(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"controllers", "slaves"} {
		run(t, 1, 1, majority+fixedAddress, func(r *rig) {
			master := r.awaitMaster()
			for _, m := range map[string][]*machine{"controllers": r.controllers, "slaves": r.others(master)}[lost] {
				m.kill()
			}
			if within(30*time.Second, func() bool { return master.process.leads() != nil }) {
				r.failf("probe: without its %s: %v", lost, master.process.leads())
			}
		})
	}
}

func TestConnectionsFromAnEarlierRole(t *testing.T) {
	t.Parallel()
	run(t, 1, 1, majority+fixedAddress, func(r *rig) {
		old, early, late := r.awaitService(), r.newSession(r.clients, "early"), r.newSession(r.clients, "late")
		r.must(old, putGroup("g", 1))
		elapse(time.Second)
		join := func(s *session, m *machine) {
			s.callAt(m, request(codec.ReqHeartBeat, nil,
				&body.HeartbeatData{ClientID: "me", ConsumerDataSet: []*body.ConsumerData{{GroupName: "g"}}}))
		}
		expectMember := func(m *machine, want bool, when string) {
			elapse(100 * time.Millisecond)
			list := request(codec.ReqGetConsumerListByGroup, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "g"}, nil)
			if succeeded(r.observer.callAt(m, list)) != want {
				r.failf("membership: at %v it should be %v %s", m, want, when)
			}
		}
		send := func() { early.callAt(old, r.newMessage(plain, probeTopic, 0).request()) }
		for _, m := range r.brokers {
			join(early, m)
		}
		r.handOver(old)
		send()
		expectMember(old, true, "while it forwards")
		elapse(5 * time.Second)
		send()
		expectMember(old, false, "after it has closed the connection")
		join(early, old)
		send()
		expectMember(old, true, "on a connection that was made to a slave")

		master := r.awaitMaster()
		expectMember(master, true, "from its time as a slave")
		join(late, master)
		late.callAt(master, request(codec.ReqUnregisterClient,
			&codec.UnregisterClientRequestHeader{ClientID: "me", ConsumerGroup: "g"}, nil))
		expectMember(master, false, "after the client has left on its other connection")
	})
}

func TestHandoverWithOneReplicaDown(t *testing.T) {
	t.Parallel()
	for seed, mode := range []string{majority, majority + guarded, allAck} {
		run(t, uint64(seed), 1, mode+fixedAddress, func(r *rig) {
			old := r.failOver(r.awaitService())
			elapse(3 * time.Second)
			began := time.Now()
			if !r.handOver(old) || r.awaitService() == old || time.Since(began) > 500*time.Millisecond {
				r.failf("handover: sends are taken after %v", time.Since(began))
			}
		})
	}
}
