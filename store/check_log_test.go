package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// topicAt is the position of the topic in the record of m.
func topicAt(m *codec.Message) int64 { return record.BodyAt + 4 + int64(len(m.Body)) + 1 }

// A slave's log may end at any byte, also where a producer has put the image of a record into a body.
func TestCheckLogFromAnyOffsetLeavesAnIntactLogAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 24, func(i int, m *codec.Message, at PhyOffset) {
			image, err := codec.AppendRecord(nil, testMessage(m.Topic, m.QueueID, "forged"))
			require.NoError(t, err)
			codec.PatchRecord(image, QueueOffset(i/len(specimenQueues)), at+record.BodyAt+4, 1)
			m.Body = append(image, m.Body...)
		})
		s := new(quorum).start(t, sp.stopped)
		want, end := logBytes(s), s.MaxPhyOffset()
		for from := range end {
			steps := slices.Collect(s.CheckLog(from))
			require.Equal(t, []PhyOffset{end}, steps, "from %d", from)
		}
		require.Empty(t, slices.Collect(s.CheckLog(end)))
		require.Equal(t, want, logBytes(s))
		require.Equal(t, "0", s.RuntimeInfo()["damagedRecords"])
	})
}

func TestCheckLogFindsARecordThatNamesTheWrongPlace(t *testing.T) {
	kinds := map[string]func(*Options){
		"few queues":  func(*Options) {},
		"many queues": func(o *Options) { o.FewQueues = 1 },
		"key-value":   func(o *Options) { o.KeyValueQueues = true },
	}
	for kind, change := range kinds {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, q, rnd := vfs.NewMem(), new(quorum), rand.New(rand.NewPCG(3, 4))
				s := q.start(t, fs, change)
				q.up.Store(true)
				var messages []*codec.Message
				for i := range 40 {
					k := specimenQueues[rnd.IntN(len(specimenQueues))]
					messages = append(messages, testMessage(k.Topic, k.QueueID, fmt.Sprintf("%400d", i)))
					mustPut(t, s, messages[i])
					awaitDispatch(t, s)
					q.logs = []string{logBytes(s)}
					for _, m := range []*codec.Message{messages[0], messages[rnd.IntN(i+1)], messages[i]} {
						for _, position := range []int64{record.QueueIDAt + 3, record.QueueOffsetAt + 7, topicAt(m)} {
							at := int64(m.PhyOffset) + position
							corruptLog(t, fs, base.Range{From: at, To: at + 1}, flipBit)
							require.NotEmpty(t, slices.Collect(s.CheckLog(PhyOffset(rnd.Int64N(at)))))
							elapse(time.Second)
							require.True(t, q.logs[0] == logBytes(s), "byte %d of the record at %d", position, m.PhyOffset)
						}
					}
				}
			})
		})
	}
}

// A slave would give it no entry. Without a quorum there may be no other copy, and its own entry still serves.
func TestCheckLogRestoresARecordThatPassesForAHalfMessage(t *testing.T) {
	for _, inQuorum := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			fs, q, k := vfs.NewMem(), new(quorum), specimenQueues[0]
			s := q.start(t, fs, func(o *Options) { o.StopAtLoss = inQuorum })
			half := testMessage(k.Topic, k.QueueID, "half")
			half.SysFlag = codec.SysFlagTransactionPrepared
			mustPut(t, s, testMessage(k.Topic, k.QueueID, "whole"))
			mustPut(t, s, half)
			awaitDispatch(t, s)
			q.logs = []string{logBytes(s)}
			q.up.Store(inQuorum)
			require.NoError(t, fs.Corrupt(logFile(0), record.SysFlagAt+3, 1, func(b []byte) {
				b[0] ^= byte(codec.SysFlagTransactionPrepared)
			}))
			require.NotEmpty(t, slices.Collect(s.CheckLog(0)))
			elapse(time.Minute)
			require.Equal(t, inQuorum, q.logs[0] == logBytes(s))
			require.Equal(t, map[QueueOffset]string{0: "whole"}, consume(t, s, k))
		})
	}
}

