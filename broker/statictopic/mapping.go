package statictopic

import (
	"skylark/codec"
	"skylark/codec/body"
)

// Segment is a physical queue as one stretch of a logical queue.
type Segment body.LogicQueueMappingItem

// Placed reports whether the segment has its logical offsets. mqadmin gives them in the last step of a move.
func (s *Segment) Placed() bool { return s.LogicOffset >= 0 }

// Start is the first logical offset.
func (s *Segment) Start() codec.QueueOffset { return codec.QueueOffset(s.LogicOffset) }

// Logical translates an offset of the physical queue. It is -1 until the segment is placed.
func (s *Segment) Logical(physical codec.QueueOffset) codec.QueueOffset {
	if !s.Placed() {
		return -1
	}
	return s.Start() + max(physical-codec.QueueOffset(s.StartOffset), 0)
}

// Physical is the reverse of Logical.
func (s *Segment) Physical(logical codec.QueueOffset) codec.QueueOffset {
	return codec.QueueOffset(s.StartOffset) + max(logical, s.Start()) - s.Start()
}

// Queue is a logical queue that this broker leads.
type Queue struct {
	Topic string
	ID    int32
	// Segments are the placed ones, the oldest first. There is at least one.
	Segments []*Segment
	// Head takes new messages. It is the last of Segments, unless a move is under way.
	Head *Segment
}

// Find returns the index of the segment that has a logical offset, or 0 if the offset lies before all.
func (q *Queue) Find(offset codec.QueueOffset) int {
	i := len(q.Segments) - 1
	for i > 0 && offset < q.Segments[i].Start() {
		i--
	}
	return i
}

// Last returns the newest placed segment.
func (q *Queue) Last() *Segment { return q.Segments[len(q.Segments)-1] }

// Mapping is this broker's part of a static topic, arranged for requests. It never changes.
type Mapping struct {
	// Queues are those that it leads, by logical id, and ByHead the same by the physical id of their Head.
	Queues, ByHead map[int32]*Queue
	// Retired has the logical id of each physical queue here that a move has left behind.
	Retired map[int32]int32
}

// arrange returns nil if all logical queues and offsets are the physical ones of this broker.
func arrange(d *body.TopicQueueMappingDetail) *Mapping {
	m := &Mapping{map[int32]*Queue{}, map[int32]*Queue{}, map[int32]int32{}}
	identity := len(d.HostedQueues) == int(d.TotalQueues)
	for id, items := range d.HostedQueues {
		q := &Queue{Topic: d.Topic, ID: id, Head: (*Segment)(&items[len(items)-1])}
		for i := range items {
			s := (*Segment)(&items[i])
			if s.Placed() {
				q.Segments = append(q.Segments, s)
			}
			if s != q.Head && s.BrokerName == d.BrokerName {
				m.Retired[s.QueueID] = id
			}
		}
		if q.Head.BrokerName == d.BrokerName {
			m.Queues[id], m.ByHead[q.Head.QueueID] = q, q
		}
		identity = identity && m.ByHead[id] == q && len(items) == 1 && q.Head.LogicOffset == 0 && q.Head.StartOffset == 0
	}
	if identity {
		return nil
	}
	return m
}
