package consume

import (
	"bytes"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/resets"
	"skylark/broker/internal/static"
	"skylark/broker/pop"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/store"
	"skylark/zerocopy"
)

// logicalPosition is what a client asked for in a static topic. A woken pull is translated again, since its queue may
// have moved.
type logicalPosition struct {
	offset codec.QueueOffset
	id     int32
	set    bool
}

// staticRead is the segment that a pull reads.
type staticRead struct {
	queue *statictopic.Queue // nil unless the pull was translated
	index int
	delta int64 // PullResponse.OffsetDelta points here
}

func (r *staticRead) segment() *statictopic.Segment { return r.queue.Segments[r.index] }

// toPhysical makes the header name the physical queue and offsets, if the topic is a static one.
func (q *Pull) toPhysical() error {
	h := &q.Header
	m := q.svc.o.Statics.Lookup(h.Topic)
	if m == nil {
		return nil
	} else if h.Physical {
		return q.svc.o.StaticQueues.CheckSealed(string(h.Topic), h.QueueID)
	}
	if !q.asked.set {
		q.asked = logicalPosition{h.QueueOffset, h.QueueID, true}
	}
	queue, err := static.Find(m, h.Topic, q.asked.id)
	if err != nil {
		return err
	}
	q.static = staticRead{queue: queue, index: queue.Find(q.asked.offset)}
	s := q.static.segment()
	if s != queue.Head {
		h.SysFlag &^= codec.PullFlagSuspend
	}
	if h.CommitOffset < 0 || queue.Find(h.CommitOffset) != q.static.index { // the client's periodic commit stores it
		h.SysFlag &^= codec.PullFlagCommitOffset
	}
	h.QueueID, h.QueueOffset, h.CommitOffset = s.QueueID, s.Physical(q.asked.offset), s.Physical(h.CommitOffset)
	if s != queue.Head && !q.elsewhere() {
		return q.svc.o.StaticQueues.CheckSealed(queue.Topic, s.QueueID)
	}
	return nil
}

// elsewhere reports whether the pull is for a segment on another broker.
func (q *Pull) elsewhere() bool {
	return q.static.queue != nil && !q.svc.o.StaticQueues.IsLocal(q.static.segment())
}

// toLogical translates the result of a read at a physical offset, and leads the client from one segment to the next.
func (r *staticRead) toLogical(code int, req *codec.PullMessageHeader, h *codec.PullResponse, found *zerocopy.Segments) int {
	s, at := r.segment(), req.QueueOffset
	exhausted := code != codec.RespSuccess && at >= h.MaxOffset && s != r.queue.Head
	arrives := at == h.NextBeginOffset && req.SysFlag&codec.PullFlagCommitOffset == 0 // where a reset has put this segment
	if code == codec.RespPullOffsetMoved && (at < h.MinOffset || arrives) && r.index > 0 {
		code = codec.RespPullRetryImmediately // a client that is told "moved" drops what it has of the segment before
	}
	r.delta = s.LogicOffset - s.StartOffset
	h.OffsetDelta, h.NextBeginOffset, h.MinOffset = &r.delta, s.Logical(h.NextBeginOffset), s.Logical(h.MinOffset)
	h.MaxOffset = max(s.Logical(h.MaxOffset), r.queue.Last().Start())
	switch {
	case s != r.queue.Last() && exhausted:
		code, h.NextBeginOffset = codec.RespPullRetryImmediately, r.queue.Segments[r.index+1].Start()
	case s != r.queue.Last() && h.NextBeginOffset > r.queue.Segments[r.index+1].Start():
		h.NextBeginOffset = r.queue.Segments[r.index+1].Start() // late messages have outgrown the gap that mqadmin leaves
		if code == codec.RespSuccess {
			code = cutAt(found, s.Physical(h.NextBeginOffset))
		}
	case exhausted: // the move is not finished
		code, h.NextBeginOffset = codec.RespPullNotFound, s.Logical(at)
	}
	return code
}

