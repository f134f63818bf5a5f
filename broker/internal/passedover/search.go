package passedover

import (
	"slices"

	"skylark/broker/conn"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/store"
)

// search finds the offsets in [from, to) that own leaves out and another filter wants. It is a store.MessageFilter that
// selects only a record beyond that range, which ends the read.
type search struct {
	topic    string
	own      store.MessageFilter
	from, to codec.QueueOffset
	// members are the filters of the heartbeats, and recent those of the pops and of the last master.
	members, recent []*conn.Subscription
	// found is what a member wants, and pending is what only recent filters want.
	found   []codec.QueueOffset
	pending map[*conn.Subscription][]codec.QueueOffset
}

func (s *search) run(st *store.MessageStore, queueID int32) {
	var res store.GetResult
	for at := s.from; at < s.to; at = res.NextOffset {
		st.Get(&store.GetRequest{Topic: s.topic, QueueID: queueID, Offset: at, MaxMsgs: 1, Filter: s, AllowCold: true}, &res)
		if res.Messages.Release(); res.NextOffset <= at {
			return
		}
	}
}

func (s *search) MatchQueueEntry(tagsCode int64) bool {
	own, _ := s.own.(*conn.Subscription)
	wants := func(other *conn.Subscription) bool {
		return other.MatchQueueEntry(tagsCode) && (own == nil || !own.SameFilter(other))
	}
	return slices.ContainsFunc(s.members, wants) || slices.ContainsFunc(s.recent, wants)
}

func (s *search) NeedsRecord() bool { return true }

func (s *search) MatchRecord(rec *codec.Record) bool {
	if rec.IsInnerBatch() && !codec.IsLMQ(s.topic) {
		batchTag, _ := rec.Property(codec.PropTags)
		for entry := range innerbatch.Unpack(rec, max(s.from, rec.QueueOffset)) {
			s.judge(&entry, entry.QueueOffset, batchTag)
		}
	} else {
		s.judge(rec, rec.OffsetIn(s.topic), nil)
	}
	return rec.OffsetIn(s.topic) >= s.to
}

// judge notes a message that own leaves out. The store selects a batch that has a tag of its own by that tag first.
func (s *search) judge(rec *codec.Record, at codec.QueueOffset, batchTag []byte) {
	gets := func(f store.MessageFilter) bool {
		return (len(batchTag) == 0 || f.MatchQueueEntry(codec.TagsCode(batchTag))) && matches(f, rec)
	}
	if at >= s.to || gets(s.own) {
		return
	}
	wants := func(other *conn.Subscription) bool { return other.Err == nil && gets(other) }
	if slices.ContainsFunc(s.members, wants) {
		s.found = append(s.found, at)
		return
	}
	for _, other := range s.recent {
		if wants(other) {
			s.pending[other] = append(s.pending[other], at)
		}
	}
}

func matches(f store.MessageFilter, rec *codec.Record) bool {
	tag, _ := rec.Property(codec.PropTags)
	if s, ok := f.(*conn.Subscription); ok && s.IsTag() && !s.All() && !slices.Contains(s.Data.TagsSet, string(tag)) {
		return false // its client drops a message whose tag only has the same hash
	}
	return f.MatchQueueEntry(codec.TagsCode(tag)) && (!f.NeedsRecord() || f.MatchRecord(rec))
}
