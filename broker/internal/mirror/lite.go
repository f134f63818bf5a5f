package mirror

import (
	"errors"
	"math"
	"strings"

	"skylark/codec"
	"skylark/internal/wording"
	"skylark/store"
)

// The messages of a lite topic are copied with its parent topic, and this broker numbers them anew. They keep their order,
// so an offset of the source is translated through the message before it.

// liteQueueOf returns "" for a message of no lite topic.
func liteQueueOf(rec *codec.Record) string {
	name, _ := rec.Property(codec.PropInnerMultiDispatch)
	if parent, _, ok := codec.SplitLiteQueue(string(name)); ok && parent == string(rec.Topic) {
		return string(name)
	}
	return ""
}

// liteMessage returns the source's message at an offset of a lite topic, or nil if it has none.
func (r *runner) liteMessage(queue string, at codec.QueueOffset) (*codec.Record, error) {
	if at < 0 {
		return nil, nil
	}
	res, err := r.src.pull(r.ctx, queueKey{queue, 0}, at, 1)
	if err != nil || len(res.Body) == 0 {
		return nil, err
	}
	rec, err := codec.ParseRecord(res.Body, false)
	if err != nil || rec.OffsetIn(queue) != at {
		return nil, err
	}
	return &rec, nil
}

// errNotYet ends a batch before a message whose turn has not come.
var errNotYet = errors.New("mirror: an earlier message is not stored yet")

// maxLiteEnds bounds link.liteEnds.
const maxLiteEnds = 1 << 12

// checkLiteOrder returns errNotYet while the message before rec in its lite topic is not copied.
func (r *runner) checkLiteOrder(l *link, rec *codec.Record) error {
	if !l.lite {
		return nil
	}
	queue := liteQueueOf(rec)
	if queue == "" {
		return nil
	}
	if l.liteEnds == nil || len(l.liteEnds) >= maxLiteEnds {
		l.liteEnds = map[string]codec.QueueOffset{}
	}
	at := rec.OffsetIn(queue)
	if l.liteEnds[queue] != at {
		before, err := r.liteMessage(queue, at-1)
		if err != nil {
			return wording.Errorf("lite topic %s: %w", queue, err)
		}
		if before != nil && before.QueueID != l.from.id && before.PhyOffset < rec.PhyOffset {
			r.mu.Lock()
			other := r.links[queueKey{l.from.topic, before.QueueID}]
			r.mu.Unlock()
			isNew := other == nil && before.StoreTimestamp > l.madeAt-clockSlack.Milliseconds() // else its queue was removed
			if isNew || other != nil && !other.reached(before.QueueOffset+1) {
				return errNotYet
			}
		}
	}
	l.liteEnds[queue] = at + 1
	return nil
}

// appendLite is store.AppendCopies for a parent topic. It puts each message into its lite topic too, with a new store time.
func (w *worker) appendLite(list []codec.Message, end codec.QueueOffset) (n int, _ codec.QueueOffset, err error) {
	st := w.svc.o.Store
	for _, m := range list {
		filler := m
		if filler.Body = nil; m.Body != nil {
			filler.QueueOffset--
		}
		if filler.QueueOffset >= end {
			if _, end, err = st.AppendCopies([]codec.Message{filler}, end); err != nil || end <= filler.QueueOffset {
				break
			}
		}
		if m.Body != nil {
			if st.NextOffset(m.Topic, m.QueueID) != end {
				return n, end, store.ErrQueueMoved
			}
			if err = putError(st.Append(&m)); err != nil {
				break
			}
			end++
		}
		n++
	}
	return n, end, err
}

