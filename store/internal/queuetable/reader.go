package queuetable

import (
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// reader is the backend together with the buffered entries. It passes the cache by, so it sees what the disk has.
type reader struct {
	queue.Reader
	t *Table
}

// Reader shows the backend alone until recovery has ended.
func (t *Table) Reader() queue.Reader {
	if !t.restored {
		return t.backend
	}
	return reader{t.backend, t}
}

func (r reader) strip(s queue.Stream) *strip {
	switch cq := r.t.Find(s.Topic, s.QueueID); {
	case cq == nil:
	case cq.entries.part == s.Part:
		return &cq.entries
	case s.Part == queue.Units && cq.Ext() != nil:
		return &cq.Ext().units
	}
	return nil
}

func (r reader) List(p queue.Part) (keys []base.QueueKey, err error) {
	for cq := range r.t.Queues {
		if cq.entries.part == p {
			keys = append(keys, cq.QueueKey)
		}
	}
	return keys, nil
}

func (r reader) Extent(stream queue.Stream) (extent base.Range, err error) {
	if s := r.strip(stream); s != nil {
		extent = base.Range{From: s.from.Load(), To: s.end()}
	}
	return extent, nil
}

func (r reader) ReadAt(stream queue.Stream, dst []byte, pos int64) error {
	if s := r.strip(stream); s != nil {
		clear(dst)
		s.mu.Lock()
		dst = s.readTail(dst, pos)
		s.mu.Unlock()
	}
	return r.Reader.ReadAt(stream, dst, pos)
}
