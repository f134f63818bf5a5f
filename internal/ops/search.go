package ops

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"time"

	"skylark/codec"
)

const (
	defaultMessages = 20
	// A call of a search or an export returns after so much time, or with so many bytes of bodies.
	pageDuration = 500 * time.Millisecond
	pageBytes    = 8 << 20
	// parallelScans is the number of queues that are read at once.
	parallelScans = 4
	// minScanMatches keeps a small page from cutting the slices of a search short.
	minScanMatches = 32
	maxStride      = 1 << 24
)

// Paging is the time range, the order and the page of a list of messages.
type Paging struct {
	From   string `json:"from" help:"list the oldest first, starting at this time or age (default the newest first)"`
	To     string `json:"to" help:"only messages up to this time or age"`
	Limit  *int   `json:"limit" help:"maximum number of messages to show; 0 for all (default 20, or all with --export)"`
	Cursor string `json:"cursor" help:"continue where an earlier call with the same arguments ended; - reads the cursor from standard input"`
	Export bool   `json:"export" help:"write whole messages, the oldest first, as JSON Lines for 'message import'"`
}

// Pages gives access to the Paging in an operation's arguments.
func (p *Paging) Pages() *Paging { return p }

// Wanted is the number of messages asked for. One call returns at most maxMessages of them.
func (p *Paging) Wanted() int {
	switch {
	case p.Limit != nil:
		return cmp.Or(*p.Limit, math.MaxInt)
	case p.Export:
		return math.MaxInt
	}
	return defaultMessages
}

// Coverage says how far a list of messages has come.
type Coverage struct {
	// Total counts all messages of the range, or in a search the matches so far.
	Total int `json:"total"`
	// Scanned of the Range's messages are behind the Cursor, which is empty at the end. A page before the end may be empty.
	// Scanned stays below Range if a queue could not be read to its end.
	Scanned int64  `json:"scanned"`
	Range   int64  `json:"range"`
	Cursor  string `json:"cursor,omitempty"`
}

// Reached gives access to the Coverage in a result.
func (p *Coverage) Reached() *Coverage { return p }

// Found is a page of messages.
type Found[T any] struct {
	Items []T `json:"items"`
	Coverage
}

// lane is what is left of one queue.
type lane struct {
	Broker string            `json:"b"`
	Topic  string            `json:"t"`
	Queue  int32             `json:"q"`
	From   codec.QueueOffset `json:"f"`
	To     codec.QueueOffset `json:"u"`
	// Edge is a store time. Nothing that is left comes before it in the order of the list.
	Edge int64 `json:"e"`
	// Window is the number of offsets in the next step backward.
	Window codec.QueueOffset `json:"w,omitempty"`

	ready []*Message // matches that were read and are not listed yet, in order
}

// merge lists the messages of many queues by time. Its JSON is the cursor, so no server keeps any state.
type merge struct {
	Lanes   lanes `json:"l"`
	Forward bool  `json:"f"`
	Range   int64 `json:"r"`
	Listed  int   `json:"n"`
	// Lost counts the messages of the lanes that failed.
	Lost int64 `json:"x,omitempty"`
	// Size is the mean size of the bodies that were read last.
	Size int `json:"s,omitempty"`
}

var errCursor = Invalidf("the cursor is not one that an earlier call returned")

func parseMerge(cursor string) (*merge, error) {
	m := &merge{}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || json.Unmarshal(text, m) != nil || len(m.Lanes) == 0 {
		return nil, errCursor
	}
	return m, nil
}

// lanes refuses a wrong element before it reads the next, so that a cursor takes little more memory than its text.
type lanes []*lane

func (list *lanes) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	_, err := d.Token()
	for err == nil && d.More() {
		l := &lane{}
		if d.Decode(l) != nil || l.Topic == "" || l.From < 0 || l.To <= l.From || l.Window < 0 || l.Window > maxStride {
			return errCursor
		}
		*list = append(*list, l)
	}
	return err
}

