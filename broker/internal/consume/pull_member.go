package consume

import (
	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/codec"
)

const noFilterData = "The broker's consumer filter data is not exist!Your expression may be wrong!"

// memberSubscription finds the filter of a pull that brings only its version. Another member's filter, or an older one,
// would pass over messages that this member wants.
func (q *Pull) memberSubscription(cg *conn.Consumers) (ok bool, outcome pullOutcome) {
	version := q.Header.SubVersion
	current := func(s *conn.Subscription) bool { return s != nil && s.Data.SubVersion >= version }
	sub, sure := cg.OwnSubscription(q.Conn, q.Header.Topic, version)
	ambiguous := false
	if !sure { // its heartbeat has come on another connection, or is still to come
		if cg.Broadcasting() {
			if q.first && q.Forwarded != 0 && len(q.Header.ProxyForwardClientID) == 0 { // nobody has checked its start
				return q.refuse(codec.RespSubscriptionNotExist, awaitsHeartbeat, 0)
			}
			clients.ExpectBroadcast(q.Conn)
		}
		sub, ambiguous = cg.Subscription(q.Header.Topic), cg.Variants(q.topic.Name) != nil
		// The Go SDK's pulls name no version.
		sure = sub != nil && !ambiguous &&
			(version == 0 && !q.willNameFilter() || version != 0 && version == sub.Data.SubVersion || sub.All())
	}
	if !sure || !current(sub) {
		r := clients.Reported(q.Conn, q.group.Name, q.topic.Name)
		if current(r.Sub) {
			return q.use(r.Sub)
		}
		if (!q.hasReport || !r.Postponed) && q.longPoll &&
			q.postpone(func(w *heldPull) bool { return q.ask(w, !q.hasReport && q.willNameFilter()) }) {
			return false, pullParked
		}
		ambiguous = ambiguous || q.willNameFilter()
	}
	switch {
	case sub == nil:
		return q.refuse(codec.RespSubscriptionNotExist, "the consumer's subscription not exist"+refusal.FAQ, 0)
	case !current(sub), ambiguous:
		return q.refuse(codec.RespSubscriptionNotLatest, "the consumer's subscription not latest", 0)
	case !sub.IsTag() && sub.Err == nil && cg.Variants(q.topic.Name) == nil:
		if data := q.svc.o.Filters.Lookup(q.topic.Name, q.group.Name); data == nil { // as after the topic's deletion
			cg.AskAgain(q.Conn)
			return q.refuse(codec.RespFilterDataNotExist, noFilterData, 0)
		} else if data.ClientVersion < version {
			return q.refuse(codec.RespFilterDataNotLatest, "the consumer's consumer filter data not latest", 0)
		}
	}
	return q.use(sub)
}

// willNameFilter reports whether the sender pulls again after a refusal, and brings its filter in an answer or a heartbeat.
func (q *Pull) willNameFilter() bool {
	if q.Forwarded != 0 { // the former master adds the filter once it knows it
		return q.MayBeSDK
	}
	return clients.SessionOf(q.Conn) != nil && q.fromSDK() && !clients.Reported(q.Conn, q.group.Name, q.topic.Name).Declined
}

// filterChanged reports whether a heartbeat has replaced the filter that memberSubscription has found.
func (q *Pull) filterChanged() bool {
	h := &q.Header
	cg := q.svc.o.Consumers.Get(q.group.Name)
	if cg == nil || h.SysFlag&codec.PullFlagSubscription != 0 {
		return false
	}
	own, _ := cg.OwnSubscription(q.Conn, h.Topic, h.SubVersion)
	return own != nil && own.Data.SubVersion >= h.SubVersion && !own.SameFilter(q.sub)
}

func (q *Pull) use(sub *conn.Subscription) (ok bool, outcome pullOutcome) {
	switch q.sub = sub; {
	case sub.Err != nil && sub.IsTag():
		return q.refuse(codec.RespSubscriptionParseFailed, "parse the consumer's subscription failed: "+sub.Err.Error(), 0)
	case sub.Err != nil:
		return q.refuse(codec.RespFilterDataNotExist, noFilterData+" "+sub.Err.Error(), 0)
	case !sub.IsTag(): // the bit maps are those of one expression for each group
		if data := q.svc.o.Filters.Lookup(q.topic.Name, q.group.Name); data != nil && data.Expression == sub.Data.SubString {
			q.data = data
		}
	}
	return q.allowed()
}

// ask runs a postponed pull anew once its client has reported its state, or has failed to.
func (q *Pull) ask(w *heldPull, insists bool) bool {
	w.hasReport = true
	id, _ := q.position()
	return q.svc.o.Clients.Ask(clients.Question{Conn: q.Conn, Group: q.group.Name, Topic: q.topic.Name, QueueID: id,
		Version: q.Header.SubVersion, MayBeSDK: q.MayBeSDK, Lite: q.isLite(), Insists: insists}, w.Wake)
}

const awaitsReport = "this offset is checked once the consumer can report its state"

// report returns the consumer's state since it sent the pull. While that is still to come, it holds or refuses the pull, and
// done is true. Only a long poll on the consumer's own connection prompts a question.
func (q *Pull) report() (r clients.Report, outcome pullOutcome, done bool) {
	noRoom := false
	if !q.hasReport && q.longPoll && !q.Header.Physical && q.Forwarded == 0 {
		noRoom = q.fromSDK() // other clients may not pull again
		if q.postpone(func(w *heldPull) bool { noRoom = false; return q.ask(w, false) }) {
			return r, pullParked, true
		}
	} else if !q.hasReport {
		return clients.Report{Stored: clients.Reported(q.Conn, q.group.Name, q.topic.Name).Stored}, outcome, false
	}
	if r = clients.Reported(q.Conn, q.group.Name, q.topic.Name); r.Postponed || noRoom {
		_, outcome = q.refuse(codec.RespSubscriptionNotExist, awaitsReport, 0)
		return r, outcome, true
	}
	return r, outcome, false
}
