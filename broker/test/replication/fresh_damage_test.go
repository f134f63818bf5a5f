package replication_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// Consumers' reads skip the checksum of a record that is still in memory. Whoever copies a message must not, or it would
// find the damage by itself, and give the message up although the replicas have it.

const freshConf = "scrubBytesPerSecond=0\n"

// damageLast changes the last stored body that is the given text, while the broker runs.
func damageLast(t *testing.T, b *Instance, text string) {
	log, err := vfs.ReadFile(b.Setup.FS, FirstLog)
	require.NoError(t, err)
	at := bytes.LastIndex(log, append([]byte{0, 0, 0, byte(len(text))}, text...))
	require.Positive(t, at)
	Patch(t, b.Setup.FS, FirstLog, int64(at+4), []byte("?"))
}

func TestWaitingMessageThatIsDamagedOnARunningMasterIsRestored(t *testing.T) {
	for _, kind := range []string{"delay", "timer", "half", "timed half", "retry", "pop"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := startVirtualQuorum(t, freshConf).replicas[0]
				b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
				got := WaitingKinds[kind](b, "")
				damageLast(t, b, "m")
				producer := b.Dial()
				producer.Produce("p", "pg")
				Elapse(90 * time.Second)
				require.Equal(t, strings.HasSuffix(kind, "half"), len(producer.Checks()) > 0, "whether its producer is asked")
				require.Equal(t, []string{"m"}, got(b))
			})
		})
	}
}

func TestRetryThatIsDamagedOnARunningMasterReachesAGroupThatChangesToPulls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startVirtualQuorum(t, freshConf).replicas[0]
		b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
		b.PopWaiting("")
		Elapse(45 * time.Second)
		damageLast(t, b, "m")
		b.Beat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
		Elapse(time.Minute)
		require.Equal(t, []string{"m"}, Bodies(t, b.Do(PullRequest("g", codec.RetryTopic("g"), 0, 0, 0))))
	})
}

// withFreshQuorum runs a test on the master of a quorum that has the topic T.
func withFreshQuorum(t *testing.T, name string, test func(t *testing.T, b *Instance)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := startVirtualQuorum(t, freshConf).replicas[0]
			b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
			test(t, b)
		})
	})
}

func TestHalfMessageThatNamesAnotherPlaceIsStillCommitted(t *testing.T) {
	for name, place := range map[string]func(codec.Record) int{"topic": InTopic,
		"queue offset": func(codec.Record) int { return InQueueOffset }} {
		withFreshQuorum(t, name, func(t *testing.T, b *Instance) {
			b.SendHalf("T", "pg", "first")
			b.SendHalf("T", "pg", "second")
			Elapse(time.Second)
			half := b.All(codec.HalfTopic, 0)[0]
			b.Damage(half, place(half))
			producer := b.Dial()
			producer.Produce("p", "pg")
			Elapse(90 * time.Second)
			for _, question := range producer.Checks() {
				b.EndTransaction(AnswerTo("pg", question), codec.SysFlagTransactionCommit)
			}
			Elapse(time.Second)
			require.ElementsMatch(t, []string{"first", "second"}, Texts(b.All("T", 1)))
		})
	}
}

func TestSendBackHasADamagedMessageRestored(t *testing.T) {
	withFreshQuorum(t, "dead letter", func(t *testing.T, b *Instance) {
		at := LogOffset(t, b.MustSend("T", 0, "", "m"))
		b.WaitQueue("T", 0, 1)
		damageLast(t, b, "m")
		require.Equal(t, codec.RespSystemError, b.SendBack("g", at, -1, nil).Code)
		Elapse(time.Second)
		Permitted(t, b.SendBack("g", at, -1, nil))
		require.Equal(t, []string{"m"}, b.DeadLetters("g"))
	})
}

func TestPopsSkipNoMessageOfADamagedBatch(t *testing.T) {
	for _, scope := range []string{"", "queue", "key"} {
		withFreshQuorum(t, scope, func(t *testing.T, b *Instance) {
			b.CreateBatchTopic("B", 1)
			if scope != "" {
				b.SetOrderScope(scope)
			}
			for _, name := range []string{"a", "b", "c"} {
				entries := append(BatchEntry(t, name+"1", ""), BatchEntry(t, name+"2", "")...)
				Permitted(t, b.Do(BatchRequest("B", Uniq(name), entries)))
			}
			b.WaitQueue("B", 0, 6)
			damageLast(t, b, "b2")
			var got []string
			for range 4 {
				popped, _ := PopAnswer(t, b.PopAs("g", "B", func(h *codec.PopMessageRequestHeader) { h.Order = scope != "" }))
				for _, m := range popped {
					got = append(got, m.Body)
					b.MustAck(m)
				}
				Elapse(time.Second)
			}
			require.Equal(t, []string{"a1", "a2", "b1", "b2", "c1", "c2"}, got)
		})
	}
}

// When an ordered message comes again, so do the later ones of its key.
func TestOrderedPopWaitsForTheKeyOfADamagedMessage(t *testing.T) {
	withFreshQuorum(t, "queue", func(t *testing.T, b *Instance) {
		b.SetOrderScope("queue")
		b.SendKeyed("k:1", "k:2")
		first, _ := PopAnswer(t, b.PopAs("g", "T", InOrder))
		b.MustAck(first[1])
		startReplica := b.AbsentReplica()
		damageLast(t, b, "2")
		Elapse(time.Minute)
		require.Empty(t, b.Store().QueueEntries("T", 0, 1, 1))
		require.Empty(t, b.PopAs("g", "T", InOrder).Body)
		startReplica()
		require.Equal(t, []string{"1", "2"}, Bodies(t, b.PopAs("g", "T", InOrder)))
	})
}

// A broker that returns the popped message of another one pulls it, and refuses a damaged one.
func TestPullOfAPoppedMessageHasItRestored(t *testing.T) {
	withFreshQuorum(t, "body", func(t *testing.T, b *Instance) {
		b.SendKeyed(":m")
		b.WaitQueue("T", 0, 1)
		damageLast(t, b, "m")
		pull := func() *codec.Command {
			return b.Do(PullWith(codec.ReviveGroup, "T", 0, 0, func(h *codec.PullMessageHeader) { h.MaxMsgNums = 1 }))
		}
		pull()
		Elapse(time.Second)
		require.Equal(t, []string{"m"}, Bodies(t, pull()))
	})
}

func TestSearchPassesNoDamagedMessage(t *testing.T) {
	withFreshQuorum(t, "body", func(t *testing.T, b *Instance) {
		b.SendKeyed(":m")
		b.WaitQueue("T", 0, 1)
		damageLast(t, b, "m")
		search := func() *codec.Command {
			return b.Call(codec.ReqSearchMessages, &insight.SearchHeader{Topic: "T", To: 1, Limit: 9, Contains: "m"}, nil)
		}
		search()
		Elapse(time.Second)
		require.Equal(t, []string{"m"}, Bodies(t, search()))
	})
}
