package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
	m := startReplica(t, popConf+"popFromRetryProbability=0\n")
	m.createTopic("T", 1, codec.PermRead|codec.PermWrite)
	for _, name := range []string{"m0", "m1", "m2", "m3", "m4", "m5", "m6", "m7"} {
		m.mustSend("T", 0, "", name)
	}
	m.waitQueue("T", 0, 8)
	s := startSlaveOf(t, m, popConf)
	s.eventually(func() bool { return s.topics.Get("T") != nil })
	got := m.popN("T", 6, invisible)
	require.Len(t, got, 6)
	m.mustAck(got[0])
	m.mustAck(got[1])
	m.awaitCopy(s)
	_ = s.cluster.CopyTables()
	require.Equal(t, codec.RespSystemError, s.ack(got[2]).Code, "not on a slave")
	m.stop()
	s.stop()
	b := start(t, setup{conf: popConf + "popFromRetryProbability=0\n", dir: s.s.dir})
	b.eventually(func() bool { return b.store.DispatchBehindBytes() == 0 })
	b.mustAck(got[2])
	require.Equal(t, codec.RespNoMessage, b.ack(got[2]).Code)
	rest := b.popN("T", 32, time.Minute)
	require.Equal(t, []string{"m6", "m7"}, popTexts(rest), "the progress is the master's")
	for _, r := range rest {
		b.mustAck(r)
	}
	var back []string
	for len(back) < 3 {
		answer := await(t, b.begin(popRequest("T", -1, 32, time.Minute, 20*time.Second, nil)))
		list, _ := popAnswer(t, answer)
		require.NotEmpty(t, list, "%v came back", back)
		for _, r := range list {
			require.EqualValues(t, 1, r.reconsume)
			b.mustAck(r)
		}
		back = append(back, popTexts(list)...)
	}
	require.ElementsMatch(t, []string{"m3", "m4", "m5"}, back)
	b.stop()
}

// startPopPair returns two replicas under a controller, with a topic T of one queue.
func startPopPair(t *testing.T) *replicaPair {
	g := startGuided(t)
	const conf = "allAckInSyncStateSet=true\n" + popConf
	p := &replicaPair{g, g.broker(conf), g.broker(conf)}
	p.awaitLink()
	p.master.createTopic("T", 1, 6)
	return p
}

// A timer that did not stand by may take seconds to load.
func TestNewMasterServesBeforeItsEnginesStart(t *testing.T) {
	t.Parallel()
	p := startPopPair(t)
	m, s := p.master, p.slave
	m.mustSend("T", 0, "", "m")
	m.waitQueue("T", 0, 1)
	popped := m.popN("T", 1, time.Minute)
	require.True(t, s.cluster.UnlessStarting(func() { // which keeps them from starting
		p.failOver()
		s.requireQueue("T", 0, "m")
		s.mustAck(popped[0])
		require.Equal(t, codec.RespNoMessage, s.ack(popped[0]).Code, "a receipt is good once")
	}))
}

// Popping them at once would give the messages a second check point, and the first would return them after their acks.
func TestNewMasterAdoptsCheckPointsWithoutAStateRecord(t *testing.T) {
	t.Parallel()
	p := startPopPair(t)
	m, s := p.master, p.slave
	for _, name := range []string{"m0", "m1", "m2", "m3", "m4", "m5"} {
		m.mustSend("T", 0, "", name)
	}
	m.waitQueue("T", 0, 6)
	m.mustAck(m.popN("T", 1, time.Minute)[0])
	m.state.Follow() // it dies before its next state record
	for range 2 {
		resp, err := m.receive.Engine().Pop(&pop.Request{Topic: "T", Group: "g", MaxMsgs: 2,
			Invisible: time.Minute.Milliseconds()})
		require.NoError(t, err)
		require.Equal(t, 2, resp.Count)
	}
	m.awaitCopy(s)
	p.failOver()
	require.Equal(t, []string{"m5"}, popTexts(s.popN("T", 32, time.Minute)))
}