// cutAt removes the messages from a physical offset on, and returns the response code. They come as copies, and here their
// offsets would make the consumer commit messages of the next segment.
func cutAt(found *zerocopy.Segments, end codec.QueueOffset) int {
	records, err := found.TryAppendTo(nil)
	size := 0
	for found.Release(); err == nil && size < len(records); {
		var rec codec.Record
		if rec, err = codec.ParseRecord(records[size:], false); err != nil || rec.QueueOffset >= end {
			break
		}
		size += rec.TotalSize
	}
	if err != nil {
		return codec.RespSystemError
	} else if size == 0 {
		return codec.RespPullRetryImmediately
	}
	found.Add(zerocopy.Segment{Bytes: records[:size]})
	return codec.RespSuccess
}

// forward has the segment's broker serve the pull. That broker may not know the consumer, so the subscription goes along.
func (q *Pull) forward() pullOutcome {
	note, parked := q.probe()
	if parked {
		return pullParked
	}
	svc, read, lite := q.svc, q.static, q.isLite()
	h := codec.PullMessageHeader{ConsumerGroup: []byte(q.group.Name), Topic: bytes.Clone(q.Header.Topic),
		QueueID: q.Header.QueueID, QueueOffset: q.Header.QueueOffset, CommitOffset: q.Header.CommitOffset,
		MaxMsgNums: q.Header.MaxMsgNums, MaxMsgBytes: q.Header.MaxMsgBytes,
		SysFlag: q.Header.SysFlag & codec.PullFlagCommitOffset, SubVersion: q.Header.SubVersion,
		Subscription: []byte(q.sub.Data.SubString), ExpressionType: []byte(q.sub.Data.ExpressionType)}
	return q.answerLater(func(res *Result) {
		if got, err := svc.o.StaticQueues.Pull(read.segment(), &h, lite); err != nil {
			res.Remark, res.Cause = err.Error(), refusal.Newf(res.Code, "%v", err)
		} else {
			res.Header = codec.PullResponse{NextBeginOffset: got.NextBeginOffset, MinOffset: got.MinOffset, MaxOffset: got.MaxOffset}
			found := new(zerocopy.Segments)
			found.Add(zerocopy.Segment{Bytes: got.Body})
			if res.Code = read.toLogical(got.Code, &h, &res.Header, found); res.Code == codec.RespSuccess {
				if res.Messages = found; note != nil {
					note(got.NextBeginOffset)
				}
			}
		}
	})
}

// inHead returns a logical offset as the resets of the physical queue that takes new messages know it.
func inHead(queue *statictopic.Queue, logical codec.QueueOffset) codec.QueueOffset {
	if queue.Head.Placed() && logical >= queue.Head.Start() {
		return queue.Head.Physical(logical)
	}
	return logical + resets.Earlier
}

// leadBack answers a pull, in whichever segment, if a reset has taken its group back to before the queue's last move.
func (q *Pull) leadBack() (answered bool) {
	svc, queue := q.svc, q.static.queue
	head := pop.GroupQueue{Topic: queue.Topic, Group: q.group.Name, QueueID: queue.Head.QueueID}
	if !svc.owesResets(head.Group) || !svc.o.Resets.LeadsBack(head, q.sender()) {
		return false
	}
	h := codec.PullMessageHeader{SysFlag: q.Header.SysFlag, QueueOffset: inHead(queue, q.asked.offset),
		CommitOffset: inHead(queue, q.static.segment().Logical(q.Header.CommitOffset))}
	at, told := svc.o.Resets.Take(head, q.sender(), &h)
	if !told || at >= 0 {
		return false
	}
	code := codec.RespPullOffsetMoved
	if at == h.QueueOffset { // it has started there
		code = codec.RespPullRetryImmediately
	}
	q.result.Header = codec.PullResponse{NextBeginOffset: at - resets.Earlier,
		MaxOffset: max(queue.Head.Logical(svc.o.Store.MaxOffset(head.Topic, head.QueueID)), q.asked.offset)}
	q.respond(code, store.GetOffsetReset.String(), nil)
	return true
}

