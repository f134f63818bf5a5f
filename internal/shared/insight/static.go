package insight

import (
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/resperr"
)

// CheckMapped refuses a number of queues that leaves out one of a static topic's mapping, which may be nil.
func CheckMapped(queues int32, d *body.TopicQueueMappingDetail) error {
	if d == nil {
		return nil
	}
	for id, items := range d.HostedQueues {
		for _, it := range items {
			if it.BrokerName == d.BrokerName && it.QueueID >= queues {
				return resperr.Newf(codec.RespInvalidParameter, "logical queue %d needs the physical queue %d, and there are %d",
					id, it.QueueID, queues)
			}
		}
	}
	return nil
}

// LogicalQueue returns the name under which consumers know a queue of a static topic.
func LogicalQueue(topic, scope string, id int32) body.MessageQueue {
	if scope == codec.MetadataScopeGlobal {
		scope = strings.TrimPrefix(scope, "__")
	}
	return body.MessageQueue{Topic: topic, BrokerName: codec.LogicalQueueBrokerPrefix + scope, QueueID: id}
}

// Segment is the place of a physical queue in a logical one.
type Segment struct {
	Queue body.MessageQueue `json:"queue"`
	// Logical and Physical are its first offsets. Logical is -1 until the move is finished.
	Logical  int64 `json:"logical"`
	Physical int64 `json:"physical"`
}

// Segments returns those of a mapping's broker, by physical queue. The mapping may be nil.
func Segments(d *body.TopicQueueMappingDetail) map[int32]*Segment {
	if d == nil {
		return nil
	}
	own := map[int32]*Segment{}
	for id, items := range d.HostedQueues {
		for _, it := range items {
			if it.BrokerName == d.BrokerName {
				own[it.QueueID] = &Segment{LogicalQueue(d.Topic, d.Scope, id), it.LogicOffset, it.StartOffset}
			}
		}
	}
	return own
}
