package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// bitsConf keeps filter bits, in small files.
const bitsConf = "enablePropertyFilter=true\nenableCalcFilterBitMap=true\nenableConsumeQueueExt=true\n" +
	"mappedFileSizeConsumeQueueExt=4096\n"

// bitsLive is one life: what was stored before is seen by both groups, and what this life adds.
func bitsLive(t *testing.T, b *Instance, from, count int) {
	t.Helper()
	b.Beat("c1", Consumer(t, "g", 1, "T a > 6"), Consumer(t, "h", 1, "T a < 2"))
	check := func(n int) {
		t.Helper()
		var g, h []string
		for i := range n {
			switch a := i % 10; {
			case a > 6:
				g = append(g, fmt.Sprint(i))
			case a < 2:
				h = append(h, fmt.Sprint(i))
			}
		}
		require.Equal(t, g, b.AllOfGroup("g", "T", 1))
		require.Equal(t, h, b.AllOfGroup("h", "T", 1))
	}
	check(from)
	for i := from; i < from+count; i++ {
		b.MustSend("T", 0, fmt.Sprintf("a\x01%d\x02other\x01a\x01", i%10), fmt.Sprint(i))
	}
	b.WaitQueue("T", 0, from+count)
	check(from + count)
}

// Filter bits change nothing of what groups get, over restarts and kill -9, with bits of other lengths and without.
func TestFilterBits(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: bitsConf})
	b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	bitsLive(t, b, 0, 300)
	b = b.Restart()
	bitsLive(t, b, 300, 100)
	b = b.Kill()
	bitsLive(t, b, 400, 100)
	b.Setup.Conf += "expectConsumerNumUseFilter=1000\n"
	b = b.Restart()
	require.Greater(t, b.Options.Config.Store().BitMapLengthConsumeQueueExt, 1000)
	bitsLive(t, b, 500, 100)
	b.Setup.Conf = "enablePropertyFilter=true\n"
	b = b.Kill()
	bitsLive(t, b, 600, 50)
	b.Setup.Conf = bitsConf
	b = b.Restart()
	bitsLive(t, b, 650, 50)
	info, err := vfs.ReadFile(b.Setup.FS, "/data/config/consumerFilter.json")
	require.NoError(t, err)
	require.Contains(t, string(info), `"expression":"a > 6"`)
}

// A message that the bits rule out is not looked at: bits that say so wrongly show it.
func TestFilterBitsSpareTheRecord(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: bitsConf})
	b.Beat("c1", Consumer(t, "g", 1, "T a > 6"))
	born := b.Filters.Lookup("T", "g").BornTime
	b.Eventually(func() bool { return b.Options.Clock.Millis() > born })
	for i := range 10 {
		b.MustSend("T", 0, fmt.Sprintf("a\x01%d", i), fmt.Sprint(i))
	}
	b.WaitQueue("T", 0, 10)
	require.Equal(t, []string{"7", "8", "9"}, b.AllOfGroup("g", "T", 1))
	const name = "/data/consumequeue_ext/T/0/00000000000000000000"
	b.HangUpAndStop()
	f, err := b.Setup.FS.OpenReadWrite(name)
	require.NoError(t, err)
	unit := int64(20 + b.Filters.Bloom().BitCount()/8)
	_, err = f.WriteAt(make([]byte, unit-20), 8*unit+20) // of message 8
	require.NoError(t, err)
	require.NoError(t, f.Close())
	b = Start(t, b.Setup)
	b.Beat("c1", Consumer(t, "g", 1, "T a > 6"))
	require.Equal(t, []string{"7", "9"}, b.AllOfGroup("g", "T", 1))
	b.Beat("c1", Consumer(t, "g", 2, "T a > 5"))
	require.Equal(t, []string{"6", "7", "8", "9"}, b.AllOfGroup("g", "T", 2), "a new condition does not look at old bits")
}

// A retry topic is judged by the condition of the topic that its messages come from, with filterSupportRetry; else by its
// own.
func TestFilterSupportRetry(t *testing.T) {
	f := func(conf string, want ...string) {
		t.Helper()
		b := StartBroker(t, "enablePropertyFilter=true\n"+conf)
		retry := codec.RetryTopic("g")
		b.CreateTopic(retry, 1, codec.PermRead|codec.PermWrite)
		b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
		b.Beat("c1", Consumer(t, "g", 1, "T a > 5", retry+" a = 3"))
		for _, text := range []string{"T 3", "T 7", "U 3", "U 7"} {
			b.MustSend(retry, 0, fmt.Sprintf("RETRY_TOPIC\x01%c\x02a\x01%c", text[0], text[2]), text)
		}
		b.WaitQueue(retry, 0, 4)
		require.Equal(t, want, b.AllOfGroup("g", retry, 1))
		b.Beat("c1", Consumer(t, "g", 2, "T a > 5", retry+" *"))
		require.Equal(t, []string{"T 3", "T 7", "U 3", "U 7"}, b.AllOfGroup("g", retry, 2), "tags are not concerned")
	}
	f("", "T 3", "U 3")
	f("filterSupportRetry=true\n", "T 7", "U 3", "U 7") // nothing is known of U
}

