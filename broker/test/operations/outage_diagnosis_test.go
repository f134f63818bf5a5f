package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/ops"
)

// causes is findings without the heartbeat.
func (f *fleet) causes() (list []string) {
	args := ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "5s"}
	d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(), &args)
	require.NoError(f, err)
	for _, finding := range d.Findings {
		list = append(list, string(finding.Cause)+": "+finding.Detail)
	}
	return list
}

func TestDiagnosisNamesABrokerThatIsDown(t *testing.T) {
	const down = "broker-down: broker-b"
	for name, c := range map[string]struct {
		topic   string
		offline bool
		want    []string
	}{
		"it has a part of the topic": {"T", false, []string{down}},
		"only it has the topic":      {"U", false, []string{down}},
		"the group has stopped":      {"U", true, []string{down, "no-consumer: "}},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.b.CreateTopic(c.topic, 1, 6)
				f.b.SendN(c.topic, 0, 3)
				f.b.Beat("c", Consumer(f, "g", 1, c.topic+" *"))
				if f.b.Commit("g", c.topic, 0, 1); !c.offline {
					f.a.Beat("c", Consumer(f, "g", 1, c.topic+" *"))
				}
				Elapse(2 * time.Second)
				require.Empty(f, f.lagWarnings())
				f.b.HangUpAndStop()
				Elapse(2 * time.Second)
				require.Equal(f, c.want, f.causes())
				require.Equal(f, "the lag leaves out broker-b, which is down", f.lagWarnings())
				f.target.Broker = "broker-a"
				require.NotContains(f, f.causes(), down)
				require.Empty(f, f.lagWarnings())
			})
		})
	}
}

// The retry topic stays on a broker that a topic has left, and may have messages.
func TestDiagnosisMissesABrokerThatWasNotRetiredUntilItIsWiped(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.Beat("c", Consumer(f, "g", 1, "T *"))
		Elapse(2 * time.Second)
		f.b.HangUpAndStop()
		Elapse(2 * time.Second)
		require.Equal(f, []string{"broker-down: broker-b"}, f.findings())
		_, err := f.target.Client.Do(f.Context(), f.target.NameServers[0],
			ops.Request(codec.ReqWipeWritePermOfBroker, &codec.BrokerNameRequestHeader{BrokerName: "broker-b"}))
		require.NoError(f, err)
		require.Equal(f, []string{"healthy: "}, f.findings())
		require.Empty(f, f.lagWarnings())
	})
}

func TestGroupListNamesABrokerThatIsDown(t *testing.T) {
	for name, want := range map[string][]string{"down": {"the lag leaves out broker-b, which is down"}, "retired": nil} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				warnings := func() []string {
					_, err := f.plan("group list", "")
					require.NoError(f, err)
					list, _ := f.last.Warnings()
					return list
				}
				f.must("broker join", "name=broker-b grace=0s")
				require.Empty(f, warnings())
				if name == "retired" {
					f.must("broker retire", "name=broker-b grace=0s")
				}
				f.b.HangUpAndStop()
				Elapse(2 * time.Second)
				require.ElementsMatch(f, want, warnings())
			})
		})
	}
}

func TestDiagnosisNamesABrokerThatFailsWhileItWatches(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 1, 6)
		f.b.SendN("T", 0, 3)
		f.b.Beat("c", Consumer(f, "g", 1, "T *"))
		Elapse(2 * time.Second)
		time.AfterFunc(time.Second, f.b.HangUpAndStop)
		require.Equal(f, []string{"broker-down: broker-b"}, f.findings())
	})
}

func TestDiagnosisIgnoresBrokersThatTheGroupDoesNotNeed(t *testing.T) {
	for name, before := range map[string]func(*fleet){
		"other topics": func(f *fleet) { f.b.CreateTopic("U", 1, 6) },
		"retired": func(f *fleet) {
			f.must("broker join", "name=broker-b grace=0s")
			f.b.Beat("c", Consumer(f, "g", 1, "T *"))
			Elapse(2 * time.Second)
			f.must("broker retire", "name=broker-b grace=0s")
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				before(f)
				Elapse(2 * time.Second)
				f.b.HangUpAndStop()
				Elapse(2 * time.Second)
				require.Equal(f, []string{"healthy: "}, f.findings())
			})
		})
	}
}

func TestDiagnosisBlamesNoConsumerWhileOnlyASlaveIsLeft(t *testing.T) {
	for kind, take := range takeTwo {
		t.Run(kind, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.Stop()
				master, slave := f.startPair("", 3000)
				f.a = master
				master.CreateTopic("T", 1, 6)
				master.CreateGroup("g", nil)
				master.SendKeyed("a:1", "b:2", "c:3")
				take(f)
				Elapse(15 * time.Second)
				master.HangUpAndStop()
				Elapse(5 * time.Second)
				f.a = slave
				require.Equal(f, []string{"no-master: broker-a", "no-consumer: "}, f.causes())
				require.Equal(f, []string{"no-master: broker-a"}, f.findings())
				if kind == "pull" {
					slave.Commit("g", "T", 0, 3)
					require.Equal(f, []string{"healthy: "}, f.findings())
				}
			})
		})
	}
}
