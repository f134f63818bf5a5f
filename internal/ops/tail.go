package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"skylark/codec"
)

// TailArgs ask for the messages that have arrived since the last call.
type TailArgs struct {
	TopicArgs
	Content
	Cursor string `json:"cursor" help:"where an earlier call ended (default the end of the topic)"`
	Limit  int    `json:"limit" default:"200" help:"maximum number of messages in one poll"`
	Sample bool   `json:"sample" help:"skip messages rather than fall behind"`
}

// Tail is the result of one poll.
type Tail struct {
	Items   []*Message `json:"items"`
	Skipped int64      `json:"skipped"`
	Cursor  string     `json:"cursor"`
	// Behind says that a search has not looked at all new messages yet.
	Behind bool `json:"behind,omitempty"`
}

// cursor has the next offset by broker name and queue id. Zeros are left out.
type cursor map[string]map[int32]codec.QueueOffset

// TailMessages polls a topic. It keeps no state, and never waits for a message.
func (s *Session) TailMessages(ctx context.Context, a *TailArgs) (*Tail, error) {
	before, after := cursor{}, cursor{}
	if a.Cursor != "" && json.Unmarshal([]byte(a.Cursor), &before) != nil {
		return nil, errCursor
	}
	queues, err := s.Queues(ctx, a.Topic, nil)
	if err = cmp.Or(checkLimit(a.Limit), a.check(), err); err != nil {
		return nil, err
	}
	var moved []Queue
	for _, q := range queues {
		if after[q.Broker] == nil {
			after[q.Broker] = map[int32]codec.QueueOffset{}
		}
		if before[q.Broker] == nil { // seen for the first time
			q.MinOffset = q.MaxOffset
		}
		if q.MinOffset = min(max(q.MinOffset, before[q.Broker][q.ID]), q.MaxOffset); q.MinOffset > 0 {
			after[q.Broker][q.ID] = q.MinOffset
		}
		if q.MinOffset < q.MaxOffset {
			moved = append(moved, q)
		}
	}
	for name, offsets := range before {
		if after[name] == nil { // unreachable for now
			after[name] = offsets
		}
	}
	return s.advance(ctx, a, moved, after)
}

// search adds the matches of one slice. A sample skips messages only when the poll is full of matches.
func (t *Tail) search(ctx context.Context, s *scanner, q Queue, a *TailArgs, at cursor) error {
	if room := a.Limit - len(t.Items); room > 0 {
		found, got, err := s.scan(ctx, q, room)
		if err != nil {
			return err
		}
		t.Items, q.MinOffset = append(t.Items, found...), got.Next
	}
	if a.Sample && len(t.Items) >= a.Limit {
		t.Skipped, q.MinOffset = t.Skipped+int64(q.MaxOffset-q.MinOffset), q.MaxOffset
	}
	at[q.Broker][q.ID] = q.MinOffset
	return nil
}

// advance reads a share of each queue that has new messages, those that are furthest behind first.
func (s *Session) advance(ctx context.Context, a *TailArgs, moved []Queue, at cursor) (*Tail, error) {
	slices.SortFunc(moved, func(a, b Queue) int { return cmp.Compare(b.MaxOffset-b.MinOffset, a.MaxOffset-a.MinOffset) })
	moved = moved[:min(len(moved), a.Limit)]
	tail := &Tail{Items: []*Message{}}
	var errs []error
	reader, began := &scanner{Session: s, Content: a.Content}, time.Now()
	for _, q := range moved {
		if reader.selective() {
			if time.Since(began) < pageDuration {
				errs = append(errs, tail.search(ctx, reader, q, a, at))
			}
			tail.Behind = tail.Behind || at[q.Broker][q.ID] < q.MaxOffset
			continue
		}
		if excess := max(q.MaxOffset-q.MinOffset-codec.QueueOffset(a.Limit/len(moved)), 0); a.Sample {
			q.MinOffset, tail.Skipped = q.MinOffset+excess, tail.Skipped+int64(excess)
		} else {
			q.MaxOffset -= excess
		}
		var found []*Message
		if err := s.Read(ctx, q, Preview, collect(&found)); err != nil {
			errs = append(errs, err)
			continue
		}
		tail.Items, at[q.Broker][q.ID] = append(tail.Items, found...), q.MaxOffset
	}
	slices.SortFunc(tail.Items, oldestFirst)
	text, _ := json.Marshal(at) // maps of numbers
	tail.Cursor = string(text)
	return tail, s.tolerate(errs, len(tail.Items) > 0 || slices.Contains(errs, nil))
}
