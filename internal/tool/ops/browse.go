package ops

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	// maxMessages bounds a list of messages.
	maxMessages = 1000
	pullBatch   = 32
)

// Read visits the messages of a queue from q.MinOffset to before q.MaxOffset. It moves no group's offset.
func (s *Session) Read(ctx context.Context, q Queue, extent Extent, visit func(*Message) error) error {
	for at := q.MinOffset; at < q.MaxOffset; {
		req := codec.NewRequest(codec.ReqPullMessage)
		h := codec.PullMessageHeader{ConsumerGroup: []byte(codec.ToolsConsumerGroup), Topic: []byte(q.Topic), QueueID: q.ID,
			QueueOffset: at, MaxMsgNums: int32(min(q.MaxOffset-at, pullBatch)), SysFlag: codec.PullFlagSubscription,
			Subscription: []byte(body.SubscribeAll), ExpressionType: []byte(body.ExpressionTag), Physical: true}
		h.Encode(req)
		resp, err := s.Call(ctx, q.At, req)
		if resp == nil {
			return err
		}
		pulled, err := client.ParsePull(resp)
		if err != nil {
			return fmt.Errorf("%v: %w", q.At, err)
		}
		err = s.messagesOf(q.At, pulled.Body, extent, func(m *Message) error {
			if m.Offset >= q.MaxOffset {
				return nil
			}
			return visit(m)
		})
		if err != nil || pulled.NextBeginOffset <= at {
			return err
		}
		at = pulled.NextBeginOffset
	}
	return nil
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
	From       string             `json:"from" help:"list forward from this time or age; without it the newest come first"`
	To         string             `json:"to" help:"only messages up to this time or age"`
	Queue      *int32             `json:"queue" short:"q" help:"only this queue"`
	FromOffset *codec.QueueOffset `json:"fromOffset" help:"list forward from this queue offset"`
	Limit      int                `json:"limit" default:"20" help:"most messages to show"`
}

func checkLimit(limit int) error {
	if limit < 1 || limit > maxMessages {
		return Invalidf("limit %d is not in [1, %d]", limit, maxMessages)
	}
	return nil
}

// ListMessages finds messages by key, time or offset. The page's total counts all that match.
func (s *Session) ListMessages(ctx context.Context, a *SearchArgs) (*Page[*Message], error) {
	span, err := ParseSpan(a.From, a.To)
	if err = cmp.Or(err, checkLimit(a.Limit)); err != nil {
		return nil, err
	}
	queues, err := s.Queues(ctx, a.Topic, a.Queue)
	if err != nil {
		return nil, err
	}
	if a.Key == "" {
		return s.browse(ctx, queues, span, a)
	}
	found, err := s.Search(ctx, s.Readers, KeyQuery{Topic: a.Topic, Key: a.Key, Span: span, Limit: a.Limit})
	found = slices.DeleteFunc(found, func(m *Message) bool {
		return a.Queue != nil && m.Queue != *a.Queue || a.FromOffset != nil && m.Offset < *a.FromOffset
	})
	return pageOf(ListArgs{Limit: a.Limit}, found), err
}

func (s *Session) browse(ctx context.Context, queues []Queue, span Span, a *SearchArgs) (*Page[*Message], error) {
	forward, order, limit := a.From != "" || a.FromOffset != nil, newestFirst, codec.QueueOffset(a.Limit)
	if forward {
		order = oldestFirst
	}
	slices.SortStableFunc(queues, func(a, b Queue) int { return b.LastWrite.Compare(a.LastWrite) })
	page, errs := &Page[*Message]{Items: []*Message{}}, make([]error, len(queues))
	var mu sync.Mutex
	parallel(len(queues), func(i int) {
		q, err := s.Narrow(ctx, queues[i], span)
		if a.FromOffset != nil {
			q.MinOffset = max(q.MinOffset, *a.FromOffset)
		}
		matching := int(max(q.MaxOffset-q.MinOffset, 0))
		if forward {
			q.MaxOffset = q.MinOffset + min(limit, codec.QueueOffset(matching))
		} else {
			q.MinOffset = max(q.MinOffset, q.MaxOffset-limit)
		}
		var found []*Message
		// The newest n messages are in the n queues that were written last.
		if err == nil && (forward || span != Always || i < a.Limit) {
			err = s.Read(ctx, q, Preview, collect(&found))
		}
		mu.Lock()
		defer mu.Unlock()
		found = append(found, page.Items...)
		slices.SortFunc(found, order)
		page.Items = append(page.Items[:0], found[:min(len(found), a.Limit)]...)
		page.Total, errs[i] = page.Total+matching, err
	})
	return page, s.tolerate(errs, len(page.Items) > 0)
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