// begin fixes the range, so that later messages do not shift the pages.
func (s *Session) begin(ctx context.Context, a *SearchArgs, source func() ([]Queue, error)) (*merge, error) {
	if a.Cursor != "" {
		return parseMerge(a.Cursor)
	}
	span, err := ParseSpan(a.From, a.To)
	if err != nil {
		return nil, err
	}
	queues, err := source()
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(queues))
	parallel(len(queues), func(i int) { queues[i], errs[i] = s.Narrow(ctx, queues[i], span) })
	m := &merge{Forward: a.From != "" || a.FromOffset != nil || a.Export}
	for i, q := range queues {
		l := &lane{Broker: q.At.Name, Topic: q.Topic, Queue: q.ID, From: max(q.MinOffset, 0), To: q.MaxOffset}
		if a.FromOffset != nil {
			l.From = max(l.From, *a.FromOffset)
		}
		if !m.Forward {
			if l.Edge = span.To; !q.LastWrite.IsZero() {
				l.Edge = min(l.Edge, q.LastWrite.UnixMilli())
			}
		}
		if errs[i] == nil && l.From < l.To {
			m.Lanes, m.Range = append(m.Lanes, l), m.Range+int64(l.To-l.From)
		}
	}
	return m, s.tolerate(errs, len(m.Lanes) > 0)
}

// compare puts first the lane that may have the next message.
func (m *merge) compare(a, b *lane) int {
	edge := func(l *lane) int64 {
		if len(l.ready) > 0 {
			return l.ready[0].Record.StoreTimestamp
		}
		return l.Edge
	}
	order := cmp.Compare(edge(a), edge(b))
	if len(a.ready) > 0 && len(b.ready) > 0 {
		order = oldestFirst(a.ready[0], b.ready[0])
	}
	if !m.Forward {
		order = -order
	}
	return cmp.Or(order, cmp.Compare(len(a.ready), len(b.ready)))
}

// insert puts a lane at its place in the order, unless it is finished.
func (m *merge) insert(l *lane) {
	if len(l.ready) > 0 || l.From < l.To {
		i, _ := slices.BinarySearchFunc(m.Lanes, l, m.compare)
		m.Lanes = slices.Insert(m.Lanes, i, l)
	}
}

// rest returns the lane as if its ready messages had not been read.
func (m *merge) rest(l lane) *lane {
	if len(l.ready) > 0 {
		if l.Edge = l.ready[0].Record.StoreTimestamp; m.Forward {
			l.From = l.ready[0].Offset
		} else {
			l.To = l.ready[0].Offset + 1
		}
	}
	return &l
}

// fill reads the next slice of a lane. Slices run forward, so a step backward counts only if one covers all of it.
func (m *merge) fill(ctx context.Context, s *scanner, l *lane, share int) error {
	q := Queue{Broker: l.Broker, Topic: l.Topic, ID: l.Queue, MinOffset: l.From, MaxOffset: l.To}
	if s.selective() {
		share = max(share, minScanMatches)
	}
	if s.extent == Whole && m.Size > 0 { // a page forgets what it has read and not listed, so all lanes must fit into one
		share = min(share, pageBytes/4/(len(m.Lanes)+parallelScans)/m.Size+1)
	}
	if !m.Forward {
		q.MinOffset = max(l.From, l.To-cmp.Or(l.Window, codec.QueueOffset(share)))
	}
	found, got, err := s.scanReplicas(ctx, q, 2*share)
	switch covered := min(got.Next-q.MinOffset, maxStride); {
	case err != nil:
	case m.Forward:
		l.ready, l.From, l.Edge = found, got.Next, cmp.Or(got.Last, l.Edge)
	case got.Next < l.To:
		l.Window = max(covered/2, 1)
	default:
		slices.Reverse(found)
		l.ready, l.To, l.Edge = found, q.MinOffset, cmp.Or(got.First, l.Edge)
		// Aim at half a slice, and grow tenfold at most.
		l.Window = min(max(covered*50/codec.QueueOffset(max(got.Load, 5)), 1), maxStride)
	}
	return err
}

// refill reads the lanes whose turn is next, and drops those that fail. moved says that the cursor has gained by it.
func (m *merge) refill(ctx context.Context, s *scanner, limit int) (bytes int, moved bool, errs []error) {
	var next []*lane
	var before []lane
	for i := 0; i < len(m.Lanes) && len(next) < parallelScans; {
		if l := m.Lanes[i]; len(l.ready) == 0 {
			next, before, m.Lanes = append(next, l), append(before, *l), slices.Delete(m.Lanes, i, i+1)
		} else {
			i++
		}
	}
	errs = make([]error, len(next))
	parallel(len(next), func(i int) { errs[i] = m.fill(ctx, s, next[i], limit/(len(m.Lanes)+len(next))+1) })
	count := 0
	for i, l := range next {
		if errs[i] != nil {
			m.Lost += int64(l.To - l.From)
			continue
		}
		m.insert(l)
		for _, found := range l.ready {
			bytes, count = bytes+len(found.Body), count+1
			m.Size = bytes / count
		}
		was, now := before[i], m.rest(*l)
		moved = moved || now.From != was.From || now.To != was.To || now.Edge != was.Edge
	}
	return bytes, moved, errs
}

