package operations_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// holdLogical connects a member of g that reports the logical queue 1 of T, and returns the first finding.
func (f *fleet) holdLogical(held body.ProcessQueueInfo) ops.Finding {
	for _, b := range []*Instance{f.a, f.b} {
		p := b.Dial()
		p.Serve = func(req *codec.Command) *codec.Command {
			resp := codec.NewResponse(req, codec.RespSuccess, "")
			resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{
				{Topic: "T", BrokerName: "__syslo__global__", QueueID: 1}: &held}})
			return resp
		}
		p.Beat("c", Consumer(f, "g", 1, "T *"))
	}
	f.b.Pull("T", 1, codec.QueueOffset(held.CommitOffset))
	Elapse(time.Minute)
	d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(),
		&ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "5s"})
	require.NoError(f, err)
	for _, finding := range d.Findings {
		require.NotEqual(f, ops.UnownedQueue, finding.Cause)
	}
	return d.Findings[0]
}

func TestDiagnosisKnowsTheOwnerOfALogicalQueue(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		got := f.holdLogical(body.ProcessQueueInfo{CommitOffset: 1, CachedMsgMinOffset: 1, CachedMsgCount: 1})
		require.Equal(f, "c holds offset 1 of queue 0 of T on broker-a", got.Detail)
	})
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.Send(c.B, "e")
		c.Send(c.B, "f")
		c.B.Commit("g", "T", 1, 101)
		got := f.holdLogical(body.ProcessQueueInfo{CommitOffset: 101, CachedMsgMinOffset: 101, CachedMsgCount: 1})
		require.Equal(f, "c holds offset 1 of queue 2 of T on broker-b", got.Detail)
	})
}

// The heartbeats of a lite pull consumer that assigns its queues name no filter.
func TestLitePullsPassOverMessagesOnAFormerBroker(t *testing.T) {
	beforeAMove(t, func(f *fleet, c *StaticCluster) {
		pull := func(tag string, at codec.QueueOffset) {
			c.B.Do(PullWith("g", "T", 1, at, func(h *codec.PullMessageHeader) {
				h.Subscription, h.SysFlag = []byte(tag), h.SysFlag|codec.PullFlagLitePull
			}))
		}
		pull("Y", 3)
		pull("X", 0)
		pull("Y", 3)
		require.Contains(f, f.findings(), "messages-passed-over: 2 messages; to recover them, run: "+
			"skylark admin group reset g T --broker broker-a --queue 0 --only-back --to-offset 0")
	})
}

// beforeAMove has messages with the tags Y, X and Y on A, none of which g has read.
func beforeAMove(t *testing.T, test func(*fleet, *StaticCluster)) {
	twoBrokers(t, "", func(f *fleet) {
		c := StaticClusterOf(f.T, f.a, f.b)
		c.A.Commit("g", "T", 1, 0)
		for _, tag := range []string{"Y", "X", "Y"} {
			c.A.MustSend("T", 1, "TAGS\x01"+tag, tag)
		}
		c.BeginMove(c.A, c.B)
		c.Place(c.B, 100)
		Elapse(2 * time.Second)
		test(f, c)
	})
}

// mqadmin consumeMessage can pull in the name of a group.
func TestToolsFilterIsNoMembersOnAFormerBroker(t *testing.T) {
	beforeAMove(t, func(f *fleet, c *StaticCluster) {
		member := c.B.Dial()
		member.Beat("c", Consumer(f, "g", 1, "T X"))
		c.A.Dial().Beat("c", Consumer(f, "g", 1, "T X"))
		pull := func(p *Peer, tag string, at codec.QueueOffset) {
			p.Do(PullWith("g", "T", 1, at, func(h *codec.PullMessageHeader) { h.Subscription = []byte(tag) }))
		}
		pull(c.B.Peer, "*", 0)
		pull(member, "X", 0)
		pull(c.B.Peer, "*", 0)
		member.Commit("g", "T", 1, 100)
		require.Equal(f, []string{"healthy: "}, f.findings())
	})
}

func TestDiagnosisKnowsWhoReadsAFormerSegmentWithoutItsReport(t *testing.T) {
	for _, pulls := range []bool{true, false} {
		afterAMove(t, func(f *fleet, c *StaticCluster) {
			member := c.B.Dial()
			member.Beat("c", Consumer(f, "g", 1, "T *"))
			c.A.Dial().Beat("c", Consumer(f, "g", 1, "T *"))
			if pulls {
				member.Do(PullRequest("g", "T", 1, 1, 0))
			}
			Elapse(time.Minute)
			got := f.findings()
			require.Equal(f, !pulls, slices.Contains(got, "unowned-queue: "), got)
		})
	}
}
