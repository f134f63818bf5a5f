package ops

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"skylark/broker/group"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// ResetArgs say where a group is to go on.
type ResetArgs struct {
	GroupArgs
	TopicArgs
	To       string             `json:"to" help:"earliest, latest, an age such as 2h, or a time"`
	Queue    *int32             `json:"queue" short:"q" help:"only this queue"`
	ToOffset *codec.QueueOffset `json:"toOffset" help:"an offset of that queue, instead of a time"`
	OnlyBack bool               `json:"onlyBack" help:"never skip messages"`
}

// OffsetChange is the effect of a reset on one queue.
type OffsetChange struct {
	Broker    string            `json:"broker"`
	Queue     int32             `json:"queue"`
	LiteTopic string            `json:"liteTopic,omitempty" table:"optional"`
	From      codec.QueueOffset `json:"from"`
	To        codec.QueueOffset `json:"to"`
	Replayed  int64             `json:"replayed"`
	Skipped   int64             `json:"skipped"`
}

// latest is the timestamp that stands for the end of a queue.
const latest = -1

func (a *ResetArgs) timestamp() (int64, error) {
	switch {
	case (a.To == "") == (a.ToOffset == nil):
		return 0, Invalidf("say where to go: either to (earliest, latest or a time) or toOffset")
	case a.ToOffset != nil && a.Queue == nil:
		return 0, Invalidf("an offset needs a queue")
	case a.ToOffset != nil, a.To == "earliest":
		return 0, nil
	case a.To == "latest", a.To == "now":
		return latest, nil
	}
	t, err := ParseTime(a.To, time.Now())
	return t.UnixMilli(), err
}

// physical names the queues of a static topic as its brokers store and list them.
var physical = codec.TopicHeader{Logical: new(false)}

// OffsetAt returns the offset of the first message that was stored at or after a time, in milliseconds.
func (s *Session) OffsetAt(ctx context.Context, q Queue, millis int64) (codec.QueueOffset, error) {
	switch {
	case millis == 0:
		return q.MinOffset, nil
	case millis == latest, q.MinOffset == q.MaxOffset, !q.LastWrite.IsZero() && millis > q.LastWrite.UnixMilli():
		return q.MaxOffset, nil
	}
	h := &codec.SearchOffsetRequestHeader{TopicHeader: physical, Topic: q.Topic, QueueID: q.ID, Timestamp: millis}
	at, err := decodeOffset(s.Call(ctx, q.At, Request(codec.ReqSearchOffsetByTimestamp, h)))
	return min(max(at, q.MinOffset), q.MaxOffset), err
}

func decodeOffset(resp *codec.Command, err error) (codec.QueueOffset, error) {
	var h codec.OffsetResponseHeader
	if err == nil {
		err = codec.DecodeHeader(resp, &h)
	}
	return h.Offset, err
}

// committed returns a group's offset in a queue, or the queue's first one.
func (s *Session) committed(ctx context.Context, q Queue, group string) (codec.QueueOffset, error) {
	at, err := s.storedOffset(ctx, q.At, group, q.Topic, q.ID)
	if client.IsResponse(err, codec.RespQueryNotFound) {
		err = nil
	}
	return min(max(at, q.MinOffset), q.MaxOffset), err
}

// storedOffset returns a group's offset in a physical queue as the broker has it, or the error RespQueryNotFound.
func (s *Session) storedOffset(ctx context.Context, b Broker, group, topic string, id int32) (codec.QueueOffset, error) {
	h := &codec.QueryConsumerOffsetRequestHeader{TopicHeader: physical, ConsumerGroup: group, Topic: topic, QueueID: id,
		SetZeroIfNotFound: new(false)}
	return decodeOffset(s.Call(ctx, b, Request(codec.ReqQueryConsumerOffset, h)))
}

// Commit sets a group's offset in a queue.
func (s *Session) Commit(ctx context.Context, b Broker, group string, q body.MessageQueue, at codec.QueueOffset) error {
	h := &codec.UpdateConsumerOffsetRequestHeader{TopicHeader: physical, ConsumerGroup: group, Topic: q.Topic,
		QueueID: q.QueueID, CommitOffset: at}
	_, err := s.Call(ctx, b, Request(codec.ReqUpdateConsumerOffset, h))
	return err
}