// groupOffset returns a group's offset, in whichever segment, or else the start of the queue. It may wait for other brokers.
func (svc *Service) groupOffset(queue *statictopic.Queue, group string) (codec.QueueOffset, error) {
	h := codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: queue.Topic, SetZeroIfNotFound: new(false)}
	at, err := svc.o.StaticQueues.ConsumerOffset(queue, h, svc.QueryOffset)
	if err != nil {
		if code, _ := refusal.Of(err); code == codec.RespQueryNotFound {
			return queue.Segments[0].Start(), nil
		}
	}
	return at, err
}

// moveToGroup answers with groupOffset.
func (q *Pull) moveToGroup() pullOutcome {
	svc, queue, group, from := q.svc, q.static.queue, q.group.Name, q.asked.offset
	return q.answerLater(func(res *Result) {
		at, err := svc.groupOffset(queue, group)
		if err != nil {
			res.Code, res.Remark = refusal.Of(err)
			return
		}
		res.Code, res.Remark = codec.RespPullOffsetMoved, store.GetOffsetReset.String()
		res.Header = codec.PullResponse{NextBeginOffset: at, MaxOffset: max(at, from)}
	})
}

// NoteLogicalOffset tells that a query has found a group at an offset in a queue of a static topic.
func (svc *Service) NoteLogicalOffset(group string, queue *statictopic.Queue, at codec.QueueOffset) {
	if svc.owesResets(group) {
		svc.o.Resets.Advance(pop.GroupQueue{Topic: queue.Topic, Group: group, QueueID: queue.Head.QueueID}, inHead(queue, at))
	}
}

// CommitLogical is Commit for a queue of a static topic. It may wait for other brokers.
func (svc *Service) CommitLogical(c clients.Peer, queue *statictopic.Queue, h codec.UpdateConsumerOffsetRequestHeader,
	oneway, mayWait bool) error {
	head := h
	head.QueueID, head.CommitOffset = queue.Head.QueueID, inHead(queue, h.CommitOffset)
	if head.CommitOffset < 0 && svc.o.Resets.LeadsBack(queueOf(&head), anyone()) && svc.undoesReset(c, &head, oneway) {
		return ErrOffsetReset
	}
	return svc.o.StaticQueues.Commit(queue, h, func(h *codec.UpdateConsumerOffsetRequestHeader) error {
		return svc.Commit(c, h, oneway, mayWait)
	})
}

// leaveSegment ends a reset to the end of a queue that a move has left behind, once the group commits that end. No pull
// comes for such a reset, so it would strike a later seek.
func (svc *Service) leaveSegment(h *codec.UpdateConsumerOffsetRequestHeader) {
	m := svc.o.Statics.Mappings()[h.Topic]
	if m == nil {
		return
	}
	at, _ := svc.o.Offsets.Query(h.ConsumerGroup, h.Topic, h.QueueID)
	if _, retired := m.Retired[h.QueueID]; retired && min(at, h.CommitOffset) >= svc.o.Store.MaxOffset(h.Topic, h.QueueID) &&
		!svc.o.Resets.LeadsBack(queueOf(h), anyone()) && svc.o.Resets.End(queueOf(h)) {
		_ = svc.o.StaticQueues.Go(func() { _ = svc.o.Resets.Save() }) // else the periodic save does it
	}
}

// answerLater runs fill where it may wait for other brokers. The result is an error unless fill sets a code.
func (q *Pull) answerLater(fill func(*Result)) pullOutcome {
	if q.Oneway {
		return pullAnswered
	}
	origin := q.Origin
	if err := q.svc.o.StaticQueues.Go(func() {
		res := Result{Conn: origin.Conn, Tag: origin.Tag, Code: codec.RespSystemError}
		fill(&res)
		w := origin.NewWriter()
		_ = w.Respond(&res) // only mapped files can fail
		w.Flush(origin.Conn)
	}); err != nil {
		q.refuseWith(err)
		return pullAnswered
	}
	return pullParked
}
