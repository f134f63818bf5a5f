package ops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

func TestMergeHistories(t *testing.T) {
	of := func(name string, samples ...insight.Sample) Answer[*insight.Activity] {
		return Answer[*insight.Activity]{Broker{Name: name}, &insight.Activity{History: samples}}
	}
	f := insight.Figures{InRate: 1, Lag: 10, DiskUsed: 0.5}
	recent, old := insight.Sample{Figures: f}, insight.Sample{AgeMillis: 120_000, Figures: f}
	got := mergeHistories(noon, []Answer[*insight.Activity]{of("a", recent, insight.Sample{Unknown: true}, old),
		of("a", recent), of("b", recent, recent)})
	require.Equal(t, []Point{{noon.Add(-2 * time.Minute), 120_000, f},
		{noon, 0, insight.Figures{InRate: 3, Lag: 20, DiskUsed: 0.5}}}, got)
	slave := insight.Sample{Slave: true}
	elected := of("a", recent, slave)
	require.Equal(t, []Point{{noon, 0, f}}, mergeHistories(noon, []Answer[*insight.Activity]{elected}))
	require.Equal(t, map[string]int{"a": 2, "restarted": 3}, lostMinutes([]Answer[*insight.Activity]{elected,
		of("b", recent, recent, slave), of("b", old), of("later", recent, old), of("restarted")}))
	require.Equal(t, map[string]int{"a": 2}, lostMinutes([]Answer[*insight.Activity]{of("a", recent, slave, slave)}),
		"the only master has died")
	require.Empty(t, lostMinutes([]Answer[*insight.Activity]{of("a", recent, old), of("a", recent, old), of("b", recent, old)}),
		"two replicas report the minute of a handover")
}

func TestAHistoryKeepsEveryShare(t *testing.T) {
	f := func(holders []Broker, want ...string) {
		t.Helper()
		idle := &insight.Activity{History: []insight.Sample{{}}}
		past := &insight.Activity{History: []insight.Sample{{}, {Figures: insight.Figures{OutRate: 5}}}}
		var got []string
		for _, r := range withShare([]Answer[*insight.Activity]{{Broker{Name: "holder"}, idle}, {Broker{Name: "former"}, idle},
			{Broker{Name: "former", ID: 1}, past}, {Broker{Name: "new"}, idle}, {Broker{Name: "java"}, nil}}, holders) {
			got = append(got, r.Broker.Name)
		}
		require.Equal(t, want, got)
	}
	f(nil, "holder", "former", "former", "new", "java")
	f([]Broker{{Name: "holder", ID: 2}}, "holder", "former", "former")
}

func TestOneOfTwoSlavesIsCutOff(t *testing.T) {
	const cut = "disconnected"
	for tells, want := range map[bool][]string{true: {cut, "in sync", cut}, false: {cut, "", ""}} {
		all := []BrokerStatus{{Role: "master", ha: &body.HARuntimeInfo{HAConnectionInfo: []*body.HAConnectionRuntimeInfo{{}}}}}
		for i := range int64(2) {
			all = append(all, BrokerStatus{Broker: Broker{ID: i + 1}, tellsLink: tells,
				ha: &body.HARuntimeInfo{HAClientRuntimeInfo: &body.HAClientRuntimeInfo{Activated: tells && i == 0}}})
		}
		for i := range all {
			all[i].judgeReplication(all)
			require.Equal(t, want[i], all[i].Replication)
		}
	}
}

func TestLockOfAnotherClientIsNoEvidence(t *testing.T) {
	for holder, want := range map[string]bool{"member": true, "gone": false} {
		p := progressOf("a", insight.Queue{End: 5, Delivered: 5, Lag: 5, Owner: holder, Ordered: true}, true)
		p.applyReport("member", &body.ConsumerRunningInfo{
			MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{p.key(): {CachedMsgCount: 5}}})
		require.Equal(t, []bool{want, want}, []bool{p.Ordered, p.awaited})
	}
}

func TestOnlyALongStallIsSkippable(t *testing.T) {
	for millis, want := range map[int64]bool{8000: false, 30_000: true} {
		q := insight.Queue{End: 5, Delivered: 5, Lag: 5, Owner: "c", Ordered: true, StalledMillis: millis}
		g := &Group{Members: []Member{{}}, Queues: []Progress{progressOf("a", q, true)}}
		require.Equal(t, want, diagnose(g, g, 5*time.Second, 0).Findings[0].Queues[0].Skippable)
	}
}

func TestAHandlerWithoutMessagesIsNotBlamed(t *testing.T) {
	for advice, q := range map[string]insight.Queue{"failover": {End: 5, Lag: 5}, "handler": {End: 5, Lag: 5, Delivered: 5}} {
		g := &Group{Members: []Member{{}}, Queues: []Progress{progressOf("a", q, true)}}
		require.Contains(t, diagnose(g, g, 5*time.Second, 0).Findings[0].Advice, advice)
	}
}

func TestReportedOffsetInACompactedQueueKeepsTheLagAfterIt(t *testing.T) {
	for reported, want := range map[int64]int64{1001: 500, 1101: 400} {
		p := progressOf("a", insight.Queue{Delivered: 1001, End: 1501, Lag: 502}, true)
		p.applyReport("c", &body.ConsumerRunningInfo{
			MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{p.key(): {CommitOffset: reported}}})
		require.Equal(t, want, p.Lag)
	}
}
