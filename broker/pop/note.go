package pop

import (
	"math"
	"slices"

	"skylark/codec"
	"skylark/internal/varint"
	"skylark/store"
)

// A note records a change for which RocketMQ has no record. It goes straight to the first revive queue, with a tag that
// RocketMQ and earlier releases skip.
type note struct {
	kind noteKind
	queueKey
	// The group's offset moves from one to the other. from is -1 if it had none, or if no pop has moved it.
	from, to codec.QueueOffset
	detail   []byte
}

// noteKind is stored.
type noteKind int64

const (
	noteProgress noteKind = iota + 1 // detail may have the queue's orderEntry
	noteReset                        // earlier records no longer tell where the group stands; detail may have a pop time
	noteDeleted                      // likewise, and its deliveries are void
	noteKeyed                        // detail is a keyorder.Change
	noteKeyedEnd                     // the order by key ends, after it has moved the offset
)

func (s *Service) putNote(n *note) (store.PutResult, error) {
	body := varint.Append(make([]byte, 0, 96+len(n.detail)), int64(n.kind))
	body = varint.Append(varint.AppendText(body, n.topic, n.group), int64(n.queueID), int64(n.from), int64(n.to))
	host := s.o.StoreHost()
	return s.put(&codec.Message{Topic: s.reviveTopic, BornTimestamp: s.o.Clock.Millis(), BornHost: host, StoreHost: host,
		Body: append(body, n.detail...), Properties: codec.AppendProperty(nil, codec.PropTags, tagNote),
		TagsCode: tagsCode(tagNote)})
}

func parseNote(body []byte) (note, error) {
	r := varint.Reader{Rest: body}
	n := note{kind: noteKind(r.Int()), queueKey: queueKey{r.Text(), r.Text(), int32(r.Int())}, from: codec.QueueOffset(r.Int()),
		to: codec.QueueOffset(r.Int())}
	n.detail = r.Rest
	return n, r.Err
}

func (s *Service) applyNote(t *table, r *logRecord) error {
	n, err := parseNote(r.Body)
	switch {
	case err != nil:
	case n.kind == noteDeleted:
		t.with(n.queueKey, func(d *deliveries) { d.dropBefore(r.PhyOffset) })
	case n.kind == noteReset, n.kind == noteKeyedEnd:
		t.with(n.queueKey, func(d *deliveries) { d.dropKeyedBefore(r.PhyOffset) })
		if detail := (varint.Reader{Rest: n.detail}); len(n.detail) > 0 && s.order.lastPop(n.queueKey) <= detail.Int() {
			s.order.clear(n.queueKey) // the order file is older than the reset
		}
	case n.kind == noteKeyed:
		return s.applyKeyed(t, &n, r.PhyOffset)
	}
	return err
}

// noteProgress is putProgress for a move that nobody is told of. After an error, the next call records it.
func (s *Service) noteProgress(q *queue) { _, _ = s.putProgress(q, nil) }

// noteForeignCommit records an offset that a pull consumer or a tool may have set. If a crash lost that, the records of the
// following pops would not begin at the saved offset. Called with q.mu.
func (s *Service) noteForeignCommit(q *queue) {
	if at := s.committed(q.queueKey); at >= 0 && at != q.own {
		if at < q.own {
			s.noteUnrecordedMove()
		}
		q.unnoted, q.noted, q.own = true, -1, at
		s.noteProgress(q)
	}
}

// putProgress records that a group's offset has moved without a check point, so that a start after a crash can follow.
// Where requests wait for state records, those do that. It returns the end of the note, or 0. Called with q.mu.
func (s *Service) putProgress(q *queue, order *orderInfo) (codec.PhyOffset, error) {
	if !q.unnoted && order == nil || !s.leads() || s.o.ConfirmsState != nil && s.o.ConfirmsState() {
		q.unnoted = false
		return 0, nil
	}
	n := note{kind: noteProgress, queueKey: q.queueKey, from: q.noted, detail: order.encode()}
	if n.to, _ = s.o.Offsets.Query(q.group, q.topic, q.queueID); !q.unnoted {
		n.from = n.to
	}
	put, err := s.putNote(&n)
	q.unnoted = q.unnoted && err != nil // consumers go on, since that is what frees a full disk
	return put.EndOffset, err
}

// noteMove records a reset or a deletion. A reset may name the time of the last ordered pop that it ends. Called with q.mu.
func (s *Service) noteMove(q *queue, kind noteKind, lastPop ...int64) {
	if q.unnoted, q.own = false, -1; !s.leads() {
		return
	}
	d := s.table.Load().lock(brokerQueue{queueKey: q.queueKey}, true)
	defer d.Unlock()
	_, err := s.putNote(&note{kind: kind, queueKey: q.queueKey, detail: varint.Append(nil, lastPop...)})
	if err == nil && kind == noteDeleted { // the timer may carry a group's check points into log files that outlive the note
		s.dropDeleted(d)
		err = s.cancel(d, slices.Clone(d.byTime))
	}
	if err != nil {
		s.noteUnrecordedMove()
		s.o.Log.Warn("a crash may undo a reset or deletion", "topic", q.topic, "group", q.group, "error", err)
	}
	if d.setKeyed(nil); kind == noteDeleted {
		d.dropBefore(math.MaxInt64)
	}
}
