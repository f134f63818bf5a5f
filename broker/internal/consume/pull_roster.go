package consume

import (
	"skylark/broker/internal/clients"
	"skylark/broker/internal/roster"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

// noteReader puts the sender of a pull on the roster, unless the broker keeps its offsets.
func (q *Pull) noteReader() {
	if !q.first || q.Mirror || q.Header.SysFlag&codec.PullFlagCommitOffset != 0 && q.Header.CommitOffset >= 0 {
		return
	}
	r := insight.Reader{Group: q.group.Name, Topic: q.topic.Name}
	if _, members := q.broadcastState(); members != nil || len(q.Header.ProxyForwardClientID) > 0 {
		r.Client = q.reader().ClientID
	} else if _, ok := q.svc.o.Offsets.Query(r.Group, r.Topic, q.Header.QueueID); ok && q.svc.isOnlyUnnamed(r) {
		return
	}
	var from *roster.Sender
	if s := clients.SessionOf(q.Conn); s != nil && q.Forwarded == 0 { // else the connection is not the consumer's own
		from = &s.Unnamed
	}
	q.entry = q.svc.o.Roster.Note(r, from, q.svc.o.Self.IsSlave())
}

const awaitsReplicas = "a new broadcasting consumer is served once the master and its replicas have recorded it"

// awaitEntry holds the first pulls of a consumer that may keep its own offsets until a crash or failover cannot take it off
// the roster. If done is false, it has done nothing.
//
// While the replica group confirms nothing, it takes no messages either, so under controllers a new broadcaster can wait.
// Other consumers may be saving what a last replica has, and are served with the entry in this broker's file.
func (q *Pull) awaitEntry() (outcome pullOutcome, done bool) {
	svc, e := q.svc, q.entry
	if e == nil || e.Confirmed() {
		return outcome, false
	}
	members := svc.o.Consumers.Get(q.group.Name)
	broadcasts := members != nil && members.BroadcastsOn(q.Conn) ||
		members == nil && svc.o.Roster.HasNamed(q.group.Name, q.topic.Name)
	if !broadcasts && !q.isLite() {
		if members == nil {
			e = svc.o.Roster.StandIn(e, svc.o.Self.IsSlave())
		}
		if e.Confirmed() || members != nil && members.Pushes() {
			return outcome, false
		}
	}
	required := broadcasts && q.cfg.Broker.EnableControllerMode && svc.o.Store.MaxPhyOffset() > 0 &&
		svc.o.Cluster.SharesReaders()
	switch {
	case !required && e.Saved():
		return outcome, false
	case q.awaited != q.entry && q.postpone(func(w *heldPull) bool {
		w.awaited = q.entry
		return svc.o.Roster.Await(e, required, svc.o.Clock, w.Wake)
	}):
		return pullParked, true
	case !required && !q.MayWait:
		return pullWouldWait, true
	case !required:
		svc.o.Roster.SaveEntry(e)
		return outcome, false
	case svc.o.Self.IsSlave() && svc.o.Cluster.Linked(), q.isLite():
		// This answer names the master. A refusal would make a lite pull consumer forget its seek.
		q.refused = true
		return q.moveTo(q.Header.QueueOffset, store.GetNoMatchedMessage), true
	}
	_, outcome = q.refuse(codec.RespServiceNotAvailable, awaitsReplicas, 0)
	return outcome, true
}
