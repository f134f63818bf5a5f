package newqueues

import (
	"time"

	"skylark/broker/internal/stale"
	"skylark/internal/clock"
	"skylark/internal/shared/access"
)

// A group may be kept from taking its queues when it starts. It must then begin where they ended at that time.

// startMillis is how long a consumer normally needs from its first heartbeat to its first pull. Leading it back for less
// would cost every new group on a busy topic a reset, after which clients pause for up to 30 s.
const startMillis = 3000

// delayedSince returns the time in ms since which a subscriber has been trying to begin, or 0. It does not wait.
func (svc *Service) delayedSince(s stale.Subscriber) int64 {
	since := clock.Earlier(svc.deniedSince(s), svc.subscribedSince(s))
	if since == 0 || !svc.isOrdinary(s.Topic) {
		return 0
	}
	return since
}

// subscribedSince returns the time in ms of a subscription if that is older than startMillis, or 0. A client takes no queue
// at all in a rebalance that any broker denies or leaves unanswered. The application of a pull consumer that has long been
// connected may have chosen the end itself.
func (svc *Service) subscribedSince(s stale.Subscriber) int64 {
	members := svc.o.Consumers.Get(s.Group)
	if members == nil {
		return 0
	}
	since := members.SubscribedSince(s.Topic)
	if since != 0 {
		since = max(since, svc.o.Stale.GroupDeletedAt(s.Group))
	}
	if age := svc.o.Clock.Millis() - since; age < startMillis || age >= newFor.Milliseconds() && !members.Pushes() {
		return 0
	}
	return since
}

func (svc *Service) hasMembers(group string) bool { return svc.o.Consumers.Get(group) != nil }

// deniedSince returns the time in ms of a subscriber's first denial, or 0. Each replica group has its own policies, so a
// group may begin on the others while this one denies it.
func (svc *Service) deniedSince(s stale.Subscriber) int64 {
	return svc.o.Access.DeniedSince(s.Group, s.Topic, svc.o.Stale.Denials(s))
}

// pausePerDenial keeps a user without rights from having a large table rewritten every second.
const pausePerDenial = 15 * time.Millisecond

// KeepDenials stores the denials for the next master until the broker stops: at once, but with a pause of a second to a
// minute. Each minute it drops the expired ones, and stores those that this replica has noted as a slave.
func (svc *Service) KeepDenials() {
	t, stop := svc.o.Clock.NewTicker(time.Minute), svc.o.Tasks.Stopping()
	defer t.Stop()
	for running := true; running; {
		select {
		case <-stop:
			running = false
		case <-t.C():
		case <-svc.o.Access.DenialNoted():
		}
		pause := time.Second + time.Duration(svc.storeDenials(""))*pausePerDenial
		clock.Sleep(svc.o.Clock, min(pause, time.Minute), nil, stop)
	}
}

// storeDenials also drops those of a deleted group unless that is "". It returns the number of recent ones.
func (svc *Service) storeDenials(deleted string) (count int) {
	if svc.o.Self.IsSlave() {
		return 0
	}
	svc.o.Stale.UpdateDenials(svc.o.Clock.Millis(), deleted, func() []access.Denial {
		recent := svc.o.Access.Denials()
		count = len(recent)
		return recent
	})
	svc.o.Stale.ExpireDeletedGroups(svc.o.Clock.Millis(), svc.hasMembers)
	svc.o.Stale.Save()
	return count
}
