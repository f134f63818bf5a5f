//go:build interop && linux

package failover

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// soak is the production guide's cluster under load. The embedded view is that of the first broker group.
type soak struct {
	*cluster
	groups  []*cluster
	rng     *rand.Rand
	ledger  ledger
	grpc    *jvm
	report  report
	expired goal // the messages that may be in backdated files
}

// TestSoak lets the hosts of the production guide fail for as long as -soak says, and in each way at least once.
func TestSoak(t *testing.T) {
	if *flagSoak <= 0 {
		t.Skip("it needs -soak")
	}
	skipIfMissing(t)
	chosen := slices.DeleteFunc(slices.Clone(hostFaults), func(f *hostFault) bool { return !wanted(f.name) })
	for name := range strings.SplitSeq(*flagOnly, ";") {
		require.True(t, name == "" || slices.ContainsFunc(chosen, func(f *hostFault) bool { return f.name == name }),
			"-only: there is no fault %q", name)
	}
	groups := newGuideCluster(t, 2)
	s := &soak{cluster: groups[0], groups: groups, rng: rand.New(rand.NewPCG(*flagSeed, 0))}
	s.awaitWhole()
	s.startClients()
	began := time.Now()
	defer s.writeReport(began)
	s.drain()
	s.measure()
	for n := 0; n < len(chosen) || time.Since(began) < *flagSoak; n++ {
		if n > 0 && n%len(chosen) == 0 { // the first order leaves archives before a disk is replaced
			s.rng.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		}
		s.round(chosen[n%len(chosen)])
	}
	for _, h := range s.hosts {
		s.auditAsMaster(h)
	}
	s.drain()
	s.compareLogs()
	s.measure()
	for l := range s.ledger.each {
		assert.Zero(t, l.disordered, "messages of %s out of order", l)
	}
}

// startClients gives each proxy clients and topics of its own. A fourth set knows all proxies, as the guide advises.
func (s *soak) startClients() {
	s.admitApplication()
	args := map[int][]string{}
	for _, via := range append([]*host{nil}, s.hosts...) {
		for _, kind := range streams {
			name, proxies, port := "soak-"+kind.name, s.hosts, remotingPort
			if via != nil && kind.archived {
				continue
			}
			if via != nil {
				name, proxies = name+"-"+via.String(), []*host{via}
			}
			if kind.grpc {
				port = grpcPort
			}
			s.createStream(kind, name)
			s.ledger.add(kind, name, via)
			args[port] = append(args[port], fmt.Sprintf("%s,%s,%d,%s", kind.name, name, kind.lanes, addrsOf(proxies, port)))
		}
	}
	s.startJVMs(args[remotingPort], args[grpcPort])
}

func (s *soak) admitApplication() {
	t, user := s.t, application.AccessKey
	require.NoError(t, s.admin("user", "create", user, "--password", application.SecretKey))
	require.NoError(t, s.admin("policy", "set", user, "Topic:soak-*", "Pub,Sub,Get"))
	require.NoError(t, s.admin("policy", "set", user, "Group:G-*", "Sub,Get"))
}

func (s *soak) startJVMs(remotingArgs, grpcArgs []string) {
	t := s.t
	lib, err := javaoracle.Jars(s.ctx, rig.WorkDir(t), *flagClient)
	require.NoError(t, err)
	sdk, err := javaoracle.SDKJars(s.ctx, rig.WorkDir(t))
	require.NoError(t, err)
	remoting := startJVM(t, s.cluster, lib, "SoakRemoting", s.ledger.line, remotingArgs...)
	// This JVM stands for 18 applications, which all make new TLS connections after a timeout. It gets the share of nine.
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", remoting.cmd.Process.Pid), []byte("-10"), 0o644); err != nil {
		t.Log("the remoting clients keep the processor share of one process:", err)
	}
	s.grpc = startJVM(t, s.cluster, sdk, "SoakGrpc", s.ledger.line, grpcArgs...)
}