// browse returns a page of the queues that source names. It asks source only for the first page.
func (s *Session) browse(ctx context.Context, a *SearchArgs, source func() ([]Queue, error)) (*Found[*Message], error) {
	if err := a.check(); err != nil {
		return nil, err
	}
	m, err := s.begin(ctx, a, source)
	if err != nil {
		return nil, err
	}
	reader := &scanner{Session: s, Content: a.Content, key: a.Key, extent: Extent(a.Export)}
	page, limit := &Found[*Message]{Items: []*Message{}}, min(a.Wanted(), maxMessages)
	var errs []error
	began, bytes, moved := time.Now(), 0, false
	slices.SortFunc(m.Lanes, m.compare)
	for len(m.Lanes) > 0 && len(page.Items) < limit && ctx.Err() == nil {
		if l := m.Lanes[0]; len(l.ready) > 0 {
			page.Items, l.ready, moved = append(page.Items, l.ready[0]), l.ready[1:], true
			m.Lanes = m.Lanes[1:]
			m.insert(l)
		} else if moved && (reader.selective() || a.Export) && (bytes > pageBytes || time.Since(began) > pageDuration) {
			break
		} else {
			n, gained, failed := m.refill(ctx, reader, limit)
			bytes, moved, errs = bytes+n, moved || gained, append(errs, failed...)
		}
	}
	m.Listed += len(page.Items)
	if page.Coverage = m.progress(); !reader.selective() {
		page.Total = int(m.Range)
	}
	if a.Export {
		for _, item := range page.Items {
			s.fitForExport(item)
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	// After any other error, the caller can try the same cursor again.
	return page, s.tolerate(errs, moved || a.Cursor != "" && KindOf(cmp.Or(errs...)) == Denied)
}

func (m *merge) progress() Coverage {
	p := Coverage{Total: m.Listed, Scanned: m.Range - m.Lost, Range: m.Range}
	for i, l := range m.Lanes {
		m.Lanes[i] = m.rest(*l)
		p.Scanned -= int64(m.Lanes[i].To - m.Lanes[i].From)
	}
	if len(m.Lanes) > 0 {
		text, _ := json.Marshal(m) // strings and numbers
		p.Cursor = base64.RawURLEncoding.EncodeToString(text)
	}
	return p
}

// EverywhereArgs search all topics.
type EverywhereArgs struct {
	Content
	Key string `json:"key" short:"k" help:"only messages with this key"`
	Paging
}

// Hit is a message in a list of several topics.
type Hit struct {
	In string `json:"topic"`
	Message
}

// SearchMessages searches the users' topics and all dead letters.
func (s *Session) SearchMessages(ctx context.Context, a *EverywhereArgs) (*Found[Hit], error) {
	if a.Content == (Content{}) && a.Key == "" {
		return nil, Invalidf("say what to look for with --contains, --where or --key")
	}
	found, err := s.browse(ctx, &SearchArgs{Content: a.Content, Key: a.Key, Paging: a.Paging},
		func() ([]Queue, error) { return s.allQueues(ctx) })
	if err != nil {
		return nil, err
	}
	page := &Found[Hit]{[]Hit{}, found.Coverage}
	for _, m := range found.Items {
		page.Items = append(page.Items, Hit{m.Home, *m})
	}
	return page, nil
}

func (s *Session) allQueues(ctx context.Context) ([]Queue, error) {
	tables, err := Gather(ctx, s, s.Readers, func(b Broker) (topicTable, error) { return s.topicTable(ctx, b) })
	var topics []Answer[string]
	for _, r := range tables {
		for name := range r.Value {
			if isUserTopic(r.Broker, name) || codec.IsDLQTopic(name) {
				topics = append(topics, Answer[string]{r.Broker, name})
			}
		}
	}
	queues, errs := make([][]Queue, len(topics)), make([]error, len(topics))
	parallel(len(topics), func(i int) {
		queues[i], _, errs[i] = s.queues(ctx, Only(topics[i].Broker), topics[i].Value)
		queues[i] = slices.DeleteFunc(queues[i], func(q Queue) bool { return q.MinOffset >= q.MaxOffset })
		if KindOf(errs[i]) == Denied {
			errs[i] = nil
			s.warnf("topics that you may not read were left out")
		}
	})
	all := slices.Concat(queues...)
	return all, cmp.Or(err, s.tolerate(errs, len(all) > 0))
}
