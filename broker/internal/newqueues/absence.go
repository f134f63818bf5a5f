package newqueues

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/lightname"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/queuestart"
	"skylark/internal/shared/tablesync"
)

// All queues of a broker are new to a group that has begun while the broker was out of the routes. Producers may find them
// first, so the group must start where they ended at the broker's return. No offset is committed for it: only its consumers
// know whether they start at the end at all. Until the other brokers have named these groups, every group counts as one.

// settleTime is how long a group that has just got a route without this broker may need to get an offset on another.
const settleTime = 30 * time.Second

// absence is a time in which consumers could not find this master.
type absence struct {
	since    int64 // ms; the groups that began meanwhile are owed the messages from then on
	ended    time.Time
	expires  time.Time // no broker is asked after it
	oldTopic bool      // else every topic is younger, and OwedFrom has no use for stale.Everyone
}

// awaits reports whether a broker must be asked again after a restart. Without old topics one answer is enough, because a
// restart asks about the new ones anyway.
func (a *absence) awaits(p *peer) bool {
	return a != nil && p.absence != final && (a.oldTopic || p.absence != heard)
}

// Returned is told that consumers can find this broker, and may have been unable to since a time in ms. It does not wait.
func (svc *Service) Returned(since int64) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.absentSince == 0 || since < svc.absentSince {
		svc.absentSince = since
	}
	chans.Notify(svc.wake)
}

// Elected is told that this replica is about to serve as the master. It does not wait.
func (svc *Service) Elected() {
	now := svc.o.Clock.Millis()
	svc.began.Store(now)
	svc.Returned(now)
}

// MayOwe reports whether OwedFrom can have an offset for a group. It does not wait.
func (svc *Service) MayOwe(group, name string) bool {
	s := stale.Subscriber{Group: group, Topic: name}
	return svc.o.Stale.Awaits(s) || svc.delayedSince(s) != 0 || svc.unanswered.Load().topics[name] != 0 ||
		svc.uninformedSince() != 0 || svc.openSince(name) != 0
}

// OwedFrom returns where a group without an offset begins a queue in place of its end. It may wait for the disk.
func (svc *Service) OwedFrom(group, name string, id int32) (at codec.QueueOffset, ok bool) {
	s := stale.Subscriber{Group: group, Topic: name}
	since, delayed := svc.o.Stale.AwaitedSince(s), svc.delayedSince(s)
	if since == 0 { // a younger topic has no group that began during the absence
		if since = svc.o.Stale.AwaitedSince(stale.Everyone); since != 0 && svc.storedFrom(name) >= since {
			since = 0
		}
	}
	if since = clock.Earlier(clock.Earlier(since, delayed), svc.owedToAll(name, true)); since == 0 {
		return 0, false
	}
	at, _ = queuestart.Since(svc.o.Store, name, id, since) // an earlier offset skips nothing
	return at, true
}

// Forget is told that a group is about to lose its offsets, because it was deleted.
func (svc *Service) Forget(group string) {
	if svc.hasMembers(group) {
		svc.o.Stale.NoteGroupDeleted(group, svc.o.Clock.Millis())
	}
	svc.o.Access.ForgetDenials(group)
	svc.o.Stale.ForgetOffsets(group)
	svc.o.Stale.StopAwaiting(func(s stale.Subscriber) bool { return s.Group == group })
	if !svc.o.Self.IsSlave() {
		svc.o.Stale.ForgetDenials(group)
		svc.o.Stale.Save()
	}
}

