package messaging_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// coldDisk is a file system whose log is in memory or not, as the test says.
func coldDisk() (fsys *vfs.MemFS, cold *atomic.Bool) {
	cold = &atomic.Bool{}
	return vfs.NewMemWith(vfs.MemOptions{Resident: func(name string, _, _ int64) (bool, error) {
		return !cold.Load() || !strings.Contains(name, "/commitlog/"), nil
	}}), cold
}

// What is not in memory is read in the pull pool.
func TestColdReads(t *testing.T) {
	fsys, cold := coldDisk()
	b := Start(t, Setup{FS: fsys})
	b.CreateGroup("g", nil)
	b.MustSend("T", 0, "", "first")
	b.WaitQueue("T", 0, 1)
	b.Pull("T", 0, 0) // a first pull leaves the loop in any case
	b = b.Restart()   // what was just written would be in memory
	cold.Store(true)
	p := NewLoop(t, b, PullRequest("g", "T", 0, 0, 0))
	require.Empty(t, p.Answers(t), "not on the loop")
	answer, _ := b.Pull("T", 0, 0)
	require.Equal(t, []string{"first"}, Bodies(t, answer))

}

// Where a group reads from is suggested as its configuration says.
func TestSuggestedBroker(t *testing.T) {
	b := StartBroker(t, "slaveReadEnable=true\n")
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.BrokerID = 2 })
	_, h := b.Pull("T", 0, 0)
	require.EqualValues(t, 2, h.SuggestWhichBrokerID)
	b = StartBroker(t, "")
	b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.BrokerID = 2 })
	_, h = b.Pull("T", 0, 0)
	require.EqualValues(t, codec.MasterID, h.SuggestWhichBrokerID)
}

// Bits of the sysFlag that only the broker sets do no harm when a client sets them.
func TestForgedSysFlag(t *testing.T) {
	b := StartBroker(t, "")
	for _, flag := range []int32{codec.SysFlagBornHostV6 | codec.SysFlagStoreHostV6, codec.SysFlagTransactionCommit,
		codec.SysFlagMultiTags, -1 &^ (codec.SysFlagTransactionMask | codec.SysFlagInnerBatch)} {
		answer := b.Do(SendWith("T", []byte("m"), func(h *codec.SendMessageHeader) { h.SysFlag = flag }))
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
	}
	b.WaitQueue("T", 0, 4)
	for _, rec := range b.All("T", 0) {
		require.Equal(t, "m", string(rec.Body))
		require.Equal(t, b.LocalAddr().String(), rec.BornHost.String())
		require.Zero(t, rec.SysFlag&(codec.SysFlagBornHostV6|codec.SysFlagTransactionMask))
	}
	answer, _ := b.Pull("T", 0, 0)
	require.Len(t, Bodies(t, answer), 4)
}

// Both ways of transfer give the same bytes.
func TestTransferByHeap(t *testing.T) {
	var got [2][]byte
	for i, conf := range []string{"transferMsgByHeap=true\n", "transferMsgByHeap=false\n"} {
		b := StartBroker(t, conf+"mappedFileSizeCommitLog=65536\n")
		for range 100 { // over two files
			b.MustSend("T", 0, "UNIQ_KEY\x01u", strings.Repeat("x", 1000))
		}
		b.WaitQueue("T", 0, 100)
		for at := codec.QueueOffset(0); at < 100; {
			answer, h := b.Pull("T", 0, at)
			require.Equal(t, codec.RespSuccess, answer.Code)
			for _, rec := range Records(t, answer.Body) {
				got[i] = append(got[i], rec.Body...)
			}
			at = h.NextBeginOffset
		}
	}
	require.Equal(t, got[0], got[1])
	require.Len(t, got[0], 100000)
}

// litePullMessageEnable=false refuses request 361 only.
func TestLitePullDisabled(t *testing.T) {
	b := StartBroker(t, "litePullMessageEnable=false\n")
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	req := PullRequest("g", "T", 0, 0, 0)
	req.Code = codec.ReqLitePullMessage
	answer := b.Do(req)
	require.Equal(t, codec.RespNoPermission, answer.Code)
	require.Contains(t, answer.Remark, "for lite pull consumer is forbidden")
	answer, _ = b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSuccess, answer.Code)
}

// A broker without read permission serves no pulls.
func TestPullWithoutBrokerPermission(t *testing.T) {
	b := StartBroker(t, "brokerPermission=2\n")
	b.MustSend("T", 0, "", "m")
	answer, _ := b.Pull("T", 0, 0)
	require.Equal(t, codec.RespNoPermission, answer.Code)
	require.Contains(t, answer.Remark, "pulling message is forbidden")
}

// longPollingEnable=false waits shortPollingTimeMills only.
func TestShortPolling(t *testing.T) {
	b := StartBroker(t, "longPollingEnable=false\nshortPollingTimeMills=50\n")
	b.CreateTopic("T", 1, 6)
	answer, _ := b.Pulled(Await(t, b.Begin(PullRequest("g", "T", 0, 0, MaxSuspend))))
	require.Equal(t, codec.RespPullNotFound, answer.Code)
}
