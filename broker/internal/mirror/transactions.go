package mirror

import (
	"context"
	"maps"
	"math"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/waiting"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
	"skylark/internal/slowlock"
	"skylark/store"
)

// The producer of a transaction that is open at a promotion may end it at either site. So this broker adopts it, and both
// check it. The first commit counts: the source's is not copied, but ends the half here if that is still open.

// adoptions are the source's transactions that have a half message here.
type adoptions struct {
	mu     slowlock.Mutex // held from the look for a commit until it, or the half, is in the log
	halves map[identity]adoptedHalf
}

type adoptedHalf struct {
	queueOffset codec.QueueOffset
	phyOffset   codec.PhyOffset
	storeTime   int64
}

// loadAdoptions finds those of earlier runners by their release marks.
func (r *runner) loadAdoptions() error {
	if r.adopted.halves != nil {
		return nil
	}
	halves := map[identity]adoptedHalf{}
	if from := r.record().topics[codec.HalfTopic].Adopted; from != nil {
		if err := r.svc.awaitDispatch(r.ctx); err != nil {
			return err
		}
		if err := (waiting.Iterator{Store: r.svc.o.Store}).Each(codec.HalfTopic, 0, *from,
			func(rec *codec.Record, _ string, _ store.QueueEntry) error {
				if recmark.Of(rec).HasOrigin() {
					halves[identify(rec)] = adoptedHalf{rec.QueueOffset, rec.PhyOffset, rec.StoreTimestamp}
				}
				return r.ctx.Err()
			}); err != nil {
			return err
		}
	}
	r.adopted.halves = halves
	return nil
}

// adoptTransactions is called before next replaces the progress. It includes those that the source has given up meanwhile.
func (r *runner) adoptTransactions(next progress) error {
	rec := r.record()
	if !rec.leaving() {
		return nil
	}
	w := r.waitingSet(func(topic string) bool { return rec.topics[topic].State == insight.Promoted })
	w.progress.OpEnd = next.OpEnd
	if err := w.addTransactions(); err != nil {
		return err
	}
	if r.dropAdopted(w, false); len(w.at) == 0 {
		return nil
	}
	r.adopted.mu.Lock()
	defer r.adopted.mu.Unlock()
	err := inOrder(func() error { return r.svc.awaitDispatch(r.ctx) }, w.dropDelivered, func() error {
		return r.editTopics([]string{codec.HalfTopic}, func(_ string, t *topicState) {
			if t.Adopted == nil {
				t.Adopted = new(r.svc.o.Store.MaxOffset(codec.HalfTopic, 0))
			}
		})
	}, r.svc.o.Commit)
	if err != nil {
		return err
	}
	return r.releaseFrom(w, codec.HalfTopic)
}

// dropAdopted takes the adopted transactions out of a set, or only those that have ended here.
func (r *runner) dropAdopted(w *waitingSet, onlyEnded bool) {
	maps.DeleteFunc(w.at, func(key waitingKey, _ codec.PhyOffset) bool {
		half, adopted := r.adopted.halves[w.halves[key]]
		if !adopted || !onlyEnded {
			return adopted
		}
		open, known := r.svc.o.Delivery.Engines().Transactions.OpenIn(half.phyOffset, half.phyOffset+1)
		return known && open == 0
	})
}

// committedHere reports whether a message of the source has arrived through its adopted half. If that is still open, it is
// committed. After an error the message may arrive twice. The caller holds adopted.mu.
func (r *runner) committedHere(k queueKey, rec *codec.Record) (found bool) {
	id, o := identify(rec), &r.svc.o
	half, adopted := r.adopted.halves[id]
	if _, named := rec.Property(codec.PropUniqKey); !adopted || !named {
		return false
	}
	group, _ := rec.Property(codec.PropProducerGroup)
	put, _, err := o.Delivery.Engines().Transactions.End(&transaction.End{Group: group, QueueOffset: half.queueOffset,
		PhyOffset: half.phyOffset, FromCheck: true, Commit: true})
	if err == nil || r.svc.awaitDispatch(r.ctx) != nil {
		return err == nil && put.Status == store.PutOK
	}
	from := o.Store.OffsetByTime(k.topic, k.id, half.storeTime-clockSlack.Milliseconds(), store.BoundaryLower)
	found, _ = r.svc.walk(r.ctx, k, stored, from, math.MaxInt64, func(own *codec.Record) bool { return identify(own) == id })
	return found
}

// EndTransaction passes on the outcome of a transaction that has begun at the source, before the routes were switched.
func (svc *Service) EndTransaction(e *transaction.End) (tried bool, err error) {
	name, rec := svc.routed()
	r := svc.runner(name)
	if r == nil || rec.referral.Active() || rec.Finished || rec.ended() {
		return false, nil
	} else if e.OnLoop {
		return true, refusal.ErrWouldBlock
	}
	h := &codec.EndTransactionRequestHeader{ProducerGroup: string(e.Group), TranStateTableOffset: e.QueueOffset,
		CommitLogOffset: e.PhyOffset, CommitOrRollback: codec.SysFlagTransactionRollback, FromTransactionCheck: e.FromCheck,
		MsgID: string(e.MsgID), TransactionID: string(e.TransactionID)}
	if e.Commit {
		h.CommitOrRollback = codec.SysFlagTransactionCommit
	}
	ctx, cancel := context.WithTimeout(r.ctx, recallTimeout)
	defer cancel()
	if src := r.located.Load(); src != nil {
		_, err = src.do(ctx, codec.ReqEndTransaction, h)
		return err == nil, nil // otherwise a check settles it
	}
	return false, nil
}
