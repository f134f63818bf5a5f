// Package compacted finds out which messages of a queue a compaction has removed.
package compacted

import (
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/store"
)

// Count returns how many of some ascending offsets have lost their messages, in doubt too few. It may wait for the disk.
func Count(st *store.MessageStore, topic string, queueID int32, offsets []codec.QueueOffset) (n int64) {
	if st == nil || len(offsets) == 0 || st.CompactedAway(topic, queueID, offsets[0]) == 0 {
		return 0
	}
	var res store.GetResult
	stored := seen{}
	for _, at := range offsets {
		if at >= res.NextOffset {
			if st.QueueEntries(topic, queueID, at, 1) != nil { // the log has the rest
				break
			}
			clear(stored)
			st.Get(&store.GetRequest{Topic: topic, QueueID: queueID, Offset: at, MaxMsgs: 1, Filter: stored, AllowCold: true}, &res)
			if res.Err != nil || res.NextOffset <= at {
				break
			}
		}
		if !stored[at] {
			n++
		}
	}
	return n
}

// seen notes the offsets of a read. It accepts no record, so one read covers many.
type seen map[codec.QueueOffset]bool

func (seen) MatchQueueEntry(int64) bool { return true }
func (seen) NeedsRecord() bool          { return true }

func (s seen) MatchRecord(rec *codec.Record) bool {
	if s[rec.QueueOffset] = true; rec.IsInnerBatch() {
		for entry := range innerbatch.Unpack(rec, 0) {
			s[entry.QueueOffset] = true
		}
	}
	return false
}
