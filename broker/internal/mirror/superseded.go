package mirror

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"skylark/broker/internal/waiting"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/wording"
	"skylark/store"
	"skylark/store/timer"
)

// A site that returns after a disaster still has the waiting messages that the standby has taken over. When it mirrors the
// standby, its own are made void, up to the first one that the standby is not seen to have.

// VoidBefore is the log offset before which the waiting messages of a topic are delivered by another cluster.
func (svc *Service) VoidBefore(topic string) codec.PhyOffset {
	return svc.table.view.Load().void[topic]
}

// forgetVoids drops the marks whose part of the log is gone.
func (svc *Service) forgetVoids() error {
	return svc.table.change(func(v *view, e edit) error {
		for topic, before := range v.void {
			if before <= svc.o.Store.MinPhyOffset() || before > svc.o.Store.MaxPhyOffset() {
				e[voidKey(topic)] = nil
			}
		}
		return nil
	})
}

// ownWaiting is the records of one message that waits here.
type ownWaiting struct {
	timer       waiting.TimerKey
	first, last codec.PhyOffset
}

// findOwnWaiting returns the messages that wait here for some topics, and the store time of the oldest.
func (svc *Service) findOwnWaiting(topics map[string]bool) (own map[waitingKey]ownWaiting, since int64, err error) {
	engines, it := svc.o.Delivery.Engines(), waiting.Iterator{Store: svc.o.Store, VoidBefore: svc.o.Delivery.VoidBefore}
	own, since = map[waitingKey]ownWaiting{}, math.MaxInt64
	recalled := map[waiting.TimerKey]bool{}
	scan := func(queue string, id int32, from codec.QueueOffset, waits func(*codec.Record) bool) {
		err = errors.Join(err, it.Each(queue, id, from, func(rec *codec.Record, topic string, _ store.QueueEntry) error {
			if !topics[topic] || !waits(rec) {
				return nil
			}
			to, _ := destination(rec)
			key := waitingKey{to, identify(rec)}
			if timer, recalls := waiting.TimerKeyOf(rec, topic); recalls {
				recalled[timer] = true
			} else if m, known := own[key]; known {
				own[key] = ownWaiting{timer, min(m.first, rec.PhyOffset), max(m.last, rec.PhyOffset)}
			} else {
				own[key], since = ownWaiting{timer, rec.PhyOffset, rec.PhyOffset}, min(since, rec.StoreTimestamp)
			}
			return nil
		}))
	}
	open := map[codec.PhyOffset]bool{}
	if _, known := engines.Transactions.OpenIn(0, 0); !known {
		return nil, 0, errors.New("this broker is still reading its open transactions; try again")
	}
	halves := engines.Transactions.OpenTransactions(math.MaxInt32)
	for _, half := range halves {
		open[half.PhyOffset] = true
	}
	if len(halves) > 0 {
		scan(codec.HalfTopic, 0, halves[0].QueueOffset, func(rec *codec.Record) bool { return open[rec.PhyOffset] })
	}
	delivered, backlog := engines.Schedule.Offsets(), timer.Backlog{} // in which all waits
	if engines.Timer != nil {
		backlog = engines.Timer.Backlog()
	}
	for _, id := range svc.o.Store.Queues(codec.ScheduleTopic) {
		scan(codec.ScheduleTopic, id, codec.QueueOffset(delivered[int(id)+1]), func(*codec.Record) bool { return true })
	}
	scan(codec.TimerTopic, 0, 0, func(rec *codec.Record) bool {
		return backlog.Waits(rec.QueueOffset, waiting.Number(rec, codec.PropTimerOutMs))
	})
	maps.DeleteFunc(own, func(_ waitingKey, m ownWaiting) bool { return recalled[m.timer] })
	return own, since, err
}

// supersede sets the marks for the topics of a new mirror, and warns of the messages that wait only here.
func (a *admission) supersede(ctx context.Context, ids wording.Table, list []newcomer) (warnings []string, _ error) {
	topics := map[string]bool{}
	for _, n := range list {
		if n.refusal == nil && heldKinds[n.name] == "" && a.svc.o.Topics.Get(n.name) != nil {
			topics[n.name] = true
		}
	}
	if len(topics) == 0 {
		return nil, nil
	}
	own, since, err := a.svc.findOwnWaiting(topics)
	a.void = map[string]codec.PhyOffset{}
	for _, n := range list {
		for id := 0; id < len(n.state.Queues) && heldKinds[n.name] != "" && n.refusal == nil && err == nil; id++ {
			err = a.dropTakenOver(ctx, queueKey{n.name, int32(id)}, since, own)
		}
	}
	left := map[string]int{}
	for key, m := range own {
		a.void[key.to.topic] = min(a.void[key.to.topic], m.first)
		if waiting.Movable(key.to.topic) {
			left[key.to.topic]++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		warnings = append(warnings, ids.Sprintf("%d messages of topic %s wait only here; one that comes due before the promotion "+
			"stops the copying of its queue", left[name], name))
	}
	return warnings, err
}

// dropTakenOver moves the marks past the messages that a queue of the source has too.
func (a *admission) dropTakenOver(ctx context.Context, k queueKey, since int64, own map[waitingKey]ownWaiting) error {
	if len(own) == 0 || a.catalog.mirrors.Instance == "" || k.topic == codec.OpHalfTopic {
		return nil
	}
	at, err := a.src.offset(ctx, codec.ReqSearchOffsetByTimestamp,
		&codec.SearchOffsetRequestHeader{Topic: k.topic, QueueID: k.id, Timestamp: since - clockSlack.Milliseconds()})
	for err == nil && len(own) > 0 && a.svc.o.Clock.Now().Sub(a.began) < 2*compareTime {
		var res *client.PullResult
		if res, err = a.src.pull(ctx, k, at, batchMessages); err != nil || res.NextBeginOffset <= at {
			break
		}
		at, err = res.NextBeginOffset, client.EachRecord(res.Body, func(rec *codec.Record) error {
			to, _ := destination(rec)
			if m, has := own[waitingKey{to, identify(rec)}]; has && rec.PhyOffset >= a.catalog.mirrors.Void[to.topic] {
				a.void[to.topic] = max(a.void[to.topic], m.last+1)
				delete(own, waitingKey{to, identify(rec)})
			}
			return nil
		})
	}
	return err
}
