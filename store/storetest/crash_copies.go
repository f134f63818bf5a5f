package storetest

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store"
	"skylark/store/internal/record"
)

// copyTopics get copies alone, in their queue 0.
var copyTopics = []string{"M", BatchTopicPrefix + "M"}

// putCopies appends as a mirror does: from a high offset on, with holes, and with times that are days away.
func (c *crashTest) putCopies(s *store.MessageStore) {
	topic := copyTopics[c.rng.IntN(len(copyTopics))]
	end := s.NextOffset(topic, 0)
	at, list := max(end, 1e10+7), make([]codec.Message, 1+c.rng.IntN(12))
	for i := range list {
		at += store.QueueOffset(c.rng.IntN(2) * c.rng.IntN(2*EntriesPerFile))
		m := c.message(topic, 0, c.rng.IntN(400))
		m.QueueOffset, m.PreparedTransactionOffset = at, -1
		m.StoreTimestamp = time.Now().AddDate(0, 0, c.rng.IntN(9)-4).UnixMilli()
		list[i], at = *m, at+1
	}
	n, next, err := s.AppendCopies(list, end)
	require.NoError(c, err, c.what)
	require.Equal(c, len(list), n, c.what)
	require.Equal(c, at, next, c.what)
	if c.end, c.copiedTo[topic] = s.RaiseStoreTime(0), next; c.sync {
		require.Eventually(c, func() bool { return s.FlushedWhere() >= c.end }, waitLimit, waitTick, c.what)
	}
}

// fillerAt returns the filler that stands at p, or nil.
func fillerAt(s Store, p store.PhyOffset) *codec.Record {
	own, ok := s.(*store.MessageStore)
	if !ok {
		return nil
	}
	seg, ok := own.ReadLog(p, 512)
	if !ok {
		return nil
	}
	defer seg.Owner.Release()
	rec, err := codec.ParseRecord(slices.Clone(seg.Bytes), true)
	if err != nil || record.Filled(&rec) == 0 {
		return nil
	}
	return &rec
}

// checkCopies requires that each queue of copies has the log's records, and ends with the last, where a mirror goes on.
func (c *crashTest) checkCopies(s Store, copies []codec.Record, promised bool) {
	for _, topic := range copyTopics {
		var want, got []store.PhyOffset
		end := s.MinOffset(topic, 0)
		for _, rec := range copies {
			if string(rec.Topic) != topic {
				continue
			}
			require.Equal(c, end, rec.QueueOffset, "%s: %s has a gap", c.what, topic)
			if end += store.QueueOffset(max(record.Filled(&rec), 1)); record.Filled(&rec) == 0 {
				want = append(want, rec.PhyOffset)
			}
		}
		require.Equal(c, end, s.MaxOffset(topic, 0), "%s: max of %s", c.what, topic)
		require.True(c, !promised || end == c.copiedTo[topic], "%s: %s ends at %d", c.what, topic, end)
		for _, rec := range readAll(c.T, s, topic, 0, s.MinOffset(topic, 0)) {
			got = append(got, rec.PhyOffset)
		}
		require.Equal(c, want, got, "%s: %s", c.what, topic)
	}
}
