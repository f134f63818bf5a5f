//go:build interop && linux

package failover

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hostFault is one kind of round of the soak test. It happens to the first of the hosts that it is given.
type hostFault struct {
	name string
	// anyHost lets it happen to a host without a master too.
	anyHost bool
	// proxiesLost is how many of the first hosts need not serve their clients while it lasts.
	proxiesLost int
	// copies tells that the host has to fetch archives afterwards. It is audited as master as soon as it is ready.
	copies bool
	begin  func(s *soak, hosts []*host) (heal func() error, err error)
}

var hostFaults = []*hostFault{
	{name: "kill host", proxiesLost: 1,
		begin: func(_ *soak, h []*host) (func() error, error) { return killed(h[0].servers()...) }},
	{name: "hang host", proxiesLost: 1,
		begin: func(_ *soak, h []*host) (func() error, error) { return stopped(h[0].servers()...) }},
	{name: "cut host", proxiesLost: 1, begin: func(s *soak, h []*host) (func() error, error) {
		return s.net.partition(nodesOf(h[:1]), append(nodesOf(h[1:]), s.load), bothWays)
	}},
	{name: "no connections to host", proxiesLost: 1, begin: func(s *soak, h []*host) (func() error, error) {
		return s.net.partition(nodesOf(h[:1]), nodesOf(h[1:]), back, toListeners...)
	}},
	{name: "no connections from host", proxiesLost: 1, begin: func(s *soak, h []*host) (func() error, error) {
		return s.net.partition(nodesOf(h[:1]), nodesOf(h[1:]), forth, toListeners...)
	}},
	{name: "cut one link", proxiesLost: 2, begin: func(s *soak, h []*host) (func() error, error) {
		return s.net.partition(nodesOf(h[:1]), nodesOf(h[1:2]), bothWays)
	}},
	{name: "kill all hosts", proxiesLost: 3,
		begin: func(_ *soak, h []*host) (func() error, error) { return killed(serversOf(h...)...) }},
	{name: "long absence", anyHost: true, copies: true, begin: (*soak).stayAway},
	{name: "failover after absence", anyHost: true, copies: true, begin: (*soak).failOverOnReturn},
	{name: "replace disk", anyHost: true, copies: true, proxiesLost: 1, begin: (*soak).replaceDisk},
	{name: "full disk", begin: (*soak).fillDisk},
	{name: "all disks full", proxiesLost: 3, begin: (*soak).fillAllDisks},
	{name: "handover", begin: func(s *soak, _ []*host) (func() error, error) {
		for _, g := range s.groups {
			slaves := g.slaves()
			s.makeMaster(g, slaves[s.rng.IntN(len(slaves))])
		}
		return func() error { return nil }, nil
	}},
}

// toListeners selects the packets to servers' ports. Connections that were opened in the other direction go on.
var toListeners = []string{"ipproto", "tcp", "dport", "1-32767"}

func nodesOf(hosts []*host) (nodes []*netNode) {
	for _, h := range hosts {
		nodes = append(nodes, h.node)
	}
	return nodes
}

// stayAway keeps a host's brokers and name server down until the other replicas have deleted the end of its logs. Its proxy
// stays, or the unread messages of that proxy's clients would expire.
func (s *soak) stayAway(hosts []*host) (func() error, error) {
	heal, err := killed(slices.Concat(hosts[0].brokers, []*server{hosts[0].namesrv})...)
	require.NoError(s.t, err)
	s.drain()
	ends := map[*server]int64{}
	for _, b := range slices.Concat(hosts[1].brokers, hosts[2].brokers) {
		ends[b] = s.logOffset(b, "commitLogMaxOffset")
	}
	return heal, s.until(func() error {
		s.expire()
		for b, end := range ends {
			if first := s.logOffset(b, "commitLogMinOffset"); first <= end {
				return fmt.Errorf("the log of %s has expired beyond %d, but still begins at %d", b, end, first)
			}
		}
		return nil
	})
}

// failOverOnReturn kills each group's master as soon as a replica that was away for long says that it is ready.
func (s *soak) failOverOnReturn(hosts []*host) (func() error, error) {
	comeBack, err := s.stayAway(hosts)
	require.NoError(s.t, errors.Join(err, comeBack()))
	s.awaitReady(hosts[0].brokers)
	return killed(s.groups[0].master(), s.groups[1].master())
}

// replaceDisk brings a host back with an empty volume, and waits for its controller as the manual says.
func (s *soak) replaceDisk(hosts []*host) (func() error, error) {
	h := hosts[0]
	start, err := killed(h.servers()...)
	return func() error {
		if err := errors.Join(h.disk.unmount(), h.mount(), start()); err != nil {
			return err
		}
		s.awaitReady([]*server{h.namesrv})
		return s.admin("controller", "replace", "--controller", addrsOf(s.hosts, controllerPort),
			"--id", h.namesrv.props["controllerDLegerSelfId"])
	}, err
}

// fillDisk takes the last byte of a volume. A controller that cannot write stops, and the manual has it restarted.
func (s *soak) fillDisk(hosts []*host) (func() error, error) {
	h := hosts[0]
	require.NoError(s.t, h.disk.fill(100))
	for i, g := range s.groups {
		s.AwaitWithin(soakTimeout, g.name+" leaves the full disk", func() bool { return g.master() != h.brokers[i] })
	}
	return func() error {
		if err := h.disk.free(); err != nil || s.probe(h.namesrv, "/readyz") == nil {
			return err
		}
		s.t.Logf("%s needs a restart", h.namesrv)
		return errors.Join(h.namesrv.kill(), h.namesrv.start())
	}, nil
}

// fillAllDisks fills the volumes beyond the mark at which brokers refuse sends. Consumers must still get their backlog.
func (s *soak) fillAllDisks(hosts []*host) (func() error, error) {
	_, err := io.WriteString(s.grpc.in, "pause\n")
	require.NoError(s.t, err)
	backlog := s.ledger.ahead(8)
	require.NoError(s.t, s.until(func() error { return s.ledger.sent(backlog) }))
	for _, h := range hosts {
		require.NoError(s.t, h.disk.fill(95))
	}
	s.AwaitWithin(soakTimeout, "full disks refuse sends", func() bool {
		before := s.ledger.sum(nil).acked
		return wait(s.ctx, 2*time.Second) && s.ledger.sum(nil).acked == before
	})
	_, err = io.WriteString(s.grpc.in, "resume\n")
	backlog = s.ledger.ahead(0)
	assert.NoError(s.t, s.until(func() error { return s.ledger.delivered(backlog) }), "while all disks are full")
	return func() error { return errors.Join(hosts[0].disk.free(), hosts[1].disk.free(), hosts[2].disk.free()) }, err
}
