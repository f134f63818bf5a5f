package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// eachDrain runs a test for each command that takes queues away. The group g has read all three messages.
func eachDrain(t *testing.T, name string, test func(f *fleet, command, args string)) {
	for command, args := range map[string]string{
		"broker retire": "name=broker-a grace=0s wait=45s ", "topic update": shrinkToOne + " ",
	} {
		t.Run(name+", "+command, func(t *testing.T) {
			threeMessages(t, func(f *fleet) {
				f.a.Commit("g", "T", 1, 3)
				Elapse(time.Second)
				test(f, command, args)
			})
		})
	}
}

// outages end a consumer's connection.
var outages = map[string]func(*fleet, *Peer){
	"disconnect": func(_ *fleet, p *Peer) { p.Conn.Close(); Elapse(time.Minute) },
	"restart":    func(f *fleet, _ *Peer) { f.a = f.a.Restart(); Elapse(time.Minute) },
	"kill":       func(f *fleet, _ *Peer) { Elapse(10 * time.Second); f.a = f.a.Kill(); Elapse(time.Minute) },
}

func TestDrainWaitsForABroadcasterThatIsDownThroughout(t *testing.T) {
	for name, outage := range outages {
		eachDrain(t, name, func(f *fleet, command, args string) {
			away := f.broadcaster("away", body.ConsumePassively).Peer
			pullOne(away, "T", 3) // it has fetched everything, and consumed nothing
			outage(f, away)
			f.fails(command, args, ": 3)", "all/away", "--abandon")
			f.broadcaster("stayer", body.ConsumePassively).offset.Store(3)
			f.fails(command, args, ": 3)", "all/away")
			f.broadcaster("away", body.ConsumePassively).offset.Store(3)
			f.must(command, args)
			require.NotContains(f, f.warnings(), "recorded")
		})
	}
}

func TestDrainWaitsForAnAssignedBroadcasterThatIsDown(t *testing.T) {
	for name, pullsFirst := range map[string]bool{"pull, then heartbeat": true, "heartbeat, then pull": false} {
		eachDrain(t, name, func(f *fleet, command, args string) {
			if pullsFirst {
				pullOne(f.a.Dial(), "T", 3)
			}
			p := f.picker(body.Broadcasting, nil)
			if !pullsFirst {
				pullOne(p, "T", 3)
			}
			outages["restart"](f, p)
			f.fails(command, args, ": 3)", "all/picker")
		})
	}
}

func TestDrainWaitsForAGroupThatKeepsItsOwnOffsets(t *testing.T) {
	for name, outage := range outages {
		eachDrain(t, name, func(f *fleet, command, args string) {
			p := f.picker(body.Clustering, nil)
			pullOne(p, "T", 0)
			outage(f, p)
			f.fails(command, args, "all", ": 3)")
			f.a.Dial().Beat("pusher", Consumer(f, "all", 1, "U *"))
			f.fails(command, args, "all", ": 3)")
			pullOne(f.a.Dial(), "T", 3)
			f.must(command, args)
		})
	}
}

func TestAbandonGivesUpOnlyTheNamedOfflineClients(t *testing.T) {
	eachDrain(t, "", func(f *fleet, command, args string) {
		for _, id := range []string{"10.0.0.1@DEFAULT", "pods/2@[x]"} {
			f.broadcaster(id, body.ConsumePassively).Conn.Close()
		}
		stayer := f.broadcaster("stayer", body.ConsumePassively)
		stayer.offset.Store(2)
		Elapse(time.Second)
		f.fails(command, args+"abandon=all/10.0.0.1@DEFAULT,other/*,*x*", ": 3)", "all/pods%2F2@%5Bx]")
		f.fails(command, args+"abandon=all/*", ": 1)")
		stayer.offset.Store(3)
		f.must(command, args+"abandon=all/10.*,all/pods%2F2@%5Bx]")
		require.Contains(f, f.warnings(), "all/10.0.0.1@DEFAULT")
	})
}

func TestShrinkAbandonsOnlyTheNamedGroup(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 2)
		f.broadcaster("puller", body.ConsumeActively)
		f.fails("topic update", shrinkToOne+" abandon=all", "(g: 1)")
		f.a.Commit("g", "T", 1, 3)
		f.must("topic update", shrinkToOne+" abandon=all")
		require.Contains(f, f.warnings(), "group all")
	})
}

