package mirror

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"skylark/broker/schedule"
	"skylark/codec"
	"skylark/store"
)

// heldTopics are the source's topics of waiting messages, in the order of their queues in codec.MirrorTopic. The last has
// one for each delay level.
var heldTopics = []string{codec.TimerTopic, codec.HalfTopic, codec.OpHalfTopic, codec.ScheduleTopic}

var heldKinds = map[string]string{codec.TimerTopic: "timer messages", codec.HalfTopic: "open transactions",
	codec.OpHalfTopic: "outcomes of transactions", codec.ScheduleTopic: "delayed messages and retries"}

func heldQueue(k queueKey) queueKey {
	return queueKey{codec.MirrorTopic, int32(slices.Index(heldTopics, k.topic)) + k.id}
}

// destination is the queue that a waiting message is for, and subject the topic that its consumer knows.
func destination(rec *codec.Record) (k queueKey, subject string) {
	name, _ := rec.Property(codec.PropRealTopic)
	k = queueKey{string(name), int32(number(rec, codec.PropRealQueueID))}
	if original, ok := rec.Property(codec.PropRetryTopic); ok && codec.IsRetryTopic(k.topic) {
		return k, string(original)
	}
	return k, k.topic
}

// worthHolding returns the test for the records of one of heldTopics. It goes by the patterns, since a new topic's messages
// come before a survey has found it.
func (r *runner) worthHolding(topic string) func(*codec.Record) bool {
	done := &r.record().progress
	return func(rec *codec.Record) bool {
		if topic == codec.TimerTopic && done.timerDone(rec.QueueOffset, number(rec, codec.PropTimerOutMs)) {
			return false
		}
		_, subject := destination(rec)
		return topic == codec.OpHalfTopic || r.src.wants(subject)
	}
}

// waitingKey is the same for all records of one waiting message: timers roll, and half messages are put back.
type waitingKey struct {
	to queueKey
	id identity
}

// waitingSet is the copied messages that still wait at the source.
type waitingSet struct {
	*runner
	topics map[string]bool
	// at has the log offset of the record that stands for each.
	at map[waitingKey]codec.PhyOffset
	// since is the earliest time at which one of them may have been delivered, in ms.
	since int64
}

