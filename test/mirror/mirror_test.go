//go:build interop

package mirror

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

func TestMoveFromJava4DLedger(t *testing.T) {
	s := newScenario(t, javaoracle.Version49)
	s.source.start(s.source.quorum()...)
	s.move(s.source.failOver, func() {})
}

func TestMoveFromJava5DLedger(t *testing.T) {
	s := newScenario(t, javaoracle.Version55)
	s.source.start(s.source.quorum()...)
	s.move(func() {}, s.target.failOver)
}

func TestMoveFromJavaPair(t *testing.T) {
	s := newScenario(t, javaoracle.Version55)
	s.source.start(props{"brokerRole": "SYNC_MASTER"}, props{"brokerRole": "SLAVE", "brokerId": "1"})
	s.move(s.target.failOver, func() {})
}

func TestMoveWithFailovers(t *testing.T) {
	s := newScenario(t, skylark)
	s.source.start(s.source.quorum()...)
	both := func() { s.source.failOver(); s.target.failOver() }
	s.move(both, both)
}

func TestDisaster(t *testing.T) {
	s := newScenario(t, skylark)
	s.source.start(s.source.quorum()...)
	s.disaster()
}

func TestDisasterOfJava4(t *testing.T) {
	s := newScenario(t, javaoracle.Version49)
	s.source.start(props{"aclEnable": "true"})
	s.requireLogin()
	s.disaster()
}

func TestDisasterOfJava5(t *testing.T) {
	const auth = "org.apache.rocketmq.auth."
	s := newScenario(t, javaoracle.Version55)
	s.source.start(props{"authenticationEnabled": "true", "authorizationEnabled": "true",
		"authenticationMetadataProvider": auth + "authentication.provider.LocalAuthenticationMetadataProvider",
		"authorizationMetadataProvider":  auth + "authorization.provider.LocalAuthorizationMetadataProvider",
		"initAuthenticationUser":         fmt.Sprintf(`{"username":%q,"password":%q}`, user, password)})
	s.requireLogin()
	s.disaster()
}

type scenario struct {
	t              *testing.T
	dir            string
	source, target *site
	load           *load
	pops           []string // must come again at the target
}

// newScenario starts the target.
func newScenario(t *testing.T, kind string) *scenario {
	dir := rig.Scratch(t, *flagKeep)
	s := &scenario{t: t, dir: dir, source: newSite(t, kind, filepath.Join(dir, "source"), *flagPort),
		target: newSite(t, skylark, filepath.Join(dir, "target"), *flagPort+50)}
	s.target.start(s.target.quorum()...)
	return s
}

func (s *scenario) requireLogin() {
	_, refusal := s.shell(s.t, `! skylark admin mirror create anonymous --from "$OLD"`)
	assert.Contains(s.t, refusal, "a right is missing")
}

// populate gives the source topics, groups, open pops and a load.
func (s *scenario) populate() {
	src, ctx := s.source, s.t.Context()
	for name, n := range map[string]int32{"Orders": queues, "Java": 1, "Later": 1, "Pop": 1} {
		h := &codec.CreateTopicRequestHeader{Topic: name, DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: n,
			WriteQueueNums: n, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: string(body.SingleTag)}
		if name == "Orders" {
			h.Attributes = "+message.type=FIFO"
		}
		src.do(codec.ReqUpdateAndCreateTopic, h)
	}
	for _, name := range []string{"pull", "pop", "push"} {
		g := body.NewSubscriptionGroupConfig(name)
		g.RetryMaxTimes = 7
		require.NoError(s.t, src.Client.CreateGroup(ctx, src.master(), g))
	}
	require.NoError(s.t, src.Client.CommitOffset(ctx, src.master(), "push", "Java", 0, 0))
	if s.load = startLoad(s.t, src, s.target); src.kind != javaoracle.Version49 {
		s.pops = src.leavePops()
	}
	s.load.awaitMore(src)
}

// awaitSettled waits until the offset of the POP group has followed, and Java's slaves have polled the tables.
func (s *scenario) awaitSettled() {
	eventually(s.t, "the source has settled", func(c *assert.CollectT) {
		if s.pops != nil {
			require.EqualValues(c, firstOpenPop, s.target.offset(c, "pop", "Pop", 0))
			return
		}
		for i := range s.source.brokers {
			resp, err := s.source.Client.Do(s.t.Context(), rig.Local(s.source.brokerPort(i)),
				codec.NewRequest(codec.ReqGetAllConsumerOffset))
			require.NoError(c, err)
			require.Contains(c, string(resp.Body), "Java@push")
		}
	})
}

// consume has the pull group consume what Orders has at the source, and returns that.
func (s *scenario) consume() (read [queues][]codec.Record) {
	for q := range int32(queues) {
		read[q] = s.source.read(s.t, "Orders", q)
		require.NoError(s.t, s.source.Client.CommitOffset(s.t.Context(), s.source.master(), "pull", "Orders", q,
			codec.QueueOffset(len(read[q]))))
	}
	return read
}

