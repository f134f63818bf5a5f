package pop

import (
	"fmt"
	"sort"
	"strconv"

	"skylark/codec"
	"skylark/internal/shared/storeerr"
	"skylark/store"
)

// entriesPerRead is how many entries of a queue are read at once.
const entriesPerRead = 32

// cursor is a position in the timer topic or in a revive queue.
type cursor struct {
	topic   string
	id      int32
	next    codec.QueueOffset
	entries []store.QueueEntry // from next on
}

// logBounds returns the part of the log whose records are in their queues. On a replica, only confirmed ones are.
func (s *Service) logBounds() (first, end codec.PhyOffset) {
	if st, ok := s.o.Store.(*store.MessageStore); ok {
		return st.MinPhyOffset(), st.DispatchedWhere()
	}
	return 0, s.o.Store.MaxPhyOffset()
}

// seek returns the offset of a queue's first record from p on, and where the one before it lies, or -1.
func (s *Service) seek(topic string, id int32, p codec.PhyOffset) (at codec.QueueOffset, before codec.PhyOffset) {
	first, before := max(s.o.Store.MinOffset(topic, id), 0), -1
	n := sort.Search(int(s.o.Store.MaxOffset(topic, id)-first), func(i int) bool {
		e := s.o.Store.QueueEntries(topic, id, first+codec.QueueOffset(i), 1)
		if len(e) == 0 || e[0].PhyOffset < 0 || e[0].PhyOffset >= p {
			return true
		}
		before = max(before, e[0].PhyOffset)
		return false
	})
	return first + codec.QueueOffset(n), before
}

// addCursors completes a list with the timer topic and then each revive queue. The new cursors start at p.
func (s *Service) addCursors(list []cursor, p codec.PhyOffset) (_ []cursor, before codec.PhyOffset) {
	before = -1
	for i, n := int32(len(list)), s.ReviveQueues(); i <= n; i++ {
		c := cursor{topic: s.reviveTopic, id: i - 1}
		if i == 0 {
			c = cursor{topic: codec.TimerTopic}
		}
		at, phy := s.seek(c.topic, c.id, p)
		c.next, before = at, max(before, phy)
		list = append(list, c)
	}
	return list, before
}

// scan visits the entries of all cursors in log order, up to end. After an error it can go on with the same cursors.
func (s *Service) scan(cursors []cursor, end codec.PhyOffset, visit func(*cursor, store.QueueEntry) error) error {
	for i := range cursors {
		if err := s.fill(&cursors[i]); err != nil {
			return err
		}
	}
	for {
		var first *cursor
		for i := range cursors {
			if c := &cursors[i]; len(c.entries) > 0 && (first == nil || c.entries[0].PhyOffset < first.entries[0].PhyOffset) {
				first = c
			}
		}
		if first == nil || first.entries[0].PhyOffset >= end {
			return nil
		}
		if err := visit(first, first.entries[0]); err != nil {
			return err
		}
		if first.next, first.entries = first.next+1, first.entries[1:]; len(first.entries) == 0 {
			if err := s.fill(first); err != nil {
				return err
			}
		}
	}
}

func (s *Service) fill(c *cursor) error {
	c.entries = nil
	end := max(s.o.Store.MaxOffset(c.topic, c.id), 0)
	if c.next < end {
		c.next = max(c.next, s.o.Store.MinOffset(c.topic, c.id))
	}
	if c.next = min(c.next, end); c.next == end {
		return nil
	}
	if c.entries = s.o.Store.QueueEntries(c.topic, c.id, c.next, 8*entriesPerRead); len(c.entries) == 0 {
		return fmt.Errorf("pop: offset %d of queue %d of %s cannot be read", c.next, c.id, c.topic)
	}
	return nil
}

// logRecord is a record of the revive topic, which may still wait in the timer.
type logRecord struct {
	codec.Record
	tag       string // empty if the record is something else
	reviveQID int32
	reviveAt  codec.QueueOffset // -1 in the timer
	due       int64
	copied    bool // by the timer
	buf       []byte
}

// readRecord fills r with the record at a cursor.
func (s *Service) readRecord(r *logRecord, c *cursor, e store.QueueEntry) (err error) {
	if *r = (logRecord{reviveQID: c.id, reviveAt: c.next, buf: r.buf}); tagsByCode[e.TagsCode] == "" {
		return nil
	}
	inMemory := false
	if st, ok := s.o.Store.(*store.MessageStore); ok {
		r.buf, inMemory = st.PeekRecord(e.PhyOffset, r.buf)
	}
	if !inMemory {
		r.buf, err = s.o.Store.ReadRecord(e.PhyOffset, r.buf)
	}
	if err == nil {
		r.Record, err = codec.ParseRecord(r.buf, true)
	}
	if err != nil {
		return err
	}
	var topic, queue []byte
	for name, value := range codec.EachProperty(r.Properties) {
		switch string(name) {
		case codec.PropRealTopic:
			topic = value
		case codec.PropRealQueueID:
			queue = value
		case codec.PropTimerDeliverMs:
			r.due, _ = strconv.ParseInt(string(value), 10, 64) // it only tells check points of one name apart
		case codec.PropTimerDequeueMs:
			r.copied = true
		}
	}
	if c.topic == codec.TimerTopic {
		id, err := strconv.ParseUint(string(queue), 10, 31)
		if err != nil || string(topic) != s.reviveTopic {
			return nil
		}
		r.reviveQID, r.reviveAt = int32(id), -1
	}
	r.tag = tagsByCode[e.TagsCode]
	return nil
}

// isLocal reports whether the broker that stored the record made it too. Others came over the network.
func (r *logRecord) isLocal() bool { return r.BornHost == r.StoreHost }

// eachOriginal visits the readable records that this broker group made in [from, end), without the timer's copies.
func (s *Service) eachOriginal(from, end codec.PhyOffset, visit func(*logRecord)) {
	var r logRecord
	cursors, _ := s.addCursors(nil, from)
	if err := s.scan(cursors, end, func(c *cursor, e store.QueueEntry) error {
		if e.PhyOffset >= from && s.readRecord(&r, c, e) == nil && r.tag != "" && !r.copied && r.isLocal() {
			visit(&r)
		}
		return nil
	}); err != nil {
		s.o.Log.Warn("the last pops of the previous run may be repeated", "error", err)
	}
}

// storeTime returns when the record at p was stored, or 0 if there is none.
func (s *Service) storeTime(p codec.PhyOffset) (int64, error) {
	raw, err := s.o.Store.ReadRecord(p, nil)
	if err != nil && !storeerr.IsGone(err) {
		return 0, err
	}
	rec, _ := codec.ParseRecord(raw, false) // a damaged one counts as none
	return rec.StoreTimestamp, nil
}
