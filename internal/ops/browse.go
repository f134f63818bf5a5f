package ops

import (
	"context"
	"math"
	"slices"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/internal/protocol"
)

const (
	// maxMessages bounds a page of messages.
	maxMessages = 1000
	pullBatch   = 32
)

// Read visits the messages of a queue from q.MinOffset to before q.MaxOffset. It moves no group's offset.
func (s *Session) Read(ctx context.Context, q Queue, extent Extent, visit func(*Message) error) (err error) {
	one := func(rec *codec.Record) error {
		if rec.OffsetIn(q.Topic) >= q.MaxOffset {
			return nil
		}
		return visit(s.messageOf(q.At, rec, extent))
	}
	for err == nil && q.MinOffset < q.MaxOffset {
		q.MinOffset, err = s.pull(ctx, q, func(rec *codec.Record) error {
			if !rec.IsInnerBatch() || codec.IsLMQ(q.Topic) {
				return one(rec)
			}
			for entry := range innerbatch.Unpack(rec, q.MinOffset) {
				if err := one(&entry); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return err
}

// pull visits some records from q.MinOffset on. It returns where to go on, which is q.MaxOffset if the queue has no more.
func (s *Session) pull(ctx context.Context, q Queue, visit func(*codec.Record) error) (codec.QueueOffset, error) {
	h := codec.PullMessageHeader{ConsumerGroup: []byte(codec.ToolsConsumerGroup), Topic: []byte(q.Topic), QueueID: q.ID,
		QueueOffset: q.MinOffset, MaxMsgNums: int32(min(q.MaxOffset-q.MinOffset, pullBatch)), Physical: true}
	resp, err := s.Call(ctx, q.At, protocol.NewPull(h))
	if resp == nil {
		return 0, err
	}
	pulled, err := client.ParsePull(resp)
	if err != nil {
		return 0, errorf("%v: %w", q.At, err)
	}
	if pulled.NextBeginOffset == q.MinOffset && q.MinOffset < pulled.MaxOffset { // as while a record awaits its repair
		return 0, unreadable(q)
	}
	if pulled.NextBeginOffset <= q.MinOffset {
		pulled.NextBeginOffset = q.MaxOffset
	}
	return pulled.NextBeginOffset, eachRecord(q.At, pulled.Body, visit)
}

func unreadable(q Queue) error {
	return errorf("%v cannot read offset %d of %s", q.At, q.MinOffset, q.Topic)
}

// Span is a range of store times in milliseconds, both ends included.
type Span struct{ From, To int64 }

// Always covers every message.
var Always = Span{0, math.MaxInt64}

// ParseSpan reads two times, each of which may be empty.
func ParseSpan(from, to string) (Span, error) {
	span, now := Always, time.Now()
	for bound, text := range map[*int64]string{&span.From: from, &span.To: to} {
		if text != "" {
			t, err := ParseTime(text, now)
			if err != nil {
				return span, err
			}
			*bound = t.UnixMilli()
		}
	}
	if span.From > span.To {
		return span, Invalidf("the range begins (%s) after it ends (%s)", from, to)
	}
	return span, nil
}

// Narrow returns the part of a queue that was stored within span.
func (s *Session) Narrow(ctx context.Context, q Queue, span Span) (_ Queue, err error) {
	if q.MinOffset, err = s.OffsetAt(ctx, q, span.From); err == nil && span.To != Always.To {
		q.MaxOffset, err = s.OffsetAt(ctx, q, span.To+1)
	}
	return q, err
}

// SearchArgs select messages of a topic.
type SearchArgs struct {
	TopicArgs
	Key        string             `json:"key" short:"k" help:"only messages with this key"`
	Queue      *int32             `json:"queue" short:"q" help:"only this queue"`
	FromOffset *codec.QueueOffset `json:"fromOffset" help:"list forward from this queue offset"`
	Content
	Paging
}

func checkLimit(limit int) error {
	if limit < 1 || limit > maxMessages {
		return Invalidf("limit %d is not in [1, %d]", limit, maxMessages)
	}
	return nil
}

// ListMessages finds messages by content, key, time or offset.
func (s *Session) ListMessages(ctx context.Context, a *SearchArgs) (*Found[*Message], error) {
	queues := func() ([]Queue, error) { return s.Queues(ctx, a.Topic, a.Queue) }
	// The index has no pages, so it serves only a list by key alone that fits one.
	if a.Key == "" || a.Content != (Content{}) || a.Export || a.Cursor != "" || a.Wanted() > maxMessages {
		return s.browse(ctx, a, queues)
	}
	span, err := ParseSpan(a.From, a.To)
	if err == nil {
		_, err = queues()
	}
	if err != nil {
		return nil, err
	}
	found, err := s.Search(ctx, s.Readers, KeyQuery{Topic: a.Topic, Key: a.Key, Span: span, Limit: a.Wanted()})
	if len(found) >= min(a.Wanted(), maxCopies) {
		s.warnf("more messages may have this key; narrow the time, or export them all")
	}
	found = slices.DeleteFunc(found, func(m *Message) bool {
		return a.Queue != nil && m.Queue != *a.Queue || a.FromOffset != nil && m.Offset < *a.FromOffset
	})
	page := pageOf(ListArgs{Limit: a.Wanted()}, found)
	return &Found[*Message]{page.Items, Coverage{Total: page.Total}}, err
}

// tolerate turns errors into warnings if there is something to show, and else returns the first.
func (s *Session) tolerate(errs []error, haveResult bool) error {
	for _, err := range errs {
		if err != nil && !haveResult {
			return err
		} else if err != nil {
			s.missing(err)
		}
	}
	return nil
}
