package messaging_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// Over a kill: what an answer promised about offsets is on the disk.
func TestOffsetPromisesSurviveKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "flushConsumerOffsetInterval=3600000\nflushDiskType=SYNC_FLUSH\n")
		fill := func(from, to int) {
			for i := from; i < to; i++ {
				b.MustSend("T", 0, "", fmt.Sprint(i))
			}
			b.WaitQueue("T", 0, to)
		}
		b.CreateGroup("G", nil)
		fill(0, 20)
		b.Commit("G", "T", 0, 20)
		require.NoError(t, b.Offsets.Persist())
		b.RemoveTopic("T")
		b = b.Kill()
		b.CreateTopic("T", 4, 6)
		require.EqualValues(t, -1, b.OffsetOfGroup("G", "T", 0))
		fill(0, 10)
		answer, h := b.Pull("T", 0, 0)
		require.Len(t, Bodies(t, answer), 10)
		require.EqualValues(t, 10, h.MaxOffset)

		b.Commit("G", "T", 0, 9)
		require.Equal(t, codec.RespSuccess, b.ResetOffset(func(h *codec.ResetOffsetRequestHeader) { h.Timestamp = 0 }).Code)
		b = b.Kill()
		require.EqualValues(t, 0, b.OffsetOfGroup("G", "T", 0))

		b.Commit("G", "T", 0, 5)
		require.NoError(t, b.Offsets.Persist())
		clean := &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G", CleanOffset: true}
		b.MustCall(codec.ReqDeleteSubscriptionGroup, clean, nil)
		b = b.Kill()
		b.CreateGroup("G", nil)
		require.EqualValues(t, -1, b.OffsetOfGroup("G", "T", 0))
	})
}

// Offsets that are left over from a topic that is gone, as Java's broker keeps them, are not inherited by
// one that is made anew; those of a topic with messages are not touched, whatever happens to its configuration.
func TestLeftOverOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		b.CreateGroup("G", nil)
		b.CreateTopic("keep", 1, 6)
		b.MustSend("keep", 0, "", "m")
		b.WaitQueue("keep", 0, 1)
		b.Commit("G", "keep", 0, 1)
		require.NoError(t, b.Offsets.Commit(b.Addr(), "G", "T", 0, 1000)) // no such topic
		b = b.Restart()
		require.EqualValues(t, 1000, b.OffsetOfGroup("G", "T", 0))
		b.MustSend("T", 0, "", "makes it")
		require.EqualValues(t, -1, b.OffsetOfGroup("G", "T", 0))
		require.NoError(t, b.Offsets.Commit(b.Addr(), "G", "U", 0, 1000))
		b.CreateTopic("U", 1, 6)
		require.EqualValues(t, -1, b.OffsetOfGroup("G", "U", 0))
		b.CreateTopic("keep", 4, 6)
		require.EqualValues(t, 1, b.OffsetOfGroup("G", "keep", 0))
	})
}

// No parked pull is left behind, whatever happens to its topic, its queue and its offsets: when all is quiet everyone
// who still waits does so at the end of a queue that his topic has, and without a reset that waits for him.
func TestParkedPullsFollowTheirQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := rand.Uint64()
		rnd := rand.New(rand.NewPCG(seed, 1))
		defer func() {
			if t.Failed() {
				t.Log("seed", seed)
			}
		}()
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "serverChannelMaxIdleTimeSeconds=1000000\n"})
		b.CreateGroup("G", nil)
		type waiting struct {
			queueID int
			at      codec.QueueOffset
			answer  <-chan *codec.Command
		}
		var parked []waiting
		pull := func() (begin func()) {
			q, c := rnd.IntN(4), b.Dial()
			at := b.Store().MaxOffset("T", int32(q))
			req, answer := PullRequest("G", "T", q, at, MaxSuspend), make(chan *codec.Command, 1)
			parked = append(parked, waiting{q, at, answer})
			return func() {
				if _, err := c.Go(req, func(a *codec.Command, _ error) { answer <- a }); err != nil {
					answer <- nil
				}
			}
		}
		changes := []func(){
			func() { b.Send("T", rnd.IntN(4), "", []byte("m")) }, // may make the topic
			func() { b.Send("T", rnd.IntN(4), "", []byte("m")) },
			func() { b.Call(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil) },
			func() { b.CreateTopic("T", int32(1+rnd.IntN(4)), 6) },
			func() {
				b.ResetOffset(func(h *codec.ResetOffsetRequestHeader) { h.Timestamp = int64(rnd.IntN(2)) - 1 })
			},
		}
		for range 300 {
			switch rnd.IntN(3) {
			case 0:
				changes[rnd.IntN(len(changes))]()
			case 1:
				pull()()
			default: // at the same time
				go pull()()
				changes[rnd.IntN(len(changes))]()
			}
			synctest.Wait()
			left := parked[:0]
			for _, w := range parked {
				select {
				case answer := <-w.answer:
					require.NotNil(t, answer)
					continue
				default:
				}
				left = append(left, w)
				top := b.Topics.Get("T")
				require.NotNil(t, top, "waits on a topic that is gone")
				require.Less(t, int32(w.queueID), top.Config.ReadQueueNums)
				require.Equal(t, b.Store().MaxOffset("T", int32(w.queueID)), w.at)
				require.False(t, b.Offsets.HasReset("T", "G", int32(w.queueID)))
			}
			parked = left
			require.Equal(t, len(parked), b.Parked())
			time.Sleep(time.Second)
		}
	})
}

// Messages that an ordered group gives up on go to the dead letters: a retry topic would bring them back out of order.
// Suspending a queue is the client's own business: the message is not acknowledged and not sent back.
func TestSuspendedQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		b.CreateTopic("T", 1, 6)
		b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 3 })
		for i := range 3 {
			b.MustSend("T", 0, "", fmt.Sprint(i))
		}
		b.WaitQueue("T", 0, 3)
		c := b.Dial()
		c.Beat("c1", Consumer(t, "G", 1, "T *"))
		q := b.Self.Queue("T", 0)
		require.Len(t, c.Lock("G", "c1", q), 1)
		// Suspended for minutes: the lock is renewed, the offset stays, nobody else gets the queue.
		other := b.Dial()
		other.Beat("c2", Consumer(t, "G", 1, "T *"))
		for range 10 {
			time.Sleep(20 * time.Second)
			c.Beat("c1", Consumer(t, "G", 1, "T *"))
			other.Beat("c2", Consumer(t, "G", 1, "T *"))
			require.Len(t, c.Lock("G", "c1", q), 1)
			require.Empty(t, other.Lock("G", "c2", q))
		}
		// It gives up, as Java's client does: by a message to the retry topic with its counts.
		req := SendWith(codec.RetryTopic("G"), []byte("0"), func(h *codec.SendMessageHeader) {
			h.ReconsumeTimes, h.MaxReconsumeTimes, h.HasMax = 1, 3, true
			h.Properties = codec.Field{Value: []byte("DELAY\x014\x02RETRY_TOPIC\x01T")}
		})
		require.Equal(t, codec.RespSuccess, c.Do(req).Code)
		c.Commit("G", "T", 0, 1)
		synctest.Wait()
		dead := b.All(codec.DLQTopic("G"), 0)
		require.Len(t, dead, 1)
		require.Equal(t, "0", string(dead[0].Body))
		require.Zero(t, b.Store().MaxOffset(codec.RetryTopic("G"), 0))
		answer, _ := b.Pulled(c.Do(PullRequest("G", "T", 0, 1, 0)))
		require.Equal(t, []string{"1", "2"}, Bodies(t, answer), "in order behind it")
	})
}