// Such a record looks like one of a deleted topic, which rightly has no entry.
func TestReadRestoresARecordThatNamesALaterOrDeletedQueue(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fs, q, k := vfs.NewMem(), new(quorum), specimenQueues[0]
			s, first := q.start(t, fs), testMessage(k.Topic, k.QueueID, "first")
			for _, m := range []*codec.Message{first, testMessage("U", 0, "other"), testMessage(k.Topic, k.QueueID, "second")} {
				m.Properties = []byte("TAGS\x01t\x02")
				mustPut(t, s, m)
			}
			awaitDispatch(t, s)
			if deleted {
				require.NoError(t, s.DeleteTopic("U"))
			}
			q.logs = []string{logBytes(s)}
			q.up.Store(true)
			require.NoError(t, fs.Corrupt(logFile(0), topicAt(first), 1, flipBit))
			var consumer reader
			consumer.readFor(s, k, time.Minute)
			require.Equal(t, 2, consumer.count)
		})
	}
}

func TestCheckLogGoesOnInStepsThroughRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, q := vfs.NewMem(), new(quorum)
		s := q.start(t, fs, func(o *Options) { o.MappedFileSizeCommitLog, o.MaxMessageSize = 40<<20, 2<<20 })
		var messages []*codec.Message
		for i := range 36 {
			messages = append(messages, testMessage("T", int32(i%2), strings.Repeat("x", 1<<20)))
			mustPut(t, s, messages[i])
		}
		awaitDispatch(t, s)
		q.logs = []string{logBytes(s)}
		q.up.Store(true)
		for _, m := range []*codec.Message{messages[18], messages[35]} {
			require.NoError(t, fs.Corrupt(logFile(0), int64(m.PhyOffset)+record.QueueIDAt+3, 1, flipBit))
		}
		var steps []PhyOffset
		for to := range s.CheckLog(0) {
			elapse(time.Second)
			require.True(t, q.logs[0][:to] == logBytes(s)[:to], "before %d", to)
			steps = append(steps, to)
		}
		require.Equal(t, []PhyOffset{messages[16].PhyOffset, messages[32].PhyOffset, s.MaxPhyOffset()}, steps)
	})
}

// spoilSecondOfThree flips a bit in the header of the second of three new records. It returns the log as it was before.
func spoilSecondOfThree(t *testing.T, fs *vfs.MemFS, s *MessageStore, position int64) (intact string) {
	var messages []*codec.Message
	for i := range 3 {
		messages = append(messages, testMessage(specimenQueues[0].Topic, specimenQueues[0].QueueID, fmt.Sprint(i)))
		messages[i].Properties = []byte("TAGS\x01t\x02")
		mustPut(t, s, messages[i])
	}
	awaitDispatch(t, s)
	intact = logBytes(s)
	require.NoError(t, fs.Corrupt(logFile(0), int64(messages[1].PhyOffset)+position, 1, func(b []byte) { b[0] ^= 4 }))
	return intact
}

func TestRecordThatPassesForAHalfMessageNeedsNoOtherCopy(t *testing.T) {
	run := func(t *testing.T, others string, restart bool) {
		fs, q := vfs.NewMem(), new(quorum)
		s := q.start(t, fs)
		intact := spoilSecondOfThree(t, fs, s, record.SysFlagAt+3)
		if others == "have the damage" {
			q.logs = []string{logBytes(s), logBytes(s)}
		}
		if q.up.Store(others != "are away"); restart {
			s = q.start(t, fs.CloneAll())
		}
		require.NotEmpty(t, slices.Collect(s.CheckLog(0)))
		elapse(time.Minute)
		require.True(t, intact == logBytes(s), "the record is not intact")
		var consumer reader
		consumer.readFor(s, specimenQueues[0], time.Second)
		require.Equal(t, 3, consumer.count)
	}
	for _, others := range []string{"are away", "lack it", "have the damage"} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint("others ", others, "/", restart), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { run(t, others, restart) })
			})
		}
	}
}

// No checksum tells the first replica's copy from the second's.
func TestRepairPassesOverAReplicaThatHasCopiedTheDamage(t *testing.T) {
	for _, position := range []int64{record.QueueIDAt + 3, record.QueueOffsetAt + 7} {
		for _, restart := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				fs, q := vfs.NewMem(), new(quorum)
				s := q.start(t, fs)
				intact := spoilSecondOfThree(t, fs, s, position)
				q.logs = []string{logBytes(s), intact}
				require.NotEmpty(t, slices.Collect(s.CheckLog(0)))
				if restart {
					s = q.start(t, fs.CloneAll())
				}
				q.up.Store(true)
				var consumer reader
				consumer.readFor(s, specimenQueues[0], time.Minute)
				require.Equal(t, 3, consumer.count)
				require.True(t, intact == logBytes(s), "the record is not intact")
			})
		}
	}
}
