package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/coldctr"
	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// coldConf counts everything as cold.
const coldConf = "coldDataFlowControlEnable=true\naccessMessageInMemoryHotRatio=0\ncgColdReadThreshold=100\n"

// tenColdMessages starts a broker with the group g and the messages "0" to "9" in T.
func tenColdMessages(t *testing.T, properties string) *Instance {
	b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: coldConf})
	b.CreateGroup("g", nil)
	for i := range 10 {
		b.MustSend("T", 0, properties, fmt.Sprint(i))
	}
	b.WaitQueue("T", 0, 10)
	return b
}

// A group over its threshold is slowed down until the counts are cleared: a pull consumer waits and gets one message, a
// push consumer is told to come back.
func TestColdFlowControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tenColdMessages(t, "")
		pull := func(at codec.QueueOffset) (n int, took time.Duration) {
			began := time.Now()
			answer, _ := b.Pull("T", 0, at)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			return len(Bodies(t, answer)), time.Since(began)
		}
		n, took := pull(0)
		require.Equal(t, 10, n)
		require.Zero(t, took)
		n, took = pull(0)
		require.Equal(t, 1, n, "one message")
		require.GreaterOrEqual(t, took, coldHoldTime)
		require.LessOrEqual(t, took, coldHoldTime+2*coldHoldInterval)
		b.Beat("c", Consumer(t, "push", 1, "T *"))
		busy := func() bool {
			answer := b.Do(PullWith("push", "T", 0, 0, func(h *codec.PullMessageHeader) {}))
			if answer.Code == codec.RespSystemBusy {
				require.Equal(t, "This consumer group is reading cold data. It has been flow control", answer.Remark)
			}
			return answer.Code == codec.RespSystemBusy
		}
		require.False(t, busy())
		require.True(t, busy())
		time.Sleep(coldctr.Interval)
		require.False(t, busy())
	})
}

func TestColdPullIsServedWhileFiltersDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tenColdMessages(t, "TAGS\x01A")
		pull := func(expression string) []string {
			p, c := b.Dial(), Consumer(t, "g", 1, "T "+expression)
			c.ConsumeType = body.ConsumeActively
			p.Beat(expression, c)
			return Bodies(t, AwaitFor(t, p.Begin(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
				h.SysFlag, h.SubVersion = 0, 1
			})), time.Minute))
		}
		require.Len(t, pull("A"), 10)
		require.Equal(t, []string{"0"}, pull("A||B"))
	})
}

// Who waits when the broker stops, or has gone, does no harm.
func TestColdHoldEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: coldConf})
		b.CreateGroup("g", nil)
		for range 3 {
			b.MustSend("T", 0, "", "m")
		}
		b.WaitQueue("T", 0, 3)
		b.Pull("T", 0, 0)
		gone := b.Dial()
		gone.Begin(PullRequest("g", "T", 0, 0, 0))
		synctest.Wait()
		gone.Conn.Close()
		time.Sleep(coldHoldTime + 2*coldHoldInterval)
		b.Pull("T", 0, 0)
		b.Begin(PullRequest("g", "T", 0, 0, 0))
		synctest.Wait()
	})
}

func TestColdRequests(t *testing.T) {
	b := StartBroker(t, "cgColdReadThreshold=1234\n")
	info := func() (i coldctr.Info) {
		b.MustCall(codec.ReqGetColdDataFlowCtrInfo, nil, &i)
		return i
	}
	require.EqualValues(t, 1234, info().CgColdReadThreshold)
	set := func(text string) int { return b.Call(codec.ReqUpdateColdDataFlowCtrConfig, nil, []byte(text)).Code }
	require.Equal(t, codec.RespSuccess, set("g1=100\ng2=200\n"))
	require.Equal(t, codec.RespInvalidParameter, set("g1=300\ng3=many\n"))
	require.Equal(t, codec.RespSystemError, set("g1=\\u12"))
	require.Equal(t, map[string]int64{"g1": 100, "g2": 200}, info().ConfigTable, "all or nothing")
	require.Equal(t, codec.RespSuccess, b.Call(codec.ReqRemoveColdDataFlowCtrConfig, nil, []byte("g1")).Code)
	require.Equal(t, map[string]int64{"g2": 200}, info().ConfigTable)

	mode := func(fields map[string]string) *codec.Command {
		req := codec.NewRequest(codec.ReqSetCommitLogReadMode)
		for k, v := range fields {
			req.Set(k, v)
		}
		return b.Do(req)
	}
	answer := mode(map[string]string{"READ_AHEAD_MODE": "1"})
	require.Equal(t, "set commitlog readahead mode success, mode: 1", answer.Remark)
	require.False(t, b.Store().ReadAhead())
	require.Equal(t, codec.RespInvalidParameter, mode(map[string]string{"READ_AHEAD_MODE": "2"}).Code)
	require.Equal(t, codec.RespSystemError, mode(map[string]string{"READ_AHEAD_MODE": "x"}).Code)
	require.Equal(t, codec.RespSystemError, mode(nil).Code)
	require.Equal(t, codec.RespSuccess, mode(map[string]string{"READ_AHEAD_MODE": "0"}).Code)
	require.True(t, b.Store().ReadAhead())
}

// How long a cold pull is delayed, and how often delayed pulls are released.
const coldHoldTime, coldHoldInterval = 3 * time.Second, time.Second
