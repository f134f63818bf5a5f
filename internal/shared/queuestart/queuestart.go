// Package queuestart decides where a consumer without an offset begins a queue, for pulls and pops alike.
//
// A master does not show the messages between MaxOffset and NextOffset, although a new one may have acknowledged ones there.
// Their store times are unknown. StoredFrom and StoredBy bound them, so that a caller can err towards a repeat.
package queuestart

import (
	"sort"

	"skylark/codec"
	"skylark/store"
)

// Entries is a store. If it also has the method AwaitedEntry, IsNew can place a damaged message.
type Entries interface {
	QueueEntries(topic string, id int32, from codec.QueueOffset, count int) []store.QueueEntry
}

type awaitedEntries interface {
	AwaitedEntry(topic string, id int32, at codec.QueueOffset) (store.QueueEntry, bool)
}

// IsNew reports whether a queue's first message, which has the offset at, may have come after a group joined its topic, at
// a log offset. An archived message has no entry, and is only known to lie before logStart.
func IsNew(st Entries, topic string, id int32, at codec.QueueOffset, joined, logStart codec.PhyOffset) bool {
	first := st.QueueEntries(topic, id, at, 1)
	if st, ok := st.(awaitedEntries); ok && len(first) == 0 {
		if e, ok := st.AwaitedEntry(topic, id, at); ok {
			first = append(first, e)
		}
	}
	if len(first) > 0 && first[0].PhyOffset >= logStart {
		return first[0].PhyOffset >= joined
	}
	return joined == 0 || joined < logStart
}

// StoredFrom returns a time in ms that is no later than a message's store time, and 1 if the message is gone. ok is false if
// the queue has not reached the offset. It may wait for the disk.
func StoredFrom(st *store.MessageStore, topic string, id int32, at codec.QueueOffset) (millis int64, ok bool) {
	switch shown := st.DispatchedWhere(); {
	case at < st.MaxOffset(topic, id):
		return max(st.StoreTimeOf(topic, id, at), 1), true
	case at < st.NextOffset(topic, id):
		return max(st.StoreTimeAfter(shown), 1), true
	}
	return 0, false
}

// StoredBy returns a time in ms that is no earlier than a message's store time, or -1 if there is no such message. One that
// an archive cannot serve now gets the time at which the log begins. It may wait for the disk.
func StoredBy(st *store.MessageStore, topic string, id int32, at codec.QueueOffset) int64 {
	if at >= st.MaxOffset(topic, id) && at < st.NextOffset(topic, id) {
		return st.LastStoreTime()
	}
	millis := st.StoreTimeOf(topic, id, at)
	if millis < 0 && at >= st.MinOffset(topic, id) && at < st.MaxOffset(topic, id) {
		return st.StoreTimeAfter(0)
	}
	return millis
}

// Since returns the first message from a time in ms on. It does without an archive that is down if the log is older than
// that time. With an error, the offset may be too early. It may wait for the disk.
func Since(st *store.MessageStore, topic string, id int32, millis int64) (codec.QueueOffset, error) {
	at, err := st.SearchByTime(topic, id, millis, store.BoundaryLower)
	if err == nil {
		return at, nil
	}
	archived := sort.Search(int(st.MaxOffset(topic, id)-at), func(i int) bool {
		e := st.QueueEntries(topic, id, at+codec.QueueOffset(i), 1)
		return len(e) > 0 && e[0].PhyOffset >= st.MinPhyOffset()
	})
	if millis <= st.StoreTimeAfter(0) {
		return at, err
	}
	return at + codec.QueueOffset(archived), nil
}
