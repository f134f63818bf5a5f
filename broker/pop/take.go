package pop

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"skylark/broker/internal/msgprop"
	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/store"
)

// selection picks the messages that a pop takes from one read of a queue.
type selection struct {
	start, end codec.QueueOffset
	room       int
	acked      []int64 // sorted; they are left out
	withKeys   bool    // but then not those that follow a taken message of their key
	distinct   bool    // it ends before a key's second message; needs withKeys
	filter     store.MessageFilter

	offsets  []codec.QueueOffset
	keys     []keyorder.Key    // of those, if withKeys
	full     bool              // a message was left for the next pop
	next     codec.QueueOffset // its offset
	unpacked bool              // some are of an inner batch
}

// add reports whether the message at an offset is taken. It has size bytes, and the response has used.
func (p *selection) add(rec *codec.Record, at codec.QueueOffset, used, size int) bool {
	if p.full || p.staysAcked(rec, at) {
		return false
	}
	p.full = len(p.offsets) == p.room || at >= p.end || used > 0 && used+size > codec.MaxRecordsBytes ||
		p.distinct && slices.Contains(p.keys, orderKey(rec))
	if p.full {
		p.next = at
		return false
	}
	if p.offsets = append(p.offsets, at); p.withKeys {
		p.keys = append(p.keys, orderKey(rec))
	}
	return true
}

// errDamagedBatch asks for the same read with Response.verify. A batch that is not unpacked counts as one message, and the
// group would pass the others.
var errDamagedBatch = errors.New("a batch is damaged")

// appendTo returns a response's body with the records of its last read that are taken, and with an inner batch replaced by
// its messages.
func (p *selection) appendTo(resp *Response, topic string) ([]byte, error) {
	body, res, from := resp.Body, &resp.res, len(resp.Body)
	body, err := res.Messages.TryAppendTo(body)
	if err != nil {
		return body, err
	}
	p.offsets = make([]codec.QueueOffset, 0, p.room)
	out, rest, moved := body[:from], body[from:], false
	for len(rest) > 0 && !p.full {
		rec, err := codec.ParseRecord(rest, false)
		if err != nil {
			return body, err
		}
		stored := rest[:rec.TotalSize]
		rest = rest[rec.TotalSize:]
		switch batch := rec.IsInnerBatch() && !codec.IsLMQ(topic); {
		case batch && isIntact(stored):
			if !p.unpacked { // its messages may need more room than it has
				out, p.unpacked, moved = slices.Clone(out), true, true
			}
			if out, err = p.appendEntries(out, &rec); err != nil {
				return body, err
			}
		case batch && !resp.verify:
			resp.verify = true
			return body[:from], errDamagedBatch
		case !p.add(&rec, max(rec.OffsetIn(topic), p.start), len(out), len(stored)):
			moved = true
		case moved:
			out = append(out, stored...)
		default:
			out = out[:len(out)+len(stored)]
		}
	}
	return out, nil
}

// isIntact keeps a new checksum from hiding damage.
func isIntact(stored []byte) bool {
	_, err := codec.ParseRecord(stored, true)
	return err == nil
}

func (p *selection) matches(entry *codec.Record) bool {
	tag, _ := entry.Property(codec.PropTags)
	return p.filter == nil ||
		p.filter.MatchQueueEntry(codec.TagsCode(tag)) && (!p.filter.NeedsRecord() || p.filter.MatchRecord(entry))
}

func (p *selection) appendEntries(dst []byte, batch *codec.Record) (_ []byte, err error) {
	for rec := range innerbatch.Unpack(batch, p.start) {
		if !p.matches(&rec) {
			continue
		}
		if m := rec.Message(); p.add(&rec, rec.QueueOffset, len(dst), codec.RecordBytes(m)) {
			dst, err = codec.AppendRecordV1(dst, m)
		}
		if err != nil || p.full {
			break
		}
	}
	return dst, err
}

// take makes what was read invisible and adds it to the answer. Called with q.mu.
func (s *Service) take(resp *Response, q *queue, pick *selection) (err error) {
	req, before, at := resp.req, len(resp.Body), pick.start
	defer func() {
		if err != nil {
			resp.Body = resp.Body[:before]
			err = fmt.Errorf("pop: topic %s queue %d: %w", q.topic, q.queueID, err)
		}
	}()
	if resp.Body, err = pick.appendTo(resp, q.topic); err != nil {
		return err
	}
	if pick.full {
		resp.res.NextOffset = pick.next
	}
	offsets := pick.offsets
	switch {
	case len(offsets) == 0:
		s.skip(q, req.Order, at, resp.res.NextOffset)
		return nil
	case req.Order:
		if err := s.reopenLaterAcks(q, pick, resp.res.NextOffset); err != nil {
			return err
		}
		s.order.popped(resp, q.queueKey, offsets, pick.acked, before)
		s.commit(q, offsets[0])
	default:
		if err := s.checkPoint(resp, q, pick); err != nil {
			return err
		}
	}
	s.addTaken(resp, q, pick, before)
	return nil
}

// addTaken accounts for the messages in resp.Body[before:].
func (s *Service) addTaken(resp *Response, q *queue, pick *selection, before int) {
	req, flag, at, offsets := resp.req, FlagOf(q.topic), pick.start, pick.offsets
	if req.Lite == nil {
		resp.infos.add(flag, q.queueID, at, offsets)
	}
	if flag != NormalTopic && !resp.set.ReturnRetryTopic {
		resp.Body = recode(resp.Body, before, req.Topic, offsets, Receipt{StartOffset: at, PopTime: resp.PopTime,
			Invisible: req.Invisible, ReviveQID: resp.ReviveQID, Flag: flag, Broker: s.o.BrokerName, QueueID: q.queueID})
	}
	resp.held = append(resp.held, held{q.queueKey, at, offsets})
	resp.Count += len(offsets)
	resp.Taken = append(resp.Taken, Taken{q.topic, q.queueID, len(offsets), len(resp.Body) - before})
	if resp.set.Log {
		s.trace("popped", q.queueKey, "offset", int64(at), "messages", len(offsets), "popTime", resp.PopTime, "invisible",
			req.Invisible, "reviveQueue", resp.ReviveQID)
	}
}

// recode applies appendRecoded to the records in body[from:], which have the given offsets.
func recode(body []byte, from int, topic string, offsets []codec.QueueOffset, receipt Receipt) []byte {
	var recoded []byte
	stored := body[from:]
	for _, receipt.Offset = range offsets {
		size := binary.BigEndian.Uint32(stored)
		recoded, stored = appendRecoded(recoded, stored[:size], topic, receipt), stored[size:]
	}
	return append(body[:from], recoded...)
}

// appendRecoded appends a record of a retry topic as one of the topic that was asked for, with its receipt. If the receipt
// has no room, or a new checksum would hide damage, it appends the record as it is stored. The client then builds the
// receipt from the header, as with popResponseReturnActualRetryTopic.
func appendRecoded(dst, stored []byte, topic string, receipt Receipt) []byte {
	if rec, err := codec.ParseRecord(stored, true); err == nil {
		m := rec.Message()
		m.Topic = topic
		if _, ok := codec.LookupProperty(m.Properties, codec.PropPopCK); !ok {
			m.Properties, _ = msgprop.Fit(codec.AppendProperty(m.Properties, codec.PropPopCK, receipt.String()))
		}
		if out, err := codec.AppendRecordV1(dst, m); err == nil {
			return out
		}
	}
	return append(dst, stored...)
}
