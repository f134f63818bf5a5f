package newqueues

import (
	"slices"
	"time"

	"skylark/broker/internal/stale"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/shared/access"
)

// A group may be kept from taking its queues when it starts. It must then begin where they ended at that time.

// startMillis is how long a consumer normally needs from its first heartbeat to its first pull. Leading it back for less
// would cost every new group on a busy topic a reset, after which clients pause for up to 30 s.
const startMillis = 3000

// delayedSince returns the time in ms since which a subscriber has been trying to begin, or 0. Each replica group has its
// own policies, so a group may begin on the others while this one denies it. delayedSince does not wait.
func (svc *Service) delayedSince(s stale.Subscriber) int64 {
	stored := svc.o.Stale.Denials(s)
	since := svc.o.Access.DeniedSince(s.Group, s.Topic, stored)
	if d, counts := svc.subscription(s); counts {
		if svc.isLate(d) {
			since = clock.Earlier(since, d.Began)
		}
		if i := slices.IndexFunc(stored, func(d access.Denial) bool { return d.User == stale.NoUser }); i >= 0 {
			since = clock.Earlier(since, stored[i].Began)
		}
	}
	if since == 0 || !svc.isOrdinary(s.Topic) {
		return 0
	}
	return since
}

// subscription describes a group's connected clustering members as a denial, which has no Began if there are none. A client
// takes no queue at all in a rebalance that any broker denies or leaves unanswered. counts is false for a pull consumer that
// has long been connected, whose application may have chosen the end itself.
func (svc *Service) subscription(s stale.Subscriber) (d access.Denial, counts bool) {
	members, now := svc.o.Consumers.Get(s.Group), svc.o.Clock.Millis()
	if members == nil {
		return d, true
	}
	since := members.SubscribedSince(s.Topic)
	if since == 0 {
		return d, true
	}
	since = max(since, svc.o.Stale.GroupDeletedAt(s.Group))
	d = access.Denial{Group: s.Group, Topic: s.Topic, User: stale.NoUser, Began: since, Last: since}
	if members.Pushes() {
		d.Last = now
	}
	return d, now-d.Last < access.DeniedFor.Milliseconds()
}

func (svc *Service) isLate(subscription access.Denial) bool {
	return subscription.Began != 0 && svc.o.Clock.Millis()-subscription.Began >= startMillis
}

func (svc *Service) hasMembers(group string) bool { return svc.o.Consumers.Get(group) != nil }

// hasBegun reports whether a group has an offset in each readable queue of a topic, or has pulled it: some never commit.
func (svc *Service) hasBegun(s stale.Subscriber) bool {
	t := svc.o.Topics.Get(s.Topic)
	return t == nil || !slices.ContainsFunc(Range(0, t.Config.ReadQueueNums), func(id int32) bool {
		_, committed := svc.o.Offsets.Query(s.Group, s.Topic, id)
		_, pulled := svc.o.Offsets.QueryPull(s.Group, s.Topic, id)
		return !committed && !pulled
	})
}

// lateSubscriptions lists those that have yet to be begun. soon says that a further one is about to be late.
func (svc *Service) lateSubscriptions(groups []string) (list []access.Denial, soon bool) {
	for _, group := range groups {
		members := svc.o.Consumers.Get(group)
		if members == nil {
			continue
		}
		for name := range members.Subscriptions() {
			s := stale.Subscriber{Group: group, Topic: name}
			if !svc.isOrdinary(name) || svc.hasBegun(s) {
				continue
			}
			if d, counts := svc.subscription(s); !svc.isLate(d) {
				soon = soon || d.Began != 0
			} else if counts {
				list = append(list, d)
			}
		}
	}
	return list, soon
}

const (
	// pausePerDenial keeps a user without rights from having a large table rewritten every second.
	pausePerDenial = 15 * time.Millisecond
	// pausePerGroup keeps a deploy from having the queues of thousands of groups looked at every second.
	pausePerGroup = 500 * time.Microsecond
)

// KeepDenials stores the denials and the late subscriptions until the broker stops: at once, but with a pause of a second to
// a minute. Each minute it drops those that have ended, and stores those that this replica has noted as a slave.
func (svc *Service) KeepDenials() {
	t, stop := svc.o.Clock.NewTicker(time.Minute), svc.o.Tasks.Stopping()
	defer t.Stop()
	for running := true; running; {
		select {
		case <-stop:
			running = false
		case <-t.C():
		case <-svc.o.Access.DenialNoted():
		case <-svc.o.Consumers.Subscribed():
		case <-svc.storeAgain:
		}
		groups := svc.o.Consumers.Groups()
		pause := time.Second + time.Duration(svc.storeDenials(groups))*pausePerDenial + time.Duration(len(groups))*pausePerGroup
		clock.Sleep(svc.o.Clock, min(pause, time.Minute), nil, stop)
	}
}

// storeDenials stores the recent denials and the late subscriptions of groups, and returns their number.
func (svc *Service) storeDenials(groups []string) (count int) {
	if svc.o.Self.IsSlave() {
		return 0
	}
	over := func(s stale.Subscriber, user string) bool { return user == stale.NoUser && svc.hasBegun(s) }
	svc.o.Stale.UpdateDenials(svc.o.Clock.Millis(), over, func() []access.Denial {
		late, soon := svc.lateSubscriptions(groups)
		if soon {
			chans.Notify(svc.storeAgain)
		}
		recent := append(svc.o.Access.Denials(), late...)
		count = len(recent)
		return recent
	})
	svc.o.Stale.ExpireDeletedGroups(svc.o.Clock.Millis(), svc.hasMembers)
	svc.o.Stale.Save()
	return count
}
