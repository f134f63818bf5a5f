package mirror

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"skylark/broker/internal/waiting"
	"skylark/broker/schedule"
	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/store"
)

// clockSlack covers the age of the source's progress, and the difference of the clocks.
const clockSlack = time.Minute

// dropDelivered takes out the messages whose delivery was copied after the progress.
func (w *waitingSet) dropDelivered() error {
	queues := map[queueKey]bool{}
	for key := range w.at {
		queues[key.to] = true
	}
	st, since := w.svc.o.Store, w.since-clockSlack.Milliseconds()
	for k := range queues {
		from := st.OffsetByTime(k.topic, k.id, since, store.BoundaryLower) // older records may be in a tier that is down
		if from <= st.MinOffset(k.topic, k.id) && st.Horizon(k.topic).Before > since {
			from = 0 // that search finds no hidden record
		}
		err := w.svc.walkBack(w.ctx, k, from, st.MaxOffset(k.topic, k.id), func(rec *codec.Record) bool {
			if id := identify(rec); rec.StoreTimestamp >= since {
				w.noteDelivery(waitingKey{k, id}, rec)
				w.noteDelivery(waitingKey{k, id + 2*identity(waiting.Number(rec, codec.PropTimerOutMs))}, rec)
			}
			return rec.StoreTimestamp < since
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// noteDelivery takes a message out, unless it is a retry that began to wait after that delivery. A message that is
// consumed again, as after a reset, has the same retries again.
func (w *waitingSet) noteDelivery(key waitingKey, delivered *codec.Record) {
	if at, waits := w.at[key]; waits && codec.IsRetryTopic(key.to.topic) {
		raw, _ := w.svc.o.Store.ReadRecord(at, nil) // one that cannot be read cannot be released either
		if held, err := codec.ParseRecord(raw, false); err == nil && held.StoreTimestamp > delivered.StoreTimestamp {
			return
		}
	}
	delete(w.at, key)
}

// dropReleased takes out the messages that an interrupted attempt has released.
func (w *waitingSet) dropReleased() error {
	st, marks := w.svc.o.Store, map[codec.PhyOffset]bool{}
	end := st.MaxPhyOffset()
	at := end
	for name, t := range w.rec.topics {
		if w.wants(name) {
			at = min(at, t.ForcedAt)
		}
	}
	var buf []byte
	for at = max(at, st.MinPhyOffset()); at < end && len(w.at) > 0 && w.ctx.Err() == nil; {
		var err error
		if buf, err = st.ReadRecord(at, buf); errors.Is(err, store.ErrNotFound) { // the end of a file, or damage
			next := st.NextRecord(at)
			if next <= at {
				break
			}
			at = next
			continue
		} else if err != nil {
			return err
		}
		if rec, err := codec.ParseRecord(buf, false); err == nil && recmark.Of(&rec).HasOrigin() {
			marks[recmark.Of(&rec).Origin()] = true
		}
		at += codec.PhyOffset(len(buf))
	}
	maps.DeleteFunc(w.at, func(_ waitingKey, held codec.PhyOffset) bool { return marks[recmark.Released(held)] })
	return w.ctx.Err()
}

// release hands the waiting messages of some topics to this broker's engines. It can be repeated.
func (r *runner) release(topics map[string]bool) error {
	r.adopted.mu.Lock()
	defer r.adopted.mu.Unlock()
	w := r.waitingSet(func(topic string) bool { return topics[topic] })
	if w.completeUntil = w.rec.CompleteUntil; w.completeUntil == nil && !w.rec.Retired {
		w.completeUntil = new(int64(0))
	}
	if err := inOrder(w.gather, w.dropDelivered, w.dropReleased); err != nil {
		return err
	}
	r.dropAdopted(w, false)
	for _, topic := range codec.WaitingTopics() {
		if err := r.releaseFrom(w, topic); err != nil {
			return err
		}
	}
	r.log.Info("the source's waiting messages are taken over", "messages", len(w.at))
	return nil
}

// releaseFrom releases the messages of a set that wait in one of heldTopics. The caller holds adopted.mu.
func (r *runner) releaseFrom(w *waitingSet, topic string) error {
	return w.eachHeld(topic, func(rec *codec.Record, _ codec.QueueOffset) error {
		key, _ := w.keyOf(rec)
		if at, waits := w.at[key]; !waits || at != rec.PhyOffset {
			return nil
		}
		if codec.BodyCRC(rec.Body) != rec.BodyCRC { // the copy would get a new checksum
			r.log.Error("a waiting message is damaged, and is not taken over", "topic", key.to.topic, "phyOffset", rec.PhyOffset)
			return nil
		}
		return r.releaseOne(topic, key.to, rec)
	})
}

func (r *runner) releaseOne(topic string, to queueKey, rec *codec.Record) error {
	o, m := &r.svc.o, rec.Message()
	if err := r.pace(0); err != nil {
		return err
	}
	if codec.IsRetryTopic(to.topic) && o.Topics.Get(to.topic) == nil {
		if _, err := o.Topics.CreateInSendBack(to.topic, int(to.id)+1, codec.PermRead|codec.PermWrite, false, false); err != nil {
			return err
		}
	}
	m.Topic, m.QueueID, m.StoreHost = topic, 0, o.Self.StoreHost()
	m.PreparedTransactionOffset = recmark.Released(rec.PhyOffset)
	switch topic {
	case codec.ScheduleTopic:
		r.shortenDelay(m, to, int(levelOf(rec)))
	case codec.HalfTopic: // it begins anew here
		m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropTransPreparedQueueOffset, codec.PropTransactionCheckTimes)
	}
	put := o.Store.Append(m)
	if topic == codec.HalfTopic && put.Status == store.PutOK {
		o.Delivery.Engines().Transactions.Prepared(m, to.topic, &put)
		r.adopted.halves[identify(rec)] = adoptedHalf{put.QueueOffset, put.PhyOffset, put.StoreTimestamp}
	}
	return putError(put)
}

// shortenDelay makes a timer of a delayed message, which has waited for a part of its time. If the timer refuses, it waits
// in the first level that is long enough.
func (r *runner) shortenDelay(m *codec.Message, to queueKey, level int) {
	o := &r.svc.o
	own := o.Delivery.Engines().Schedule.Levels()
	theirs, err := schedule.ParseLevels(r.progress.Levels)
	if err != nil {
		theirs = own
	}
	due := theirs.DueMillis(theirs.Clamp(level), m.StoreTimestamp)
	bare := codec.RemoveProperty(nil, m.Properties, codec.PropDelayTimeLevel, codec.PropTimerDeliverMs, codec.PropTimerDelayMs,
		codec.PropTimerDelaySec, codec.PropTimerOutMs)
	timed := *m
	timed.Topic, timed.QueueID = to.topic, to.id
	timed.Properties = codec.AppendProperty(slices.Clone(bare), codec.PropTimerDeliverMs, strconv.FormatInt(due, 10))
	status, _ := o.Delivery.RewriteTimed(&timed)
	if status == store.PutOK && len(timed.Properties) <= codec.MaxPropertiesBytes {
		*m = timed
		return
	}
	for level = 1; level < own.Max() && own.DueMillis(level, o.Clock.Millis()) < due; {
		level++
	}
	m.QueueID, m.Properties = int32(level-1), codec.AppendProperty(bare, codec.PropDelayTimeLevel, strconv.Itoa(level))
}
