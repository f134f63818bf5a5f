package replication_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/pop"
	"skylark/codec"
)

// A slave that becomes the master goes on with what its master popped: receipts are good once, what was acknowledged
// stays away, what was not comes back.
func TestPopFailover(t *testing.T) {
	const invisible = 12 * time.Second // the slave is up by then
	if testing.Short() {
		t.Skip("takes real time")
	}
	m := StartReplica(t, PopConf+"popFromRetryProbability=0\n")
	m.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	for _, name := range []string{"m0", "m1", "m2", "m3", "m4", "m5", "m6", "m7"} {
		m.MustSend("T", 0, "", name)
	}
	m.WaitQueue("T", 0, 8)
	s := StartSlaveOf(t, m, PopConf)
	s.Eventually(func() bool { return s.Topics.Get("T") != nil })
	got := m.PopN("T", 6, invisible)
	require.Len(t, got, 6)
	m.MustAck(got[0])
	m.MustAck(got[1])
	m.AwaitCopy(s)
	_ = s.Cluster.CopyTables()
	require.Equal(t, codec.RespSystemError, s.Ack(got[2]).Code, "not on a slave")
	m.Stop()
	s.Stop()
	b := Start(t, Setup{Conf: PopConf + "popFromRetryProbability=0\n", Dir: s.Setup.Dir})
	b.Eventually(func() bool { return b.Store().DispatchBehindBytes() == 0 })
	b.MustAck(got[2])
	require.Equal(t, codec.RespNoMessage, b.Ack(got[2]).Code)
	rest := b.PopN("T", 32, time.Minute)
	require.Equal(t, []string{"m6", "m7"}, PopTexts(rest), "the progress is the master's")
	for _, r := range rest {
		b.MustAck(r)
	}
	var back []string
	for len(back) < 3 {
		answer := Await(t, b.Begin(PopRequest("T", -1, 32, time.Minute, 20*time.Second, nil)))
		list, _ := PopAnswer(t, answer)
		require.NotEmpty(t, list, "%v came back", back)
		for _, r := range list {
			require.EqualValues(t, 1, r.Reconsume)
			b.MustAck(r)
		}
		back = append(back, PopTexts(list)...)
	}
	require.ElementsMatch(t, []string{"m3", "m4", "m5"}, back)
	b.Stop()
}

// startPopPair returns two replicas under a controller, with a topic T of one queue.
func startPopPair(t *testing.T) *ReplicaPair {
	g := StartGuided(t)
	const conf = "allAckInSyncStateSet=true\n" + PopConf
	p := &ReplicaPair{Guided: g, Master: g.Broker(conf), Slave: g.Broker(conf)}
	p.AwaitLink()
	p.Master.CreateTopic("T", 1, 6)
	return p
}

// A timer that did not stand by may take seconds to load.
func TestNewMasterServesBeforeItsEnginesStart(t *testing.T) {
	t.Parallel()
	p := startPopPair(t)
	m, s := p.Master, p.Slave
	m.MustSend("T", 0, "", "m")
	m.WaitQueue("T", 0, 1)
	popped := m.PopN("T", 1, time.Minute)
	require.True(t, s.Cluster.UnlessStarting(func() { // which keeps them from starting
		p.FailOver()
		s.RequireQueue("T", 0, "m")
		s.MustAck(popped[0])
		require.Equal(t, codec.RespNoMessage, s.Ack(popped[0]).Code, "a receipt is good once")
	}))
}

// Popping them at once would give the messages a second check point, and the first would return them after their acks.
func TestNewMasterAdoptsCheckPointsWithoutAStateRecord(t *testing.T) {
	t.Parallel()
	p := startPopPair(t)
	m, s := p.Master, p.Slave
	for _, name := range []string{"m0", "m1", "m2", "m3", "m4", "m5"} {
		m.MustSend("T", 0, "", name)
	}
	m.WaitQueue("T", 0, 6)
	m.MustAck(m.PopN("T", 1, time.Minute)[0])
	m.State.Follow() // it dies before its next state record
	for range 2 {
		resp, err := m.Broker.Receive.Engine().Pop(&pop.Request{Topic: "T", Group: "g", MaxMsgs: 2,
			Invisible: time.Minute.Milliseconds()})
		require.NoError(t, err)
		require.Equal(t, 2, resp.Count)
	}
	m.AwaitCopy(s)
	p.FailOver()
	require.Equal(t, []string{"m5"}, PopTexts(s.PopN("T", 32, time.Minute)))
}
