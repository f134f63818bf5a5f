package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
		format, args := wrong.Template(c.Where)
		return Invalidf("the condition is wrong at position %d (%s): %s", wrong.Pos, marked, phrasef(format, args...))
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
	waits  atomic.Int32
}

// The queues of one page together wait so often for a broker that has no room for a search.
const (
	maxBusyWaits = 100
	busyWait     = 100 * time.Millisecond
)

var errSliceFull = errors.New("the slice is full")

func (s *scanner) selective() bool { return s.Content != Content{} || s.key != "" }

// scan returns the first matches from q.MinOffset on. It moves on by one offset at least.
func (s *scanner) scan(ctx context.Context, q Queue, limit int) (found []*Message, got insight.Scanned, err error) {
	records, got, err := s.slice(ctx, q, &insight.SearchHeader{Topic: q.Topic, Queue: q.ID, From: q.MinOffset, To: q.MaxOffset,
		Limit: int32(limit), Where: s.Where, Contains: s.Contains, Key: s.key})
	if err == nil && got.Next <= q.MinOffset {
		err = unreadable(q)
	}
	if err != nil {
		return nil, got, err
	}
	if got.Unreadable > 0 {
		s.warnf("some compressed bodies in %s are damaged or too large, and were not searched to their end", q.Topic)
	}
	inflated := 0 // a slice is bounded as stored, which may be a thousandth of this
	err = s.messagesOf(q.At, records, s.extent, func(m *Message) error {
		if inflated >= pageBytes {
			got.Next, got.Last = m.Offset, found[len(found)-1].Record.StoreTimestamp
			return errSliceFull
		}
		found, inflated = append(found, m), inflated+m.Size
		return nil
	})
	if got.Load = max(got.Load, int32(inflated/(pageBytes/100))); errors.Is(err, errSliceFull) {
		err = nil
	}
	return found, got, err
}

// scanReplicas is scan at the first reachable broker of the name q.Broker. Replicas have the same offsets.
func (s *scanner) scanReplicas(ctx context.Context, q Queue, limit int) ([]*Message, insight.Scanned, error) {
	brokers, failure := s.Brokers(ctx)
	for _, q.At = range brokers {
		if q.At.Name != q.Broker {
			continue
		}
		if err := s.checkReplica(ctx, q); err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		found, got, err := s.scan(ctx, q, limit)
		if err == nil || isResponse(err) {
			return found, got, err
		}
		failure = cmp.Or(failure, err)
	}
	return nil, insight.Scanned{}, cmp.Or(failure, errorf("broker %s is no longer registered", q.Broker))
}

// checkReplica reports a gap if a slave lacks the end of a range that its master had.
func (s *scanner) checkReplica(ctx context.Context, q Queue) error {
	if q.At.ID == codec.MasterID {
		return nil
	}
	queues, _, err := s.queues(ctx, Only(q.At), q.Topic)
	if err == nil && !slices.ContainsFunc(queues, func(o Queue) bool { return o.ID == q.ID && o.MaxOffset >= q.MaxOffset }) {
		s.missing(errorf("%v stands in for its master, and lacks the newest messages of %s", q.At, q.Topic))
	}
	return err
}

func (s *scanner) ask(ctx context.Context, b Broker, h *insight.SearchHeader) (*codec.Command, error) {
	for {
		resp, err := s.Call(ctx, b, Request(codec.ReqSearchMessages, h))
		if resp == nil || resp.Code != codec.RespSystemBusy || s.waits.Add(1) > maxBusyWaits || !Wait(ctx, busyWait) {
			return resp, err
		}
	}
}

func (s *scanner) slice(ctx context.Context, q Queue, h *insight.SearchHeader) (_ []byte, got insight.Scanned, _ error) {
	// A slave refuses pulls unless slaveReadEnable is set.
	if _, unable := s.unable.Load(q.At.Addr); !unable && (s.selective() || q.At.ID != codec.MasterID) {
		resp, err := s.ask(ctx, q.At, h)
		if err == nil {
			err = codec.DecodeHeader(resp, &got)
			return resp.Body, got, err
		}
		if !insight.IsUnsupported(err) {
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
