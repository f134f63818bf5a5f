package produce

import (
	"skylark/broker/internal/static"
	"skylark/codec"
)

// toPhysical makes the header name the physical queue, if the topic is a static one.
func (batch *Batch) toPhysical(h *codec.SendMessageHeader) error {
	if batch.static = batch.svc.o.Statics.Lookup(h.Topic); batch.static == nil {
		return nil
	}
	if h.QueueID < 0 {
		for h.QueueID = range batch.static.Queues { // any of them
			break
		}
	}
	q, err := static.Find(batch.static, h.Topic, h.QueueID)
	if err == nil {
		h.QueueID = q.Head.QueueID
	}
	return err
}

// isLate reports whether a former broker of a static topic's queue forwards the message.
func (batch *Batch) isLate() bool {
	return batch.static != nil && batch.senderRepeats()
}

// toLogical translates the response for a static topic. The offset of a message that waits in another topic stays, because
// the end of a transaction names it.
func (w *pendingSend) toLogical(resp *codec.SendResponse) {
	q := w.static.ByHead[resp.QueueID]
	if q == nil {
		return // a duplicate of a send from before a move
	}
	if resp.QueueID = q.ID; w.holdingTopic == "" {
		resp.QueueOffset = q.Head.Logical(resp.QueueOffset)
	}
}
