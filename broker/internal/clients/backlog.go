package clients

import (
	"maps"
	"slices"

	"skylark/broker/conn"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
)

// When a group changes from clustering to broadcasting, the first broadcasting member that a master hears of is owed the
// messages after the group's offsets. Both the group's model and that debt are in the replicated table of stale offsets.

// startBroadcaster records where a broadcasting member starts, and then that its group broadcasts. In that order, no
// failover can keep the second without the first. It reports whether the table may have changed.
func (svc *Service) startBroadcaster(reg *conn.Registration, added []string) (changed bool) {
	var clustered []string
	for _, sub := range svc.subscriptionsOf(reg) {
		s := stale.Subscriber{Group: reg.Group, Topic: sub.Data.Topic}
		if svc.noteCommits(s); svc.o.Stale.Clusters(s, svc.o.Roster.Inherited()) {
			clustered = append(clustered, s.Topic)
		}
	}
	if !svc.o.Self.ServesAsMaster() { // an acting master keeps its records to itself
		return false
	}
	topics := pulledTopics(reg.Client.Conn, reg.Group) // one that assigns its queues itself has no subscriptions
	changed = svc.keepStarts(reg, added, slices.DeleteFunc(clustered, func(name string) bool {
		return topics[name] && !slices.Contains(added, name)
	}))
	for _, sub := range svc.subscriptionsOf(reg) {
		topics[sub.Data.Topic] = true
	}
	for name := range topics {
		if t := svc.o.Topics.Get(name); t != nil {
			s := stale.Subscriber{Group: reg.Group, Topic: t.Name}
			changed = svc.o.Stale.NoteBroadcasting(s, reg.Client.LastUpdate) || changed
		}
	}
	return changed
}

// noteCommits records that a group is clustering if it has committed since the last call.
func (svc *Service) noteCommits(s stale.Subscriber) {
	svc.notingCommits.Lock()
	defer svc.notingCommits.Unlock()
	if svc.o.Offsets.TakeCommitted(s.Group, s.Topic) && svc.o.Self.ServesAsMaster() {
		svc.o.Stale.NoteClustering(s)
	}
}

// noteAllCommits runs periodically, which keeps that work off the path of a commit.
func (svc *Service) noteAllCommits() {
	for _, t := range svc.o.Topics.All() {
		if !codec.IsRetryTopic(t.Name) {
			for _, group := range svc.o.Offsets.GroupsOf(t.Name) {
				svc.noteCommits(stale.Subscriber{Group: group, Topic: t.Name})
			}
		}
	}
}

// AdoptBroadcasters is for a new or acting master, which may have got a member's first heartbeat as a slave. The member
// pulls before it sends another. AdoptBroadcasters may wait for the disk if a group is just changing its model.
func (svc *Service) AdoptBroadcasters() {
	for _, group := range svc.members.Groups() {
		members := svc.members.Get(group)
		if members == nil {
			continue
		}
		clients := members.Clients()
		if i := slices.IndexFunc(clients, func(cl *conn.Client) bool { return members.BroadcastsOn(cl.Conn) }); i >= 0 {
			reg := conn.Registration{Client: *clients[i], Group: group, Model: body.Broadcasting,
				Subscription: slices.Collect(maps.Values(members.Subscriptions()))}
			reg.Type, reg.From = members.Type()
			svc.startBroadcaster(&reg, nil)
		}
	}
}
