//go:build !release_843649d && !release_e9cae72

package promises

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/admin"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/testkit/launch"
	"skylark/namesrv"
	"skylark/test/internal/rig"
)

// newQuorum lays out three replicas as in the production guide, and the cluster that they mirror. The last
// replica has key-value queues.
func newQuorum(t *testing.T) (members []layout, source layout) {
	l := newLayout(t)
	l.sign, l.nextID = signAs(administrator), "4"
	l.conf = replicaSettings + `totalReplicas=3
haAckRule=majority
flushDiskType=SYNC_FLUSH
controllerHeartBeatTimeoutMills=20000
rocketmq.broker.rebalance.lockMaxLiveTime=3600000
`
	for i := range 3 {
		l.store, l.broker = fmt.Sprint("member", i+1), newLayout(t).broker
		members = append(members, l)
	}
	members[2].conf += "storeType=defaultRocksDB\n"
	source = newLayout(t)
	source.dir, source.conf = filepath.Join(l.dir, "source"), "enableControllerMode=false\nbrokerClusterName=Source\n"
	return members, source
}

func TestStoredQuorumOpensWhole(t *testing.T) {
	eachFixture(t, releasesSinceThird(t), "quorum-", recordQuorum, func(t *testing.T, archive string) {
		t.Run("each member as master", func(t *testing.T) {
			t.Parallel()
			members, source, m := openQuorum(t, archive)
			var all []session
			for _, l := range members {
				all = append(all, startBroker(t, l, m.Millis+1000, noChecks))
			}
			for i, s := range all {
				awaitQuorum(all)
				s.await("the role moves", func() bool { // a handover gives up if the machine stalls for 400 ms
					return s.isMaster() || admin.Run(t.Context(), &admin.Options{Broker: "b", To: int64(i + 1), Wait: waitLimit,
						Namesrv: []string{rig.Local(s.layout.namesrv)}, Client: s.Client, Say: t.Logf}) == nil
				})
				s.awaitMaster()
				s.checkQuorum(m, source)
				s.checkStillWaiting()
			}
		})
		t.Run("without the master, when due", func(t *testing.T) {
			t.Parallel()
			members, source, m := openQuorum(t, archive)
			var rest []session
			for _, l := range members[1:] {
				rest = append(rest, startBroker(t, l, m.Millis+2*dueAfter.Milliseconds(), quickChecks))
			}
			s := awaitQuorum(rest)
			s.checkQuorum(m, source)
			s.checkDelivered()
			for topic, next := range map[string]int{"compacted": 5, "kept": 5, "kept-purged": 2, "purged": 3, "emptied": 2} {
				require.EqualValues(t, next, s.send(topic, 0, "next", "KEYS=next").QueueOffset, topic)
			}
			s.admin("mirror", "promote", "standby", "--yes")
			require.EqualValues(t, 4, s.send("mirrored", 0, "next").QueueOffset)
		})
	})
}

// openQuorum unpacks a fixture and starts all but its members. They reach the mirror's source under its stored address.
func openQuorum(t *testing.T, archive string) ([]layout, session, manifest) {
	members, from := newQuorum(t)
	m := unpack(t, archive, members[0].dir)
	startCoordinators(t, members[0])
	n, err := namesrv.New(namesrv.Options{Config: load(t, config.NewNamesrvSet(), from.namesrvConfig()), Log: logger(t)})
	require.NoError(t, err)
	serve(t, n)
	source := startBroker(t, from, m.Millis+1000, "")
	source.awaitMaster()
	for i := range members {
		members[i].dialer = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == m.MirrorSource {
				addr = rig.Local(from.namesrv)
			}
			return from.dialer.DialContext(ctx, network, addr)
		})
	}
	return members, source, m
}

// awaitQuorum returns the master once it is one of the members and just these are in sync.
func awaitQuorum(members []session) (master session) {
	members[0].await("the members are in sync", func() bool {
		var state struct{ SyncStateSet []int }
		resp := members[0].askController(codec.ReqControllerGetReplicaInfo, "brokerName", "b")
		i := slices.IndexFunc(members, func(s session) bool { return s.broker == resp.Get("masterAddress") })
		master = members[max(i, 0)]
		return i >= 0 && master.isMaster() && json.Unmarshal(resp.Body, &state) == nil &&
			len(state.SyncStateSet) == len(members)
	})
	return master
}

func (s session) admin(args ...string) {
	out, err := exec.Command(buildBinary(s.t), slices.Concat([]string{"admin"}, args, []string{"-n",
		rig.Local(s.layout.namesrv), "--timeout", waitLimit.String(), "--access-key", administrator.AccessKey,
		"--secret-key", administrator.SecretKey})...).CombinedOutput()
	require.NoError(s.t, err, "%s", out)
}

