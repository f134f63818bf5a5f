package manage

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/store"
)

const (
	// maxTagSearch bounds one search.
	maxTagSearch = 10 * time.Second
	// A queue is searched from its end in windows of entries, which grow while nothing is found.
	minTagWindow, maxTagWindow = 64, 4096
)

// tagSearch finds the newest messages with a tag. Java 5.5 indexes every tag; the queues have the tags' hashes anyway, so
// reading those costs sends nothing and finds the messages of any release.
type tagSearch struct {
	store    *store.MessageStore
	query    *codec.QueryMessageRequestHeader
	tagsCode int64
	limit    int
	found    []tagged // in the order of the log
}

type tagged struct {
	at     codec.PhyOffset
	millis int64
	record []byte
}

// MatchQueueEntry implements store.MessageFilter.
func (s *tagSearch) MatchQueueEntry(tagsCode int64) bool { return tagsCode == s.tagsCode }

// NeedsRecord implements store.MessageFilter.
func (s *tagSearch) NeedsRecord() bool { return true }

// MatchRecord implements store.MessageFilter.
func (s *tagSearch) MatchRecord(rec *codec.Record) bool {
	tag, _ := rec.Property(codec.PropTags)
	return string(tag) == s.query.Key && s.query.BeginTimestamp <= rec.StoreTimestamp &&
		rec.StoreTimestamp <= s.query.EndTimestamp
}

// QueryByTag returns the newest records whose tag is h.Key.
func (svc *Service) QueryByTag(h *codec.QueryMessageRequestHeader) (records [][]byte, err error) {
	s := &tagSearch{store: svc.o.Store, query: h, tagsCode: codec.TagsCode([]byte(h.Key)),
		limit: min(int(h.MaxNum), svc.o.Config.Store().MaxMsgsNumBatch)}
	if s.limit <= 0 || h.Key == "" {
		return nil, nil
	}
	deadline := svc.o.Clock.Now().Add(maxTagSearch)
	for _, id := range s.store.Queues(h.Topic) {
		last, err := s.store.SearchByTime(h.Topic, id, h.EndTimestamp, store.BoundaryUpper)
		if err != nil {
			return nil, err
		}
		to := last + 1
		for first, window := s.firstWanted(id), codec.QueueOffset(minTagWindow); to > first; {
			if svc.o.Clock.Now().After(deadline) {
				return nil, refusal.Newf(codec.RespSystemError, "the search for the tag took over %v; narrow its times",
					maxTagSearch)
			}
			from := max(to-window, first)
			matches, err := s.read(id, from, to)
			if err != nil {
				return nil, err
			}
			if to = from; matches > 0 {
				first = s.firstWanted(id)
			} else {
				window = min(2*window, maxTagWindow)
			}
		}
	}
	for _, m := range s.found {
		records = append(records, m.record)
	}
	return records, nil
}

// firstWanted returns the offset before which a queue has nothing that could be among the results.
func (s *tagSearch) firstWanted(queueID int32) codec.QueueOffset {
	since := s.query.BeginTimestamp
	if len(s.found) == s.limit {
		since = s.found[0].millis
	}
	return max(s.store.OffsetByTime(s.query.Topic, queueID, since, store.BoundaryLower), 0)
}

// read adds the matches from one offset up to at least another.
func (s *tagSearch) read(queueID int32, from, to codec.QueueOffset) (matches int, err error) {
	var res store.GetResult
	var buf []byte
	for ; from < to; from = max(res.NextOffset, from+1) {
		s.store.Get(&store.GetRequest{Topic: s.query.Topic, QueueID: queueID, Offset: from, MaxMsgs: minTagWindow, Filter: s,
			AllowCold: true}, &res)
		if res.Status == store.GetUnavailable {
			return 0, res.Err
		}
		buf, err = res.Messages.TryAppendTo(buf[:0])
		if res.Messages.Release(); err != nil {
			return 0, err
		}
		for rest := buf; len(rest) > 0; matches++ {
			rec, err := codec.ParseRecord(rest, false)
			if err != nil {
				return 0, err
			}
			s.add(&rec, rest[:rec.TotalSize])
			rest = rest[rec.TotalSize:]
		}
	}
	return matches, nil
}

func (s *tagSearch) add(rec *codec.Record, raw []byte) {
	i, seen := slices.BinarySearchFunc(s.found, rec.PhyOffset, func(m tagged, at codec.PhyOffset) int {
		return cmp.Compare(m.at, at)
	})
	if !seen {
		s.found = slices.Insert(s.found, i, tagged{rec.PhyOffset, rec.StoreTimestamp, bytes.Clone(raw)})
		s.found = slices.Delete(s.found, 0, max(len(s.found)-s.limit, 0))
	}
}
