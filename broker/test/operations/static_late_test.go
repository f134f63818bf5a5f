package operations_test

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/reactor/mem"
)

// The next leader drops the empty first segment, so the list that comes back to its broker lacks it.
func TestTimerFollowsAQueueThatReturnsWithoutItsSegment(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := StaticClusterOf(f.T, f.a, f.b)
		c.A.MustSend("T", 1, TimedProps("id", 7*time.Minute), "late")
		c.BeginMove(c.A, c.B)
		c.Place(c.B, 100)
		Elapse(6 * time.Minute)
		require.Len(f, c.B.Statics.Get("T").HostedQueues[1], 1)
		c.ForgetFirstSegment()
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		Elapse(2 * time.Minute)
		require.Equal(f, []string{"200:late"}, c.Read(c.A, 100))
	})
}

func TestLateMessageIsNoDuplicateOfItself(t *testing.T) {
	twoBrokers(t, "duplicateSuppressionEnable=true\n", func(f *fleet) {
		c := StaticClusterOf(f.T, f.a, f.b)
		c.A.MustSend("T", 1, TimedProps("id", 20*time.Second), "late")
		c.BeginMove(c.A, c.B)
		c.Place(c.B, 100)
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		Elapse(30 * time.Second)
		require.Equal(f, []string{"200:late"}, c.Read(c.A, 200))
	})
}

func TestLateMessageOutlastsAFailoverOfTheLeader(t *testing.T) {
	twoQuorums(t, 0, func(m *staticModel) {
		c := m.c
		Permitted(m.T, c.B.UpdateConfig("slaveTimeout=200\nsyncFlushTimeout=200"))
		half := c.A.MustSend("T", 1, HalfProps("pg"), "late")
		c.BeginMove(c.A, c.B)
		c.Place(c.B, 100)
		Elapse(4 * time.Second)
		ha := c.B.HAAddr().String()
		c.B.Net.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { return mem.Fate{Lost: from.String() == ha} })
		c.A.MustCall(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "pg",
			CommitLogOffset: LogOffset(m.T, half), CommitOrRollback: codec.SysFlagTransactionCommit}, nil)
		Elapse(1500 * time.Millisecond)
		m.failOver(1, func() {})
		Elapse(40 * time.Second)
		got, _ := c.B.PullOn(1, 100)
		require.Contains(m, got, "late")
	})
}

// A message with an offset of the next segment would make the consumer commit messages there that it has not got.
func TestLateMessagesBeyondTheGapComeOnlyAsCopies(t *testing.T) {
	for _, returns := range []bool{false, true} {
		twoBrokers(t, "", func(f *fleet) {
			c, leader := StaticClusterOf(f.T, f.a, f.b), f.b
			for i, text := range []string{"a", "b", "c"} {
				c.A.MustSend("T", 1, TimedProps(text, time.Duration(10+5*i)*time.Second), text)
			}
			c.BeginMove(c.A, c.B)
			c.Place(c.B, 2)
			want := []string{"0:a", "1:b", "2:a", "3:b", "4:c"}
			if returns {
				c.BeginMove(c.B, c.A)
				c.Place(c.A, 100)
				leader, want = c.A, []string{"0:a", "1:b", "100:a", "101:b", "102:c"}
			}
			Elapse(30 * time.Second)
			require.Equal(f, want, c.Read(leader, 0))
		})
	}
}

// lateCommit moves the queue to B and commits a transaction on A, while what B sends to its replicas has a fate.
func lateCommit(t *testing.T, c *StaticCluster, fate mem.Fate) {
	half := c.A.MustSend("T", 1, HalfProps("pg"), "late")
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	Elapse(4 * time.Second)
	ha := c.B.HAAddr().String()
	c.B.Net.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate {
		if from.String() == ha {
			return fate
		}
		return mem.Fate{}
	})
	c.A.MustCall(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "pg",
		CommitLogOffset: LogOffset(t, half), CommitOrRollback: codec.SysFlagTransactionCommit}, nil)
}

// With fixed roles, consumers get each copy at once.
func TestLateMessageComesOnceWhileASlaveHangs(t *testing.T) {
	for _, conf := range []string{"slaveTimeout=200\n", ""} {
		twoBrokers(t, "", func(f *fleet) {
			f.b.Stop()
			s := f.setup
			s.Conf += conf + "brokerName=broker-b\ntotalReplicas=2\ninSyncReplicas=2\n"
			start := func(port int, role string) *Instance {
				s := s
				s.FS, s.Conf, s.Prepare = vfs.NewMem(), s.Conf+role, func(b *Broker) {
					b.Options.ListenHA = fmt.Sprint("127.0.0.1:", port)
					b.Options.ListenOn = func(addr string) (net.Listener, error) { return s.Network.Listen(addr) }
				}
				return Start(f.T, s)
			}
			c := StaticClusterOf(f.T, f.a, start(3000, "brokerRole=SYNC_MASTER\n"))
			start(3001, "brokerRole=SLAVE\nbrokerId=1\nhaMasterAddress=127.0.0.1:3000\n")
			Elapse(10 * time.Second)
			lateCommit(f.T, c, mem.Fate{Lost: true})
			Elapse(time.Minute)
			require.Equal(f, []string{"100:late"}, c.Read(c.B, 100), conf)
		})
	}
}

// Each copy is confirmed, but only after its send has timed out.
func TestLateMessageComesOnceWhileAQuorumIsSlow(t *testing.T) {
	for _, delay := range []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond} {
		twoQuorums(t, 0, func(m *staticModel) {
			c := m.c
			Permitted(m.T, c.B.UpdateConfig("slaveTimeout=200"))
			lateCommit(m.T, c, mem.Fate{Delay: delay})
			Elapse(30 * time.Second)
			require.Equal(m, []string{"100:late"}, c.Read(c.B, 100), delay)
		})
	}
}
