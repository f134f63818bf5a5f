package produce

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"skylark/broker/dedup"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/tasks"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

const (
	// duplicateSweep is how often windows give back memory.
	duplicateSweep = 5 * time.Second
	// duplicateWait is how long a send waits for another of the same id that is being put.
	duplicateWait = 3 * time.Second
)

// createWindows sets up duplicate suppression if it is enabled.
func (svc *Service) createWindows() {
	own := svc.o.Config.Own()
	if !own.DuplicateSuppressionEnable {
		return
	}
	topics := strings.FieldsFunc(own.DuplicateSuppressionTopics, func(r rune) bool { return r == ',' || r == ';' || r == ' ' })
	svc.windows = dedup.New(dedup.Options{Count: own.DuplicateWindowCount, Keep: tasks.Millis(own.DuplicateWindowMillis),
		MaxBytes: own.DuplicateWindowMaxBytes, Topics: topics, Clock: svc.o.Clock})
}

// RebuildDuplicates fills the windows from the log. It must run before sends are accepted.
func (svc *Service) RebuildDuplicates() {
	if svc.windows == nil {
		return
	}
	began := svc.o.Clock.Millis()
	r, err := svc.windows.Rebuild(svc.o.Store, int64(svc.o.Config.Store().MappedFileSizeCommitLog), began)
	svc.o.Log.Info("duplicate windows rebuilt from the log", "messages", r.Messages, "from", int64(r.From), "end", int64(r.End),
		"millis", svc.o.Clock.Millis()-began)
	switch {
	case err != nil:
		svc.o.Log.Error("duplicate windows are not complete: the log could not be read", "error", err)
	case r.Cut:
		svc.o.Log.Warn("duplicate windows are not complete: they go too far back in the log")
	}
}

// Duplicates returns the windows of duplicate suppression, or nil if it is off.
func (svc *Service) Duplicates() *dedup.Windows { return svc.windows }

// RuntimeInfo adds the figures of duplicate suppression.
func (svc *Service) RuntimeInfo(into map[string]string) {
	if svc.windows != nil {
		svc.windows.RuntimeInfo(into)
	}
}

// claimState is the result of looking up the id of a send.
type claimState uint8

const (
	claimFresh    claimState = iota // the message must be appended and its tickets settled
	claimAnswered                   // it is a duplicate and got the first result
	claimLater                      // another send with this id is being appended
)

// claim looks the message up in the window of its topic. If it is fresh, the caller must append it or drop its tickets.
func (batch *Batch) claim(t *topic.Topic) (fresh bool, err error) {
	svc := batch.svc
	batch.tickets = batch.tickets[:0]
	w := svc.windows.Of(t.Name)
	// Messages that a retiring broker passes on together may have been sent far apart. A late message of a static topic may
	// follow its queue back to the broker that has its id already.
	if w == nil || batch.generatedID || string(batch.req.Header.ProducerGroup) == insight.PassingGroup || batch.isLate() {
		return true, nil
	}
	one := batch.claimOne
	if batch.req.Header.Batch {
		one = batch.claimBatch
	}
	for end := svc.o.Clock.Now().Add(duplicateWait); ; {
		id, state := one(w, t)
		if state != claimLater {
			return state == claimFresh, nil
		}
		left := end.Sub(svc.o.Clock.Now())
		switch {
		case len(batch.staged) > 0:
			batch.commit() // the other send may be staged here, and others may wait for these
		case !batch.caller.MayWait:
			return false, refusal.ErrWouldBlock
		case left <= 0 || !w.Wait(id, left, svc.o.Clock):
			return false, refusal.Newf(codec.RespSystemBusy, "the same message, %s %s, is being stored since %v",
				codec.PropUniqKey, id, duplicateWait)
		}
	}
}

// claimOne is claim for a single message; claimLater names the id to wait for.
func (batch *Batch) claimOne(w *dedup.Window, t *topic.Topic) ([]byte, claimState) {
	svc, id, half := batch.svc, batch.resp.TransactionID, batch.msg.Topic == codec.HalfTopic
	ticket, found, state := w.Claim(id, batch.caller.Millis)
	if state == dedup.Known {
		stands := found.Half == half
		if stands && half {
			var served bool
			if stands, served = svc.o.Delivery.Engines().Transactions.Stands(found.QueueOffset, !batch.caller.MayWait); !served {
				return id, claimLater
			}
		}
		if stands {
			batch.answerKnown(w, t, &store.PutResult{PhyOffset: found.PhyOffset, EndOffset: found.End,
				QueueOffset: found.QueueOffset, Count: 1}, &found)
			return nil, claimAnswered
		}
		ticket, _, state = w.ClaimAnew(id, batch.caller.Millis)
	}
	if state == dedup.Pending {
		return id, claimLater
	}
	if batch.msg.Topic == codec.TimerTopic {
		out, _ := codec.LookupProperty(batch.msg.Properties, codec.PropTimerOutMs)
		ticket.Deliver, _ = strconv.ParseInt(string(out), 10, 64)
	}
	batch.tickets = append(batch.tickets, ticket)
	return nil, claimFresh
}