func recordQuorum(t *testing.T, archive string, end func(*launch.Process) error) {
	members, from := newQuorum(t)
	s, processes := recordCoordinators(t, members[0])
	var all []session
	for i, l := range members {
		processes = append(processes, startProcess(t, "broker", l.brokerConfig(), l.broker))
		all = append(all, newSession(t, l, s.millis, nil))
		s.await("the member has its id", func() bool { return s.nextBrokerID() == fmt.Sprint(i+2) })
		s.awaitMaster()
	}
	require.Equal(t, s.broker, awaitQuorum(all).broker)
	processes = append(processes, startProcess(t, "namesrv", from.namesrvConfig(), from.namesrv),
		startProcess(t, "broker", from.brokerConfig(), from.broker))

	s.storeUser()
	s.storeLocalArchives(all)
	s.storePurged()
	sourceAddr := fmt.Sprint("localhost:", from.namesrv) // no server of a later test has this spelling
	s.storeMirror(newSession(t, from, s.millis, nil), sourceAddr)
	s.storePlain(0, messageCount)
	s.storeGroup()
	s.storeWaitingMessages()
	saved := s.millis() + 3000 // the release repeats the timers of the last timerFlushIntervalMs before a kill
	s.await("the timer's progress is in the log", func() bool { return s.millis() > saved })
	require.True(t, s.lock("owner"))
	s.createTopic("deleted", nil)
	s.send("deleted", 0, "gone")
	require.NoError(t, s.DeleteTopic(t.Context(), s.broker, "deleted"))
	m := s.manifest()
	m.MirrorSource = sourceAddr
	require.Equal(t, s.broker, awaitQuorum(all).broker)
	for _, p := range processes { // the controllers first, so that they keep all members electable
		require.NoError(t, end(p))
	}
	for _, l := range members {
		for _, pattern := range []string{"compacted/compacted/0/*.seg", "compacted/kept/0/*.seg", "config/stateCheckpoint"} {
			found, err := filepath.Glob(filepath.Join(l.dir, l.store, pattern))
			require.NoError(t, err)
			require.NotEmpty(t, found, "%s of %s", pattern, l.store)
		}
	}
	pack(t, archive, members[0].dir, m)
}

// storeLocalArchives leaves messages that only the members' own archives have.
func (s session) storeLocalArchives(members []session) {
	s.createTopic("compacted", map[string]string{"cleanup.policy": "COMPACTION"})
	s.createTopic("kept", map[string]string{"reserve.time": "720"})
	s.createTopic("kept-purged", map[string]string{"reserve.time": "720"})
	for _, text := range []string{"a1", "b1", "a2", "c1", "a3"} {
		s.send("compacted", 0, text, "KEYS="+text[:1])
		s.send("kept", 0, text, "KEYS="+text[:1])
	}
	s.send("kept-purged", 0, "gone")
	s.send("kept-purged", 0, "gone")
	s.expireLog(members...)
}

// storePurged hides messages in the log and in an archive.
func (s session) storePurged() {
	for _, topic := range []string{"purged", "emptied"} {
		s.createTopic(topic, nil)
		s.send(topic, 0, "gone")
		s.send(topic, 0, "gone")
	}
	for _, topic := range []string{"kept-purged", "purged", "emptied"} {
		s.admin("topic", "purge", topic, "--yes")
	}
	s.send("purged", 0, "left")
}

func (s session) storeMirror(source session, addr string) {
	source.awaitMaster()
	source.createTopic("mirrored", nil)
	for _, text := range []string{"m1", "m2", "m3"} {
		source.send("mirrored", 0, text)
	}
	require.NoError(s.t, source.CreateGroup(s.t.Context(), source.broker, body.NewSubscriptionGroupConfig("followers")))
	require.NoError(s.t, source.CommitOffset(s.t.Context(), source.broker, "followers", "mirrored", 0, 2))
	source.awaitSaved(source.layout.offsetsFile, "mirrored@followers")
	s.admin("mirror", "create", "standby", "--from", addr, "--topics", "mirrored", "--yes")
	s.awaitSaved(s.layout.offsetsFile, `mirrored@followers":\{\s*0:2`)
	s.await("the mirror has copied", func() bool { return len(s.bodies(s.records("mirrored", 0))) == 3 })
}

// lock tells whether a client gets the lock of a queue.
func (s session) lock(clientID string) bool {
	var locked body.LockBatchResponseBody
	resp := s.do(s.broker, withBody(request(codec.ReqLockBatchMQ), `{"clientId":"`+clientID+`","consumerGroup":"readers",
		"mqSet":[{"brokerName":"b","topic":"plain","queueId":0}]}`))
	require.NoError(s.t, body.Decode(resp.Body, &locked))
	return len(locked.LockOKMQSet) == 1
}

func (s session) checkQuorum(m manifest, source session) {
	t, ctx := s.t, s.t.Context()
	s.await("the archive is loaded", func() bool {
		info, err := s.RuntimeInfo(ctx, s.broker)
		return err == nil && info["compactedState"] == "ready"
	})
	source.send("mirrored", 0, "for "+s.layout.store)
	s.await("the mirror goes on", func() bool {
		return slices.Equal(source.bodies(source.records("mirrored", 0)), s.bodies(s.records("mirrored", 0)))
	})
	followed, err := s.ConsumerOffset(ctx, s.broker, "followers", "mirrored", 0)
	require.NoError(t, err)
	require.EqualValues(t, 2, followed)

	s.checkStored(m)
	s.checkUser("kept")
	require.Equal(t, []string{"b1", "c1", "a3"}, s.bodies(s.records("compacted", 0)))
	require.Equal(t, []string{"a1", "b1", "a2", "c1", "a3"}, s.bodies(s.records("kept", 0)))
	for topic, want := range map[string][]string{"kept-purged": nil, "emptied": nil, "purged": {"left"}} {
		first, err := s.MinOffset(ctx, s.broker, topic, 0)
		require.NoError(t, err)
		require.EqualValues(t, 2, first, topic)
		require.Empty(t, s.records(topic, 0), "%s from its purged start", topic)
		got, err := s.Pull(ctx, s.broker, client.PullRequest{Group: "readers", Topic: topic, QueueOffset: first})
		require.NoError(t, err)
		require.Equal(t, want, s.bodies(got.Body), topic)
	}
	_, err = s.TopicConfig(ctx, s.broker, "deleted")
	require.True(t, client.IsResponse(err, codec.RespTopicNotExist), "the deleted topic: %v", err)
	require.False(t, s.lock("another"), "the queue is still locked")
}
