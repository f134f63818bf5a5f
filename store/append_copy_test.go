package store

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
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
	"skylark/store/internal/queuefile"
)

const dayMillis = 24 * 3600 * 1000

func copyOf(topic string, at QueueOffset, millis int64) codec.Message {
	return codec.Message{Topic: topic, QueueOffset: at, StoreTimestamp: millis, PreparedTransactionOffset: ^PhyOffset(at),
		Body: fmt.Append(nil, at, strings.Repeat(".", 100)), Properties: fmt.Appendf(nil, "KEYS\x01k%d all\x02", at)}
}

// mustCopy returns where the record lies, once it can be consumed.
func mustCopy(t *testing.T, s *MessageStore, m codec.Message) base.Range {
	t.Helper()
	for n := 0; n == 0; {
		var err error
		n, _, err = s.AppendCopies([]codec.Message{m}, s.NextOffset(m.Topic, 0))
		require.NoError(t, err)
	}
	require.NoError(t, s.Flush())
	s.Dispatch()
	synctest.Wait()
	e := s.QueueEntries(m.Topic, 0, m.QueueOffset, 1)
	require.Len(t, e, 1)
	return base.Range{From: int64(e[0].PhyOffset), To: int64(e[0].PhyOffset) + int64(e[0].Size)}
}

// copyRig opens stores in virtual time. at is the time of the source.
type copyRig struct {
	*testing.T
	fs *vfs.MemFS
	o  Options
	at int64
}

func (r *copyRig) open(fs *vfs.MemFS) *MessageStore {
	r.fs, r.o.FS = fs, fs
	return openStore(r.T, r.o)
}

func (r *copyRig) slave() *MessageStore {
	o := r.o
	o.FS = vfs.NewMem()
	return followerStore(r.T, o)
}

func (r *copyRig) follow(master, slave *MessageStore) {
	copyLog(r.T, master, slave, slave.MaxPhyOffset(), 500, rand.New(rand.NewPCG(1, 1)))
	elapse(time.Second)
}

func (r *copyRig) requireIntact(s *MessageStore) {
	r.Helper()
	closeStore(r.T, s)
	report, err := (&Offline{Options: r.o}).Verify()
	require.NoError(r, err)
	require.Zero(r, len(report.Findings), "%v", report.Findings[:min(len(report.Findings), 2)])
}

func withSkews(t *testing.T, f func(t *testing.T, r *copyRig), skews ...int64) {
	if skews == nil {
		skews = []int64{-3 * dayMillis, 30_000, 3 * dayMillis}
	}
	for _, skew := range skews {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &copyRig{T: t, fs: vfs.NewMem(), at: time.Now().UnixMilli() + skew}
				r.o, _ = damageOptions(r.fs)
				r.o.FlushIntervalConsumeQueue = time.Second
				f(t, r)
			})
		})
	}
}

func TestCopiesLeaveTheStoresTimeAlone(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		r.o.MaxIndexNum = 4
		s, slave := r.open(r.fs), r.slave()
		own := mustPut(t, s, testMessage("T", 0, "own")).StoreTimestamp
		for i := range QueueOffset(4) {
			m := copyOf("M", i, r.at)
			if i == 3 {
				m.BornHost = netip.MustParseAddrPort("[::1]:1")
			}
			mustCopy(t, s, m)
		}
		killed := r.fs.CloneAll()
		r.follow(s, slave)
		require.Equal(t, own, slave.LastStoreTime())
		r.requireIntact(s)
		require.Equal(t, own, s.checkpoint.QueuesTime())
		require.Equal(t, own, r.open(r.fs).LastStoreTime())
		require.Equal(t, own, r.open(killed).LastStoreTime())
	})
}

func TestCopiesDoNotShortenARecoveryByTime(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s := r.open(r.fs)
		mustPut(t, s, testMessage("T", 0, "flushed"))
		elapse(2 * time.Minute)
		mustPut(t, s, testMessage("T", 0, "its entry is behind the mark"))
		for i := range QueueOffset(100) { // of queues that miss nothing, so that none is rebuilt
			mustCopy(t, s, copyOf(fmt.Sprint("M", i), 0, r.at))
		}
		fs := r.fs.CloneAll()
		require.NoError(t, fs.Remove("/store/"+checkpoint.LogFile))
		require.Len(t, consume(t, r.open(fs), base.QueueKey{Topic: "T"}), 2)
	})
}