// applyLiteOffsets moves the groups in lite topics, until their parents are promoted.
func (r *runner) applyLiteOffsets(s *survey, stuck func(groupQueue) bool) error {
	o, rec, seen := &r.svc.o, r.record(), map[string]codec.QueueOffset{}
	var moved []string
	for key, queues := range s.safe {
		k, follows := rec.liteQueue(key)
		if !follows {
			continue
		}
		last, known := r.liteOffsets[key]
		// A lite topic that has expired only here has lost its offsets, which must keep its new messages from expiring.
		if _, kept := o.Offsets.Query(k.group, k.topic, 0); !known || !kept && o.Store.MaxOffset(k.topic, 0) > 0 {
			last = math.MaxInt64 // so that a lower offset counts as a reset
		}
		if seen[key] = last; last != queues[0] {
			moved = append(moved, key)
		}
	}
	for key := range r.liteOffsets {
		if _, has := seen[key]; !has {
			k, follows := rec.liteQueue(key)
			if _, kept := o.Offsets.Query(k.group, k.topic, 0); kept && follows {
				seen[key] = math.MaxInt64 // for dropLiteOffsets
			}
		}
	}
	r.liteOffsets = seen
	last, err := collect(r.ctx, moved, func(key string) (*codec.Record, error) {
		queue, _ := splitLiteKey(key)
		return r.liteMessage(queue, s.safe[key][0]-1)
	})
	if err != nil {
		return err
	}
	for i, key := range moved {
		queue, group := splitLiteKey(key)
		m, found, err := last[i], false, error(nil)
		if m == nil || !stuck(groupQueue{queueKey{string(m.Topic), m.QueueID}, group}) {
			found, err = r.placeLite(groupQueue{queueKey{queue, 0}, group}, m, s.safe[key][0] < seen[key])
		}
		if parent, _, _ := codec.SplitLiteQueue(queue); err != nil {
			return err
		} else if found {
			seen[key] = s.safe[key][0]
		} else {
			r.heldBack[parent] = true
		}
	}
	return nil
}

// dropLiteOffsets removes the offsets that a group has lost at the source. Its pops then begin at the first message.
func (r *runner) dropLiteOffsets(s *survey) error {
	rec := r.record()
	var lost []groupQueue
	for key := range r.liteOffsets {
		if len(s.offsets[key])+len(s.safe[key]) > 0 {
			continue
		}
		if k, follows := rec.liteQueue(key); follows && s.catalog.groups[k.group] != nil {
			lost = append(lost, k)
		}
	}
	stays, err := collect(r.ctx, lost, r.finishedExpired)
	for i := 0; i < len(lost) && err == nil; i++ {
		if !stays[i] {
			err = r.setOffset(lost[i], -1)
		}
		delete(r.liteOffsets, offsetKey(lost[i].topic, lost[i].group))
	}
	return err
}

// finishedExpired reports whether a group has finished a lite topic here that has expired at the source. Without its offset,
// the group would get the copies again, and could keep them from expiring.
func (r *runner) finishedExpired(k groupQueue) (bool, error) {
	if at, _ := r.svc.o.Offsets.Query(k.group, k.topic, 0); at < r.svc.o.Store.MaxOffset(k.topic, 0) {
		return false, nil
	}
	end, err := r.src.end(r.ctx, k.queueKey)
	if isRefusal(err) {
		return false, nil
	}
	return end <= 0, err
}

// liteQueue parses a key of an offsetTable. follows is true for a user's group in a lite topic that is not promoted.
func (r *record) liteQueue(key string) (_ groupQueue, follows bool) {
	queue, group := splitLiteKey(key)
	parent, _, lite := codec.SplitLiteQueue(queue)
	t := r.topics[parent]
	return groupQueue{queueKey{queue, 0}, group}, lite && t.Lite && t.exact() && isUserGroup(group)
}

// placeLite moves a group behind the copy of the source's message m, or with nil to the beginning. Only a reset moves it
// back. found is false if that copy is missing.
func (r *runner) placeLite(to groupQueue, m *codec.Record, reset bool) (found bool, err error) {
	o, at := &r.svc.o, codec.QueueOffset(0)
	defer o.KeepLite()()
	if found = m == nil; !found {
		k := queueKey{string(m.Topic), m.QueueID}
		found = m.QueueOffset < r.svc.firstStored(k)
		_, err = r.svc.walk(r.ctx, k, stored, m.QueueOffset, m.QueueOffset+1, func(own *codec.Record) bool {
			if found = identify(own) == identify(m); own.PhyOffset >= o.Store.DeletedBefore(to.topic) {
				at = own.OffsetIn(to.topic) + 1 // else the lite topic has expired since, and counts from 0 again
			}
			return false
		})
	}
	own, _ := o.Offsets.Query(to.group, to.topic, 0)
	if err != nil || !found || at <= own && !reset || o.Store.MaxOffset(to.topic, 0) <= 0 {
		return found, err
	}
	return true, r.setOffset(to, at)
}

// splitLiteKey splits a key of an offsetTable. The name of a light queue may hold the separator.
func splitLiteKey(key string) (queue, group string) {
	i := strings.LastIndex(key, codec.TopicGroupSeparator)
	return key[:max(i, 0)], key[i+1:]
}

// subscriberOf is splitLiteKey with the parent in place of a lite topic.
func subscriberOf(key string) (topic, group string) {
	topic, group = splitLiteKey(key)
	if parent, _, lite := codec.SplitLiteQueue(topic); lite {
		return parent, group
	}
	return topic, group
}
