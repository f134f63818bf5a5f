package operations_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
	"skylark/reactor/mem"
)

// crashQuorumOfA restarts all replicas with slow links. Their master hides messages until they have confirmed them again.
func (m *staticModel) crashQuorumOfA() {
	var links []string
	var setups []Setup
	for _, r := range m.replicas[0] {
		s := r.Setup
		s.FS = s.FS.(*vfs.MemFS).CrashClone(1)
		links, setups = append(links, r.HAAddr().String()), append(setups, s)
	}
	m.c.A.Net.SetHook(func(from, _ netip.AddrPort, _ int) (fate mem.Fate) {
		if slices.Contains(links, from.String()) {
			fate.Delay = 900 * time.Millisecond
		}
		return fate
	})
	for _, r := range m.replicas[0] {
		r.HangUpAndStop()
	}
	for i, s := range setups {
		m.replicas[0][i] = Start(m.T, s)
	}
	m.c.A = m.replicas[0][0]
}

func TestUnconfirmedTailOfAFormerSegmentIsNotSkipped(t *testing.T) {
	for name, tc := range map[string]struct {
		req         func() *codec.Command
		field, want string
	}{
		"pull": {func() *codec.Command { return PullRequest("g", "T", 1, 1, 0) }, "nextBeginOffset", "3"},
		"first offset": {func() *codec.Command {
			return Request(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T", QueueID: 1}, nil)
		}, "offset", "0"},
	} {
		for _, returns := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", returns), func(t *testing.T) {
				twoQuorums(t, 0, func(m *staticModel) {
					c, leader := moveWithBacklog(m.c), &m.c.B
					if returns {
						c.BeginMove(c.B, c.A)
						c.Place(c.A, 200)
						leader = &c.A
					}
					m.crashQuorumOfA()
					told := map[string]bool{}
					for range 200 {
						answer := (*leader).Do(tc.req())
						if answer.Code == codec.RespSuccess || answer.Code == codec.RespPullRetryImmediately {
							told[answer.Get(tc.field)] = true
						}
						Elapse(50 * time.Millisecond)
					}
					require.Equal(m, map[string]bool{tc.want: true}, told)
				})
			})
		}
	}
}

func TestOldOffsetSkipsNoSegmentOfATopicThatIsCreatedAgain(t *testing.T) {
	for _, want := range [][]string{{"w", "x", "y", "z"}, {"x", "y", "z"}} {
		afterAMove(t, func(f *fleet, c *StaticCluster) {
			m := runConsumer(c.B, "one", body.Clustering, 1)
			m.read()
			m.autoCommit(m.at)
			f.must("topic delete", "topic=T")
			Elapse(5 * time.Second)
			c = StaticClusterOf(f.T, f.a, f.b)
			c.Send(c.A, "w")
			c.Send(c.A, "x")
			if want[0] == "x" {
				c.A.Commit("g", "T", 1, 1)
			}
			c.BeginMove(c.A, c.B)
			c.Place(c.B, 100)
			c.Send(c.B, "y")
			c.Send(c.B, "z")
			Elapse(2 * time.Second)
			m.autoCommit(m.at)
			require.Equal(f, want, m.read())
			require.Empty(f, m.read())
		})
	}
}