// What parks under filterSupportRetry wakes for what the original topic's condition wants.
func TestFilterSupportRetryWakes(t *testing.T) {
	b := StartBroker(t, "enablePropertyFilter=true\nfilterSupportRetry=true\n")
	retry := codec.RetryTopic("g")
	b.CreateTopic(retry, 1, codec.PermRead|codec.PermWrite)
	b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	b.Beat("c1", Consumer(t, "g", 1, "T a > 5", retry+" a = 3"))
	pulled := b.Begin(PullWith("g", retry, 0, 0, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SubVersion = codec.PullFlagSuspend, 1
		h.SuspendTimeoutMillis = MaxSuspend.Milliseconds()
	}))
	b.Eventually(func() bool { return b.Parked() == 1 })
	b.MustSend(retry, 0, "RETRY_TOPIC\x01T\x02a\x017", "wanted")
	require.Equal(t, []string{"wanted"}, Bodies(t, Await(t, pulled)))
}

// A message that matched and is sent back comes again: the retry topic is subscribed by "*".
func TestRetryUnderFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: bitsConf + "serverChannelMaxIdleTimeSeconds=100000\n"})
		b.CreateGroup("g", nil)
		retry := codec.RetryTopic("g")
		at := LogOffset(t, b.MustSend("T", 0, "a\x017", "again"))
		synctest.Wait()
		b.Beat("c1", Consumer(t, "g", 1, "T a > 5", retry+" *"))
		require.Equal(t, []string{"again"}, b.AllOfGroup("g", "T", 1))
		require.Equal(t, codec.RespSuccess, b.SendBack("g", at, 1, nil).Code)
		time.Sleep(3 * time.Second)
		require.Equal(t, []string{"again"}, b.AllOfGroup("g", retry, 1))
	})
}

// A pop under SQL92 gets what matches, and gets it again when it is not acknowledged.
func TestPopUnderFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, bitsConf)
		b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
		for i := range 10 {
			b.MustSend("T", 0, fmt.Sprintf("a\x01%d", i), fmt.Sprint(i))
		}
		time.Sleep(10 * time.Millisecond)
		popSQL := func() []string {
			out, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 8, 10*time.Second, 0, func(h *codec.PopMessageRequestHeader) {
				h.Exp, h.ExpType = "a > 7", body.ExpressionSQL92
			})))
			return PopTexts(out)
		}
		require.Equal(t, []string{"8", "9"}, popSQL())
		require.Empty(t, popSQL())
		time.Sleep(12 * time.Second)
		require.Equal(t, []string{"8", "9"}, popSQL())
	})
}

// Tags of equal hash are told apart by the consumer, who has to get both, with their tags: as in Java the broker looks at
// hashes alone, with or without units.
func TestTagsOfEqualHash(t *testing.T) {
	require.Equal(t, codec.TagsCode([]byte("Aa")), codec.TagsCode([]byte("BB")))
	f := func(conf string) {
		t.Helper()
		b := StartBroker(t, conf)
		for _, tag := range []string{"Aa", "BB", "C", "Aa"} {
			b.MustSend("T", 0, "TAGS\x01"+tag, tag)
		}
		b.WaitQueue("T", 0, 4)
		b.Beat("c1", Consumer(t, "g", 1, "T Aa"))
		answer := b.PullGroup("g", "T", 0, 1)
		require.Equal(t, []string{"Aa", "BB", "Aa"}, Bodies(t, answer))
		wanted := 0
		for _, rec := range Records(t, answer.Body) {
			if Prop(t, rec, codec.PropTags) == "Aa" {
				wanted++
			}
		}
		require.Equal(t, 2, wanted)
	}
	f("")
	f(bitsConf)
}

// Versions of subscription and filter data: 24, 25, 27, 28.
func TestFilterVersions(t *testing.T) {
	b := StartBroker(t, "enablePropertyFilter=true\n")
	b.MustSend("T", 0, "a\x017", "m")
	b.WaitQueue("T", 0, 1)
	f := func(version int64, want int) {
		t.Helper()
		require.Equal(t, want, b.PullGroup("g", "T", 0, version).Code)
	}
	f(1, codec.RespSubscriptionNotExist)
	b.Beat("c1", Consumer(t, "g", 5, "T a > 5"))
	f(5, codec.RespSuccess)
	f(4, codec.RespSuccess)
	f(6, codec.RespSubscriptionNotLatest)
	older := []*body.SubscriptionData{{Topic: "T", SubString: "a > 5", SubVersion: 3, ExpressionType: body.ExpressionSQL92}}
	b.Filters.DeleteTopic("T")
	f(5, codec.RespFilterDataNotExist)
	require.NoError(t, b.Filters.Register("g", older))
	f(5, codec.RespFilterDataNotLatest)
	f(3, codec.RespSuccess)
}
