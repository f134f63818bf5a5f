package store

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// deleteAsJava leaves a stopped store as Java's broker does after it has deleted topics.
func deleteAsJava(t *testing.T, fs vfs.FS, topics ...string) {
	for _, topic := range topics {
		require.NoError(t, fs.RemoveAll("/store/consumequeue/"+topic))
		require.NoError(t, fs.RemoveAll("/store/batchconsumequeue/"+topic))
	}
	require.NoError(t, vfs.WriteFileAtomic(fs, "/store/lock", []byte(checkpoint.JavaLockContent), false))
}

// putNumbered puts n messages into an empty queue, and returns what consume should.
func putNumbered(t *testing.T, s *MessageStore, k base.QueueKey, n int) map[QueueOffset]string {
	want := map[QueueOffset]string{}
	for i := range QueueOffset(n) {
		want[i] = fmt.Sprint("new ", i)
		mustPut(t, s, testMessage(k.Topic, k.QueueID, want[i]))
	}
	return want
}

// Java's broker deletes a topic without a trace, so the scrubber meets records that have no entries. It must not give them
// the entries of a topic of the same name that is made while it reads.
func TestScrubberLeavesATopicThatIsMadeAgain(t *testing.T) {
	f := func(again base.QueueKey, after time.Duration, fillers, messages int) {
		synctest.Test(t, func(t *testing.T) {
			sp := newSpecimen(t, 1203, func(i int, m *codec.Message, _ PhyOffset) {
				if m.Topic == "U" && (i < 800 || i > 1200) { // the scrubber comes to U late, and V is last
					m.Topic = "V"
				}
			})
			deleteAsJava(t, sp.stopped, again.Topic)
			s, lines := scrubbedStore(t, sp.stopped, nil)
			elapse(after)
			require.Equal(t, "0", s.RuntimeInfo()["scrubPasses"])
			for range fillers { // the new topic begins in a file that the scrubber does not know
				mustPut(t, s, testMessage("Filler", 0, strings.Repeat("f", 1000)))
			}
			want := putNumbered(t, s, again, messages)
			elapse(3 * time.Minute)
			require.Equal(t, want, consume(t, s, again))
			require.Empty(t, append(lines.with("level=WARN"), lines.with("level=ERROR")...))
		})
	}
	for _, again := range []base.QueueKey{{Topic: "T", QueueID: 1}, {Topic: "U"}, {Topic: "B"}} {
		f(again, 0, 0, 10)
		f(again, 15*time.Second, 0, 10)
		f(again, 5*time.Second, 100, 400)
	}
}

// The new queue need not begin at 0: it goes on behind what an archive has.
func TestScrubberLeavesAQueueThatBeginsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, again := newSpecimen(t, 400, nil), base.QueueKey{Topic: "U"}
		deleteAsJava(t, sp.stopped, "U")
		s, _ := scrubbedStore(t, sp.stopped, nil)
		elapse(5 * time.Second)
		require.Equal(t, "0", s.RuntimeInfo()["scrubPasses"])
		require.NoError(t, s.queues.StartAt(again, 90, s.MaxPhyOffset()))
		mustPut(t, s, testMessage("U", 0, "new"))
		elapse(3 * time.Minute)
		require.Equal(t, map[QueueOffset]string{90: "new"}, consume(t, s, again))
	})
}

// The first entry is all that tells a new topic's records from those of the deleted one, until the disk damages it.
func TestDamagedFirstEntriesComeFromTheNewTopic(t *testing.T) {
	f := func(again base.QueueKey, messages, damaged int, scrubbed bool) {
		synctest.Test(t, func(t *testing.T) {
			sp := newSpecimen(t, 401, nil) // B stays configured, so the last record must not be its own
			deleteAsJava(t, sp.stopped, again.Topic)
			o, _ := damageOptions(sp.stopped)
			o.ScrubBytesPerSecond = 0
			s := openStore(t, o)
			between := testMessage("Filler", 0, strings.Repeat("f", 1000))
			mustPut(t, s, between)
			want := putNumbered(t, s, again, messages)
			mustPut(t, s, testMessage("Filler", 0, "last"))
			awaitDispatch(t, s)
			closeStore(t, s)

			s, _ = scrubbedStore(t, sp.stopped, nil)
			bad := extent(between) // it ends the scrubber's first chunk, as 16 MiB would
			corruptLog(t, sp.stopped, base.Range{From: bad.From + 100, To: bad.To}, flipBit)
			dir, unit := "consumequeue", queue.RefBytes
			if again.Topic == "B" {
				dir, unit = "batchconsumequeue", queue.EntryBytes
			}
			name := fmt.Sprintf("/store/%s/%s/%d/%s", dir, again.Topic, again.QueueID, mapped.OffsetFileName(0))
			require.NoError(t, sp.stopped.Corrupt(name, 0, int64(damaged*unit), zeroOut))
			if scrubbed {
				elapse(3 * time.Minute)
			}
			require.Equal(t, want, consume(t, s, again), "%v, %d of %d damaged", again, damaged, messages)
		})
	}
	for _, again := range []base.QueueKey{{Topic: "T", QueueID: 1}, {Topic: "B"}} {
		for _, scrubbed := range []bool{true, false} {
			f(again, 10, 1, scrubbed)
			f(again, 10, 4, scrubbed)
			f(again, 10, 10, scrubbed)
			f(again, 1, 1, scrubbed)
		}
	}
}

