package newqueues

import (
	"context"
	"fmt"
	"slices"

	"skylark/broker/internal/stale"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/chans"
	"skylark/internal/lightname"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/queuestart"
	"skylark/internal/shared/tablesync"
)

// All queues of a broker are new to a group that has begun while the broker was out of the routes. Producers may find them
// first, so the group must start where they ended at the broker's return. No offset is committed for it: only its consumers
// know whether they start at the end at all.

// absence is a time in which consumers could not find this master.
type absence struct {
	since int64           // ms; the groups that began meanwhile are owed the messages from then on
	until int64           // ms; the other brokers are not asked after it
	asked map[string]bool // the brokers that have answered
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

// OwedFrom returns where a group without an offset begins a queue in place of its end. It may wait for the disk.
func (svc *Service) OwedFrom(group, name string, id int32) (at codec.QueueOffset, ok bool) {
	since := svc.o.Stale.AwaitedSince(stale.Subscriber{Group: group, Topic: name})
	if since == 0 {
		return 0, false
	}
	at, _ = queuestart.Since(svc.o.Store, name, id, since) // an earlier offset skips nothing
	return at, true
}

// Forget is told that a group was deleted with its offsets.
func (svc *Service) Forget(group string) {
	svc.o.Stale.StopAwaiting(func(s stale.Subscriber) bool { return s.Group == group })
	svc.o.Stale.Save()
}

// updateAbsence begins an absence unless since is 0. It includes the last one if a question is still unanswered.
func (svc *Service) updateAbsence(since int64) {
	now := svc.o.Clock.Millis()
	if svc.absence != nil && now >= svc.absence.until {
		svc.absence = nil
	}
	if since != 0 {
		if svc.absence != nil && svc.failing {
			since = min(since, svc.absence.since)
		}
		svc.absence = &absence{since, now + newFor.Milliseconds(), map[string]bool{}}
	}
}

// askAfterAbsence asks each other broker of this cluster once, including those that return later.
func (svc *Service) askAfterAbsence(brokers map[string]*body.BrokerData) (failure error) {
	for name, d := range brokers {
		if svc.absence.asked[name] || d.Cluster != svc.o.Config.Broker().BrokerClusterName || len(d.BrokerAddrs) == 0 {
			continue
		}
		err := svc.awaitGroupsOf(bestAddr(d))
		if svc.absence.asked[name] = err == nil || client.IsResponse(err, codec.RespNoPermission); err != nil {
			failure = fmt.Errorf("%s: %w", name, err)
		}
	}
	return failure
}

// awaitGroupsOf records the groups that have offsets in a topic on another broker, and none here.
func (svc *Service) awaitGroupsOf(addr string) error {
	ctx, cancel := context.WithTimeout(svc.o.Registrar.Context(), interval)
	defer cancel()
	theirs, err := tablesync.FetchOffsets(ctx, svc.o.Registrar.Client(), addr)
	if err != nil {
		return err
	}
	var list []stale.Subscriber
	for key, offsets := range theirs.OffsetTable {
		name, group, _ := lightname.SplitKey(key)
		if len(offsets) > 0 && svc.isOrdinary(name) && svc.o.Writable(name) == nil && !insight.IsOwnGroup(group) &&
			len(svc.o.Offsets.Offsets(group, name)) == 0 {
			list = append(list, stale.Subscriber{Group: group, Topic: name})
		}
	}
	if len(list) > 0 && !svc.o.Self.IsSlave() {
		svc.o.Stale.Await(svc.absence.since, list)
		svc.o.Stale.Save()
	}
	return nil
}

// hasArrived reports whether no queue is left in which a group lacks an offset. A hidden queue may return.
func (svc *Service) hasArrived(s stale.Subscriber) bool {
	t := svc.o.Topics.Get(s.Topic)
	return t == nil || !svc.lacksOffset(s, append(Range(0, t.Config.ReadQueueNums), svc.o.Store.Queues(s.Topic)...))
}

func (svc *Service) lacksOffset(s stale.Subscriber, ids []int32) bool {
	return slices.ContainsFunc(ids, func(id int32) bool {
		_, ok := svc.o.Offsets.Query(s.Group, s.Topic, id)
		return !ok
	})
}
