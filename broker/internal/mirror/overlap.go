package mirror

import (
	"context"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// compareTime bounds the comparison of all queues of an admission. What is left then is copied again, which loses nothing.
const compareTime = 30 * time.Second

// maxFillers is the longest hole that store.AppendCopies fills.
const maxFillers = 100_000_000

// overlap is a queue of which both sides may have records, as after an earlier mirror in either direction.
type overlap struct {
	*admission
	queueKey
	end codec.QueueOffset // here
	// theirs is the source's answer to a pull of the offset before end.
	theirs *client.PullResult
}

// begin finds where the copying of a queue begins.
func (a *admission) begin(ctx context.Context, k queueKey, t topicState) (queueState, error) {
	st, to := a.svc.o.Store, target(k, t)
	end := st.NextOffset(to.topic, to.id)
	res, err := a.src.pull(ctx, k, max(end-1, 0), 1) // which also tries the right
	if err != nil {
		return queueState{}, err
	}
	switch o, empty := (overlap{a, k, end, res}), st.MinOffset(to.topic, to.id) >= end && end <= res.MinOffset; {
	case t.State == insight.Held:
		return queueState{Next: min(max(res.MinOffset, a.progress.first(k)), res.MaxOffset), Scan: end}, nil
	case t.exact() && empty && res.MinOffset-end > maxFillers && a.svc.firstStored(k) < end:
		return queueState{}, conflictf("queue %d has hidden messages here, too far before the source's; delete the topic here",
			k.id)
	case t.exact() && empty:
		return startAtOldest(res.MinOffset), nil
	case t.exact():
		return o.beginExact(ctx)
	case empty && !t.ordinary() && a.svc.firstStored(k) >= end: // no Cut: a new record can keep the queue from Start
		return queueState{Start: res.MinOffset, Next: res.MinOffset, Scan: end}, nil
	default:
		return o.beginShared(ctx)
	}
}

func startAt(at codec.QueueOffset) queueState {
	return queueState{Start: at, Cut: at, Next: at, Scan: at}
}

// startAtOldest begins an empty queue at the source's first offset.
func startAtOldest(first codec.QueueOffset) queueState {
	q := startAt(first)
	q.Expired = first > 0
	return q
}

// beginExact goes on at the end of a queue that only the mirror will write, or refuses it.
func (o overlap) beginExact(ctx context.Context) (queueState, error) {
	q := startAt(o.end)
	own, err := o.svc.identityAt(ctx, o.queueKey, o.end-1)
	if theirs, has := identityIn(o.theirs, o.end-1); err != nil || has && own == theirs {
		return q, err
	}
	const remedy = "delete the topic here, or see --accept-diverged"
	switch {
	case o.acknowledged != nil:
		if q.Foreign = true; o.end == o.theirs.MinOffset { // nothing is left out
			return q, nil
		}
		return q, o.checkPassed()
	case o.end == o.theirs.MinOffset:
		return q, conflictf("queue %d ends at %d here, and the source no longer has that message to compare; %s",
			o.id, o.end, remedy)
	case own == 0:
		return q, conflictf("queue %d ends at %d here, and this broker no longer has that message to compare; %s",
			o.id, o.end, remedy)
	}
	return q, conflictf("it already has other messages here: queue %d ends at %d, and the source has not the same "+
		"message there; %s", o.id, o.end, remedy)
}

// beginShared begins a queue that takes other messages too. A common last record says nothing of those before it: a side's
// own record may stand where the other had one that it no longer served.
func (o overlap) beginShared(ctx context.Context) (queueState, error) {
	if accepted, err := o.retriesAccepted(ctx); accepted || err != nil {
		return startAt(o.end), err
	}
	next := max(o.theirs.MinOffset, o.readOnBothSides())
	first := max(next, o.svc.firstStored(o.queueKey))
	q, err := o.passCommon(ctx, first)
	if next < first { // these are gone here, and may have been others
		q.Next = next
	}
	return q, err
}

// readOnBothSides is the offset before which a group needs no retry of either side. That is known only for the retries that
// it pulls, since the offset of a pop passes open messages.
func (o overlap) readOnBothSides() codec.QueueOffset {
	group, ok := strings.CutPrefix(o.topic, codec.RetryTopicPrefix)
	if !ok {
		return 0
	}
	own, _ := o.svc.o.Offsets.Query(group, o.topic, o.id)
	return min(own, o.end, o.offsets[offsetKey(o.topic, group)][o.id], o.theirs.MaxOffset)
}

// passCommon passes the records from first on that both sides have at the same offsets.
func (o overlap) passCommon(ctx context.Context, first codec.QueueOffset) (queueState, error) {
	q := queueState{Common: first, Next: first, Scan: o.end}
	alike := true // up to q.Next
	for at := first; at < o.end && (at == first || o.svc.o.Clock.Now().Sub(o.began) < compareTime); {
		res, err := o.src.pull(ctx, o.queueKey, at, int(min(o.end-at, batchMessages)))
		if err != nil || res.NextBeginOffset <= at {
			return q, err
		}
		ended := client.EachRecord(res.Body, func(rec *codec.Record) error {
			var own identity
			if own, err = o.svc.identityAt(ctx, o.queueKey, rec.QueueOffset); err != nil || own != identify(rec) {
				return errEnough
			}
			// Where the source hides a record, the one here may be another, which no consumer offset may pass.
			var other bool
			other, err = o.svc.walk(ctx, o.queueKey, visible, q.Next, rec.QueueOffset, func(*codec.Record) bool { return true })
			if q.Next, alike = rec.QueueOffset+span(rec), alike && !other; alike {
				q.Cut = q.Next
			}
			return err
		})
		if ended != nil { // also by damage, which the copying reports for this queue alone
			return q, err
		}
		at = res.NextBeginOffset
	}
	return q, nil
}