// ResetOffsets moves a group, online or not, in the queues of a topic.
func (s *Session) ResetOffsets(ctx context.Context, a *ResetArgs) (*Plan, error) {
	millis, err := a.timestamp()
	if err != nil {
		return nil, err
	}
	views, err := s.inspectAll(ctx, s.Masters, a.Group)
	if err != nil {
		return nil, err
	}
	queues, err := s.Queues(ctx, a.Topic, a.Queue)
	if err != nil {
		return nil, err
	}
	if a.ToOffset != nil && len(queues) > 1 {
		return nil, Invalidf("%d brokers have queue %d; select one", len(queues), *a.Queue)
	}
	p := &Plan{Destructive: true}
	known := 0
	for _, r := range views {
		own := slices.DeleteFunc(slices.Clone(queues), func(q Queue) bool { return q.At != r.Broker })
		if known += len(own); len(own) == 0 {
			continue
		}
		var changes []OffsetChange
		ordered := poppedInOrder(r.Value, a.Topic)
		for _, q := range own {
			change, err := s.previewReset(ctx, a, q, millis)
			if err != nil {
				return nil, err
			}
			if progress := ordered[q.ID]; progress != nil {
				s.previewOrdered(&change, a.Group, progress)
			}
			changes = append(changes, change)
		}
		if c := r.Value.Config; c != nil && c.Attributes[group.LiteBindTopic] == a.Topic {
			readsParent := slices.ContainsFunc(views, func(v Answer[*insight.Group]) bool { return hasBegun(v.Value, a.Topic) })
			switch reached, err := s.planLiteReset(ctx, p, r.Broker, a, millis); {
			case err != nil:
				return nil, err
			case !reached && !readsParent:
				return nil, Invalidf("group %s has its offsets in the lite topics of %s; reset each of them under the name '%s'",
					a.Group, a.Topic, codec.LiteQueue(a.Topic, "NAME"))
			case !readsParent:
				continue
			}
		}
		p.Offsets = append(p.Offsets, changes...)
		action := s.textf("reset group %s in %d queues of %s", a.Group, len(changes), a.Topic)
		p.add(r.Broker.String(), action, func(ctx context.Context) (string, error) {
			return "", s.reset(ctx, r.Broker, a, millis, changes, r.Value.Mapped)
		})
	}
	if known == 0 {
		return nil, notFoundf("no broker has both group %q and topic %q", a.Group, a.Topic)
	} else if left := len(queues) - known; left > 0 {
		s.warnf("%d queues are on brokers that do not know group %s", left, a.Group)
	}
	s.warnOfAbsent(ctx, a.Topic)
	return p, s.requireComplete()
}

// hasBegun reports whether a group has read the queues of a topic.
func hasBegun(g *insight.Group, topic string) bool {
	return slices.ContainsFunc(g.Pulled, func(q insight.PulledQueue) bool { return q.Topic == topic && q.Begun }) ||
		slices.ContainsFunc(g.Queues, func(q insight.Queue) bool { return q.Topic == topic && q.Committed > 0 })
}

// planLiteReset adds the step for a group's lite topics at a broker, unless the reset cannot reach them there.
func (s *Session) planLiteReset(ctx context.Context, p *Plan, b Broker, a *ResetArgs, millis int64) (reached bool, _ error) {
	if a.Queue != nil {
		return false, nil
	}
	g, err := s.inspect(ctx, b, &insight.GroupHeader{Group: a.Group, ResetTo: &millis})
	if err != nil || !g.ResetsLite {
		return false, err
	}
	for _, m := range g.LiteReset {
		_, name, _ := codec.SplitLiteQueue(m.Queue)
		p.Offsets = append(p.Offsets, a.complete(OffsetChange{Broker: b.Name, LiteTopic: name, From: m.From, To: m.To}))
	}
	h := &codec.ResetOffsetRequestHeader{Topic: a.Topic, Group: a.Group, QueueID: -1, Timestamp: millis, IsForce: !a.OnlyBack}
	action := s.textf("reset group %s in %d lite topics of %s", a.Group, len(g.LiteReset), a.Topic)
	p.add(b.String(), action, func(ctx context.Context) (string, error) {
		_, err := s.Call(ctx, b, Request(codec.ReqInvokeBrokerToResetOffset, h))
		if client.IsResponse(err, codec.RespConsumerNotOnline) { // that concerns the parent's queues, which have their own step
			err = nil
		}
		return "", err
	})
	return true, nil
}

// complete applies OnlyBack, and counts the messages.
func (a *ResetArgs) complete(c OffsetChange) OffsetChange {
	if a.OnlyBack {
		c.To = min(c.To, c.From)
	}
	c.Replayed, c.Skipped = int64(max(c.From-c.To, 0)), int64(max(c.To-c.From, 0))
	return c
}

func (s *Session) previewReset(ctx context.Context, a *ResetArgs, q Queue, millis int64) (c OffsetChange, err error) {
	c = OffsetChange{Broker: q.Broker, Queue: q.ID}
	if c.From, err = s.committed(ctx, q, a.Group); err != nil {
		return c, err
	}
	if c.To, err = s.OffsetAt(ctx, q, millis); err != nil {
		return c, err
	}
	if setIf(&c.To, a.ToOffset); c.To < q.MinOffset || c.To > q.MaxOffset {
		return c, Invalidf("offset %d is not in [%d, %d]", c.To, q.MinOffset, q.MaxOffset)
	}
	return a.complete(c), nil
}

