package faultsim

import (
	"math"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// purge drops all that a topic has. Messages that still wait for their time or their transaction are owed as before.
func (w *world) purge() {
	topic := pick(w, topics)
	ailing := w.ailing()
	if w.pullAll(); ailing || w.ailing() { // the pulls may have missed what has become due
		return
	}
	var ends [queues]codec.QueueOffset
	for id := range ends {
		ends[id] = w.broker.Store().MaxOffset(topic, int32(id))
	}
	done := succeeded(w.call(request(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: topic, Before: math.MaxInt64})))
	w.note("purge of %s up to %v, acknowledged: %v", topic, ends, done)
	if w.purgedAt = w.latestWall; done {
		w.purgedTo[topic] = ends
	}
	for _, m := range w.messages {
		if m.topic == topic && (m.kind == "plain" || m.pulled) {
			// After a crash, the other kinds may be delivered to their topic a second time.
			m.mayBePurged, m.purged = true, m.purged || done && m.kind == "plain"
		}
	}
}