// updateAbsence notes an absence unless since is 0. It includes an earlier one that a broker has not answered for.
func (svc *Service) updateAbsence(since int64) {
	now := svc.o.Clock.Now()
	if svc.absence != nil && !now.Before(svc.absence.expires) {
		svc.absence = nil
		svc.stopAwaitingEveryone()
	}
	open := svc.o.Stale.AwaitedSince(stale.Everyone)
	if since == 0 {
		return
	}
	last, unheard := svc.absence, false
	clear(svc.answered)
	for _, p := range svc.peers {
		unheard, p.absence = unheard || last != nil && p.absence == asked, unasked
	}
	if unheard { // without old topics, no entry for everyone has kept that absence open
		since = min(since, last.since)
	}
	a := &absence{since: min(since, cmp.Or(open, since)), ended: now, expires: now.Add(newFor),
		oldTopic: open != 0 || svc.hasMessagesBefore(since)}
	if last != nil && open != 0 || unheard {
		a.since, a.expires = min(a.since, last.since), last.expires
	}
	svc.absence = a
}

func (svc *Service) hasMessagesBefore(millis int64) bool {
	for name := range svc.o.Store.UnsortedTopics() {
		if svc.isOrdinary(name) && svc.storedFrom(name) < millis {
			return true
		}
	}
	return false
}

func (svc *Service) stopAwaitingEveryone() {
	if svc.o.Stale.Awaits(stale.Everyone) && !svc.o.Self.IsSlave() {
		svc.Forget(stale.Everyone.Group)
	}
}

func (svc *Service) isSettled() bool { return svc.o.Clock.Now().Sub(svc.absence.ended) >= settleTime }

// awaitEveryone goes back a minute at most, so that a name server's long outage gives new groups no long history.
func (svc *Service) awaitEveryone() {
	if svc.absence.oldTopic && !svc.isSettled() {
		svc.await(max(svc.absence.since, svc.o.Clock.Millis()-time.Minute.Milliseconds()), stale.Everyone)
	}
}

// await records that some subscribers are owed the messages from a time in ms on, unless they have an entry.
func (svc *Service) await(since int64, list ...stale.Subscriber) {
	if len(list) > 0 && !svc.o.Self.IsSlave() {
		svc.o.Stale.Await(since, list)
		svc.o.Stale.Save()
	}
}

// awaitGroupsOf records the groups that have offsets in a topic on another broker, and lack some here. It does the
// same for broadcasting consumers.
func (svc *Service) awaitGroupsOf(other *body.BrokerData, since int64) error {
	ctx, cancel := context.WithTimeout(svc.o.Registrar.Context(), interval)
	defer cancel()
	theirs, err := tablesync.FetchOffsets(ctx, svc.o.Registrar.Client().For(other.BrokerName), bestAddr(other))
	if err != nil {
		return err
	}
	var list []stale.Subscriber
	var groups []string
	for key, offsets := range theirs.OffsetTable {
		name, group, _ := lightname.SplitKey(key)
		s, t := stale.Subscriber{Group: group, Topic: name}, svc.o.Topics.Get(name)
		if t != nil && len(offsets) > 0 && svc.isOrdinary(name) && svc.o.Writable(name) == nil && !insight.IsOwnGroup(group) &&
			svc.lacksOffset(s, Range(0, t.Config.ReadQueueNums)) { // hidden queues are left to awaitInHidden
			list, groups = append(list, s), append(groups, group)
		}
	}
	svc.await(since, list...)
	return cmp.Or(svc.oweBroadcastersOf(other, "", since), svc.createGroupsOf(other, groups))
}

// hasArrived reports whether no queue is left in which a group lacks an offset. A hidden queue may return, and a mirror
// may be about to remove the offsets.
func (svc *Service) hasArrived(s stale.Subscriber) bool {
	t := svc.o.Topics.Get(s.Topic)
	if t == nil {
		return s != stale.Everyone
	}
	return svc.o.Writable(s.Topic) == nil &&
		!svc.lacksOffset(s, append(Range(0, t.Config.ReadQueueNums), svc.o.Store.Queues(s.Topic)...))
}

func (svc *Service) lacksOffset(s stale.Subscriber, ids []int32) bool {
	return slices.ContainsFunc(ids, func(id int32) bool {
		_, ok := svc.o.Offsets.Query(s.Group, s.Topic, id)
		return !ok
	})
}
