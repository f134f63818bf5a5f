//go:build interop

package controller

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

const group = "pair" // broker name

// site is a whole system of processes.
type site struct {
	*rig.Cluster
	dir         string
	controllers map[string]*rig.Server // by address
	brokers     map[int64]*rig.Server  // by id
	sent        int
	java        string // the version of its Java brokers
}

func (s *site) ctx() (context.Context, context.CancelFunc) {
	return context.WithTimeout(s.Context(), 5*time.Second)
}

func (s *site) startController(i int) {
	s.controllers[address(1+i)] = s.Start(rig.Server{Role: "controller", Dir: fmt.Sprint(s.dir, "/c", i),
		Port:     *flagPort + 1 + i,
		Settings: rig.Settings{"controllerDLegerPeers": controllerPeers(), "controllerDLegerSelfId": fmt.Sprint("n", i)}})
}

func (s *site) startJavaController(port int) *rig.Server {
	return s.Start(rig.Server{Role: "controller", Kind: s.java, Dir: s.dir + "/java", Port: *flagPort + port, HeapMiB: 256})
}

// startControllers starts three, and waits until one leads.
func (s *site) startControllers() {
	s.Helper()
	for i := range 3 {
		s.startController(i)
	}
	s.Await("a leader", func() bool { return s.leader() != "" })
}

// startPair starts two brokers: 1, which is master, and 2, which follows it. The topic has messages then.
func (s *site) startPair(first, second string) *body.ReplicasInfo {
	s.Helper()
	s.startBroker(first, 1)
	s.await("the first broker is master", 1, 1)
	// Java 5.5 reads the version after it has copied a page of topics. Its slave never gets a topic that is made in between.
	if first != rig.Skylark {
		s.createTopic()
	}
	s.startBroker(second, 2)
	info := s.await("the second one follows", 1, 1, 2)
	if first == rig.Skylark {
		s.createTopic()
	}
	s.awaitTopic(2)
	s.send(1, 20)
	return info
}

// leader is the address of the controller that leads; any of them knows.
func (s *site) leader() string {
	for addr := range s.controllers {
		ctx, cancel := s.ctx()
		a, err := s.Client.Do(ctx, addr, codec.NewRequest(codec.ReqControllerGetMetadataInfo))
		cancel()
		if err != nil {
			continue
		}
		var h codec.GetMetadataResponseHeader
		require.NoError(s, codec.DecodeHeader(a, &h))
		if h.ControllerLeaderAddress != "" && s.controllers[h.ControllerLeaderAddress] != nil {
			return h.ControllerLeaderAddress
		}
	}
	return ""
}

// info asks the leader about the group; nil if it does not know.
func (s *site) info() *body.ReplicasInfo {
	leader := s.leader()
	if leader == "" {
		return nil
	}
	return s.Replicas(leader, group)
}

// await waits until the group has a master, and members in its SyncStateSet.
func (s *site) await(what string, master int64, inSync ...int64) *body.ReplicasInfo {
	s.Helper()
	var info *body.ReplicasInfo
	require.Eventually(s, func() bool {
		if info = s.info(); info == nil || info.MasterBrokerID == nil || *info.MasterBrokerID != master {
			return false
		}
		var ids []int64
		for _, r := range info.InSyncReplicas {
			ids = append(ids, r.BrokerID)
		}
		slices.Sort(ids)
		return slices.Equal(ids, inSync)
	}, readyTimeout, 50*time.Millisecond, "%s: %v", what, info)
	return info
}

func (s *site) createTopic() {
	var topic body.TopicConfig
	topic.SetDefaults()
	topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = "T", 1, 1
	require.Eventually(s, func() bool {
		ctx, cancel := s.ctx()
		defer cancel()
		return s.Client.CreateTopic(ctx, s.brokers[1].Addr(), &topic) == nil
	}, readyTimeout, 200*time.Millisecond, "topic at the master")
}

// awaitTopic waits for a slave, which fetches topics every few seconds.
func (s *site) awaitTopic(id int64) {
	require.Eventually(s, func() bool {
		ctx, cancel := s.ctx()
		defer cancel()
		_, err := s.Client.TopicConfig(ctx, s.brokers[id].Addr(), "T")
		return err == nil
	}, readyTimeout, 200*time.Millisecond, "topic at broker %d", id)
}

