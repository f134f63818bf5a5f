package proxy_test

import (
	"os"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
	"skylark/proxy"
)

// leaveReplicaBehind moves the broker a to a copy of its store. The function that it returns stops that master, and starts
// the first store as a slave, which has missed all changes in between.
func (s *system) leaveReplicaBehind(dir, settings string) (standIn func(*proxy.Proxy)) {
	_, err := s.direct("a").send("a", "T", "") // a slave without a log knows that it lacks the tables
	require.NoError(s, err)
	s.stopBroker("a")
	next := s.TempDir()
	require.NoError(s, os.CopyFS(next, os.DirFS(dir)))
	s.addEmptyBroker("a", settings+" storePathRootDir="+next)
	return func(p *proxy.Proxy) {
		s.stopBroker("a")
		s.addEmptyBroker("a", settings+" brokerId=1 brokerRole=SLAVE storePathRootDir="+dir)
		s.awaitListing(p, s.addr("a"))
	}
}

// awaitListing waits until the proxy has dealt with a listing that has the broker a at addr.
func (s *system) awaitListing(p *proxy.Proxy, addr string) {
	_, err := p.Cluster().Addr(s.Context(), "unknown") // has the proxy list the brokers again
	require.ErrorContains(s, err, "know no broker")
	require.Equal(s, addr, p.Cluster().CachedAddr("a"))
}

func TestLateSlaveTakesNoOrderAndNoAttemptsFromAGroup(t *testing.T) {
	t.Parallel()
	for _, create := range []string{"true", "false"} {
		t.Run("autoCreateSubscriptionGroup="+create, func(t *testing.T) {
			t.Parallel()
			dir, settings := t.TempDir(), "autoCreateSubscriptionGroup="+create
			s := newSystem(t, settings+" storePathRootDir="+dir)
			standIn, p := s.leaveReplicaBehind(dir, settings), s.addProxy("")
			ordered, patient := body.NewSubscriptionGroupConfig("New"), body.NewSubscriptionGroupConfig("G")
			ordered.ConsumeMessageOrderly, patient.RetryMaxTimes = true, 99
			check := func(want *body.SubscriptionGroupConfig) {
				p.Cluster().ReloadGroup(t.Context(), want.GroupName) // as at a consumer's start
				got, err := p.Cluster().Group(t.Context(), want.GroupName)
				require.NoError(t, err)
				require.Equal(t, want.ConsumeMessageOrderly, got.ConsumeMessageOrderly)
				require.Equal(t, want.RetryMaxTimes, got.RetryMaxTimes)
			}
			for _, g := range []*body.SubscriptionGroupConfig{ordered, patient} {
				require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), g))
				check(g)
			}
			standIn(p)
			check(patient)
			check(ordered)

			patient.ConsumeMessageOrderly = true // a slave may also be ahead of the cache
			require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), patient))
			check(patient)
			if create == "false" { // a consumer that hears of no group starts without order
				_, err := p.Cluster().Group(t.Context(), "Unknown")
				require.ErrorContains(t, err, "broker a has no master")
			}
		})
	}
}

// The proxy sees no time without a master, as when it has been cut off from the name servers.
func TestGroupOfAFormerMasterDoesNotCountAtItsSuccessor(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]int32{"it answers to the end": 0, "a reload has failed": codec.RespSystemBusy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, "")
			s.stopBroker("a")
			s.brokers["former"], s.brokers["a"] = newSystem(t, "").brokers["a"], newSystem(t, "").brokers["a"]
			s.orderGroupAt("a")
			former, p := s.addRefusingBroker("a", "former"), s.addProxy("")
			isOrdered := func() bool {
				g, err := p.Cluster().Group(t.Context(), "G")
				require.NoError(t, err)
				return g.ConsumeMessageOrderly
			}
			require.False(t, isOrdered())
			former.code.Store(refusal)
			p.Cluster().ReloadGroup(t.Context(), "G")
			s.registerMaster("DefaultCluster", "a", s.addr("a"))
			s.awaitListing(p, s.addr("a"))
			require.True(t, isOrdered())
		})
	}
}

func TestLateSlaveSendsNoNamespaceToTheSharedTopic(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newSystem(t, "storePathRootDir="+dir)
	standIn := s.leaveReplicaBehind(dir, "")
	s.addBroker("b", "")
	s.addTopic("a", "live%T", "MIXED")
	p := s.addProxy("")
	shadowed, err := p.Cluster().Shadowed(t.Context(), "T", "live%T")
	require.True(t, shadowed, err)
	standIn(p)
	p.Cluster().ReloadTopic(t.Context(), "live%T")
	_, err = p.Cluster().Shadowed(t.Context(), "T", "live%T")
	require.ErrorContains(t, err, "no broker of topic live%T is available")
}

