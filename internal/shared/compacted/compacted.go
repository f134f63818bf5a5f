// Package compacted finds out which messages of a queue a compaction has removed, or a purge has hidden among others.
package compacted

import (
	"slices"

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

// These bound the retries that HiddenRetries reads, since every query of a group's lag may ask.
const maxHiddenSearch, maxHiddenSearchBytes = 4096, 1 << 20

// HiddenRetries lists the next offsets of a retry queue whose messages are hidden with their originals in some topics.
// The queue's first offset cannot pass those, because retries are not in the order of their age. It may wait for the disk.
func HiddenRetries(st *store.MessageStore, topic string, queueID int32, from codec.QueueOffset, origins ...string,
) []codec.QueueOffset {
	if st == nil || !codec.IsRetryTopic(topic) ||
		!slices.ContainsFunc(origins, func(name string) bool { return st.Horizon(name).Before > 0 }) {
		return nil
	}
	found, res := &hidden{st: st}, new(store.GetResult)
	st.Get(&store.GetRequest{Topic: topic, QueueID: queueID, Offset: max(from, st.MinOffset(topic, queueID)),
		MaxMsgs: maxHiddenSearch, Filter: found, AllowCold: true, NoPause: true, IncludeHidden: true}, res)
	return found.offsets
}

// hidden notes the offsets of the hidden records of a read, and accepts none.
type hidden struct {
	st      *store.MessageStore
	offsets []codec.QueueOffset
	bytes   int // read so far
}

func (h *hidden) MatchQueueEntry(int64) bool { return h.bytes < maxHiddenSearchBytes }
func (*hidden) NeedsRecord() bool            { return true }

func (h *hidden) MatchRecord(rec *codec.Record) bool {
	if h.bytes += rec.TotalSize; h.st.Hidden(rec) {
		h.offsets = append(h.offsets, rec.QueueOffset)
	}
	return false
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
