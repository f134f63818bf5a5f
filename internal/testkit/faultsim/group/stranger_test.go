package group

import (
	"math/rand/v2"
	"net/netip"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/vfs"
)

// A producer would answer the stranger's questions about transactions along its route, so the stranger takes none.
const strangerSettings = "brokerName=broker-b\nautoCreateSubscriptionGroup=true\nrejectTransactionMessage=true\n"

// stranger is the master of another replica group under the same controllers. It inherits the addresses of members that are
// down, as a container does. It keeps its own address too, so that it serves from the moment at which a member ends.
type stranger struct {
	*machine
	rnd *rand.Rand // its own, so a seed's other choices do not depend on it
}

// startStranger gives it topics of the same names as the group's, with other messages and offsets.
func (r *rig) startStranger() {
	s := &stranger{r.newMachine("stranger", 41, brokerPort), rand.New(rand.NewPCG(r.seed, 3))}
	s.disk, s.settings, r.stranger = vfs.NewMem(), strangerSettings, s
	for _, shared := range []string{guarded, balanced, registers, registersTwice} {
		if r.has(shared) {
			s.settings += shared
		}
	}
	s.start()
	r.await("the stranger is a master", func() bool { return s.process.leads() == nil })
	for _, name := range []string{topic, orderedTopic, arrivalTopic, deployPops.topic, switchingPops.topic} {
		r.must(s.machine, putTopic(name, queues))
		r.must(s.machine, sendKeyed(name, 1+s.rnd.IntN(2*orderedCount)))
	}
}

// inherit mostly lets the stranger listen at the address of a broker that has just ended.
func (s *stranger) inherit(m *machine) {
	if s == nil || s.process == nil || m.port != brokerPort || m.dark || s.rnd.IntN(4) == 0 {
		return
	}
	s.rig.note("the stranger inherits the address of %v", m)
	n := s.rig.net
	n.change(func() {
		for _, port := range []uint16{brokerPort, replicationPort} {
			n.listeners[netip.AddrPortFrom(m.ip, port)] = n.listeners[netip.AddrPortFrom(s.ip, port)]
		}
	})
	m.lent.Store(true)
}

// giveBack frees the address of a broker that starts again.
func (s *stranger) giveBack(m *machine) {
	if !m.lent.Swap(false) {
		return
	}
	n := s.rig.net
	n.change(func() {
		for _, port := range []uint16{brokerPort, replicationPort} {
			delete(n.listeners, netip.AddrPortFrom(m.ip, port))
		}
		for c := range n.conns {
			if c.owner == s.process && c.addr.Addr() == m.ip {
				c.torn, c.peer.torn = true, true
			}
		}
	})
}

// addressed names the broker in the requests in which Java 5 does. A lock has the name in its body.
func addressed(m *machine, req *codec.Command) *codec.Command {
	switch {
	case m.settings != "": // the stranger, at its own address
	case req.Code == codec.ReqLockBatchMQ, req.Code == codec.ReqUnlockBatchMQ:
	case req.Code == codec.ReqSendMessageV2, req.Code == codec.ReqSendBatchMessage:
		req.Set("n", brokerName)
	case protocol.Is(req.Code, protocol.Forwarded):
		req.Set(codec.ExtBrokerName, brokerName)
	}
	return req
}

// mustRefuse reports whether a broker promises to refuse a client's request that names another. It serves sends, and for
// locks it needs name servers, which the simulation lacks.
func mustRefuse(code int) bool {
	return protocol.Is(code, protocol.Forwarded) && !protocol.Is(code, protocol.Send) &&
		code != codec.ReqLockBatchMQ && code != codec.ReqUnlockBatchMQ
}
