package static

import (
	"math"
	"slices"

	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/codec"
)

// The methods of this file take and return logical offsets. They may wait for other brokers if a queue has moved.

// MaxOffset returns the offset behind the last message that can be read.
func (svc *Service) MaxOffset(q *statictopic.Queue) (codec.QueueOffset, error) {
	end, err := svc.segment(q, len(q.Segments)-1).end()
	return q.Last().Logical(end), err
}

// oldest returns the first segment with messages, or else the last, and its first physical offset.
func (svc *Service) oldest(q *statictopic.Queue) (segment, codec.QueueOffset, error) {
	for i := 0; ; i++ {
		s := svc.segment(q, i)
		if first, end, err := s.bounds(); err != nil || first < end || i == len(q.Segments)-1 {
			return s, first, err
		}
	}
}

// MinOffset returns the offset of the first message.
func (svc *Service) MinOffset(q *statictopic.Queue) (codec.QueueOffset, error) {
	s, first, err := svc.oldest(q)
	return s.Logical(first), err
}

// EarliestStoreTime returns the store time of the first message.
func (svc *Service) EarliestStoreTime(q *statictopic.Queue) (int64, error) {
	s, _, err := svc.oldest(q)
	if err != nil {
		return 0, err
	}
	return s.earliestTime()
}

// SearchOffset returns the offset of the first message at or after a time, or with upper the last one at or before it.
func (svc *Service) SearchOffset(q *statictopic.Queue, millis int64, upper bool) (codec.QueueOffset, error) {
	if upper {
		millis = min(millis, math.MaxInt64-1) + 1
	}
	before, after := codec.QueueOffset(-1), codec.QueueOffset(0)
	for i := range q.Segments {
		s := svc.segment(q, i)
		first, end, err := s.bounds()
		at := end
		if err == nil && first < end {
			at, err = s.search(millis)
		}
		if err != nil {
			return 0, err
		}
		if after = s.Logical(at); at > first {
			before = after - 1
		}
		if at < end {
			break
		}
	}
	if upper && before >= 0 {
		return before, nil
	}
	return after, nil
}

// ConsumerOffset returns a group's offset in the newest segment in which it has one. An offset at a segment's start does not
// prove that the group has come so far, since resets and pops set one in every physical queue. Without any offset, the
// broker of the first segment decides as for a plain queue; local does that here.
func (svc *Service) ConsumerOffset(q *statictopic.Queue, h codec.QueryConsumerOffsetRequestHeader,
	local func(*codec.QueryConsumerOffsetRequestHeader) (codec.QueueOffset, error)) (codec.QueueOffset, error) {
	orStart := h.SetZeroIfNotFound == nil || *h.SetZeroIfNotFound
	for i := range slices.Backward(q.Segments) {
		s := svc.segment(q, i)
		switch at, found, err := s.progress(h.ConsumerGroup, orStart && i == 0); {
		case err != nil:
			return 0, err
		case found && at > s.Physical(0):
			svc.realign(q, h.ConsumerGroup) // a crash of an earlier segment's broker may have left lag there
			if left, behind, err := svc.leftBefore(q, i, h.ConsumerGroup); behind || err != nil {
				return left, err
			}
			return s.logicalProgress(at)
		case found:
			at, behind, err := svc.unfinished(q, i, h.ConsumerGroup, false)
			if !behind {
				return s.Start(), err
			}
			svc.realign(q, h.ConsumerGroup)
			return at, nil
		}
	}
	if orStart && svc.isOwed(h.ConsumerGroup, q.Topic) {
		return svc.MinOffset(q) // it is owed all messages, such as those after a lost segment
	}
	if s := svc.segment(q, 0); s.local {
		h.QueueID = s.QueueID
		at, err := local(&h)
		return s.Logical(at), err
	}
	return 0, ErrNoOffset
}

// ErrNoOffset is the result of ConsumerOffset if the first segment is on another broker, and no segment has an offset.
var ErrNoOffset = refusal.New(codec.RespQueryNotFound, "the group has no offset in this queue")