func TestDeletionForgetsOfflineReaders(t *testing.T) {
	eachDrain(t, "group", func(f *fleet, command, args string) {
		outages["disconnect"](f, f.broadcaster("away", body.ConsumePassively).Peer)
		f.must("group delete", "group=all")
		f.a.CreateGroup("all", nil)
		outages["restart"](f, nil)
		f.must(command, args)
	})
	eachDrain(t, "topic", func(f *fleet, command, args string) {
		outages["disconnect"](f, f.broadcaster("away", body.ConsumePassively).Peer)
		f.a.RemoveTopic("T")
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "x")
		Elapse(time.Second)
		f.a.Commit("g", "T", 1, 1)
		f.must(command, args)
	})
}

func TestListOfReadersShowsOnlyWhatTheUserMaySee(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.broadcaster("c", body.ConsumePassively)
		tenant := f.a.AddUser("tenant", "Topic:T Get")
		list := func(topic string) *codec.Command {
			return tenant.Do(ops.Request(codec.ReqListReaders, &insight.ReadersHeader{Topic: topic}))
		}
		require.JSONEq(f, `{"list":[{"group":"all","topic":"T","client":"others"}]}`, string(list("T").Body))
		require.Equal(f, codec.RespNoPermission, list("U").Code)
		require.Equal(f, codec.RespNoPermission, list("").Code)
	})
}

func TestDrainWaitsForARunningBroadcasterThatReconnects(t *testing.T) {
	check := func(name, abandon string, outage func(*Instance) *Instance) {
		eachDrain(t, name, func(f *fleet, command, args string) {
			Elapse(10 * time.Second) // the offset of g is saved
			f.broadcaster("c", body.ConsumePassively)
			f.a = outage(f.a)
			Elapse(time.Second)
			p, err := f.plan(command, args+abandon)
			require.NoError(f, err)
			done := make(chan error, 1)
			go func() { done <- p.Run(f.Context(), nil) }()
			Elapse(30 * time.Second)
			f.broadcaster("c", body.ConsumePassively).offset.Store(1)
			require.ErrorContains(f, <-done, ": 2)")
		})
	}
	check("a wildcard covers it", "abandon=all/*", (*Instance).Restart)
	check("a crash has lost its entry", "", (*Instance).Kill)
}

func TestNamedClientDoesNotAnswerForAnUnnamedOne(t *testing.T) {
	eachDrain(t, "it is given up", func(f *fleet, command, args string) {
		outages["disconnect"](f, f.broadcaster("old", body.ConsumePassively).Peer)
		pullOne(f.picker(body.Clustering, nil), "T", 1)
		outages["restart"](f, nil)
		f.fails(command, args+"abandon=all/old", ": 3)", "all/others")
		f.must(command, args+"abandon=all/old,all/others")
	})
	eachDrain(t, "it has another queue", func(f *fleet, command, args string) {
		pullOne(f.a.Dial(), "T", 1)
		outages["restart"](f, nil)
		f.picker(body.Broadcasting, map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: "T", BrokerName: "broker-a"}: {}})
		f.fails(command, args, ": 3)", "all/others")
	})
}

func TestDrainWaitsForABroadcasterWhileItsGroupChangesItsModel(t *testing.T) {
	eachDrain(t, "", func(f *fleet, command, args string) {
		old := f.broadcaster("old", body.ConsumePassively)
		old.offset.Store(1)
		f.a.Dial().Beat("new", Consumer(f, "all", 1, "T *"))
		f.a.Commit("all", "T", 1, 3)
		f.fails(command, args, "all", ": 2)")
		old.offset.Store(3)
		f.must(command, args)
	})
}

func TestGroupThatCommitsLeavesTheListOfReaders(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		saved := func() string {
			Elapse(10 * time.Second)
			data, err := vfs.ReadFile(f.a.Options.FS, "/data/config/readers.json")
			require.NoError(f, err)
			return string(data)
		}
		pullOne(f.a.Dial(), "T", 0)
		require.Contains(f, saved(), "all")
		f.a.Commit("all", "T", 0, 0)
		f.a.Commit("all", "T", 1, 1)
		require.JSONEq(f, "{}", saved())
	})
}