// send stores messages at the master that clients see, and counts those that were acknowledged by all replicas.
func (s *site) send(id int64, n int) {
	s.Helper()
	addr := s.brokers[id].Addr()
	for range n {
		require.Eventually(s, func() bool {
			ctx, cancel := s.ctx()
			defer cancel()
			r, err := s.Client.Send(ctx, addr, &codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte("T"),
				DefaultTopic: []byte("TBW102"), DefaultTopicQueueNums: 1, BornTimestamp: time.Now().UnixMilli()},
				fmt.Appendf(nil, "message %d", s.sent))
			return err == nil && r.Code == codec.RespSuccess
		}, readyTimeout, 200*time.Millisecond, "message %d", s.sent)
		s.sent++
	}
}

// check reads all that was acknowledged from a broker.
func (s *site) check(id int64) {
	s.Helper()
	seen := map[string]bool{}
	require.Eventually(s, func() bool {
		ctx, cancel := s.ctx()
		defer cancel()
		for offset := codec.QueueOffset(0); ; {
			r, err := s.Client.Pull(ctx, s.brokers[id].Addr(), client.PullRequest{Group: "c", Topic: "T", QueueOffset: offset})
			if err != nil || r.NextBeginOffset <= offset {
				return len(seen) >= s.sent
			}
			require.NoError(s, client.EachRecord(r.Body, func(rec *codec.Record) error {
				seen[string(rec.Body)] = true
				return nil
			}))
			offset = r.NextBeginOffset
		}
	}, readyTimeout, 200*time.Millisecond, "all that was acknowledged is at broker %d", id)
	for i := range s.sent {
		require.Contains(s, seen, fmt.Sprint("message ", i))
	}
}

// route is the master that the name server tells clients of.
func (s *site) route() string {
	req := codec.NewRequest(codec.ReqGetBrokerClusterInfo)
	ctx, cancel := s.ctx()
	defer cancel()
	a, err := s.Client.Do(ctx, address(0), req)
	if err != nil {
		return ""
	}
	var info body.ClusterInfo
	require.NoError(s, body.Decode(a.Body, &info))
	return client.Masters(&info)[group]
}

func newSite(t *testing.T) *site {
	c := rig.New(t, client.Options{})
	c.Timeout = readyTimeout
	return &site{Cluster: c, dir: rig.Scratch(t, *flagKeep), java: javaoracle.Version55,
		controllers: map[string]*rig.Server{}, brokers: map[int64]*rig.Server{}}
}

func (s *site) namesrv(more rig.Settings) *rig.Server {
	return s.Start(rig.Server{Role: "namesrv", Dir: s.dir, Port: *flagPort, Settings: more})
}

// startBroker starts a broker of either kind with the same settings.
func (s *site) startBroker(kind string, id int64) {
	b := &rig.Server{Role: "broker", Kind: kind, Dir: fmt.Sprint(s.dir, "/broker", id), Port: *flagPort + 20*int(id),
		Settings: brokerProperties(group), HeapMiB: 256}
	if kind == rig.Skylark {
		b.Settings["stopDrainMillis"] = "0" // the tests move the role themselves
		b.Settings["brokerClusterName"], b.Settings["storePathCommitLog"] = "DefaultCluster", b.Dir+"/store/commitlog"
	}
	s.brokers[id] = b
	s.again(id)
}

// The whole life of a pair of Java brokers under three Skylark controllers.
func TestJavaPair(t *testing.T) {
	s := newSite(t)
	s.namesrv(nil)
	s.startControllers()
	info := s.startPair(s.java, s.java)
	require.EqualValues(t, 1, *info.MasterEpoch)

	t.Log("the master is killed")
	killed := time.Now()
	require.NoError(t, s.brokers[1].Kill())
	info = s.await("the other one is master", 2, 2)
	t.Logf("elected %v after kill -9", time.Since(killed).Round(time.Millisecond))
	require.Less(t, time.Since(killed), 5*time.Second)
	require.EqualValues(t, 2, *info.MasterEpoch)
	s.Await("the route", func() bool { return s.route() == s.brokers[2].Addr() })
	t.Logf("clients are told after %v", time.Since(killed).Round(time.Millisecond))
	s.check(2)

	t.Log("it comes back")
	s.again(1)
	s.await("both are in sync again", 2, 1, 2)
	s.send(2, 20)

	t.Log("the leader of the controllers is killed")
	old := s.leader()
	require.NoError(t, s.controllers[old].Kill())
	delete(s.controllers, old)
	require.Eventually(t, func() bool { l := s.leader(); return l != "" && l != old }, killTimeout, 50*time.Millisecond)
	s.await("nothing changes", 2, 1, 2)

	t.Log("commands of mqadmin")
	s.admin()
	s.check(1)

	t.Log("the dead controller comes back")
	for i := range 3 {
		if address(1+i) == old {
			s.startController(i)
		}
	}
	require.Eventually(t, func() bool {
		ctx, cancel := s.ctx()
		defer cancel()
		a, err := s.Client.Do(ctx, old, codec.NewRequest(codec.ReqControllerGetMetadataInfo))
		return err == nil && a.Get("controllerLeaderAddress") != ""
	}, killTimeout, 50*time.Millisecond, "it follows")
	s.moveToNewControllers()
}