func (s *scenario) requireOffsets(t require.TestingT, consumed [queues][]codec.Record) {
	for q := range int32(queues) {
		require.EqualValues(t, len(consumed[q]), s.target.offset(t, "pull", "Orders", q))
	}
}

// requireCopies requires that a queue of the target begins with the same records.
func (s *scenario) requireCopies(topic string, q int32, originals []codec.Record) {
	copies := s.target.read(s.t, topic, q)
	require.NotEmpty(s.t, originals)
	require.GreaterOrEqual(s.t, len(copies), len(originals))
	for i := range originals {
		require.Equal(s.t, originals[i], copies[i])
	}
}

func (s *scenario) requireSettings(sites ...*site) {
	g, err := s.target.Client.GroupConfig(s.t.Context(), s.target.master(), "pull")
	require.NoError(s.t, err)
	require.EqualValues(s.t, 7, g.RetryMaxTimes)
	if s.source.kind == javaoracle.Version49 { // it has no attributes
		return
	}
	for _, at := range sites {
		c, err := at.Client.TopicConfig(s.t.Context(), at.master(), "Orders")
		require.NoError(s.t, err)
		require.Equal(s.t, "FIFO", c.Attributes["message.type"])
	}
}

// move follows the manual, with faults before and after the promotion.
func (s *scenario) move(whileCopying, whileDraining func()) {
	t, p, java := s.t, s.procedure("A move"), startJavaClients(s.t, s.dir, "java/Clients.java")
	java.tell("produce -") // it is compiled before the load takes the processors
	s.populate()
	java.tell("consume " + s.source.Namesrv)
	java.tell("produce " + s.source.Namesrv)
	p.run("create")
	s.awaitSettled()
	whileCopying()
	s.load.awaitMore(s.source)
	early := java.awaitConsumed()
	s.awaitState(p.next("status"), "copying")

	java.tell("consume -")
	atSource, want, consumed := len(java.printed("consumed")), s.source.leaveWaiting(), s.consume()
	p.run("promote")
	s.requireOffsets(t, consumed)
	require.NotContains(t, s.target.texts(t, "Later"), "late delay")
	java.tell("produce " + s.target.Namesrv)
	s.load.awaitMore(s.target)
	whileDraining()
	java.tell("consume " + s.target.Namesrv)
	s.load.awaitMore(s.target)
	s.load.stop()
	java.tell("produce -")
	s.target.requirePops(s.pops)

	status := p.next("status")
	s.awaitState(status, "draining")
	s.source.answerChecks()
	s.target.awaitSearch("move")
	s.awaitState(status, "finished")
	delivered := s.source.texts(t, "Later") // a failover there may repeat a timer; the mirror must not
	require.ElementsMatch(t, want, slices.Compact(slices.Sorted(slices.Values(delivered))))
	s.target.requireArrived(t, delivered)
	for q := range int32(queues) {
		originals := s.source.read(t, "Orders", q)
		s.requireCopies("Orders", q, originals)
		s.load.check(s.target, q, math.MaxInt64)
	}
	s.requireCopies("Java", 0, s.source.read(t, "Java", 0))
	s.requireSettings(s.source, s.target)
	p.run("delete")
	s.source.destroy()
	java.awaitConsumed()
	for _, n := range java.printed("consumed")[atSource:] {
		if !strings.HasSuffix(n, "0") { // a failover at the source may have doubled a retry
			require.NotContains(t, early, n, "it was consumed at the source")
		}
	}
}

// disaster kills the source under load, and then the target's master too.
func (s *scenario) disaster() {
	const status = "skylark admin mirror status standby"
	t, p := s.t, s.procedure("A disaster")
	s.populate()
	p.run("create")
	s.awaitSettled()
	want, consumed := s.source.leaveWaiting(), s.consume()
	eventually(t, "the offsets follow", func(c *assert.CollectT) {
		s.requireOffsets(c, consumed)
		require.Contains(c, s.target.texts(c, "Later"), "early delay")
	})
	s.source.destroy()
	s.target.failOver()
	s.awaitState(status, "interrupted")
	require.NotContains(t, s.target.texts(t, "Later"), "late delay")
	p.run("promote")
	s.load.awaitMore(s.target)
	s.load.stop()
	copied := map[int32]codec.QueueOffset{}
	for _, q := range s.awaitState(status, "detached").Queues {
		if q.Topic == "Orders" {
			copied[q.Queue] = q.CopiedTo
		}
	}
	p.run("delete")
	for q := range int32(queues) {
		require.GreaterOrEqual(t, int(copied[q]), len(consumed[q]))
		s.requireCopies("Orders", q, consumed[q])
		s.load.check(s.target, q, copied[q])
	}
	s.requireOffsets(t, consumed)
	s.requireSettings(s.target)
	s.target.requirePops(s.pops)
	s.target.answerChecks()
	eventually(t, "what waited has arrived", func(c *assert.CollectT) { s.target.requireArrived(c, want) })
	s.shell(t, fmt.Sprintf(`cd %q && grep -rl "$PASSWORD" n?/broker.log n?/store/config n?/store/commitlog; [ $? = 1 ]`,
		s.target.dir))
}
