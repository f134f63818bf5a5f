package queuetable

import (
	"slices"
	"strings"
)

// topicOrder lists the topics, mostly by name. The marks are saved in this order, so after a start it is also that of the
// memory, and a walk over a million queues meets few cache misses. It is guarded by createMu.
type topicOrder struct {
	// topics is only appended to, or replaced. It may still have deleted ones.
	topics []*topicQueues
	sorted int // so many at its front
}

func byName(a, b *topicQueues) int { return strings.Compare(a.name, b.name) }

func (o *topicOrder) add(tq *topicQueues) {
	if n := len(o.topics); o.sorted == n && (n == 0 || o.topics[n-1].name < tq.name) {
		o.sorted++
	}
	o.topics = append(o.topics, tq)
}

func (t *Table) currentOrder() topicOrder {
	t.createMu.Lock()
	defer t.createMu.Unlock()
	return t.order
}

// Queues yields every queue.
func (t *Table) Queues(yield func(cq *Queue) bool) {
	for _, tq := range t.currentOrder().topics {
		if tq.deleted.Load() {
			continue
		}
		for cq := range tq.queues {
			if !yield(cq) {
				return
			}
		}
	}
}

// sortTopics merges the new topics into the order, drops the deleted ones, and returns all. Only the flusher calls it.
func (t *Table) sortTopics() []*topicQueues {
	o := t.currentOrder()
	if o.sorted == len(o.topics) && o.sorted == t.topics.Len() {
		return o.topics
	}
	old, all := o.topics[:o.sorted], make([]*topicQueues, 0, len(o.topics))
	for _, tq := range slices.SortedFunc(slices.Values(o.topics[o.sorted:]), byName) {
		n, _ := slices.BinarySearchFunc(old, tq, byName)
		all, old = append(append(all, old[:n]...), tq), old[n:]
	}
	all = slices.DeleteFunc(append(all, old...), func(tq *topicQueues) bool { return tq.deleted.Load() })
	t.createMu.Lock()
	defer t.createMu.Unlock()
	t.order = topicOrder{append(all, t.order.topics[len(o.topics):]...), len(all)}
	return all
}

// sortDirty sorts topics in place; a large share of all by picking them from the order. Only the flusher calls it.
func (t *Table) sortDirty(topics []*topicQueues) []*topicQueues {
	if len(topics) < t.topics.Len()/16 {
		slices.SortFunc(topics, byName)
		return topics
	}
	for _, tq := range topics {
		tq.picked = true
	}
	topics = topics[:0]
	for _, tq := range t.sortTopics() {
		if tq.picked {
			tq.picked, topics = false, append(topics, tq)
		}
	}
	return topics
}
