package messaging_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/inside"
	"skylark/codec"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// Under SYNC_FLUSH nothing is answered before it is on the disk, and all that waits leaves with one flush.
func TestAnswersWaitForTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: "flushDiskType=SYNC_FLUSH\n"})
		b.CreateGroup("G", nil)
		first := LogOffset(t, b.MustSend("T", 0, "", "first"))
		release := d.Stall(t)
		var answers []<-chan *codec.Command
		for i := range 20 {
			answers = append(answers, b.Begin(SendRequest("T", 0, "", []byte(fmt.Sprint(i)))))
		}
		synctest.Wait()
		other := b.Dial()
		answers = append(answers, other.Begin(BatchRequest("T", "", BatchEntry(t, "batch", ""))),
			other.Begin(Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: first,
				Group: "G", DelayLevel: 1}, nil)))
		time.Sleep(4 * time.Second)
		for _, ch := range answers {
			require.Empty(t, ch, "answered before the flush")
		}
		// Who does not want to wait gets his answer.
		require.Equal(t, codec.RespSuccess, other.Send("T", 0, "WAIT\x01false", []byte("no wait")).Code)
		release()
		for i, ch := range answers {
			answer := Await(t, ch)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			if i < 20 {
				require.Equal(t, fmt.Sprint(i+1), answer.Get("queueOffset"))
			}
		}
		// The power goes: all that was answered is there.
		s := b.Setup
		s.FS = d.Mem.CrashClone(1)
		b = Start(t, s)
		b.WaitQueue("T", 0, 22)
		require.GreaterOrEqual(t, len(b.All("T", 0)), 22)
	})
}

// A disk that hangs is told after syncFlushTimeout: 10, with the place of the message, which is stored all
// the same.
func TestFlushTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: "flushDiskType=SYNC_FLUSH\nsyncFlushTimeout=3000\n"})
		b.CreateGroup("G", nil)
		at := LogOffset(t, b.MustSend("T", 0, "", "first"))
		release := d.Stall(t)
		began := time.Now()
		sent := b.Begin(SendRequest("T", 0, "", []byte("second")))
		back := b.Begin(Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at,
			Group: "G", DelayLevel: 1}, nil))
		answer := Await(t, sent)
		require.InDelta(t, 3, time.Since(began).Seconds(), 0.1)
		require.Equal(t, codec.RespFlushDiskTimeout, answer.Code)
		require.Equal(t, "1", answer.Get("queueOffset"), "clients read the answer as a send result")
		require.NotEmpty(t, answer.Get("msgId"))
		answer = Await(t, back)
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Equal(t, "FLUSH_DISK_TIMEOUT", answer.Remark)
		release()
		require.Equal(t, codec.RespSuccess, b.Send("T", 0, "", []byte("third")).Code)
		b.WaitQueue("T", 0, 3)
	})
}

// A flush that failed refuses what waited and all that comes, with the reason; reading goes on.
func TestFlushFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: "flushDiskType=SYNC_FLUSH\n"})
		b.MustSend("T", 0, "", "first")
		b.WaitQueue("T", 0, 1)
		d.Fails.Store(true)
		for range 2 {
			answer := b.Send("T", 0, "", []byte("lost"))
			require.Equal(t, codec.RespServiceNotAvailable, answer.Code)
			require.Contains(t, answer.Remark, "service not available now.")
			require.Contains(t, answer.Remark, "the disk is broken", "the reason is there")
		}
		answer, _ := b.Pull("T", 0, 0)
		require.Equal(t, codec.RespSuccess, answer.Code)
		require.Equal(t, "first", Bodies(t, answer)[0])
	})
}