func TestNewProxySendsNoNamespaceToTheSharedTopic(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"late slave", "down"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s := newSystem(t, "storePathRootDir="+dir)
			standIn := s.leaveReplicaBehind(dir, "")
			s.addBroker("b", "")
			s.addTopic("a", "live%T", "MIXED")
			if state == "down" {
				s.stopBroker("a")
			} else {
				standIn(s.addProxy(""))
			}
			c := s.addProxy("").Cluster()
			_, err := c.Shadowed(t.Context(), "T", "live%T")
			require.ErrorContains(t, err, "no broker of topic live%T is available")
			shadowed, err := c.Shadowed(t.Context(), "T", "other%T")
			require.NoError(t, err)
			require.False(t, shadowed)

			_, err = c.Shadowed(t.Context(), "T", "live%T")
			require.ErrorContains(t, err, "create the topic on another broker")
			s.addTopic("b", "live%T", "MIXED")
			c.ReloadTopic(t.Context(), "live%T")
			shadowed, err = c.Shadowed(t.Context(), "T", "live%T")
			require.True(t, shadowed, err)
		})
	}
}

// The proxy's copy of the group is out of date, like one from a late slave that has been elected since.
func TestBrokerKeepsAnOrderThatTheProxyDoesNotKnow(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	p := s.addProxy("")
	g, err := p.Cluster().Group(t.Context(), "G")
	require.NoError(t, err)
	require.False(t, g.ConsumeMessageOrderly)
	s.orderGroupAt("a")
	s.requireOrderAt(p, "a")
}

// Such a consumer was told at its start that the group has no order, so it handles the messages of a response in parallel.
func TestPushConsumerGetsOneMessageOfAKeyIfOnlyTheBrokerKnowsTheOrder(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	c := s.grpcClient(s.addProxy(""), grpcclient.Options{Topic: "T", Group: "G", Language: "JAVA"})
	require.False(t, s.startPushConsumerOfG(c)().GetSubscription().GetFifo())
	ordered := body.NewSubscriptionGroupConfig("G")
	ordered.ConsumeMessageOrderly = true
	require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), ordered))
	for range 2 {
		_, err := s.direct("a").send("a", "T", codec.PropShardingKey+"\x01key\x02")
		require.NoError(t, err)
	}
	s.awaitStored("a", 2)
	stream, err := c.API.ReceiveMessage(c.Context(t.Context()), &pb.ReceiveMessageRequest{Group: &pb.Resource{Name: "G"},
		MessageQueue: &pb.MessageQueue{Topic: &pb.Resource{Name: "T"}}, BatchSize: 32, AutoRenew: true})
	require.NoError(t, err)
	got := 0
	for resp, err := stream.Recv(); err == nil; resp, err = stream.Recv() {
		if resp.GetMessage() != nil {
			got++
		}
	}
	require.Equal(t, 1, got)
}

func TestLateSlaveUndoesNoChangeOfAUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newSystem(t, enforcing+" storePathRootDir="+dir)
	s.addAlice()
	s.createUser("a", bob, body.UserInfo{UserType: "Super"})
	standIn, p := s.leaveReplicaBehind(dir, enforcing), s.addProxy(enforcing)
	changed := client.Credentials{AccessKey: bob.AccessKey, SecretKey: "changed"}
	s.editUser("a", codec.ReqAuthDeleteUser, alice)
	s.editUser("a", codec.ReqAuthUpdateUser, changed)
	require.NoError(t, s.route(p, changed))
	standIn(p)
	require.ErrorContains(t, s.route(p, alice), "cannot read users", "deleted")
	require.ErrorContains(t, s.route(p, bob), "UNAUTHORIZED", "the old password")
	require.NoError(t, s.route(p, changed))
}

func TestNamespaceLeavesTheSharedTopicThoughItsBrokerFailsBeforeALookup(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("b", "T", "MIXED")
	c := s.addProxy("").Cluster()
	shadowed, err := c.Shadowed(t.Context(), "T", "live%T")
	require.NoError(t, err)
	require.False(t, shadowed)
	s.addTopic("a", "live%T", "MIXED")
	s.stopBroker("a")
	s.eventually(func() bool {
		_, err = c.Shadowed(t.Context(), "T", "live%T")
		return err != nil
	})
	require.ErrorContains(t, err, "no broker of topic live%T is available")
}

func TestNamespaceSharesTheTopicOnceTheNameServersForgetItsOwn(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("b", "T", "MIXED")
	s.addTopic("a", "live%T", "MIXED")
	s.stopBroker("a")
	s.eventually(func() bool { return s.admin.writeQueues("T") == "b" })
	c := s.addProxy("").Cluster()
	_, err := c.Shadowed(t.Context(), "T", "live%T")
	require.ErrorContains(t, err, "no broker of topic live%T is available")
	_, err = s.admin.ask(codec.ReqWipeWritePermOfBroker, &codec.BrokerNameRequestHeader{BrokerName: "a"}, nil)
	require.NoError(t, err)
	s.eventually(func() bool {
		shadowed, err := c.Shadowed(t.Context(), "T", "live%T")
		return err == nil && !shadowed
	})
}