// eachHeld visits this mirror's copies from a topic of waiting messages that the progress has not passed.
func (w *waitingSet) eachHeld(topic string, visit func(rec *codec.Record, at codec.QueueOffset) error) error {
	for id := range int32(len(w.record().topics[topic].Queues)) {
		from := queueKey{topic, id}
		k, first, leading := heldQueue(from), w.progress.first(from), true
		err := w.svc.walk(w.ctx, k, visible, w.heldFrom[k.id], math.MaxInt64, func(rec *codec.Record) error {
			at, ok := stamped(rec, w.Number)
			if ok && at >= first && (topic != codec.TimerTopic || !w.progress.timerDone(at, number(rec, codec.PropTimerOutMs))) {
				leading = false
				return visit(rec, at)
			}
			if leading {
				w.heldFrom[k.id] = rec.QueueOffset + 1
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// keyOf reports false for a message of another topic. Those without a unique id cannot be told apart, so each record counts.
func (w *waitingSet) keyOf(rec *codec.Record) (waitingKey, bool) {
	to, subject := destination(rec)
	key := waitingKey{to, identify(rec) + 2*identity(number(rec, codec.PropTimerOutMs))}
	if _, ok := rec.Property(codec.PropUniqKey); !ok {
		key.id = 2 * identity(rec.PhyOffset)
	}
	return key, w.topics[subject]
}

// findWaiting gathers the messages of some topics that the progress does not show as done.
func (r *runner) findWaiting(topics map[string]bool) (*waitingSet, error) {
	w := &waitingSet{r, topics, map[waitingKey]codec.PhyOffset{}, r.progress.Millis}
	if err := w.addTransactions(); err != nil {
		return nil, err
	}
	recalled := map[string]bool{}
	add := func(rec *codec.Record, _ codec.QueueOffset) error {
		if key, ok := w.keyOf(rec); ok {
			if id, recalls := rec.Property(codec.PropTimerDelUniqKey); recalls {
				recalled[recallKey(rec, bytes.TrimPrefix(id, []byte(key.to.topic+"+")))] = true
			} else {
				delete(w.at, waitingKey{key.to, identify(rec)}) // it was a half message before
				w.at[key] = rec.PhyOffset
			}
		}
		return nil
	}
	if err := w.eachHeld(codec.ScheduleTopic, add); err != nil {
		return nil, err
	}
	if err := w.eachHeld(codec.TimerTopic, add); err != nil || len(recalled) == 0 {
		return w, err
	}
	return w, w.eachHeld(codec.TimerTopic, func(rec *codec.Record, _ codec.QueueOffset) error {
		if id, _ := rec.Property(codec.PropUniqKey); recalled[recallKey(rec, id)] {
			key, _ := w.keyOf(rec)
			delete(w.at, key)
		}
		return nil
	})
}

// recallKey is the same for a timer message and its recall.
func recallKey(rec *codec.Record, id []byte) string {
	topic, _ := rec.Property(codec.PropRealTopic)
	due, _ := rec.Property(codec.PropTimerOutMs)
	return string(topic) + "+" + string(due) + "+" + string(id)
}

// addTransactions counts no outcome behind the progress, since its committed message may not have been copied.
func (w *waitingSet) addTransactions() error {
	settled := map[codec.QueueOffset]bool{}
	if err := w.eachHeld(codec.OpHalfTopic, func(rec *codec.Record, at codec.QueueOffset) error {
		for text := range bytes.SplitSeq(rec.Body, []byte(",")) {
			if half, err := strconv.ParseInt(string(text), 10, 64); err == nil && at < w.progress.OpEnd {
				settled[codec.QueueOffset(half)] = true
			}
		}
		return nil
	}); err != nil {
		return err
	}
	_, hasOutcomes := w.record().topics[codec.OpHalfTopic] // RocketMQ 4 does not serve them
	return w.eachHeld(codec.HalfTopic, func(rec *codec.Record, at codec.QueueOffset) error {
		if key, ok := w.keyOf(rec); ok && settled[at] { // the last record of a transaction decides
			delete(w.at, key)
		} else if ok {
			if w.at[key] = rec.PhyOffset; !hasOutcomes {
				w.since = min(w.since, rec.StoreTimestamp)
			}
		}
		return nil
	})
}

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
				delete(w.at, waitingKey{k, id})
				delete(w.at, waitingKey{k, id + 2*identity(number(rec, codec.PropTimerOutMs))})
			}
			return rec.StoreTimestamp < since
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// releaseMark stands in preparedTransactionOffset of a message that was released, and names its held copy. No record begins
// there, so nobody takes it for the offset of a half message.
func releaseMark(held codec.PhyOffset) codec.PhyOffset { return held + 1 }

// dropReleased takes out the messages that an interrupted attempt has released.
func (w *waitingSet) dropReleased() error {
	st, marks := w.svc.o.Store, map[codec.PhyOffset]bool{}
	end := st.MaxPhyOffset()
	at := end
	for name := range w.topics {
		at = min(at, w.record().topics[name].ForcedAt)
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
		if rec, err := codec.ParseRecord(buf, false); err == nil && rec.PreparedTransactionOffset > 0 {
			marks[rec.PreparedTransactionOffset] = true
		}
		at += codec.PhyOffset(len(buf))
	}
	maps.DeleteFunc(w.at, func(_ waitingKey, held codec.PhyOffset) bool { return marks[releaseMark(held)] })
	return w.ctx.Err()
}

// release hands the waiting messages of some topics to this broker's engines. It can be repeated.
func (r *runner) release(topics map[string]bool) error {
	w, err := r.findWaiting(topics)
	if err == nil {
		err = errors.Join(w.dropDelivered(), w.dropReleased())
	}
	for _, topic := range []string{codec.ScheduleTopic, codec.TimerTopic, codec.HalfTopic} {
		if err != nil {
			return err
		}
		err = w.eachHeld(topic, func(rec *codec.Record, _ codec.QueueOffset) error {
			key, _ := w.keyOf(rec)
			if at, waits := w.at[key]; !waits || at != rec.PhyOffset {
				return nil
			}
			return r.releaseOne(topic, key.to, rec)
		})
	}
	if err == nil {
		r.log.Info("the source's waiting messages are taken over", "messages", len(w.at))
	}
	return err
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
	m.Topic, m.QueueID, m.PreparedTransactionOffset, m.StoreHost = topic, 0, releaseMark(rec.PhyOffset), o.Self.StoreHost()
	switch topic {
	case codec.ScheduleTopic:
		r.shortenDelay(m, to, int(rec.QueueID-heldQueue(queueKey{topic, 0}).id)+1)
	case codec.HalfTopic: // it begins anew here
		m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropTransPreparedQueueOffset, codec.PropTransactionCheckTimes)
	}
	put := o.Store.Append(m)
	if topic == codec.HalfTopic && put.Status == store.PutOK {
		o.Delivery.Engines().Transactions.Prepared(m, to.topic, &put)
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