// leftBefore is unfinished for a group that has begun the segment i. That counts as the end of the earlier ones, unless its
// pops have gone ahead.
func (svc *Service) leftBefore(q *statictopic.Queue, i int, group string) (codec.QueueOffset, bool, error) {
	if i == 0 {
		return 0, false, nil
	} else if ahead, err := svc.segment(q, i).isAhead(group); !ahead {
		return 0, false, err
	}
	return svc.unfinished(q, i, group, false)
}

// unfinished returns the first offset that a group has left in the first n segments. Unless all is set, the segments before
// its first offset do not count.
func (svc *Service) unfinished(q *statictopic.Queue, n int, group string, all bool) (codec.QueueOffset, bool, error) {
	for i := range n {
		s := svc.segment(q, i)
		at, found, err := s.progress(group, false)
		if err != nil {
			return 0, false, err
		} else if all = all || found; !all {
			continue
		}
		first, end, err := s.bounds()
		if err == nil {
			at, err = s.logicalProgress(at)
		}
		if end = s.Logical(end); i+1 < len(q.Segments) {
			end = min(end, q.Segments[i+1].Start())
		}
		if at = max(at, s.Logical(first)); err != nil || at < end {
			return at, err == nil, err
		}
	}
	return 0, false, nil
}

// logicalProgress translates a stored consumer offset. Java stores the one that comes with a pull untranslated; taken for
// a physical one, it would make the group skip to the end.
func (s segment) logicalProgress(stored codec.QueueOffset) (codec.QueueOffset, error) {
	if s.Start() > 0 && stored >= s.Start() {
		if end, err := s.end(); err != nil || stored > end {
			return stored, err
		}
	}
	return s.Logical(stored), nil
}

// Commit stores a group's offset with its segment; local does that here. When the group has changed segments, the earlier
// ones are finished and the later ones begin anew, so that the lag and the pops of each agree with the logical offset.
func (svc *Service) Commit(q *statictopic.Queue, h codec.UpdateConsumerOffsetRequestHeader,
	local func(*codec.UpdateConsumerOffsetRequestHeader) error) error {
	commit := func(s segment, at codec.QueueOffset) error {
		if !s.local {
			return s.commit(h.ConsumerGroup, at)
		}
		h := h
		h.QueueID, h.CommitOffset = s.QueueID, at
		return local(&h)
	}
	current, at := svc.segment(q, q.Find(h.CommitOffset)), h.CommitOffset
	if at >= 0 { // a negative one is refused
		at = current.Physical(at)
	}
	err := commit(current, at)
	if err != nil || len(q.Segments) == 1 || !svc.enters(q, h.ConsumerGroup, h.CommitOffset) {
		return err
	}
	for i := range q.Segments { // what fails here is repeated after trimInterval
		if s := svc.segment(q, i); s.Gen < current.Gen {
			if end, err := s.end(); err == nil {
				_ = commit(s, end)
			}
		} else if s.Gen > current.Gen {
			if at, _, _ := s.progress(h.ConsumerGroup, false); at > s.Physical(0) {
				_ = commit(s, s.Physical(0))
			}
		}
	}
	return nil
}

// lastCommit is the logical offset that a group has committed last.
type lastCommit struct {
	at      codec.QueueOffset
	aligned bool // the other segments agree with it
}

// realign has a group's next commit update all segments, whichever the last one was in. It returns that one, if it is known.
func (svc *Service) realign(q *statictopic.Queue, group string) (at codec.QueueOffset, known bool) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	last, known := svc.commits[reader{q.Head, group}]
	if known {
		svc.commits[reader{q.Head, group}] = lastCommit{at: last.at}
	}
	return last.at, known
}

// enters notes a group's commit, and reports whether the segment of the last one is another or unknown.
func (svc *Service) enters(q *statictopic.Queue, group string, at codec.QueueOffset) bool {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	last := svc.commits[reader{q.Head, group}]
	svc.commits[reader{q.Head, group}] = lastCommit{at, true}
	return !last.aligned || q.Find(last.at) != q.Find(at)
}