// poppedInOrder returns a group's queues of a topic that have ordered pops, by their ids.
func poppedInOrder(g *insight.Group, topic string) map[int32]*insight.Queue {
	byID := map[int32]*insight.Queue{}
	for i := range g.Queues {
		if q := &g.Queues[i]; q.Topic == topic && q.Ordered && q.Popped {
			byID[q.ID] = q
		}
	}
	return byID
}

// previewOrdered completes the preview for a queue with ordered pops. Finished and unfinished messages alternate from the
// offset up to the end of the batch, or of what was read by key. If the reset ends among them, the counts are upper bounds.
func (s *Session) previewOrdered(c *OffsetChange, group string, q *insight.Queue) {
	if q.Lag > q.Ready() {
		s.warnf("consumers of group %s have unacknowledged ordered messages; the reset lets others take their keys at once, "+
			"so stop the consumers first to keep the order", group)
	}
	read := q.Delivered
	if q.ByKey == nil { // Delivered ends at the batch's last open message
		read = max(read, q.End-codec.QueueOffset(q.Ready()+q.Compacted))
	}
	unfinished := max(q.Lag-(int64(q.End-read)-q.Compacted), 0)
	finished := max(int64(read-q.Committed)-unfinished, 0)
	c.Replayed = int64(max(q.Committed-c.To, 0)) + min(finished, int64(max(read-c.To, 0)))
	c.Skipped = int64(max(c.To-read, 0)) + min(unfinished, int64(max(c.To-q.Committed, 0)))
}

// reset sets exactly the previewed offsets where the broker can do that. Others can only send all queues to a time.
// mapped is that of insight.Group.
func (s *Session) reset(ctx context.Context, b Broker, a *ResetArgs, millis int64, changes []OffsetChange, mapped bool,
) error {
	h := codec.ResetOffsetRequestHeader{Topic: a.Topic, Group: a.Group, QueueID: -1, Timestamp: millis, IsForce: !a.OnlyBack}
	send := func() error {
		_, err := s.Call(ctx, b, Request(codec.ReqInvokeBrokerToResetOffset, &h))
		return err
	}
	settings, unknown := s.BrokerSettings(ctx, b)
	inBroker := settings["useServerSideResetOffset"] == "true"
	if !inBroker && mapped { // a commit would not take the group back in the later segments of a static topic's queue
		share, _ := Decode[topicShare](s.Call(ctx, b, shareRequest(a.Topic)))
		inBroker = share.MappingDetail != nil
	}
	members, err := s.Connections(ctx, b, a.Group)
	switch {
	case err != nil:
		return err
	case unknown != nil && (a.Queue != nil || a.OnlyBack):
		return unknown
	case inBroker, unknown == nil && len(members.ConnectionSet) == 0:
	case a.Queue != nil:
		return errorf("%v resets a single queue only with useServerSideResetOffset, or while the group is offline", b)
	default:
		if err := send(); !client.IsResponse(err, codec.RespConsumerNotOnline) {
			return err
		}
	}
	for _, c := range changes {
		overtaken, err := s.isOvertaken(ctx, b, a, millis, c)
		if err != nil {
			return err
		} else if overtaken {
			continue
		}
		if h.QueueID, h.Offset = c.Queue, &c.To; inBroker {
			err = send()
		} else {
			err = s.Commit(ctx, b, a.Group, body.MessageQueue{Topic: a.Topic, QueueID: c.Queue}, c.To)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isOvertaken reports whether a group has moved so far since the preview that a reset to the end would take it back, or
// one with OnlyBack forward. An offset beyond the queue's end is no progress, and still needs the reset.
func (s *Session) isOvertaken(ctx context.Context, b Broker, a *ResetArgs, millis int64, c OffsetChange) (bool, error) {
	if millis != latest && !a.OnlyBack {
		return false, nil
	}
	h := &codec.GetMaxOffsetRequestHeader{TopicHeader: physical, Topic: a.Topic, QueueID: c.Queue}
	switch now, err := s.storedOffset(ctx, b, a.Group, a.Topic, c.Queue); {
	case client.IsResponse(err, codec.RespQueryNotFound):
	case err != nil:
		return false, err
	case millis == latest && now > c.To:
		end, err := decodeOffset(s.Call(ctx, b, Request(codec.ReqGetMaxOffset, h)))
		return now <= end, err
	case a.OnlyBack && now < c.To:
		first, err := decodeOffset(s.Call(ctx, b, Request(codec.ReqGetMinOffset, h)))
		return first < c.To, err
	}
	return false, nil
}

var plainWord = regexp.MustCompile(`^[\w%+.-]+$`)

// resetCommand is the line for a shell that moves a group back to an offset of one queue.
func resetCommand(group string, q body.MessageQueue, to codec.QueueOffset) string {
	quote := func(name string) string {
		if plainWord.MatchString(name) {
			return name
		}
		return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	return fmt.Sprintf("skylark admin group reset %s %s --broker %s --queue %d --only-back --to-offset %d", quote(group),
		quote(q.Topic), quote(q.BrokerName), q.QueueID, to)
}
