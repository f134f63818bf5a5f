package passedover

import (
	"skylark/broker/conn"
	"skylark/codec"
	"skylark/internal/innerbatch"
)

// WholeBatches is an SQL92 subscription for a reader that gets inner batches whole.
type WholeBatches struct{ *conn.Subscription }

// MatchRecord implements store.MessageFilter. A batch matches if its own properties do, or one of its messages.
func (w WholeBatches) MatchRecord(rec *codec.Record) bool {
	if rec.IsInnerBatch() {
		for entry := range innerbatch.Unpack(rec, rec.QueueOffset) {
			if w.Subscription.MatchRecord(&entry) {
				return true
			}
		}
	}
	return w.Subscription.MatchRecord(rec)
}
