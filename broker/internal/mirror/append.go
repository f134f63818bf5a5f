package mirror

import (
	"cmp"
	"errors"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/wording"
	"skylark/store"
)

// append stores the worker's messages, which lead from one position to end, and returns how far it came.
func (w *worker) append(l *link, from, end position) (position, error) {
	if l.lite {
		defer w.svc.o.KeepLite()()
	}
	reached, err := w.appendMessages(l, from, end)
	if l.ordinary && w.hasHole(from.next, end.next) {
		err = errors.Join(err, w.noteSkipped(l, from.next, reached.next))
	}
	return reached, err
}

// noteSkipped counts the offsets in [from, to) that none of the worker's messages has.
func (w *worker) noteSkipped(l *link, from, to codec.QueueOffset) error {
	skipped := to - from - w.filtered
	for i := 0; i < len(w.messages) && w.behind[i].next <= to; i++ {
		skipped -= w.behind[i].next - w.messages[i].QueueOffset
	}
	if t := w.svc.o.Topics.Get(l.to.topic); skipped <= 0 || t == nil || t.Compaction {
		return nil
	}
	return w.editTopics([]string{l.from.topic}, func(_ string, t *topicState) { t.Skipped += int64(skipped) })
}

func (w *worker) appendMessages(l *link, from, end position) (position, error) {
	st := w.svc.o.Store
	var n int
	var err error
	switch own := w.svc.o.Topics.Get(l.to.topic); {
	case l.exact:
		return w.appendExactly(l, from, end)
	case len(w.messages) == 0:
	case l.to.topic == codec.MirrorTopic:
		n, _, err = st.AppendCopies(w.messages, -1)
	case own == nil:
		err = errors.New("the topic was deleted here")
	case l.ordinary && l.to.id >= own.Config.ReadQueueNums: // followTopics brings it back
		err = errors.New("the queue was removed here")
	default: // offsets and times are kept for as long as nobody else writes
		if !l.lite {
			n, _, err = st.AppendCopies(w.messages[:w.consecutive(from.next)], from.next)
		}
		if errors.Is(err, store.ErrQueueMoved) {
			err = nil
		}
		for err == nil && n < len(w.messages) {
			m := w.messages[n]
			if _, ok := m.Property(codec.PropInnerMultiQueueOffset); ok { // of the source's light queues
				m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropInnerMultiQueueOffset)
			}
			if err = putError(st.Append(&m)); err == nil {
				n++
			}
		}
		w.count(l, n)
	}
	switch {
	case n == len(w.messages):
		return end, err
	case n > 0:
		return w.behind[n-1], err
	}
	return from, err
}

// consecutive counts the messages that follow an offset without a gap.
func (w *worker) consecutive(next codec.QueueOffset) (n int) {
	for ; n < len(w.messages) && w.messages[n].QueueOffset == next; n++ {
		next = w.behind[n].next
	}
	return n
}

// hasHole reports whether the messages leave out an offset between from and end.
func (w *worker) hasHole(from, end codec.QueueOffset) bool {
	return w.consecutive(from) < len(w.messages) || len(w.messages) == 0 && end > from
}

func (w *worker) appendExactly(l *link, from, end position) (position, error) {
	list := w.messages
	if len(list) == 0 && end.next > from.next { // only fillers can take the queue there
		list = []codec.Message{{Topic: l.to.topic, QueueID: l.to.id, QueueOffset: end.next - 1,
			StoreTimestamp: max(end.lastTime, 1), PreparedTransactionOffset: recmark.Copy(w.Number, end.next-1)}}
	}
	if len(list) > 0 { // the queue's beginning may have moved since the last survey
		if err := w.padFor(l.to, list[0].QueueOffset); err != nil {
			return from, err
		}
	}
	appendCopies := w.svc.o.Store.AppendCopies
	if l.lite {
		appendCopies = w.appendLite
	}
	n, next, err := appendCopies(list, from.next)
	if errors.Is(err, store.ErrQueueMoved) {
		err = conflictf("something else has written to the queue here: it ends at %d, and the copy at %d",
			w.svc.o.Store.NextOffset(l.to.topic, l.to.id), next)
	} else if err == nil && n < len(list) { // the entries of a long hole must not pile up in front of local sends
		err = w.svc.awaitDispatch(w.ctx)
	}
	if n = min(n, len(w.messages)); n > 0 {
		w.count(l, n)
		from = w.behind[n-1]
	}
	if next != from.next {
		from.next, from.last = next, 0
	}
	return from, err
}

// count enters the first n messages into the statistics.
func (w *worker) count(l *link, n int) {
	w.copied.Add(int64(n))
	put := store.PutResult{Count: n}
	for i := range n {
		put.EndOffset += store.PhyOffset(codec.RecordBytes(&w.messages[i]))
	}
	if t := w.svc.o.Topics.Get(l.to.topic); t != nil && n > 0 {
		w.svc.o.Delivery.CountStored(t, "", l.to.id, &put, 0)
	}
}

func putError(put store.PutResult) error {
	if put.Status == store.PutOK {
		return nil
	}
	return cmp.Or(put.Err, wording.Errorf("the store answers %v", put.Status))
}