// createStream makes a topic with one queue on each broker group, and its consumer group.
func (s *soak) createStream(kind *stream, name string) {
	group := body.NewSubscriptionGroupConfig("G-" + name)
	group.ConsumeMessageOrderly = kind.ordered && kind.grpc
	for _, g := range s.groups {
		m := g.master().addr()
		require.NoError(s.t, s.Client.CreateTopic(s.ctx, m, &body.TopicConfig{TopicName: name, Perm: 6, ReadQueueNums: 1,
			WriteQueueNums: 1, TopicFilterType: body.SingleTag, Attributes: kind.attributes}))
		require.NoError(s.t, s.Client.CreateGroup(s.ctx, m, group))
		// A group without progress may begin at the end.
		require.NoError(s.t, s.Client.CommitOffset(s.ctx, m, group.GroupName, name, 0, 0))
	}
}

// round is one fault. It lasts until the clients of the surviving proxies send and consume again.
func (s *soak) round(f *hostFault) {
	t := s.t
	hosts := slices.Clone(s.hosts)
	s.rng.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	if g := s.groups[s.rng.IntN(len(s.groups))]; !f.anyHost {
		i := slices.Index(hosts, s.hosts[g.master().id-1])
		hosts[0], hosts[i] = hosts[i], hosts[0]
	}
	survivors, lasts := hosts[f.proxiesLost:], 4*time.Second+time.Duration(s.rng.Int64N(int64(4*time.Second)))
	before, from := s.ledger.sum(nil), time.Now()
	what := fmt.Sprintf("round %d, %s", len(s.report.rounds)+1, f.name)
	t.Logf("%s %s: %v, masters %s and %s", from.Format(time.TimeOnly), what, hosts, s.master(), s.groups[1].master())

	heal, err := f.begin(s, hosts)
	require.NoError(t, err, what)
	require.True(t, wait(s.ctx, time.Until(from.Add(lasts))))
	to := s.ledger.ahead(2)
	maps.DeleteFunc(to, func(l *lane, _ int) bool { return !slices.Contains(survivors, l.via) })
	if assert.NoError(t, s.until(func() error { return s.ledger.sent(to) }), "during %s", what) {
		assert.NoError(t, s.until(func() error { return s.ledger.delivered(to) }), "during %s", what)
	}
	healed := time.Now()
	require.NoError(t, heal(), what)
	s.awaitWhole()
	r := roundResult{fault: f, recovery: time.Since(healed)}
	if f.copies {
		s.auditAsMaster(hosts[0])
	}
	s.expire()

	if len(survivors) == 0 {
		from, survivors = healed, hosts
	}
	r.findOutages(&s.ledger, survivors, from)
	r.tally = s.ledger.sum(nil).plus(-1, before)
	s.report.rounds = append(s.report.rounds, r)
	t.Logf("%s: sends stopped for %v, deliveries for %v; %+v", what, r.sends, r.deliveries, r.tally)
	if *flagOutage > 0 && f.proxiesLost < len(hosts) && r.sends.length > *flagOutage {
		t.Errorf("%s: sends stopped for %v, more than %v", what, r.sends, *flagOutage)
	}
	s.measure()
}

func (s *soak) awaitWhole() {
	s.awaitReady(serversOf(s.hosts...))
	for _, g := range s.groups {
		s.AwaitWithin(soakTimeout, g.name+" is whole", func() bool { return g.whole(len(g.brokers)) })
	}
}

// drain waits until every lane has sent a new message, and its consumer has had all up to that one.
// What does not come is lost.
func (s *soak) drain() {
	to := s.ledger.ahead(2)
	require.NoError(s.t, s.until(func() error { return s.ledger.sent(to) }))
	assert.NoError(s.t, s.until(func() error { return s.ledger.delivered(to) }))
	for l := range s.ledger.each {
		l.lose(l.undelivered(to[l]))
	}
}