// moveToNewControllers is what docs/manual/controllers.md tells those to do who come from other controllers: the
// replica with the longest
// log registers anew, with its messages and in an epoch behind all it knows.
func (s *site) moveToNewControllers() {
	t := s.TB
	t.Log("new controllers")
	require.NoError(t, s.brokers[1].Stop())
	for i := range 3 {
		require.NoError(t, s.controllers[address(1+i)].Stop())
		require.NoError(t, os.RemoveAll(s.controllers[address(1+i)].Dir+"/controller"))
	}
	for i := range 3 {
		s.startController(i)
	}
	require.NoError(t, os.Remove(filepath.Join(s.brokers[1].Dir, "store", "brokerIdentity")))
	s.again(1)
	info := s.await("it is master again", 1, 1)
	require.Greater(t, *info.MasterEpoch, int32(3))
	s.check(1)
	s.send(1, 5)
	s.check(1)
}

func (s *site) admin() {
	t := s.TB
	var follower string
	for addr := range s.controllers {
		if addr != s.leader() {
			follower = addr
		}
	}
	text := mqadmin(t, s.dir, "getControllerMetaData", "-a", follower)
	printed(t, text, "#ControllerLeaderAddress", s.leader())
	printed(t, text, "#ControllerGroup", "g")
	text = mqadmin(t, s.dir, "getSyncStateSet", "-a", follower, "-b", group)
	printed(t, text, "#MasterBrokerId", "2")
	printed(t, text, "#SyncStateSetNums", "2")
	require.Equal(t, 2, strings.Count(text, "alive=true"))
	text = mqadmin(t, s.dir, "getBrokerEpoch", "-n", address(0), "-b", group)
	printed(t, text, "#Epoch: EpochEntry{epoch=2, startOffset=")

	text = mqadmin(t, s.dir, "electMaster", "-a", follower, "-c", "DefaultCluster", "-bn", group, "-b", "1")
	printed(t, text, "#BrokerMasterAddr", s.brokers[1].Addr())
	printed(t, text, "#MasterEpoch", "3")
	s.await("the elected one is master, the other one follows", 1, 1, 2)
	s.Await("the route", func() bool { return s.route() == s.brokers[1].Addr() })

	printed(t, mqadmin(t, s.dir, "getControllerConfig", "-a", follower), "enableElectUncleanMaster", "=", "false")
	update := []string{"updateControllerConfig", "-a", follower, "-k", "enableElectUncleanMaster", "-v", "true"}
	printed(t, mqadmin(t, s.dir, update...), "success")
	printed(t, mqadmin(t, s.dir, "getControllerConfig", "-a", follower), "enableElectUncleanMaster", "=", "true")

	clean := []string{"cleanBrokerMetadata", "-a", follower, "-c", "DefaultCluster", "-bn", group, "-b", "2"}
	require.Contains(t, mqadmin(t, s.dir, clean...), "still alive")
	require.NoError(t, s.brokers[2].Kill())
	require.Eventually(t, func() bool {
		return s.info() != nil && slices.ContainsFunc(append(s.info().NotInSyncReplicas, s.info().InSyncReplicas...),
			func(r *body.ReplicaIdentity) bool { return r.BrokerID == 2 && !*r.Alive })
	}, killTimeout, 100*time.Millisecond, "broker 2 is known to be dead")
	require.Contains(t, mqadmin(t, s.dir, clean...), "success")
	info := s.await("broker 2 is forgotten", 1, 1)
	require.Empty(t, info.NotInSyncReplicas)
}

// One controller in the name server, one Java broker.
func TestControllerInNamesrv(t *testing.T) {
	s := newSite(t)
	s.controllers[address(1)] = s.namesrv(rig.Settings{"enableControllerInNamesrv": "true", "controllerDLegerGroup": "g",
		"controllerDLegerPeers": "n0-" + address(1), "controllerDLegerSelfId": "n0", "controllerStorePath": s.dir + "/c"})
	s.startBroker(s.java, 1)
	s.await("the broker is master", 1, 1)
	s.Await("the route", func() bool { return s.route() == s.brokers[1].Addr() })
	printed(t, mqadmin(t, s.dir, "getControllerMetaData", "-a", address(1)), "#ControllerLeaderId", "n0")
}