// A deleted topic has records behind those that the queues know, or in a part of the log that a rebuild walks.
func TestStartBringsNoTopicBackThatJavaDeleted(t *testing.T) {
	fs := vfs.NewMem()
	o := javaOptions(fs, "/store")
	s := openStore(t, o)
	for _, topic := range []string{"Early", "Last", "Stays", "Lost", "Early", "Stays", "Lost", "Last"} {
		mustPut(t, s, testMessage(topic, 0, "body"))
	}
	awaitDispatch(t, s)
	closeStore(t, s)
	o.QueueType = func(topic string) CQType {
		if topic == "Stays" || topic == "Lost" {
			return SimpleCQ
		}
		return CQUnknown
	}
	f := func(lost string) {
		t.Helper()
		require.NoError(t, fs.RemoveAll("/store/consumequeue/"+lost))
		s := openStore(t, o)
		defer closeStore(t, s)
		got := map[string]QueueOffset{}
		for _, topic := range []string{"Early", "Last", "Stays", "Lost"} {
			got[topic] = s.MaxOffset(topic, 0)
		}
		require.Equal(t, map[string]QueueOffset{"Early": 0, "Last": 0, "Stays": 2, "Lost": 2}, got, "without %s", lost)
	}
	deleteAsJava(t, fs, "Early", "Last")
	f("Lost") // it is configured, so it was not deleted
	f("Stays")
	f("Early")
}

// A broker knows its system topics even without a table of topics, so they do not show that the table is whole.
func TestStartWithoutQueuesAndTopicsTakesNothingForDeleted(t *testing.T) {
	fs := vfs.NewMem()
	o := javaOptions(fs, "/store")
	s := openStore(t, o)
	for _, topic := range []string{codec.OpHalfTopic, "c_REPLY_TOPIC", "T", "T"} {
		mustPut(t, s, testMessage(topic, 0, "body"))
	}
	awaitDispatch(t, s)
	closeStore(t, s)
	deleteAsJava(t, fs, "T")
	o.SystemTopic = func(topic string) bool { return codec.IsSystemTopic(topic) || topic == "c_REPLY_TOPIC" }
	o.QueueType = func(topic string) CQType {
		if o.SystemTopic(topic) {
			return SimpleCQ
		}
		return CQUnknown
	}
	s = openStore(t, o)
	defer closeStore(t, s)
	require.EqualValues(t, 2, s.MaxOffset("T", 0))
}

// A record whose queue id is damaged stands in another queue with an offset that is too high. That queue does not begin
// again behind it.
func TestStrayRecordIsNoNewTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, k := vfs.NewMem(), base.QueueKey{Topic: "T", QueueID: 1}
		o, _ := damageOptions(fs)
		s := openStore(t, o)
		putNumbered(t, s, base.QueueKey{Topic: "T"}, 20)
		want, stray := putNumbered(t, s, k, 3), testMessage("T", 0, "stray")
		mustPut(t, s, stray)
		for i := QueueOffset(3); i < 8; i++ {
			want[i] = "later"
			mustPut(t, s, testMessage("T", 1, "later"))
		}
		awaitDispatch(t, s)
		closeStore(t, s)

		s, _ = scrubbedStore(t, fs, nil)
		const queueIDEnd = 16
		at := extent(stray).From + queueIDEnd
		corruptLog(t, fs, base.Range{From: at - 1, To: at}, func(b []byte) { b[0] = 1 })
		require.NoError(t, fs.Corrupt("/store/consumequeue/T/1/"+mapped.OffsetFileName(0), 0, 5*queue.RefBytes, zeroOut))
		require.Equal(t, want, consume(t, s, k))
	})
}

// A topic that Java's broker deleted and made again goes on behind its archive. A start after a kill dispatches the old
// records again, also those that the archive never got.
func TestKillHidesNothingOfATopicThatGoesOnBehindItsArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		oneFile := func(o *Options, _ *testBucket) { o.MappedFileSizeCommitLog = 1 << 20 }
		s := openArchived(t, disk, "/store", tiering, oneFile)
		s.fill("T", "archived", 30)
		s.wait(5 * time.Second)
		require.NotEmpty(t, s.segments("T"))
		s.fill("T", "local", 3)
		s.set("Other", "k", "last")
		require.NoError(t, s.Close())
		deleteAsJava(t, disk, "T")

		s = openArchived(t, disk, "/store", tiering, oneFile)
		s.wait(5 * time.Second)
		require.Positive(t, s.MaxOffset("T", 0))
		want := s.fill("T", "new", 2)
		before, _ := s.read("T")
		require.Equal(t, want, before[len(before)-2:])

		after, _ := openArchived(t, disk.CloneAll(), "/store", tiering, oneFile).read("T")
		require.Equal(t, want, after[len(after)-2:])
	})
}
