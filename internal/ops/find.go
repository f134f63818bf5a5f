package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/innerbatch"
)

// KeyQuery searches the index for a key or a message id.
type KeyQuery struct {
	Topic, Key string
	Span       Span
	Limit      int
	Extent     Extent
}

// Search returns the matching messages, the newest first.
func (s *Session) Search(ctx context.Context, pick Selector, q KeyQuery) ([]*Message, error) {
	req := Request(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: q.Topic, Key: q.Key, MaxNum: int32(q.Limit),
		BeginTimestamp: q.Span.From, EndTimestamp: q.Span.To})
	answers, err := Gather(ctx, s, pick, func(b Broker) (found []*Message, err error) {
		resp, err := s.Call(ctx, b, req)
		if KindOf(err) == NotFound {
			return nil, nil
		}
		if err == nil {
			err = s.messagesOf(b, resp.Body, q.Extent, collect(&found))
		}
		return found, err
	})
	var found []*Message
	for _, r := range answers {
		found = append(found, slices.DeleteFunc(r.Value, func(m *Message) bool { // the index knows only hashes
			return m.Topic != q.Topic || m.ID != q.Key && !slices.Contains(strings.Split(m.Keys, codec.KeySeparator), q.Key)
		})...)
	}
	slices.SortFunc(found, newestFirst)
	return slices.CompactFunc(found, func(a, b *Message) bool { return a.OffsetID == b.OffsetID }), err
}

// maxCopies bounds the stored copies of one message that a search returns. Java allows no more.
const maxCopies = 64

func byID(topic, id string) KeyQuery {
	return KeyQuery{Topic: topic, Key: id, Span: Always, Limit: maxCopies}
}

// IDArgs name a message.
type IDArgs struct {
	ID     string             `json:"id" arg:"ID"`
	Topic  string             `json:"topic" short:"t" help:"the message's topic; without it all are searched"`
	Offset *codec.QueueOffset `json:"offset" help:"the queue offset of one message in a batch that is stored as one record"`
}

// holdingTopics keep messages that have not reached their own topic.
var holdingTopics = []string{codec.TimerTopic, codec.ScheduleTopic, codec.TransCheckMaxTimeTopic, codec.HalfTopic}

// maxSearchedTopics bounds a search by id without a topic.
const maxSearchedTopics = 20_000

// GetMessage finds a message by the id that its producer gave it, or by its offset id.
func (s *Session) GetMessage(ctx context.Context, a *IDArgs) (*Message, error) {
	m, err := s.findRecord(ctx, a)
	switch {
	case err != nil:
	case m.Record.IsInnerBatch() && a.Offset != nil:
		entry, ok := innerbatch.Entry(&m.Record, *a.Offset)
		if !ok {
			return nil, notFoundf("the batch %s has no message at offset %d", a.ID, *a.Offset)
		}
		m = s.messageOf(m.At, &entry, Whole)
	default:
		m.Due = s.dueTime(ctx, m)
	}
	return m, err
}

// dueTime reads the queue's entry if the record names only a delay level.
func (s *Session) dueTime(ctx context.Context, m *Message) time.Time {
	if m.Topic != codec.ScheduleTopic {
		return m.Due
	}
	h := &codec.QueryConsumeQueueRequestHeader{Topic: m.Topic, QueueID: m.Queue, Index: m.Offset, Count: 1}
	entries, err := Decode[body.QueryConsumeQueueResponseBody](s.Call(ctx, m.At, Request(codec.ReqQueryConsumeQueue, h)))
	if err != nil || len(entries.QueueData) == 0 || entries.QueueData[0].TagsCode <= 0 {
		s.warnf("the broker does not tell you when delay level %d is due", m.Queue+1)
		return time.Time{}
	}
	return fromMillis(entries.QueueData[0].TagsCode)
}

func (s *Session) findRecord(ctx context.Context, a *IDArgs) (*Message, error) {
	id := strings.TrimSpace(a.ID)
	m, refused := s.byOffsetID(ctx, id, a.Topic)
	if m != nil {
		return m, nil
	}
	topics, err := s.topicsToSearch(ctx, a.Topic)
	if err != nil {
		return nil, cmp.Or(refused, err)
	}
	found, errs := make([][]*Message, len(topics)), make([]error, len(topics))
	parallel(len(topics), func(i int) { found[i], errs[i] = s.Search(ctx, s.Readers, byID(topics[i], id)) })
	copies := slices.DeleteFunc(slices.Concat(found...), func(m *Message) bool { return m.ID != id })
	for _, topic := range holdingTopics {
		if len(copies) == 0 {
			copies, _ = s.Search(ctx, s.Readers, byID(topic, id)) // few users may read these
			copies = slices.DeleteFunc(copies, func(m *Message) bool {
				return m.ID != id || a.Topic != "" && m.Properties[codec.PropRealTopic] != a.Topic
			})
		}
	}
	if len(copies) == 0 {
		return nil, cmp.Or(cmp.Or(errs...), notFoundf("no message has the id %q; it may have expired or been purged", id))
	}
	if m = slices.MinFunc(copies, oldestFirst); len(copies) > 1 {
		s.warnf("%d stored messages have this id; this is the first", len(copies))
	}
	return s.whole(ctx, m)
}

// whole reads all of a message: from the log, or else through the index, which reaches further back.
func (s *Session) whole(ctx context.Context, preview *Message) (*Message, error) {
	if m, _ := s.view(ctx, preview.At, preview.Topic, preview.Record.PhyOffset); m != nil && m.ID == preview.ID {
		return m, nil
	}
	q := byID(preview.Topic, preview.ID)
	q.Limit, q.Extent = 1, Whole
	found, err := s.Search(ctx, Only(preview.At), q)
	if len(found) == 0 {
		return nil, cmp.Or(err, notFoundf("message %s has expired", preview.ID))
	}
	return found[0], nil
}

func (s *Session) topicsToSearch(ctx context.Context, named string) (topics []string, err error) {
	if named != "" {
		if !slices.Contains(holdingTopics, named) {
			_, err = s.Queues(ctx, named, nil)
		}
		return []string{named}, err
	}
	all, _, err := s.listTopics(ctx, NameListArgs{})
	if len(all) > maxSearchedTopics {
		return nil, Invalidf("name the topic: %d are too many to search", len(all))
	}
	for _, t := range all {
		topics = append(topics, t.Name)
	}
	return topics, err
}

// byOffsetID returns nil if id is no offset id of a stored message. It asks the known brokers and never the address in
// the id, which is the user's text, and may be that of a former master.
func (s *Session) byOffsetID(ctx context.Context, id, topic string) (*Message, error) {
	_, at, err := codec.ParseOffsetMsgID(id)
	if err != nil || at < 0 {
		return nil, nil
	}
	answers, err := Gather(ctx, s, s.Readers, func(b Broker) (*Message, error) {
		m, err := s.view(ctx, b, topic, at)
		if isResponse(err) || codec.IsCorrupt(err) {
			return nil, nil
		}
		return m, err
	})
	for _, r := range present(answers) {
		if strings.EqualFold(r.Value.OffsetID, id) {
			return r.Value, nil
		}
	}
	return nil, err
}

func (s *Session) view(ctx context.Context, b Broker, topic string, at codec.PhyOffset) (m *Message, err error) {
	resp, err := s.Call(ctx, b, Request(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Topic: topic, Offset: at}))
	if err == nil {
		err = s.messagesOf(b, resp.Body, Whole, func(found *Message) error { m = found; return nil })
	}
	return m, err
}
