package mirror

import (
	"context"
	"errors"
	"hash/maphash"
	"strconv"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/client"
	"skylark/codec"
	"skylark/store"
)

// A stamp is the complement of a mirror's number and an offset at the source. It stands in a record's field
// preparedTransactionOffset, which is never negative otherwise and would mean nothing in this log.
const (
	offsetBits = 48
	maxNumber  = 1<<(63-offsetBits) - 1
)

func stamp(number int64, at codec.QueueOffset) codec.PhyOffset {
	return codec.PhyOffset(^(number<<offsetBits | int64(at)))
}

// stamped returns the offset at the source, if the mirror with this number has written rec.
func stamped(rec *codec.Record, number int64) (at codec.QueueOffset, ok bool) {
	v := ^int64(rec.PreparedTransactionOffset)
	return codec.QueueOffset(v & (1<<offsetBits - 1)), v>>offsetBits == number
}

// span is the number of offsets that a record takes.
func span(rec *codec.Record) codec.QueueOffset {
	if !rec.IsInnerBatch() {
		return 1
	}
	return codec.QueueOffset(max(number(rec, codec.PropInnerNum), 1))
}

// number returns the value of a property, or 0.
func number(rec *codec.Record, property string) int64 {
	text, _ := rec.Property(property)
	n, _ := strconv.ParseInt(string(text), 10, 64)
	return n
}

// identity is the same for a message, its copies and its delivery after a wait. Each retry has another. It is never 0.
type identity uint64

var seed = maphash.MakeSeed()

func identify(rec *codec.Record) identity {
	key, _ := rec.Property(codec.PropUniqKey)
	return identity(maphash.Comparable(seed, [...]uint64{maphash.Bytes(seed, key), uint64(rec.BornTimestamp),
		uint64(rec.BodyCRC), uint64(rec.ReconsumeTimes)}) | 1)
}

// errEnough ends a walk early.
var errEnough = errors.New("mirror: enough records")

// walk calls f with the records of a local queue in [from, to). They are valid only during the call.
func (svc *Service) walk(ctx context.Context, k queueKey, from, to codec.QueueOffset, f func(*codec.Record) error,
) (err error) {
	var res store.GetResult
	var buf []byte
	for from = max(from, 0); from < to && err == nil; from = res.NextOffset {
		svc.o.Store.Get(&store.GetRequest{Topic: k.topic, QueueID: k.id, Offset: from, MaxMsgs: int(min(to-from, batchMessages)),
			AllowCold: true}, &res)
		buf, err = res.Messages.TryAppendTo(buf[:0])
		res.Messages.Release()
		if err = errors.Join(err, res.Err, ctx.Err()); err != nil || res.NextOffset <= from {
			break
		}
		err = client.EachRecord(buf, func(rec *codec.Record) error {
			if rec.QueueOffset >= to {
				return errEnough
			}
			return f(rec)
		})
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// walkHidden makes up for what a purge or a retention hides from walk. If the queue can have such records, it calls f with
// all that the log has in [from, to), the last one first, until f returns false.
func (svc *Service) walkHidden(ctx context.Context, k queueKey, from, to codec.QueueOffset, f func(*codec.Record) bool,
) (err error) {
	st := svc.o.Store
	if st.Horizon(k.topic).Before == 0 && !codec.IsRetryTopic(k.topic) { // a retry is hidden with its message
		return nil
	}
	var buf []byte
	for at := min(to, st.MaxOffset(k.topic, k.id)) - 1; at >= from && ctx.Err() == nil; at-- {
		entries := st.QueueEntries(k.topic, k.id, at, 1)
		if len(entries) == 0 {
			break
		}
		if buf, err = st.ReadRecord(entries[0].PhyOffset, buf); errors.Is(err, store.ErrNotFound) { // an empty offset
			continue
		} else if err != nil {
			return err
		}
		rec, err := codec.ParseRecord(buf, false)
		if err != nil || !f(&rec) {
			return err
		}
		at = min(at, rec.QueueOffset) // each offset of a batch leads to the same record
	}
	return ctx.Err()
}

// awaitDispatch returns when the queues show all that the log has now.
func (svc *Service) awaitDispatch(ctx context.Context) error {
	end := svc.o.Store.MaxPhyOffset()
	if !tasks.Await(ctx, svc.o.Clock, 5*time.Second, func() bool { return svc.o.Store.DispatchedWhere() >= end }) {
		return errors.New("the replicas of this broker do not confirm its log")
	}
	return nil
}