// claimBatch is claim for a batch, which is a duplicate if every message of it is. Else it is stored whole; messages
// without an id are never duplicates.
func (batch *Batch) claimBatch(w *dedup.Window, t *topic.Topic) ([]byte, claimState) {
	var put store.PutResult
	var first dedup.Found
	var pending []byte
	fresh := false
	err := codec.EachBatchEntry(batch.msg.Body, func(i int, e codec.BatchEntry) error {
		id, ok := codec.LookupProperty(e.Properties, codec.PropUniqKey)
		if !ok || len(id) == 0 {
			fresh = true
			batch.tickets = append(batch.tickets, dedup.Ticket{})
			return nil
		}
		ticket, found, state := w.Claim(id, batch.caller.Millis)
		switch state {
		case dedup.Pending:
			pending = id
			return errPending
		case dedup.Known:
			if i == 0 {
				first = found
			}
			put.PhyOffsets = append(put.PhyOffsets, found.PhyOffset)
			put.EndOffset = max(put.EndOffset, found.End)
			fresh = fresh || found.Half
		default:
			fresh = true
		}
		batch.tickets = append(batch.tickets, ticket)
		return nil
	})
	if err == nil && (fresh || len(put.PhyOffsets) == 0) {
		return nil, claimFresh
	}
	dropTickets(batch.tickets)
	batch.tickets = batch.tickets[:0]
	if err != nil {
		return pending, claimLater
	}
	put.PhyOffset, put.QueueOffset, put.Count = first.PhyOffset, first.QueueOffset, len(put.PhyOffsets)
	batch.answerKnown(w, t, &put, &first)
	return nil, claimAnswered
}

var errPending = fmt.Errorf("a message of the batch is being stored")

func dropTickets(list []dedup.Ticket) {
	for i := range list {
		list[i].Drop()
	}
}

// answerKnown responds to a duplicate with the result of the first send, once that is durable.
func (batch *Batch) answerKnown(w *dedup.Window, t *topic.Topic, put *store.PutResult, first *dedup.Found) {
	svc := batch.svc
	svc.o.Log.Debug("a send that is there already is answered with the first result", "topic", t.Name, "queueId", first.QueueID,
		"queueOffset", int64(first.QueueOffset), "phyOffset", int64(first.PhyOffset), "remote", batch.caller.Conn.RemoteAddr())
	w.Answered(put.Count)
	a := batch.pending(t)
	a.put, a.queueID, a.recall = *put, first.QueueID, nil
	if first.Deliver > 0 {
		a.recall = recallHandle(t.Name, svc.o.Config.Broker().BrokerName, strconv.AppendInt(nil, first.Deliver, 10),
			batch.resp.TransactionID)
	}
	batch.settle(&a)
}

// settleTicket records the outcome of a staged message in its window.
func (w *pendingSend) settleTicket() {
	if w.put.Status != store.PutOK {
		w.ticket.Drop()
		return
	}
	w.ticket.Store(dedup.Found{PhyOffset: w.put.PhyOffset, End: w.put.EndOffset, QueueOffset: w.put.QueueOffset,
		QueueID: w.queueID, Deliver: w.ticket.Deliver}, w.put.StoreTimestamp)
}

// settleTickets does the same for a client's batch or a half message.
func (batch *Batch) settleTickets(w *pendingSend) {
	for i := range batch.tickets {
		t := &batch.tickets[i]
		at := w.put.PhyOffset // of a half message
		if len(w.put.PhyOffsets) > 0 {
			at = w.put.PhyOffsets[min(i, len(w.put.PhyOffsets)-1)]
		}
		if w.put.Status != store.PutOK || i >= w.put.Count {
			t.Drop()
			continue
		}
		t.Store(dedup.Found{PhyOffset: at, End: w.put.EndOffset, QueueOffset: w.put.QueueOffset + codec.QueueOffset(i),
			QueueID: w.queueID, Half: w.holdingTopic == codec.HalfTopic}, w.put.StoreTimestamp)
	}
	batch.tickets = batch.tickets[:0]
}
