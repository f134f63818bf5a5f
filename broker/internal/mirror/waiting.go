package mirror

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"

	"skylark/broker/internal/waiting"
	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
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
	k = queueKey{string(name), int32(waiting.Number(rec, codec.PropRealQueueID))}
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
		if topic == codec.TimerTopic && done.timerDone(rec.QueueOffset, waiting.Number(rec, codec.PropTimerOutMs)) {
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
	svc      *Service
	ctx      context.Context
	rec      *record
	progress progress
	wants    func(topic string) bool
	// heldFrom has, for each queue of held messages, an offset before which all is done.
	heldFrom map[int32]codec.QueueOffset
	// completeUntil, unless it is nil, is the time after which what a retiring source has passed on still counts.
	completeUntil *int64

	halves map[waitingKey]identity
	timers map[waiting.TimerKey]bool
	// at has the log offset of the record that stands for each.
	at map[waitingKey]codec.PhyOffset
	// since is the earliest time at which one of them may have been delivered, in ms.
	since int64
}

func (svc *Service) newWaitingSet(ctx context.Context, rec *record, p progress, wants func(string) bool) *waitingSet {
	return &waitingSet{svc: svc, ctx: ctx, rec: rec, progress: p, wants: wants, heldFrom: map[int32]codec.QueueOffset{},
		halves: map[waitingKey]identity{}, timers: map[waiting.TimerKey]bool{}, at: map[waitingKey]codec.PhyOffset{},
		since: p.Millis}
}

func (r *runner) waitingSet(wants func(topic string) bool) *waitingSet {
	w := r.svc.newWaitingSet(r.ctx, r.record(), r.progress, wants)
	w.heldFrom = r.heldFrom
	return w
}

// eachHeld visits this mirror's copies from a topic of waiting messages that the progress has not passed.
func (w *waitingSet) eachHeld(topic string, visit func(rec *codec.Record, at codec.QueueOffset) error) error {
	for id := range int32(len(w.rec.topics[topic].Queues)) {
		from := queueKey{topic, id}
		k, first, leading := heldQueue(from), w.progress.first(from), true
		it := waiting.Iterator{Store: w.svc.o.Store}
		err := it.Each(k.topic, k.id, w.heldFrom[k.id], func(rec *codec.Record, _ string, _ store.QueueEntry) error {
			at, ok := recmark.Of(rec).Source(w.rec.Number)
			if ok && at >= first && (topic != codec.TimerTopic || !w.progress.timerDone(at, waiting.Number(rec,
				codec.PropTimerOutMs))) {
				leading = false
				return cmp.Or(w.ctx.Err(), visit(rec, at))
			}
			if leading {
				w.heldFrom[k.id] = rec.QueueOffset + 1
			}
			return w.ctx.Err()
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
	key := waitingKey{to, identify(rec) + 2*identity(waiting.Number(rec, codec.PropTimerOutMs))}
	if _, ok := rec.Property(codec.PropUniqKey); !ok {
		key.id = 2 * identity(rec.PhyOffset)
	}
	return key, w.wants(subject)
}

// gather finds the messages that the progress does not show as done.
func (w *waitingSet) gather() error {
	recalled := map[waiting.TimerKey]bool{}
	add := func(key waitingKey, rec *codec.Record) {
		delete(w.at, waitingKey{key.to, identify(rec)}) // it was a half message before
		delete(w.halves, key)
		w.at[key] = rec.PhyOffset
	}
	err := inOrder(w.addTransactions, func() error {
		return w.eachHeld(codec.ScheduleTopic, func(rec *codec.Record, at codec.QueueOffset) error {
			passed := w.progress.passed(levelOf(rec), at) && w.arrivedElsewhere(w.progress.PassedMillis)
			if key, ok := w.keyOf(rec); ok && !(passed && waiting.Movable(key.to.topic)) {
				add(key, rec)
			}
			return nil
		})
	}, func() error {
		return w.eachHeld(codec.TimerTopic, func(rec *codec.Record, _ codec.QueueOffset) error {
			key, ok := w.keyOf(rec)
			if timer, recalls := waiting.TimerKeyOf(rec, key.to.topic); ok && !recalls {
				w.timers[timer] = true
				add(key, rec)
			} else if ok && (!isPassingMark(rec) || w.arrivedElsewhere(rec.StoreTimestamp+w.progress.SkewMillis)) {
				recalled[timer] = true
			}
			return nil
		})
	})
	if err != nil || len(recalled) == 0 {
		return err
	}
	return w.eachHeld(codec.TimerTopic, func(rec *codec.Record, _ codec.QueueOffset) error {
		key, _ := w.keyOf(rec)
		if timer, _ := waiting.TimerKeyOf(rec, key.to.topic); recalled[timer] {
			delete(w.at, key)
		}
		return nil
	})
}

// levelOf returns the delay level of a held copy.
func levelOf(rec *codec.Record) int32 {
	return rec.QueueID - heldQueue(queueKey{codec.ScheduleTopic, 0}).id + 1
}

// isPassingMark tells the recall with which a retiring broker cancels a timer from that of a producer.
func isPassingMark(recall *codec.Record) bool {
	group, _ := recall.Property(codec.PropProducerGroup)
	return string(group) == insight.PassingMark
}

// arrivedElsewhere reports whether another broker here has what the source had passed on by a time.
func (w *waitingSet) arrivedElsewhere(millis int64) bool {
	return w.completeUntil == nil || millis < *w.completeUntil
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
	_, hasOutcomes := w.rec.topics[codec.OpHalfTopic] // RocketMQ 4 does not serve them
	return w.eachHeld(codec.HalfTopic, func(rec *codec.Record, at codec.QueueOffset) error {
		if key, ok := w.keyOf(rec); ok && settled[at] { // the last record of a transaction decides
			delete(w.at, key)
		} else if ok {
			if w.at[key], w.halves[key] = rec.PhyOffset, identify(rec); !hasOutcomes {
				w.since = min(w.since, rec.StoreTimestamp)
			}
		}
		return nil
	})
}
