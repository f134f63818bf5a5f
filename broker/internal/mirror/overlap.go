package mirror

import (
	"context"
	"time"

	"skylark/client"
	"skylark/codec"
)

// compareTime bounds the comparison of all queues of an admission. What is left then is copied again, which loses nothing.
const compareTime = 30 * time.Second

// passCommon begins a queue that takes other messages too, and ends at end here. It passes the records from first on that
// both sides have at the same offsets, as after an earlier mirror in either direction.
func (a *admission) passCommon(ctx context.Context, k queueKey, first, end codec.QueueOffset) (queueState, error) {
	q := queueState{Common: first, Next: first, Scan: end}
	for at := first; at < end && a.svc.o.Clock.Now().Sub(a.began) < compareTime; {
		res, err := a.src.pull(ctx, k, at, int(min(end-at, batchMessages)))
		if err != nil || res.NextBeginOffset <= at {
			return q, err
		}
		ended := client.EachRecord(res.Body, func(rec *codec.Record) error {
			var own identity
			if own, err = a.svc.identityAt(ctx, k, rec.QueueOffset); err != nil || own != identify(rec) {
				return errEnough
			}
			// Where the source hides a record, the one here may be another, which no consumer offset may pass.
			if q.Next = rec.QueueOffset + span(rec); rec.QueueOffset == max(q.Cut, first) {
				q.Cut = q.Next
			}
			return nil
		})
		if ended != nil { // also by damage, which the copying reports for this queue alone
			return q, err
		}
		at = res.NextBeginOffset
	}
	return q, nil
}
