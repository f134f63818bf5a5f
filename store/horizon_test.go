package store

import (
	"encoding/binary"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

func TestHorizonHoldsBeforeTheFloorMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", tiering)
		want := s.fill("T", "old", 30)
		require.True(t, s.expire())
		want = append(want, s.fill("T", "new", 5)...)
		recs := s.requireValues("T", want)
		for _, first := range []int{3, 20, 32, 7, 0} {
			s.SetHorizon("T", Horizon{Before: recs[first].StoreTimestamp, End: s.MaxPhyOffset()})
			s.requireValues("T", want[first:])
			require.NoError(t, s.SkipHidden("T", true))
			require.EqualValues(t, first, s.MinOffset("T", 0))
			s.requireValues("T", want[first:])
		}
	})
}

func TestWrongTimesHideNoOtherMessages(t *testing.T) {
	for _, tombstones := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			s := openArchived(t, disk, "/s", tiering)
			recs := s.requireValues("T", s.fill("T", "m", 16))
			write := func(p int64, data []byte) error {
				return disk.Corrupt(fmt.Sprintf("/s/commitlog/%020d", 0), p, int64(len(data)), func(b []byte) { copy(b, data) })
			}
			const storeTimeAt = 56
			require.NoError(t, write(int64(recs[8].PhyOffset)+storeTimeAt, binary.BigEndian.AppendUint64(nil, 1)))
			for i := 7; i < 7+tombstones; i++ {
				lost := record.Lost{Range: base.Range{From: int64(recs[i].PhyOffset), To: int64(recs[i+1].PhyOffset)}}
				require.NoError(t, lost.Tombstones(1, false, write))
			}
			require.EqualValues(t, 1, s.StoreTimeOf("T", 0, 8))
			s.SetHorizon("T", Horizon{Before: recs[2].StoreTimestamp, End: s.MaxPhyOffset()})
			require.NoError(t, s.SkipHidden("T", true))
			require.EqualValues(t, 2, s.MinOffset("T", 0))
		})
	}
}

func TestFetchOfAWholeTopicFillsOnlyGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", tiering)
		master.fill("T", "m", 100)
		s := openArchived(t, vfs.NewMem(), "/s", compacting, func(o *Options, _ *testBucket) {
			o.Compaction.Policy = func(string) ArchivePolicy { return ArchivePolicy{Known: true, Selected: true, Whole: true} }
		})
		fetch := func(from, to QueueOffset) (asked []int64) {
			require.NoError(t, s.FetchCompacted("T", 0, from, to, master.MaxPhyOffset(), func(at int64) ([]byte, int64, error) {
				asked = append(asked, at)
				res := master.get("T", QueueOffset(at))
				defer res.Messages.Release()
				return res.Messages.AppendTo(nil), int64(res.NextOffset), nil
			}))
			s.wait(time.Second)
			return asked
		}
		fetch(5, 95)
		require.Equal(t, []int64{0, 95}, fetch(0, 100))
		require.Empty(t, fetch(0, 100))
	})
}

func TestRetryOrigin(t *testing.T) {
	f := func(name, want string, props ...string) {
		t.Helper()
		rec := codec.Record{Topic: []byte(codec.RetryTopic(name))}
		for i := 0; i < len(props); i += 2 {
			rec.Properties = codec.AppendProperty(rec.Properties, props[i], props[i+1])
		}
		require.Equal(t, want, string(retryOrigin(&rec)))
	}
	f("g", "T", codec.PropRetryTopic, "T")
	f("g_h", "T", codec.PropRetryTopic, "T")
	f("g_h", "T", codec.PropRetryTopic, "T", codec.PropFirstPopTime, "1", originGroup, "g_h")
	f("g+a_b", "a_b", codec.PropRetryTopic, "stale")
	f("g_T", "T")
	f("g_T", "", codec.PropRetryTopic, "stale", codec.PropFirstPopTime, "1")
	f("g_a_b", "b", originGroup, "g_a")
	f("g_a_b", "")
	f("", "")
}

func BenchmarkGetWithHorizon(b *testing.B) {
	for _, topic := range []string{"", "Other", "T"} {
		b.Run("on="+topic, func(b *testing.B) {
			s, err := Open(testOptions(vfs.NewMem(), "/s"))
			require.NoError(b, err)
			require.NoError(b, s.Start())
			defer func() { require.NoError(b, s.Close()) }()
			for range 32 {
				require.Equal(b, PutOK, s.Put(testMessage("T", 0, "body")).Status)
			}
			if s.Dispatch(); topic != "" {
				s.SetHorizon(topic, Horizon{Before: 1, End: s.MaxPhyOffset()})
				require.NoError(b, s.SkipHidden(topic, true))
			}
			req, res := &GetRequest{Topic: "T", MaxMsgs: 32}, &GetResult{}
			defer res.Messages.Release()
			for b.ReportAllocs(); b.Loop(); {
				s.Get(req, res)
			}
			require.Equal(b, 32, res.Count)
		})
	}
}
