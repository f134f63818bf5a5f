package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// A slave that acts as master serves POP: receipts of the master's are good once, what is popped and not acknowledged, there
// or here, is returned by another broker of the topic, each message once, and the master goes on behind it.
func TestPopOnActingMaster(t *testing.T) {
	if testing.Short() {
		t.Skip("takes real time")
	}
	const pops = PopConf + "popFromRetryProbability=0\npopCkStayBufferTime=2000\n"
	ns := StartNameServer(t)
	at := func(conf string) string { return fmt.Sprintf("namesrvAddr=%s\n%s%s%s", ns, actingConf, pops, conf) }
	m := StartReplica(t, at(""))
	m.Eventually(func() bool { return !m.Self.Isolated.Load() })
	s := StartReplica(t, at("brokerRole=SLAVE\nbrokerId=1\n"))
	other := StartReplica(t, fmt.Sprintf("namesrvAddr=%s\nbrokerName=broker-b\n%s", ns, pops))
	for _, b := range []*Instance{m, other} {
		b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	}
	m.CreateGroup("g", nil)
	for i := range 10 {
		m.MustSend("T", 0, "", fmt.Sprint("m", i))
	}
	m.WaitQueue("T", 0, 10)
	got := m.PopN("T", 4, 15*time.Second)
	require.Equal(t, []string{"m0", "m1", "m2", "m3"}, PopTexts(got))
	m.MustAck(got[0])
	m.AwaitCopy(s)
	s.Eventually(func() bool {
		_ = s.Cluster.CopyTables()
		next, _ := s.Offsets.Query("g", "T", 0)
		return !s.Self.Isolated.Load() && m.Cluster.AliveReplicas() == 2 && next == 4
	})
	require.Equal(t, codec.RespSystemError, s.Ack(got[1]).Code, "not on a slave")

	m.Peer.Close()
	m.Broker.Close(t.Context())
	end := s.Store().MaxPhyOffset()
	s.Eventually(s.Pop().Acting)
	s.MustAck(got[1])
	require.Equal(t, codec.RespNoMessage, s.Ack(got[1]).Code, "it is good once")
	rest := s.PopN("T", 32, 6*time.Second)
	require.Equal(t, []string{"m4", "m5", "m6", "m7", "m8", "m9"}, PopTexts(rest))
	s.MustAck(rest[0])
	later, answer := s.Change(rest[1], 8*time.Second)
	require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
	s.MustAck(later)
	s.Eventually(func() bool { next, _ := s.Offsets.Query("g", "T", 0); return next == 10 })
	s.MustAck(rest[2]) // its check point is on the other broker by now
	require.Equal(t, codec.RespSystemError, s.Call(codec.ReqChangeMessageInvisibleTime,
		&codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: "g", Topic: "T", ExtraInfo: rest[3].Receipt.String(),
			Offset: rest[3].Receipt.Offset, InvisibleTime: 60_000}, nil).Code)
	require.Equal(t, end, s.Store().MaxPhyOffset(), "the slave's log stays the master's")

	var back []string
	take := func() {
		for _, p := range other.PopN("T", 32, time.Minute) {
			require.EqualValues(t, 1, p.Reconsume)
			other.MustAck(p)
			back = append(back, p.Body)
		}
	}
	other.Eventually(func() bool { take(); return len(back) >= 5 })
	require.NoError(t, s.Offsets.Persist())

	m = Start(t, Setup{Conf: at(""), Dir: m.Setup.Dir, Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }})
	m.Eventually(func() bool { return !m.Self.Isolated.Load() })
	s.Eventually(func() bool { return !s.Pop().Acting() })
	require.Empty(t, m.PopN("T", 32, time.Minute), "the master goes on behind it")
	take()
	require.ElementsMatch(t, []string{"m2", "m3", "m7", "m8", "m9"}, back)
}
