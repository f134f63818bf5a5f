package insight

import (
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
