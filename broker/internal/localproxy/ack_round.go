package localproxy

import (
	"cmp"
	"errors"
	"runtime"
	"slices"
	"sync"

	"skylark/broker/pop"
)

// SDKs acknowledge each message in a request of its own. Every ack record passes through the index, the timer and the revive
// topic, so acks that arrive together share their records, as those of one turn do over remoting.

// maxRoundAcks closes a round to further requests.
const maxRoundAcks = 512

// ackRound is the acks that one request stores for all.
type ackRound struct {
	items  []*pop.AckItem
	stored sync.WaitGroup
	err    error // of the wait for durability
}

var errRoundAborted = errors.New("the acks were not stored")

// storeAcks sets Err in each item. It returns an error if the accepted ones have not become durable.
func (b *Backend) storeAcks(items []pop.AckItem) error {
	b.roundMu.Lock()
	leads := b.round == nil || len(b.round.items) >= maxRoundAcks
	if leads {
		b.round = &ackRound{err: errRoundAborted}
		b.round.stored.Add(1)
	}
	r := b.round
	for i := range items {
		r.items = append(r.items, &items[i])
	}
	b.roundMu.Unlock()
	if leads {
		b.lead(r)
	}
	r.stored.Wait()
	return r.err
}

func (b *Backend) lead(r *ackRound) {
	defer r.stored.Done()
	for seen, growing := 0, true; growing; {
		runtime.Gosched() // the requests that are ready to run join
		b.roundMu.Lock()
		if growing, seen = len(r.items) > max(seen, 1), len(r.items); !growing && b.round == r {
			b.round = nil
		}
		b.roundMu.Unlock()
	}
	slices.SortStableFunc(r.items, func(x, y *pop.AckItem) int { // only neighbors share a record
		return cmp.Or(cmp.Compare(x.Receipt.StartOffset, y.Receipt.StartOffset), cmp.Compare(x.QueueID, y.QueueID))
	})
	sorted := make([]pop.AckItem, len(r.items))
	for i, item := range r.items {
		sorted[i] = *item
	}
	end := b.o.Receive.Ack(sorted)
	for i, item := range r.items {
		item.Err = sorted[i].Err
	}
	r.err = b.awaitStored(end, nil)
}
