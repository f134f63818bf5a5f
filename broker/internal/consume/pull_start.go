package consume

import (
	"skylark/broker/internal/clients"
	"skylark/store"
)

// beginAt moves the first pull of a new broadcasting consumer to where the queue ended when it registered.
func (q *Pull) beginAt(st *clients.Session) {
	if begin := st.Begin.Load(); begin != nil && q.svc.o.Statics.Lookup(q.Header.Topic) == nil {
		q.Header.QueueOffset = begin.At(q.Header.ConsumerGroup, q.Header.Topic, q.Header.QueueID, q.Header.QueueOffset)
	}
}

// begun marks the first pull of a queue as served.
func (q *Pull) begun(st *clients.Session) {
	if begin := st.Begin.Load(); begin != nil && begin.Done(q.Header.ConsumerGroup, q.Header.Topic, q.Header.QueueID) {
		st.Begin.Store(nil)
	}
}

// noteDeleted is called for a pull whose topic does not exist.
func (q *Pull) noteDeleted() {
	st, topic := clients.SessionOf(q.Conn), string(q.Header.Topic)
	if st != nil && !q.svc.o.Self.IsSlave() && q.svc.o.Store.DeletedBefore(topic) > 0 {
		st.NoteDeleted(q.group.Name, topic, q.Header.QueueID, q.Header.QueueOffset)
	}
}

// skipsStart reports whether the client must be led to the start of a queue that is newer than its offset, and how.
func (q *Pull) skipsStart() (status store.GetStatus, skips bool) {
	st := clients.SessionOf(q.Conn)
	if st == nil || !q.first || q.static.queue != nil || st.NewQueues.Load() == nil {
		return status, false
	}
	skips, stale := st.NewQueues.Load().Take(q.group.Name, q.topic.Name, q.Header.QueueID, q.Header.QueueOffset)
	if stale { // only this lowers the offset that it commits
		return store.GetOffsetReset, true
	}
	return store.GetNoMatchedMessage, skips
}
