package mirror

import (
	"context"
	"errors"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/wording"
	"skylark/store"
)

// scope says which records of a local queue a walk sees.
type scope uint8

const (
	visible scope = iota // to consumers
	stored               // also those that a purge or a retention hides
)

// errEnough ends client.EachRecord early.
var errEnough = errors.New("mirror: enough records")

// walk calls f with the records of a local queue in [from, to), until it returns true. They are valid only during the call.
// A record that awaits its repair is an error, because callers take the end of a walk for the end of the range.
func (svc *Service) walk(ctx context.Context, k queueKey, which scope, from, to codec.QueueOffset,
	f func(*codec.Record) bool) (found bool, err error) {
	var res store.GetResult
	var buf []byte
	for from = max(from, 0); from < to && err == nil; from = res.NextOffset {
		svc.o.Store.Get(&store.GetRequest{Topic: k.topic, QueueID: k.id, Offset: from, MaxMsgs: int(min(to-from, batchMessages)),
			AllowCold: true, Verify: true, IncludeHidden: which == stored}, &res)
		buf, err = res.Messages.TryAppendTo(buf[:0])
		res.Messages.Release()
		if err = errors.Join(err, res.Err, ctx.Err()); err != nil {
			break
		} else if res.NextOffset <= from {
			if res.Status == store.GetNoMatchedMessage {
				err = wording.Errorf("offset %d here is damaged, and waits for a replica's copy", from)
			}
			break
		}
		err = client.EachRecord(buf, func(rec *codec.Record) error {
			if rec.QueueOffset >= to {
				return errEnough
			}
			if found = f(rec); found {
				return errEnough
			}
			return nil
		})
	}
	if errors.Is(err, errEnough) {
		return found, nil
	}
	return false, err
}

// walkBack calls f with the stored records in [from, to): in growing pieces from the end, and forwards within each. It ends
// with the piece in which f has returned true.
func (svc *Service) walkBack(ctx context.Context, k queueKey, from, to codec.QueueOffset, f func(*codec.Record) bool,
) (err error) {
	from = max(from, svc.firstStored(k))
	for step, done := codec.QueueOffset(1), false; to > from && !done && err == nil; step = min(4*step, 4096) {
		begin := max(to-step, from)
		_, err = svc.walk(ctx, k, stored, begin, to, func(rec *codec.Record) bool {
			begin, done = min(begin, rec.QueueOffset), f(rec) || done // a batch may begin before the piece
			return false
		})
		to = begin
	}
	return err
}

// firstStored is the first offset that the log or an archive has of a local queue, hidden or not.
func (svc *Service) firstStored(k queueKey) codec.QueueOffset {
	var res store.GetResult
	svc.o.Store.Get(&store.GetRequest{Topic: k.topic, QueueID: k.id, Offset: -1, IncludeHidden: true}, &res)
	return res.MinOffset
}

// identityAt is that of the stored message at an offset here, or 0 if there is none.
func (svc *Service) identityAt(ctx context.Context, k queueKey, at codec.QueueOffset) (id identity, err error) {
	_, err = svc.walk(ctx, k, stored, at, at+1, func(rec *codec.Record) bool {
		id = identify(rec)
		return false
	})
	return id, err
}

// awaitDispatch returns when the queues show all that the log has now.
func (svc *Service) awaitDispatch(ctx context.Context) error {
	if !tasks.AwaitDispatch(ctx, svc.o.Clock, 5*time.Second, svc.o.Store, svc.o.Store.MaxPhyOffset()) {
		return errors.New("the replicas of this broker do not confirm its log")
	}
	return nil
}
