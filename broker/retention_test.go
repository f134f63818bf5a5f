package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
)

const waitingConf = popConf + "mappedFileSizeCommitLog=65536\nmessageDelayLevel=1s 40s\ntimerRollWindowSlot=16\n" +
	"popFromRetryProbability=0\nautoCreateTopicEnable=false\n"

// elapse lets virtual time pass.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// startWaiting starts a broker in virtual time with the topic T and a clock that can step.
func startWaiting(t *testing.T, conf string) (*testBroker, *clock.Stepped) {
	c := clock.NewStepped(clock.System)
	b := start(t, setup{virtual: true, fs: vfs.NewMem(), clock: c, conf: waitingConf + conf})
	b.createTopic("T", 2, codec.PermRead|codec.PermWrite)
	elapse(100 * time.Millisecond)
	return b, c
}

// popAs pops for a group, with an invisible time of 40 s.
func (b *testBroker) popAs(groupName, topicName string, alter ...func(h *codec.PopMessageRequestHeader)) *codec.Command {
	b.t.Helper()
	elapse(10 * time.Millisecond)
	return b.do(popRequest(topicName, -1, 32, 40*time.Second, 0, func(h *codec.PopMessageRequestHeader) {
		h.ConsumerGroup, h.BornTime = groupName, 0
		for _, f := range alter {
			f(h)
		}
	}))
}

func inOrder(h *codec.PopMessageRequestHeader) { h.Order = true }

// waitingKinds make the message "m" of topic T, with more properties, wait for 40 s. The function that they return tells
// what a consumer gets. It is nil if the send was refused as illegal.
var waitingKinds = map[string]func(b *testBroker, props string) func(b *testBroker) []string{
	"delay": func(b *testBroker, props string) func(*testBroker) []string {
		return b.sendWaiting("DELAY\x012\x02" + props)
	},
	"timer": func(b *testBroker, props string) func(*testBroker) []string {
		return b.sendWaiting("TIMER_DELAY_SEC\x0140\x02" + props)
	},
	"half": func(b *testBroker, props string) func(*testBroker) []string { return b.prepareWaiting(props) },
	"timed half": func(b *testBroker, props string) func(*testBroker) []string {
		return b.prepareWaiting("TIMER_DELAY_SEC\x011\x02" + props)
	},
	"retry": func(b *testBroker, props string) func(*testBroker) []string {
		if b.sendWaiting(props) == nil {
			return nil
		}
		require.Zero(b.t, b.sendBack("g", b.all("T", 1)[0].PhyOffset, 2, nil).Code)
		return func(b *testBroker) []string { return bodies(b.t, b.do(pullRequest("g", "%RETRY%g", 0, 0, 0))) }
	},
	"pop":         func(b *testBroker, props string) func(*testBroker) []string { return b.popWaiting(props) },
	"orderly pop": func(b *testBroker, props string) func(*testBroker) []string { return b.popWaiting(props, inOrder) },
}

func (b *testBroker) sendWaiting(props string) func(*testBroker) []string {
	answer := b.send("T", 1, props, []byte("m"))
	if answer.Code == codec.RespMessageIllegal {
		return nil
	}
	require.Zero(b.t, answer.Code, answer.Remark)
	elapse(10 * time.Millisecond)
	return func(b *testBroker) []string { return texts(b.all("T", 1)) }
}

func (b *testBroker) prepareWaiting(props string) func(*testBroker) []string {
	got := b.sendWaiting(halfProps("pg") + props)
	if got == nil {
		return nil
	}
	end := codec.EndTransactionRequestHeader{ProducerGroup: "pg", MsgID: "m",
		CommitLogOffset: b.all(codec.HalfTopic, 0)[0].PhyOffset}
	return func(b *testBroker) []string {
		b.endTransaction(end, codec.SysFlagTransactionCommit)
		elapse(3 * time.Second)
		return got(b)
	}
}

func (b *testBroker) popWaiting(props string, alter ...func(*codec.PopMessageRequestHeader)) func(*testBroker) []string {
	if b.sendWaiting(props) == nil {
		return nil
	}
	got := func(b *testBroker) []string { return bodies(b.t, b.popAs("g", "T", alter...)) }
	require.Equal(b.t, []string{"m"}, got(b))
	return got
}

// eachWaitingKind runs f in virtual time for every kind and variant.
func eachWaitingKind[V any](t *testing.T, variants []V, f func(t *testing.T, kind string, variant V)) {
	for _, kind := range slices.Sorted(maps.Keys(waitingKinds)) {
		for _, v := range variants {
			t.Run(fmt.Sprint(kind, "/", v), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { f(t, kind, v) }) })
		}
	}
}

// finishLogFile writes until the first log file has a successor.
func (b *testBroker) finishLogFile() {
	b.createTopic("filler", 1, codec.PermRead|codec.PermWrite)
	for range 2 {
		b.mustSend("filler", 0, "", strings.Repeat("x", 40<<10))
	}
	elapse(time.Second)
}