// logOffset returns commitLogMinOffset or commitLogMaxOffset of a broker.
func (s *soak) logOffset(b *server, key string) int64 {
	info, err := s.Client.RuntimeInfo(s.ctx, b.addr())
	require.NoError(s.t, err)
	offset, err := strconv.ParseInt(info[key], 10, 64)
	require.NoError(s.t, err)
	return offset
}

// expire drains the lanes and backdates the log files that were finished before, so that retention deletes them.
func (s *soak) expire() {
	ends := map[*cluster]int64{}
	for _, g := range s.groups {
		ends[g] = s.logOffset(g.master(), "commitLogMaxOffset")
	}
	s.expired = s.ledger.ahead(2)
	s.drain()
	past := time.Now().Add(-100 * time.Hour)
	for g, end := range ends {
		for _, b := range g.brokers {
			files, err := filepath.Glob(filepath.Join(b.store(), "commitlog", "*"))
			require.NoError(s.t, err)
			for _, file := range files {
				if first, err := strconv.ParseInt(filepath.Base(file), 10, 64); err == nil && first+logFileBytes <= end {
					_ = os.Chtimes(file, past, past) // it may just have been deleted
				}
			}
		}
	}
}

// makeMaster hands a group's role to a member. A handover gives up if the machine stalls for 400 ms, and the operator then
// asks again; the report counts that.
func (s *soak) makeMaster(g *cluster, b *server) {
	require.NoError(s.t, s.until(func() error {
		if g.master() == b {
			return s.probe(b, "/masterz")
		}
		id, ok := g.inSyncID(b)
		if !ok {
			return fmt.Errorf("%s is not in sync", b)
		}
		if err := s.admin("handover", "--broker", g.name, "--to", fmt.Sprint(id)); err != nil {
			s.report.refusedHandovers++
			s.t.Log(err)
			return err
		}
		return s.probe(b, "/masterz")
	}))
}

// auditAsMaster makes a host the master of both groups. It must serve each acknowledged message that has not expired at its
// offset, and take new ones. Timers and gRPC sends are not told their offsets, so only their consumers check them.
func (s *soak) auditAsMaster(h *host) {
	for i, g := range s.groups {
		s.makeMaster(g, h.brokers[i])
	}
	to, fresh := s.ledger.ahead(0), s.ledger.ahead(2)
	for _, l := range s.ledger.lanes {
		if l.grpc || l.name == "timer" {
			continue
		}
		b := h.brokers[l.index]
		var stored map[int64]string
		require.NoError(s.t, s.until(func() (err error) { // a pull may fail while the master lists the tier, but not skip
			stored, err = scan(s.ctx, s.Client, b.addr(), "G-"+l.topic, l.topic, 0)
			return err
		}), "%s on %s", l, b)
		first := s.expired[l]
		if l.archived || *flagTier {
			first = 0
		}
		s.ledger.mu.Lock()
		if numbers := l.unserved(first, to[l], stored); numbers != nil {
			l.lose(numbers)
			s.t.Errorf("%s as master lacks %d of %d messages of %s, between the numbers %d and %d", b, len(numbers), to[l], l,
				numbers[0], numbers[len(numbers)-1])
		}
		s.ledger.mu.Unlock()
	}
	require.NoError(s.t, s.until(func() error { return s.ledger.sent(fresh) }), "with %s as master", h)
	s.awaitWhole()
	s.report.audits++
}

// compareLogs compares the bytes that each slave has with its master's.
func (s *soak) compareLogs() {
	for _, g := range s.groups {
		m := g.master()
		for _, b := range g.slaves() {
			end := s.logOffset(b, "commitLogMaxOffset")
			want, err := readLog(m)
			require.NoError(s.t, err)
			have, err := readLog(b)
			require.NoError(s.t, err)
			assert.EqualValues(s.t, -1, firstDifference(want, have, end), "where the logs of %s and %s differ", m, b)
		}
	}
}