func TestCopiesDoNotVouchForATornTail(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		r.o.FlushDiskType = AsyncFlush
		s := r.open(r.fs)
		mustPut(t, s, testMessage("T", 0, "flushed"))
		elapse(2 * time.Minute)
		m := copyOf("M", 0, r.at)
		m.Body = []byte(strings.Repeat("x", 2000))
		torn := mustCopy(t, s, m)
		mustCopy(t, s, copyOf("M", 1, r.at))
		fs := r.fs.CloneAll()
		require.NoError(t, fs.Remove("/store/"+checkpoint.LogFile))
		corruptLog(t, fs, base.Range{From: 512, To: 1024}, zeroOut)
		require.EqualValues(t, torn.From, r.open(fs).MaxPhyOffset(), "a mirror copies again only what is cut")
	})
}

func TestCopiesBehindDamageAreFoundWithoutQueues(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s := r.open(r.fs)
		var places []base.Range
		for i := range QueueOffset(10) {
			mustPut(t, s, testMessage("T", 0, "own"))
			places = append(places, mustCopy(t, s, copyOf("M", 1e12+i, r.at)))
		}
		closeStore(t, s)
		corruptLog(t, r.fs, places[3], zeroOut)
		require.NoError(t, r.fs.RemoveAll("/store/"+queuefile.DirName))
		s = r.open(r.fs)
		require.Len(t, consume(t, s, base.QueueKey{Topic: "T"}), 10)
		require.Len(t, consume(t, s, base.QueueKey{Topic: "M"}), 9)
	})
}

func TestCopiesAreFoundByKeyAndTheirOwnTime(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		r.o.MaxHashSlotNum, r.o.MaxIndexNum = 2, 12
		s := r.open(r.fs)
		var all []codec.Message
		for i := range QueueOffset(40) {
			m := copyOf([]string{"M", "N", "T"}[i%3], i/3, r.at+int64(i)*5000-int64(i%3)*dayMillis)
			if elapse(2 * time.Second); m.Topic == "T" {
				m.PreparedTransactionOffset = 0
				mustPut(t, s, &m)
			} else {
				mustCopy(t, s, m)
			}
			all = append(all, m)
		}
		check := func(s *MessageStore) {
			elapse(time.Second)
			for i, m := range all {
				found, _, _ := s.QueryByKey(m.Topic, "all", 9, m.StoreTimestamp, m.StoreTimestamp)
				require.Len(t, found, 1, "message %d", i)
			}
			r.requireIntact(s)
		}
		crashed := r.fs.CrashClone(1)
		check(s)
		check(r.open(r.fs))
		check(r.open(crashed))
	})
}

// Neither a hole nor a lost message takes its time from a neighbour in the log.
func TestCopiesDoNotMisleadSearchesByTime(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s := r.open(r.fs)
		var own []int64
		var lost []base.Range
		for i := range int64(12) {
			elapse(time.Second)
			m := testMessage("T", 0, "own")
			own = append(own, mustPut(t, s, m).StoreTimestamp)
			mustCopy(t, s, copyOf("N", QueueOffset(i), r.at))
			if place := mustCopy(t, s, copyOf("M", QueueOffset(3*i), r.at+i)); i >= 4 && i < 9 {
				lost = append(lost, place, extent(m))
			}
		}
		closeStore(t, s)
		for _, place := range lost {
			corruptLog(t, r.fs, place, zeroOut)
		}
		s = r.open(r.fs)
		require.Len(t, consume(t, s, base.QueueKey{Topic: "T"}), 7)
		require.Len(t, consume(t, s, base.QueueKey{Topic: "M"}), 7)
		for _, i := range []int64{1, 2, 3, 10, 11} {
			require.EqualValues(t, i, s.OffsetByTime("T", 0, own[i], BoundaryLower))
			require.EqualValues(t, 3*i, s.OffsetByTime("M", 0, r.at+i, BoundaryUpper))
			for topic, before := range map[string]int64{"T": own[i], "M": r.at + i} {
				s.SetHorizon(topic, Horizon{Before: before, End: s.MaxPhyOffset()})
				require.NoError(t, s.SkipHidden(topic, true))
			}
			require.EqualValues(t, i, s.MinOffset("T", 0))
			require.EqualValues(t, 3*i-2, s.MinOffset("M", 0))
		}
	})
}

