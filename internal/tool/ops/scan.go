package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/filter"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/search"
)

// Content selects messages by what is in them.
type Content struct {
	Where    string `json:"where" help:"only messages that satisfy this SQL92 condition, which may use JSON_VALUE"`
	Contains string `json:"contains" help:"only messages whose body contains this text, in the same case"`
}

func (c Content) check() error {
	if max(len(c.Where), len(c.Contains)) > search.MaxTextBytes {
		return Invalidf("an expression or a text has at most %d bytes", search.MaxTextBytes)
	}
	_, err := search.Compile(c.Where)
	if wrong, ok := errors.AsType[*filter.SyntaxError](err); ok {
		const around = 40
		text := []rune(strings.NewReplacer("\n", " ", "\r", " ", "\t", " ").Replace(c.Where))
		at := min(max(wrong.Pos-1, 0), len(text))
		marked := string(text[max(at-around, 0):at]) + "▸" + string(text[at:min(at+around, len(text))])
		return Invalidf("the condition is wrong at position %d (%s): %s", wrong.Pos, marked, wrong.Msg)
	}
	return err
}

// scanner reads slices of queues for one search.
type scanner struct {
	*Session
	Content
	key    string
	extent Extent
	unable sync.Map // the addresses of brokers that cannot search
}

func (s *scanner) selective() bool { return s.Content != Content{} || s.key != "" }

// scan returns the first matches from q.MinOffset on. It moves on by one offset at least.
func (s *scanner) scan(ctx context.Context, q Queue, limit int) (found []*Message, got insight.Scanned, err error) {
	records, got, err := s.slice(ctx, q, &insight.SearchHeader{Topic: q.Topic, Queue: q.ID, From: q.MinOffset, To: q.MaxOffset,
		Limit: int32(limit), Where: s.Where, Contains: s.Contains, Key: s.key})
	if err == nil && got.Next <= q.MinOffset {
		err = fmt.Errorf("%v cannot read offset %d of %s", q.At, q.MinOffset, q.Topic)
	}
	if err != nil {
		return nil, got, err
	}
	if got.Unreadable > 0 {
		s.warnf("some compressed bodies in %s are damaged or too large, and were not searched to their end", q.Topic)
	}
	err = s.messagesOf(q.At, records, s.extent, collect(&found))
	return found, got, err
}

func (s *scanner) slice(ctx context.Context, q Queue, h *insight.SearchHeader) (_ []byte, got insight.Scanned, _ error) {
	if _, unable := s.unable.Load(q.At.Addr); !unable && s.selective() {
		resp, err := s.Call(ctx, q.At, Request(codec.ReqSearchMessages, h))
		if err == nil {
			err = codec.DecodeHeader(resp, &got)
			return resp.Body, got, err
		}
		if !isUnsupported(err) {
			return nil, got, err
		}
		s.unable.Store(q.At.Addr, true)
	}
	slice, err := search.NewSlice(h, time.Now)
	if err != nil {
		return nil, got, err
	}
	for err == nil && !slice.Done() {
		if q.MinOffset = slice.Next; !s.selective() {
			q.MaxOffset = min(h.To, q.MinOffset+codec.QueueOffset(h.Limit))
		}
		var next codec.QueueOffset
		next, err = s.pull(ctx, q, func(rec *codec.Record) error { slice.Add(rec); return nil })
		slice.Skip(next)
	}
	return slice.Records, slice.Scanned, cmp.Or(err, slice.Err)
}
