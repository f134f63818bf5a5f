package consume

import (
	"maps"
	"sync"
	"time"

	"skylark/broker/hold"
	"skylark/broker/internal/clients"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/reactor"
	"skylark/store"
	"skylark/zerocopy"
)

// A lite pull consumer reads no retry topic. So the retries that its group has left from POP come in the response to a pull
// of the topic itself. For a pull at offset n they all have the offset n-1, which leaves the client's progress as it is.
//
//   - The response names n-1 as the next offset. A pull at n-1 thus proves that it has arrived, and is led back to n.
//   - A commit of later messages proves that the application has had them. Only that moves the offset in the retry queue.

// popRetriesInterval is how often groups are searched for such retries.
const popRetriesInterval = 5 * time.Second

type groupTopic struct{ group, topic string }

// popRetries is the transfer of one group's retries of one topic. It uses one queue of one connection.
type popRetries struct {
	mu      sync.Mutex // is held during reads, so never on an event loop
	since   codec.PhyOffset
	conn    reactor.Conn // nil before the first response
	queueID int32
	at      codec.QueueOffset // n of the last response
	proof   codec.QueueOffset // where the first response with other messages after that one ended, or 0
	wanted  bool              // a lite pull has come
	// disturbed means that the retries may not reach the application. The next search begins anew.
	disturbed bool
	// The offsets in the retry queues after the last response, until it has arrived, and after all that have.
	sent, arrived map[pop.GroupQueue]codec.QueueOffset
}

// unsent returns the retry queues of a group that have messages after those that have arrived, each with its offset.
func (svc *Service) unsent(k groupTopic, arrived map[pop.GroupQueue]codec.QueueOffset) map[pop.GroupQueue]codec.QueueOffset {
	left := map[pop.GroupQueue]codec.QueueOffset{}
	for _, name := range svc.o.Pop.RetryTopics(k.topic, k.group) {
		for _, id := range svc.o.Store.Queues(name) {
			q := pop.GroupQueue{Topic: name, Group: k.group, QueueID: id}
			if at, popped := svc.o.Pop.Position(name, k.group, id); popped && max(at, arrived[q]) < svc.o.Store.MaxOffset(name, id) {
				left[q] = max(at, arrived[q])
			}
		}
	}
	return left
}

// findPopRetries begins and ends the transfers.
func (svc *Service) findPopRetries() {
	open := map[groupTopic]*popRetries{}
	var wake []string
	for _, group := range svc.o.Consumers.Groups() {
		members := svc.o.Consumers.Get(group)
		if members == nil || members.Pushes() || members.Broadcasting() || svc.o.Self.IsSlave() {
			continue
		}
		for _, topic := range svc.o.Offsets.TopicsOf(group) {
			k := groupTopic{group, topic}
			r := svc.popRetriesOf(k)
			if r == nil && (codec.IsRetryTopic(topic) || len(svc.unsent(k, nil)) == 0 || svc.o.Pop.PoppedLately(topic, group)) {
				continue
			} else if r == nil || r.since <= svc.o.Store.DeletedBefore(topic) {
				r = &popRetries{since: svc.o.Store.MaxPhyOffset()}
			}
			goesOn, awaitsPull := svc.settle(k, r)
			if goesOn {
				open[k] = r
			}
			if awaitsPull {
				wake = append(wake, topic)
			}
		}
	}
	svc.popRetries.Store(&open)
	for _, topic := range wake {
		for _, id := range svc.o.Store.Queues(topic) {
			svc.parked.WakeQueue(hold.Key{Topic: topic, QueueID: id})
		}
	}
}

func (svc *Service) popRetriesOf(k groupTopic) *popRetries {
	if open := svc.popRetries.Load(); open != nil {
		return (*open)[k]
	}
	return nil
}

// AwaitsCommit reports whether a lite pull consumer has got all that is left in a retry queue, and has yet to commit a
// later message. It may wait for the disk.
func (svc *Service) AwaitsCommit(q pop.GroupQueue) bool {
	r := svc.popRetriesOf(groupTopic{q.Group, codec.NormalTopicOf(q.Topic, q.Group)})
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	end, arrived := r.arrived[q]
	return arrived && end >= svc.o.Store.MaxOffset(q.Topic, q.QueueID)
}