// expireFirstLogFile makes the first log file old and asks for its deletion.
func (b *testBroker) expireFirstLogFile() {
	require.NoError(b.t, b.store.Flush())
	require.NoError(b.t, b.s.fs.Chtimes("/data/commitlog/00000000000000000000", time.Now().Add(-100*time.Hour)))
	b.store.DeleteExpiredFiles()
	elapse(time.Second)
}

func TestWaitingMessagesHoldTheirFile(t *testing.T) {
	t.Parallel()
	eachWaitingKind(t, []string{"running", "killed", "slave"}, func(t *testing.T, kind, state string) {
		b, _ := startWaiting(t, "")
		got := waitingKinds[kind](b, "")
		b.finishLogFile()
		elapse(5 * time.Second)
		switch state {
		case "killed":
			b = b.kill()
		case "slave":
			b.s.conf += slaveConf
			b = b.restart()
		}
		b.expireFirstLogFile()
		require.Zero(t, b.store.MinPhyOffset())
		if state == "slave" {
			b.s.conf = waitingConf
			b = b.restart()
			b.store.DeleteExpiredFiles()
		}
		elapse(40 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
		elapse(11 * time.Second)
		require.Equal(t, kind == "orderly pop", b.store.MinPhyOffset() == 0, "the file goes when nothing is open in it")
		require.Zero(t, b.store.WaitingMessagesLost())
	})
}

// The check point lies in a later file than its message.
func TestStoredCheckPointHoldsAnEarlierFile(t *testing.T) {
	for _, role := range []string{"", slaveConf} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := startWaiting(t, "")
			b.sendWaiting("")
			b.finishLogFile()
			require.Len(t, bodies(t, b.popAs("g", "T")), 1)
			b.s.conf += role
			b = b.restart()
			b.expireFirstLogFile()
			elapse(30 * time.Second)
			require.Zero(t, b.store.MinPhyOffset())
		})
	}
}

func TestSlaveDeletesWhatWasDelivered(t *testing.T) {
	eachWaitingKind(t, []string{"slave"}, func(t *testing.T, kind, _ string) {
		b, _ := startWaiting(t, "")
		got := waitingKinds[kind](b, "")
		b.finishLogFile()
		elapse(45 * time.Second)
		require.Len(t, got(b), 1)
		b.s.conf += slaveConf
		b = b.restart()
		b.expireFirstLogFile()
		require.Equal(t, kind == "orderly pop", b.store.MinPhyOffset() == 0)
	})
}

func TestFullDiskAndWaitingMessages(t *testing.T) {
	eachWaitingKind(t, []bool{true, false}, func(t *testing.T, kind string, forced bool) {
		b, _ := startWaiting(t, fmt.Sprintf("cleanFileForciblyEnable=%v\n", forced))
		got := waitingKinds[kind](b, "")
		b.finishLogFile()
		b.s.fs.(*vfs.MemFS).SetUsage(&vfs.DiskUsage{UsedRatio: 0.99})
		elapse(80 * time.Second)
		b.s.fs.(*vfs.MemFS).SetUsage(nil)
		elapse(15 * time.Second)
		if !forced {
			require.Equal(t, []string{"m"}, got(b))
			return
		}
		require.Equal(t, "1", b.RuntimeInfo()["waitingMessagesLost"])
		require.Contains(t, b.log.String(), "waiting messages lost")
	})
}

func TestLargePropertiesComeBackOrAreRefused(t *testing.T) {
	eachWaitingKind(t, []int{32380, 32500, 32620, 32655}, func(t *testing.T, kind string, n int) {
		b, _ := startWaiting(t, "")
		got := waitingKinds[kind](b, property("p", n))
		if got == nil {
			require.Greater(t, n, 32380)
			require.NotContains(t, []string{"pop", "retry"}, kind)
			return
		}
		elapse(43 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
	})
}

// A damaged record costs its own message only, and a lost check point not even that.
func TestLostRecordBlocksNoService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "")
		b.popWaiting("")
		for _, props := range []string{"DELAY\x012", "TIMER_DELAY_SEC\x0140"} {
			b.mustSend("T", 0, props, "damaged")
			b.mustSend("T", 0, props, "intact")
		}
		half := b.sendHalf("T", "pg", "damaged")
		elapse(time.Second)
		require.NoError(t, b.s.fs.(*vfs.MemFS).Corrupt("/data/commitlog/00000000000000000000", 0, 8192, func(data []byte) {
			copy(data, strings.NewReplacer("damaged", "dAmaged", "reviveTime", "rEviveTime").Replace(string(data)))
		}))
		require.NotZero(t, b.endTransaction(half, codec.SysFlagTransactionCommit).Code)
		elapse(105 * time.Second)
		require.ElementsMatch(t, []string{"intact", "intact", "m"}, bodies(t, b.popAs("g", "T")))
	})
}
