// Package search finds messages by their content. A broker runs it on its log, and a tool on what it pulls from a broker
// that cannot search.
package search

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"skylark/codec"
	"skylark/filter"
	"skylark/internal/innerbatch"
	"skylark/internal/shared/insight"
)

// MaxTextBytes bounds an expression, and a text to look for.
const MaxTextBytes = 16 << 10

// A slice ends with the message that reaches one of these limits.
const (
	MaxResultBytes = 1 << 20
	maxDuration    = 200 * time.Millisecond
)

// clockBytes of plain messages are scanned between two looks at the clock.
const clockBytes = 16 << 10

// Compile is filter.Compile that also refuses text after the condition. It returns nil for a blank expression.
func Compile(where string) (*filter.SQL, error) {
	if strings.TrimSpace(where) == "" {
		return nil, nil
	}
	sql, err := filter.Compile(where)
	if err == nil && sql.Trailing() != "" {
		before := strings.TrimSuffix(where, sql.Trailing())
		return nil, &filter.SyntaxError{Pos: utf8.RuneCountInString(before) + 1, Msg: "expected AND, OR or the end"}
	}
	return sql, err
}

// Slice is a bounded part of a search in one queue.
type Slice struct {
	insight.Scanned
	// Records are the matches. Each message of an inner batch is a record of its own.
	Records []byte
	// Err is why a match could not be kept.
	Err error
	// Pace, if set, is called often with the time since the slice began. It may wait.
	Pace func(elapsed time.Duration)

	h        *insight.SearchHeader
	sql      *filter.SQL
	text     []byte
	inflater inflater
	now      func() time.Time
	began    time.Time
	matches  int
	untimed  int // bytes
}

// NewSlice checks a request.
func NewSlice(h *insight.SearchHeader, now func() time.Time) (*Slice, error) {
	if max(len(h.Where), len(h.Contains)) > MaxTextBytes {
		return nil, fmt.Errorf("an expression or a text has at most %d bytes", MaxTextBytes)
	}
	if h.From < 0 || h.To < h.From || h.Limit < 1 {
		return nil, errors.New("a search needs 0 <= from <= to and a positive limit")
	}
	sql, err := Compile(h.Where)
	return &Slice{Scanned: insight.Scanned{Next: h.From}, h: h, sql: sql, text: []byte(h.Contains), now: now, began: now()}, err
}

// Done reports whether the slice has reached its end or a limit.
func (s *Slice) Done() bool { return s.Next >= s.h.To || s.Load >= 100 || s.Err != nil }

// Skip moves on to an offset before which the queue has no more to add.
func (s *Slice) Skip(to codec.QueueOffset) {
	if !s.Done() {
		s.Next = min(max(s.Next, to), s.h.To)
		s.readClock()
	}
}

// Add looks at the next record of the queue, and keeps no reference to it.
func (s *Slice) Add(rec *codec.Record) {
	if !rec.IsInnerBatch() || codec.IsLMQ(s.h.Topic) {
		s.add(rec)
		return
	}
	s.addBatch(rec)
}

func (s *Slice) addBatch(batch *codec.Record) {
	for entry := range innerbatch.Unpack(batch, s.Next) {
		if s.add(&entry); s.Done() {
			return
		}
	}
}

func (s *Slice) add(rec *codec.Record) {
	at := rec.OffsetIn(s.h.Topic)
	if s.Done() || at < s.Next {
		return
	}
	if s.Next = min(at+1, s.h.To); at >= s.h.To {
		return
	}
	if s.Last = rec.StoreTimestamp; s.First == 0 {
		s.First = s.Last
	}
	if s.match(rec) {
		start := len(s.Records)
		if s.Records, s.Err = codec.AppendRecord(s.Records, rec.Message()); s.Err != nil {
			return
		}
		codec.PatchRecord(s.Records[start:], at, rec.PhyOffset, rec.StoreTimestamp)
		s.matches++
		s.Load = max(s.Load, int32(100*s.matches/int(s.h.Limit)), int32(100*int64(len(s.Records))/MaxResultBytes))
	}
	if s.untimed += rec.TotalSize + len(s.h.Where); s.untimed >= clockBytes || codec.CompressionOf(rec.SysFlag) != 0 {
		s.readClock()
	}
}

func (s *Slice) readClock() {
	elapsed := s.now().Sub(s.began)
	if s.untimed, s.Load = 0, max(s.Load, int32(100*elapsed/maxDuration)); s.Pace != nil {
		s.Pace(elapsed)
	}
}

// match makes the cheapest tests first.
func (s *Slice) match(rec *codec.Record) bool {
	if s.h.Key != "" && !hasKey(rec, s.h.Key) {
		return false
	}
	if s.sql.ReadsBody() {
		return s.contains(rec) && s.satisfies(rec)
	}
	return s.satisfies(rec) && s.contains(rec)
}

func hasKey(rec *codec.Record, key string) bool {
	id, _ := rec.Property(codec.PropUniqKey)
	keys, _ := rec.Property(codec.PropKeys)
	return string(id) == key || slices.Contains(strings.Split(string(keys), codec.KeySeparator), key)
}

func (s *Slice) satisfies(rec *codec.Record) bool {
	if s.sql == nil {
		return true
	}
	matched, _ := s.sql.MatchRecord(rec) // as in a subscription, a message on which it fails does not match
	return matched
}

func (s *Slice) contains(rec *codec.Record) bool {
	if len(s.text) == 0 || codec.CompressionOf(rec.SysFlag) == 0 {
		return bytes.Contains(rec.Body, s.text)
	}
	found, err := s.inflater.contains(rec, s.text)
	if err != nil {
		s.Unreadable++
	}
	return found
}
