package mirror

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/waiting"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// recallTimeout is below the time that a client waits.
const recallTimeout = 2 * time.Second

// Recall repeats a recall at the source of a topic, while its timer may wait there. handle names it for a broker.
func (svc *Service) Recall(key waiting.TimerKey, handle func(broker string) string) error {
	for name, rec := range svc.table.view.Load().mirrors {
		t, known := rec.topics[key.Topic]
		if !known || t.State == insight.Detached {
			continue
		}
		err := errNotConnected
		if r := svc.runner(name); r != nil && t.copies() {
			err = r.recall(key, handle(rec.Spec.Broker))
		}
		if err != nil && !svc.waitsHere(key) {
			return refusal.Newf(codec.RespServiceNotAvailable, "recall failed, the message may wait at the source of mirror %s: %s",
				name, wording.Errorf(shortened, err))
		}
	}
	return nil
}

// waitsHere reports whether the index shows a timer as one of this broker.
func (svc *Service) waitsHere(key waiting.TimerKey) bool {
	const most = 32
	found, _, _ := svc.o.Store.QueryByKey(codec.TimerTopic, key.ID, most, 0, math.MaxInt64)
	return slices.ContainsFunc(found, func(raw []byte) bool {
		rec, err := codec.ParseRecord(raw, false)
		to, _ := destination(&rec)
		own, recalls := waiting.TimerKeyOf(&rec, to.topic)
		return err == nil && own == key && !recalls && rec.PhyOffset >= svc.VoidBefore(key.Topic)
	})
}

var errNotConnected = errors.New("the mirror is not connected to it")

func (r *runner) recall(key waiting.TimerKey, handle string) error {
	r.mu.Lock()
	connected, idle, absent := r.report.Connected, r.report.SourceIdle, r.timers != nil && !r.timers[key]
	r.mu.Unlock()
	err := errNotConnected
	if src := r.located.Load(); src != nil && !idle && (connected || !absent) { // a late producer may have just sent it
		ctx, cancel := context.WithTimeout(r.ctx, recallTimeout)
		defer cancel()
		_, err = src.do(ctx, codec.ReqRecallMessage, &codec.RecallMessageRequestHeader{Topic: key.Topic, RecallHandle: handle})
	}
	if absent {
		return nil
	}
	return err
}