// settle finishes the retries that the consumer has had. If it or its queue is gone, the others go to the next one.
func (svc *Service) settle(k groupTopic, r *popRetries) (goesOn, awaitsPull bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conn != nil {
		committed, _ := svc.o.Offsets.Query(k.group, k.topic, r.queueID)
		last := svc.o.Offsets.LastPull(k.group, k.topic, r.queueID)
		r.disturbed = r.disturbed || last.Conn != r.conn.ID()
		t := svc.o.Topics.Get(k.topic)
		removed := t == nil || r.queueID >= t.Config.ReadQueueNums
		finished := !r.disturbed && r.sent == nil && r.proof > 0 && r.proof <= committed && committed <= last.Next
		if finished {
			for q, end := range r.arrived {
				svc.o.Pop.FinishRetries(q, end)
			}
		}
		if finished || removed || r.disturbed || clients.Closed(r.conn) {
			r.conn, r.sent, r.arrived, r.disturbed = nil, nil, nil, false
		}
	}
	unsent := !svc.o.Pop.PoppedLately(k.topic, k.group) && len(svc.unsent(k, r.arrived)) > 0
	return unsent || r.conn != nil, unsent && r.wanted
}

// popRetries returns nil for a push consumer, which keeps only one message of each offset.
func (q *Pull) popRetries() *popRetries {
	if !q.Lite && q.Header.SysFlag&codec.PullFlagLitePull == 0 {
		return nil
	}
	return q.svc.popRetriesOf(groupTopic{q.group.Name, q.topic.Name})
}

func (q *Pull) readWithRetries(r *popRetries) pullOutcome {
	if !q.MayWait {
		return pullWouldWait
	} else if q.servePopRetries(r) {
		return pullAnswered
	}
	outcome := q.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.res.Count > 0 && r.conn == q.Conn && r.queueID == q.Header.QueueID && r.proof == 0 {
		r.proof = q.res.NextOffset
	}
	return outcome
}

// servePopRetries reports whether it has answered the pull.
func (q *Pull) servePopRetries(r *popRetries) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := &q.Header
	if r.wanted = true; r.conn != nil && h.QueueID != r.queueID {
		return false
	}
	if r.conn == q.Conn && r.sent != nil && h.QueueOffset == r.at-1 {
		r.sent, r.arrived = nil, r.sent
		q.moveTo(r.at, store.GetNoMatchedMessage)
		return true
	}
	// A client that gives up the queue, or seeks, drops what it has not passed to the application.
	if r.conn != nil && (r.conn != q.Conn || r.sent != nil ||
		h.QueueOffset != q.svc.o.Offsets.LastPull(q.group.Name, q.topic.Name, h.QueueID).Next) {
		r.disturbed = true
	}
	if r.disturbed {
		return false
	}
	if h.QueueOffset <= 0 || h.QueueOffset > q.svc.o.Store.MaxOffset(q.topic.Name, h.QueueID) ||
		q.static.queue != nil && q.static.segment() != q.static.queue.Head {
		return false
	}
	for source, from := range q.svc.unsent(groupTopic{q.group.Name, q.topic.Name}, r.arrived) {
		if next, ok := q.sendRetries(source, from); ok {
			r.conn, r.queueID, r.at, r.sent = q.Conn, h.QueueID, h.QueueOffset, map[pop.GroupQueue]codec.QueueOffset{}
			maps.Copy(r.sent, r.arrived)
			r.sent[source], r.proof = next, 0
			return true
		}
	}
	return false
}

func (q *Pull) sendRetries(source pop.GroupQueue, from codec.QueueOffset) (next codec.QueueOffset, ok bool) {
	h, count := &q.Header, 0
	var records []byte
	next, err := q.svc.o.Pop.EachRetry(source, from, int(h.MaxMsgNums), func(rec *codec.Record) (err error) {
		m := rec.Message()
		m.Topic, m.QueueID, m.QueueOffset, count = q.topic.Name, h.QueueID, h.QueueOffset-1, count+1
		records, err = codec.AppendRecordV1(records, m)
		return err
	})
	if err != nil {
		q.svc.o.Log.Warn("POP retries not given to a pull consumer", "topic", q.topic.Name, "group", source.Group, "error", err)
	}
	if err != nil || next <= from {
		return 0, false
	}
	status := store.GetNoMatchedMessage
	if count > 0 {
		status, q.res.Count = store.GetFound, count
		q.res.Messages.Add(zerocopy.Segment{Bytes: records})
	}
	q.moveTo(h.QueueOffset-1, status)
	return next, true
}
