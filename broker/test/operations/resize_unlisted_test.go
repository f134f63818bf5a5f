package operations_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/cluster"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/vfs"
)

func TestReaderSurvivesACrashRightAfterItsFirstAnswer(t *testing.T) {
	for name, join := range map[string]func(*fleet){
		"heartbeat":     func(f *fleet) { f.broadcaster("c", body.ConsumePassively) },
		"assigned pull": func(f *fleet) { pullOne(f.picker(body.Broadcasting, nil), "T", 0) },
		"no heartbeat":  func(f *fleet) { pullOne(f.a.Dial(), "T", 0) },
		"own offsets":   func(f *fleet) { pullOne(f.picker(body.Clustering, nil), "T", 0) },
	} {
		eachDrain(t, name, func(f *fleet, command, args string) {
			Elapse(10 * time.Second) // the offset of g is saved
			join(f)
			f.a = f.a.Kill()
			Elapse(time.Minute)
			f.fails(command, args, "all", ": 3)")
		})
	}
}

func TestListedClientDoesNotAnswerForOneWithoutAHeartbeat(t *testing.T) {
	for name, outage := range outages {
		eachDrain(t, name, func(f *fleet, command, args string) {
			mute := f.a.Dial()
			pullOne(mute, "T", 0)
			outage(f, mute)
			stayer := f.broadcaster("stayer", body.ConsumePassively)
			stayer.offset.Store(3)
			pullOne(stayer.Peer, "T", 3)
			f.fails(command, args, ": 3)", "all/others")
			f.must(command, args+"abandon=all/others")
		})
	}
}

func TestHeartbeatNamesTheEarlierPullsOfItsConnection(t *testing.T) {
	eachDrain(t, "", func(f *fleet, command, args string) {
		first, second, data := f.a.Dial(), f.a.Dial(), Consumer(f, "all", 1)
		data.MessageModel, data.ConsumeType = body.Broadcasting, body.ConsumeActively
		pullOne(first, "T", 0)
		pullOne(second, "T", 0)
		first.Beat("first", data)
		first.Conn.Close()
		Elapse(time.Second)
		f.fails(command, args, "all/first, all/others must")
		second.Beat("second", data)
		outages["restart"](f, nil)
		f.fails(command, args, "all/first, all/second must")
		f.must(command, args+"abandon=all/first,all/second")
	})
}

// restartWith stops broker-a, and starts it with other files. An empty one is removed.
func (f *fleet) restartWith(files map[string]string) {
	f.a.HangUpAndStop()
	for name, content := range files {
		if content == "" {
			require.NoError(f, f.a.Options.FS.Remove("/data/"+name))
		} else {
			require.NoError(f, vfs.WriteFileAtomic(f.a.Options.FS, "/data/"+name, []byte(content), false))
		}
	}
	f.a = Start(f.T, f.a.Setup)
	Elapse(time.Minute)
}

func TestDrainAsksAboutGroupsThatMayHaveBroadcastUnderAnotherBroker(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"upgrade":            {"config/staleOffsets.json": "", "config/staleOffsets.json.bak": ""},
		"back from RocketMQ": {"lock": "lock"},
		"back from 0.3.0":    {"lock": "LOCK"},
	} {
		files["config/readers.json"] = "{}"
		eachDrain(t, name, func(f *fleet, command, args string) {
			f.a.CreateGroup("unused", nil)
			f.a.Dial().Beat("visitor", Consumer(f, "elsewhere", 1, "U *"))
			f.b.CreateGroup("elsewhere", nil)
			f.b.CreateTopic("U", 1, 6)
			f.b.Commit("elsewhere", "U", 0, 0)
			f.a.Dial().Beat("committer", Consumer(f, "g", 1, "T *"))
			f.broadcaster("away", body.ConsumePassively)
			f.restartWith(files)
			f.fails(command, args, "the groups all may have", "--abandon GROUP/others")
			outages["restart"](f, nil)
			f.broadcaster("stayer", body.ConsumePassively).offset.Store(3)
			f.fails(command, args, "the groups all may have")
			f.must(command, args+"abandon=all/others")
		})
	}
}

func TestTopicFromAfterAnUpgradeHasAllItsReadersListed(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.broadcaster("away", body.ConsumePassively)
		f.restartWith(map[string]string{"lock": "LOCK", "config/readers.json": "{}"})
		f.a.CreateTopic("New", 2, 6)
		f.a.MustSend("New", 1, "", "x")
		Elapse(time.Second)
		f.must("topic update", "topic=New brokers=broker-a queues=1")
		require.NotContains(f, f.warnings(), "recorded")
	})
}

func TestDrainRefusesToGoByADamagedList(t *testing.T) {
	eachDrain(t, "", func(f *fleet, command, args string) {
		f.restartWith(map[string]string{"config/readers.json": "x", "config/readers.json.bak": "x"})
		f.fails(command, args, "--abandon broker-a/unlisted")
		f.must(command, args+"abandon=broker-a/unlisted")
	})
}

func TestDrainAsksAboutBroadcastersWhileASlaveWithAFixedRoleIsAway(t *testing.T) {
	eachDrain(t, "", func(f *fleet, command, args string) {
		follow := func(id int64) {
			Permitted(f, f.a.Dial().Do(ops.Request(codec.ReqFollowState,
				&cluster.FollowStateHeader{Group: f.a.Cluster.GroupName(), BrokerID: id})))
		}
		follow(1)
		follow(2)
		outages["restart"](f, nil)
		follow(1)
		f.broadcaster("stayer", body.ConsumePassively).offset.Store(3)
		f.fails(command, args, "the groups all may have")
		require.Contains(f, f.warnings(), "a replica of broker-a is not connected")
		follow(2)
		f.must(command, args)
	})
}

func TestDrainKnowsOfACrashDuringABurstOfNewReaders(t *testing.T) {
	eachDrain(t, "", func(f *fleet, command, args string) {
		burst := func(prefix string) {
			for i := range 100 {
				Permitted(f, f.a.Do(PullRequest(prefix+strconv.Itoa(i), "T", 1, 0, 0)))
			}
		}
		burst("scan")
		outages["restart"](f, nil)
		_, err := f.plan(command, args)
		require.NoError(f, err)
		require.NotContains(f, f.warnings(), "unlisted")
		burst("scanner")
		f.a = f.a.Kill()
		Elapse(time.Minute)
		f.fails(command, args+"abandon=scan*", "--abandon broker-a/unlisted")
	})
}