func TestCopiesWithLongHoles(t *testing.T) {
	for _, mode := range []string{"files", "units", "many", "kv"} {
		withSkews(t, func(t *testing.T, r *copyRig) {
			r.o.MappedFileSizeConsumeQueue = 20_000 * queue.RefBytes
			r.o.EnableConsumeQueueExt, r.o.MappedFileSizeConsumeQueueExt = mode == "units", 64<<10
			if r.o.KeyValueQueues = mode == "kv"; mode == "many" {
				r.o.FewQueues = 1
			}
			s, slave := r.open(r.fs), r.slave()
			ends := map[string]QueueOffset{"M": 1e9 + 70_000, "B": 1e9 + 300_000}
			for topic, end := range ends {
				mustCopy(t, s, copyOf(topic, 1e9, r.at))
				mustCopy(t, s, copyOf(topic, end-10, r.at))
				last := copyOf(topic, end-1, r.at)
				last.Body = nil
				mustCopy(t, s, last)
				require.Less(t, s.MaxPhyOffset(), PhyOffset(8000))
			}
			check := func(s *MessageStore) *MessageStore {
				for topic, end := range ends {
					require.Equal(t, end, s.NextOffset(topic, 0), mode)
					require.EqualValues(t, 1e9, s.MinOffset(topic, 0), mode)
					require.Len(t, consume(t, s, base.QueueKey{Topic: topic}), 2, mode)
					var res GetResult
					s.Get(&GetRequest{Topic: topic, Offset: 1e9 + 5, MaxMsgs: 32, AllowCold: true}, &res)
					require.Greater(t, res.NextOffset, QueueOffset(1e9+30_000), "one read passes a whole filler")
				}
				return s
			}
			crashed := r.fs.CrashClone(2)
			r.follow(s, slave)
			check(slave)
			r.requireIntact(check(s))
			require.NoError(t, r.fs.Remove("/store/"+checkpoint.QueuesFile))
			r.requireIntact(check(r.open(r.fs)))
			_, err := (&Offline{Options: r.o}).Rebuild()
			require.NoError(t, err)
			r.requireIntact(check(r.open(r.fs)))
			r.requireIntact(check(r.open(crashed)))
		}, -dayMillis)
	}
}

func TestCopiesAndFillersAreRestoredFromAReplica(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s := r.open(r.fs)
		first, second := mustCopy(t, s, copyOf("M", 5, r.at)), mustCopy(t, s, copyOf("M", 9, r.at))
		mustCopy(t, s, copyOf("M", 20, r.at))
		want, bad := logBytes(s), base.Range{From: first.To, To: second.To}
		closeStore(t, s)
		corruptLog(t, r.fs, bad, zeroOut)
		s, _ = scrubbedStore(t, r.fs, func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
			if int64(from) >= bad.To {
				t.Error("a replica is asked for an intact filler")
			}
			accept([]byte(want[from:][:n]))
			return nil
		})
		elapse(2 * time.Minute)
		require.Len(t, consume(t, s, base.QueueKey{Topic: "M"}), 3)
		r.requireIntact(s)
	}, -dayMillis)
}

func TestFillerOutlastsTheLossOfItsFirstEntries(t *testing.T) {
	for _, lost := range []base.Range{{From: 5, To: 7}, {From: 5, To: 9}, {From: 6, To: 8}, {From: 8, To: 10}} {
		withSkews(t, func(t *testing.T, r *copyRig) {
			s := r.open(r.fs)
			mustCopy(t, s, copyOf("M", 5, r.at))
			for s.MaxPhyOffset() < PhyOffset(s.LogFileBytes()) { // the audit of the next file meets the filler first
				mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 1000)))
			}
			mustCopy(t, s, copyOf("M", 20, r.at))
			closeStore(t, s)
			require.NoError(t, r.fs.Remove(logFile(0)))
			require.NoError(t, r.fs.Corrupt("/store/consumequeue/M/0/"+mapped.OffsetFileName(0), lost.From*queue.RefBytes,
				lost.Len()*queue.RefBytes, zeroOut))
			report, err := (&Offline{Options: r.o}).Verify()
			require.NoError(t, err)
			require.NotEmpty(t, report.Findings)
			require.NotContains(t, fmt.Sprint(report.Findings), "queue offset is damaged")
			require.Len(t, consume(t, r.open(r.fs), base.QueueKey{Topic: "M"}), 1)
		}, 0)
	}
}

func TestCopiesFollowNoBlankThatJavaWouldServe(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s := r.open(r.fs)
		require.NoError(t, s.ContinueQueues([]QueueEnd{{Topic: "M", Next: 7}, {Topic: "B", Next: 7}, {Topic: "E", Next: 7}}, 1))
		mustCopy(t, s, copyOf("M", 7, r.at))
		mustCopy(t, s, copyOf("B", 7, r.at))
		r.requireIntact(s)
		s = r.open(r.fs)
		f := func(topic string, index int64, size int32, messages int) {
			require.Equal(t, queue.Ref{Size: size}, s.queues.Lookup(topic, 0).At(index).Ref)
			require.EqualValues(t, 7, s.MinOffset(topic, 0))
			require.Len(t, consume(t, s, base.QueueKey{Topic: topic}), messages)
		}
		f("M", 6, queue.BlankEntrySize, 1)
		f("B", 0, queue.BlankEntrySize, 1)
		f("E", 6, queue.LastBlankSize, 0)
	}, 0)
}

