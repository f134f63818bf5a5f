package clients

import (
	"strings"

	"skylark/codec"
	"skylark/internal/budget"
)

// A new consumer could skip messages in a queue that its Starts have no room for. Their tables therefore grow with its
// queues, and count towards the connection's memory like the long polls of those queues.

const (
	// baseQueues is the room that every connection has in each table.
	baseQueues = 2048
	// maxQueues is more than the pulls that Java's SDK keeps open.
	maxQueues = 1 << 16
	// queueBytes estimates a queue's entries in all tables, without the names.
	queueBytes = 512
)

// makeRoom reports whether a table with so many entries can take another. It needs mu.
func (st *Starts) makeRoom(entries int, key groupQueue) bool {
	if entries < baseQueues+st.extraQueues {
		return true
	} else if !st.mayGrow || st.conn == nil || entries >= maxQueues {
		return false
	}
	if st.extraQueues++; !budget.Of(st.conn).Park(queueBytes + 2*(len(key.group)+len(key.topic))) {
		st.conn.Close(budget.ErrExhausted)
	}
	return true
}

// putBounded forgets an arbitrary entry of a full table. A query is needed only until the next pull.
func putBounded[V any](st *Starts, table map[groupQueue]*V, key groupQueue) *V {
	if v := table[key]; v != nil {
		return v
	}
	v := new(V)
	if max(len(key.group), len(key.topic)) > codec.MaxRetryTopicLength {
		return v
	}
	if !st.makeRoom(len(table), key) {
		evictOne(table)
	}
	key.group, key.topic = strings.Clone(key.group), strings.Clone(key.topic)
	table[key] = v
	return v
}

// putEnds is putBounded for ends. It forgets a plain query rather than a seek, since endsOf can stand in for that.
func (st *Starts) putEnds(topic string, id int32) *askedEnds {
	key := groupQueue{"", topic, id}
	if st.ends[key] == nil && !st.makeRoom(len(st.ends), key) {
		for other, e := range st.ends {
			if !e.sought && !e.seeking {
				st.evicted = true
				delete(st.ends, other)
				break
			}
		}
	}
	return putBounded(st, st.ends, key)
}

func evictOne[K comparable, V any](table map[K]V) {
	for key := range table {
		delete(table, key)
		return
	}
}
