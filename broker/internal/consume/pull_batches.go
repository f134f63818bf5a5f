package consume

import (
	"skylark/broker/conn"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/store"
	"skylark/zerocopy"
)

// Producers put their properties on the messages of an inner batch, and clients do not evaluate SQL92. So the broker judges
// each message, and takes a batch apart if only some of them match.

func (q *Pull) splitsBatches() bool { return q.topic.BatchCQ && !q.sub.IsTag() }

// anyEntry selects the batches that have a matching message.
type anyEntry struct{ *conn.Subscription }

// MatchRecord implements store.MessageFilter.
func (f anyEntry) MatchRecord(rec *codec.Record) bool {
	if !rec.IsInnerBatch() {
		return f.Subscription.MatchRecord(rec)
	}
	for entry := range innerbatch.Unpack(rec, rec.QueueOffset) {
		if f.Subscription.MatchRecord(&entry) {
			return true
		}
	}
	return false
}

// minSplitBytes is the room for single messages, which need more than their batch. It is a Java consumer's default limit.
const minSplitBytes = 256 << 10

// keepMatches removes the other messages from what was read. That must be verified, since single messages get new checksums.
func (q *Pull) keepMatches() {
	res, m := &q.res, matches{sub: q.sub, from: q.Header.QueueOffset, leftFrom: -1}
	m.room = max(res.Messages.Size(), minSplitBytes) // the store has applied the pull's limits
	rest, err := res.Messages.TryAppendTo(nil)
	for res.Messages.Release(); err == nil && len(rest) > 0 && m.leftFrom < 0; {
		var rec codec.Record
		if rec, err = codec.ParseRecord(rest, false); err == nil {
			err, rest = m.add(&rec, rest[:rec.TotalSize]), rest[rec.TotalSize:]
		}
	}
	if res.Count = m.count; m.leftFrom >= 0 {
		res.NextOffset = m.leftFrom
	}
	switch {
	case err != nil:
		res.Status, res.Err = store.GetUnavailable, err
	case m.count == 0: // the matches lie before the pull's offset
		res.Status = store.GetNoMatchedMessage
	default:
		res.Messages.Add(zerocopy.Segment{Bytes: m.body})
	}
}

// matches collects the body of a response.
type matches struct {
	sub      *conn.Subscription
	from     codec.QueueOffset
	body     []byte
	room     int // in bytes
	count    int
	leftFrom codec.QueueOffset // of the first message that did not fit, or -1
}

// add takes a record that anyEntry has selected.
func (m *matches) add(rec *codec.Record, stored []byte) (err error) {
	if count, whole := m.allOf(rec); whole {
		if m.fits(max(rec.QueueOffset, m.from), len(stored)) {
			m.body, m.count = append(m.body, stored...), m.count+count
		}
		return nil
	}
	for entry := range innerbatch.Unpack(rec, m.from) {
		if !m.sub.MatchRecord(&entry) {
			continue
		}
		single := entry.Message()
		if !m.fits(entry.QueueOffset, codec.RecordBytes(single)) {
			break
		}
		if m.body, err = codec.AppendRecordV1(m.body, single); err != nil {
			break
		}
		m.count++
	}
	return err
}

// allOf reports whether all messages of a selected record match, and then how many it has.
func (m *matches) allOf(rec *codec.Record) (count int, all bool) {
	if !rec.IsInnerBatch() {
		return 1, true
	}
	for entry := range innerbatch.Unpack(rec, rec.QueueOffset) {
		if count++; !m.sub.MatchRecord(&entry) {
			return 0, false
		}
	}
	return count, true
}

func (m *matches) fits(at codec.QueueOffset, size int) bool {
	if m.count > 0 && len(m.body)+size > m.room {
		m.leftFrom = at
	}
	return m.leftFrom < 0
}