func TestCopiesBeginElsewhereAfterACut(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s, slave := r.open(r.fs), r.slave()
		common := mustPut(t, s, testMessage("T", 0, "own")).EndOffset
		closeStore(t, s)
		fs := r.fs
		for _, first := range []QueueOffset{1010, 905, 1e10 + 1} {
			s = r.open(fs.CloneAll())
			mustCopy(t, s, copyOf("M", first, r.at))
			mustCopy(t, s, copyOf("M", first+50, r.at))
			r.follow(s, slave)
			require.Len(t, consume(t, slave, base.QueueKey{Topic: "M"}), 2)
			require.NoError(t, slave.TruncateLog(common))
		}
	}, -dayMillis)
}

func TestCopiesInArchives(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s, at := openArchived(t, disk, "/s", compact), time.Now().UnixMilli()-dayMillis
		var want []string
		for i := range int64(40) {
			m := copyOf("T", QueueOffset(1e9+i*i), at+i)
			mustCopy(t, s.MessageStore, m)
			want = append(want, string(m.Body))
		}
		last := copyOf("T", 1e9+3000, at+40)
		last.Body = nil
		mustCopy(t, s.MessageStore, last)
		require.True(t, s.expire())
		s = openArchived(t, disk.CrashClone(1), "/s", compact)
		require.Equal(t, last.QueueOffset+1, s.NextOffset("T", 0))
		for i, rec := range s.requireValues("T", want) {
			require.EqualValues(t, 1e9+i*i, rec.QueueOffset)
			require.Equal(t, rec.QueueOffset, s.OffsetByTime("T", 0, at+int64(i), BoundaryLower))
			found, err := s.QueryArchived(nil, "T", "all", 9, at+int64(i), at+int64(i))
			require.NoError(t, err)
			require.Len(t, found, 1)
		}
	})
}

// A filter trusts the bits of the units that are younger than itself.
func TestCopiesHaveNoUnitsFromTheFuture(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		r.o.EnableConsumeQueueExt, r.o.MappedFileSizeConsumeQueueExt = true, 64<<10
		s := r.open(r.fs)
		mustCopy(t, s, copyOf("M", 0, r.at))
		u, ok := s.QueueUnit("M", 0, 0)
		require.True(t, ok)
		require.LessOrEqual(t, u.StoreTimestamp, s.LastStoreTime())
	})
}

func TestCopiesStayOutOfLightQueues(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		m := copyOf("M", 0, r.at)
		m.Properties = []byte(codec.PropInnerMultiDispatch + "\x01%LMQ%a\x02" +
			codec.PropInnerMultiQueueOffset + "\x010\x02")
		mustCopy(t, r.open(r.fs), m)
		r.o.EnableLmq, r.o.EnableMultiDispatch = true, true
		require.Zero(t, r.open(r.fs.CloneAll()).LightQueues())
	}, 0)
}

func TestCopiesCountFromTheirArrivalInLagAndForecast(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		r.o.LogMaxBytes = 160 << 10
		s, arrived := r.open(r.fs), map[PhyOffset]int64{}
		for i := range QueueOffset(20) {
			m := copyOf("M", i, r.at)
			m.Body = make([]byte, 3900)
			arrived[PhyOffset(mustCopy(t, s, m).From)] = time.Now().UnixMilli()
			elapse(time.Minute)
		}
		left, _ := s.clean.Forecast().Of(0)
		require.InDelta(t, 20, left.Minutes(), 5)
		for p, millis := range arrived {
			require.Equal(t, millis, s.StoreTimeAfter(p))
		}
	})
}

func TestCopiesThatAreRefused(t *testing.T) {
	withSkews(t, func(t *testing.T, r *copyRig) {
		s := r.open(r.fs)
		end := mustCopy(t, s, copyOf("M", 4, r.at)).To
		for text, change := range map[string]func(m *codec.Message){
			"leaves out":     func(m *codec.Message) { m.QueueOffset = 1e9 },
			"ends at 5":      func(m *codec.Message) { m.QueueOffset = 4 },
			"not marked":     func(m *codec.Message) { m.PreparedTransactionOffset = 0 },
			"queue type":     func(m *codec.Message) { m.SysFlag = codec.SysFlagInnerBatch },
			"maxMessageSize": func(m *codec.Message) { m.Body = make([]byte, 9000) },
			"does not end":   func(m *codec.Message) { m.QueueID = 1 },
		} {
			m := copyOf("M", 5, r.at)
			change(&m)
			n, next, err := s.AppendCopies([]codec.Message{m}, 5)
			require.ErrorContains(t, err, text)
			require.Equal(t, []int64{0, 5, end}, []int64{int64(n), int64(next), int64(s.MaxPhyOffset())})
		}
		_, err := s.ReadRecord(-1, nil) // the recovery of transactions looks there for the half message of a copied commit
		require.ErrorIs(t, err, ErrNotFound)
	}, 0)
}