// A full disk answers 14, so that clients try another broker, and the broker recovers when there is room.
func TestDiskFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		b := Start(t, Setup{FS: fsys, Virtual: true, Conf: "serverChannelMaxIdleTimeSeconds=100000\n" +
			"mappedFileSizeCommitLog=65536\n"})
		b.MustSend("T", 0, "", "first")
		synctest.Wait()
		fsys.SetLimit(fsys.UsedBytes()) // no further file
		refused := 0
		for range 40 {
			answer := b.Send("T", 0, "", []byte(strings.Repeat("x", 8<<10)))
			if answer.Code != codec.RespSuccess {
				require.Equal(t, codec.RespServiceNotAvailable, answer.Code, answer.Remark)
				require.Contains(t, answer.Remark, "the broker's disk is full")
				refused++
			}
		}
		require.Positive(t, refused)
		answer, _ := b.Pull("T", 0, 0)
		require.Equal(t, codec.RespSuccess, answer.Code)
		fsys.SetLimit(0)
		time.Sleep(time.Second)
		b.MustSend("T", 0, "", strings.Repeat("x", 8<<10))
		b.WaitQueue("T", 0, 42-refused)

		// The other kind: the ratio of the file system is over the limit.
		u := vfs.NewDiskUsage(100<<30, 1<<30, 1<<30)
		fsys.SetUsage(&u)
		time.Sleep(30 * time.Second)
		answer = b.Send("T", 0, "", []byte("m"))
		require.Equal(t, codec.RespServiceNotAvailable, answer.Code)
		require.Contains(t, answer.Remark, "disk is full")
		fsys.SetUsage(nil)
		time.Sleep(time.Minute)
		b.MustSend("T", 0, "", "m")
	})
}

// While a put hangs in a page fault, sends are refused at once: those that come and those that wait in the
// pool.
func TestPageCacheBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var busy atomic.Bool
		d := NewDisk(errorfs.OpCreate | errorfs.OpAllocate)
		b := Start(t, Setup{FS: d, Virtual: true,
			Conf: "mappedFileSizeCommitLog=65536\nsendMessageThreadPoolNums=1\n" +
				"waitTimeMillsInSendQueue=100000\n", Hooks: inside.Hooks{PageCacheBusy: busy.Load}})
		b.MustSend("T", 0, "", "first")
		b.WaitQueue("T", 0, 1)
		busy.Store(true)
		answer := b.Send("T", 0, "", []byte("m"))
		require.Equal(t, codec.RespSystemBusy, answer.Code)
		require.Equal(t, "[REJECTREQUEST]system busy, start flow control for a while", answer.Remark)
		answer, _ = b.Pull("T", 0, 0)
		require.Equal(t, codec.RespSuccess, answer.Code, "nobody else is concerned")
		busy.Store(false)

		waits := stallPool(b, d)
		busy.Store(true)
		for _, ch := range waits[1:] {
			answer := Await(t, ch)
			require.Equal(t, codec.RespSystemBusy, answer.Code)
			require.Contains(t, answer.Remark, "[PCBUSY_CLEAN_QUEUE]broker busy, start flow control for a while")
		}
		busy.Store(false)
	})
}

// stallPool fills the log so that the only worker waits for the next file, and more sends wait behind it;
// answers[0] is the one under way.
func stallPool(b *Instance, d *Disk) (answers []<-chan *codec.Command) {
	b.T.Helper()
	d.Stall(b.T)
	big := []byte(strings.Repeat("x", 8<<10))
	for {
		ch := b.Begin(SendRequest("T", 0, "", big))
		synctest.Wait()
		if len(ch) == 0 {
			answers = append(answers, ch)
			break
		}
		require.Equal(b.T, codec.RespSuccess, (<-ch).Code)
	}
	for range 10 {
		answers = append(answers, b.Dial().Begin(SendRequest("T", 0, "", big)))
	}
	synctest.Wait()
	require.Equal(b.T, 10, b.Remoting.QueuedSends())
	return answers
}

// A send that waits longer than waitTimeMillsInSendQueue is refused with what the workers do.
func TestFastFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpCreate | errorfs.OpAllocate)
		b := Start(t, Setup{FS: d, Virtual: true,
			Conf: "mappedFileSizeCommitLog=65536\nsendMessageThreadPoolNums=1\n"})
		b.MustSend("T", 0, "", "first")
		began := time.Now()
		waits := stallPool(b, d)
		for _, ch := range waits[1:] {
			answer := Await(t, ch)
			require.Equal(t, codec.RespSystemBusy, answer.Code)
			require.Contains(t, answer.Remark,
				"[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while, period in queue:")
			require.Contains(t, answer.Remark, "size of queue:")
		}
		require.InDelta(t, 200, time.Since(began).Milliseconds(), 30)
		answer, _ := b.Pull("T", 0, 0)
		require.Equal(t, codec.RespSuccess, answer.Code)
		answer = Await(t, waits[0])
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Contains(t, answer.Remark, "create mapped file failed, server is busy or broken.")
	})
}
