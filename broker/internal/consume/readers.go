package consume

import (
	"slices"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// ListReaders returns the consumers that keep their own offsets in a topic, or with "" in any topic. For owed, see
// insight.ReadersHeader.
func (svc *Service) ListReaders(topic string, owed bool) insight.Readers {
	all := insight.Readers{List: svc.o.Roster.List(topic), Gap: svc.o.Roster.HasGap(svc.o.Self.IsSlave())}
	if owed {
		all.List = svc.withOwed(all.List, topic)
	}
	all.List = slices.DeleteFunc(all.List, func(r insight.Reader) bool {
		return svc.o.Topics.Get(r.Topic) == nil || svc.isOnlyUnnamed(r) && len(svc.o.Offsets.Offsets(r.Group, r.Topic)) > 0
	})
	inherited, isMaster := svc.o.Roster.Inherited(), !svc.o.Self.IsSlave()
	unrecorded := func(name string) bool { return inherited || isMaster && svc.o.Stale.Unrecorded(name) }
	if all.Incomplete = topic != "" && unrecorded(topic); topic == "" {
		for name := range svc.o.Store.UnsortedTopics() {
			all.Incomplete = all.Incomplete || !codec.IsLMQ(name) && !codec.IsSystemTopic(name) && unrecorded(name)
		}
	}
	seen := map[stale.Subscriber]bool{}
	for _, r := range all.List {
		if s := (stale.Subscriber{Group: r.Group, Topic: r.Topic}); r.Client != "" && !seen[s] {
			if seen[s] = true; svc.o.Stale.Clusters(s, inherited) && len(svc.o.Offsets.Offsets(r.Group, r.Topic)) > 0 {
				all.Clustering = append(all.Clustering, insight.Reader{Group: r.Group, Topic: r.Topic})
			}
		}
	}
	all.LacksSlave = isMaster && svc.o.Cluster.LacksSlave()
	// Under controllers, no replica serves an unconfirmed member of a group that is known to broadcast.
	if unheard := all.LacksSlave && !svc.o.Config.Broker().EnableControllerMode; unheard || all.Incomplete {
		all.Doubtful = svc.doubtfulGroups(topic, func(name string) bool { return unheard || unrecorded(name) })
	}
	recently := svc.o.Clock.Millis() - clients.HeartbeatWaitMillis
	all.Starting = svc.o.Self.StartMillis > recently && (all.Incomplete || all.Gap) || svc.o.Cluster.ElectedAt() > recently
	return all
}

// withOwed leaves out the consumers of a deleted topic, since a deletion ends the wait for them.
func (svc *Service) withOwed(list []insight.Reader, topic string) []insight.Reader {
	listed := map[insight.Reader]bool{}
	for _, r := range list {
		listed[r] = true
	}
	for idle, since := range svc.o.Stale.AllIdle() {
		r := insight.Reader{Group: idle.Group, Topic: idle.Topic, Client: idle.ClientID}
		if (topic == "" || r.Topic == topic) && since != stale.Always && !listed[r] {
			list, listed[r] = append(list, r), true
		}
	}
	return list
}

// EarlyReaders returns insight.Readers.Early.
func (svc *Service) EarlyReaders() (list []insight.EarlyReader) {
	for r, since := range svc.o.Stale.AllIdle() {
		if r == r.BeforeTopic() {
			reader := insight.Reader{Group: r.Group, Topic: r.Topic, Client: r.ClientID}
			list = append(list, insight.EarlyReader{Reader: reader, Since: since})
		}
	}
	return list
}

// FormerReaders returns insight.Readers.Former.
func (svc *Service) FormerReaders() (list []insight.Reader) {
	for _, g := range svc.o.Groups.All() {
		for _, topic := range svc.o.Stale.OwedTopics(g.Name) {
			if !codec.IsLMQ(topic) && !codec.IsRetryTopic(topic) && svc.o.Stale.HadOffsets(g.Name, topic) {
				list = append(list, insight.Reader{Group: g.Name, Topic: topic})
			}
		}
	}
	return list
}

// doubtfulGroups returns insight.Readers.Doubtful. mayLack selects the topics whose list may lack readers.
func (svc *Service) doubtfulGroups(topic string, mayLack func(topic string) bool) (names []string) {
	broadcasts := map[string]bool{}
	for _, r := range svc.o.Roster.List(topic) {
		broadcasts[r.Group] = broadcasts[r.Group] || r.Client != "" && mayLack(r.Topic)
	}
	for _, g := range svc.o.Groups.All() {
		members := svc.o.Consumers.Get(g.Name)
		// The roster has the subscriptions of connected push consumers that broadcast, and the pulls of clustering groups.
		explained := members != nil && len(members.IDs()) > 0 && (members.Pushes() || !members.Broadcasting())
		if broadcasts[g.Name] ||
			!explained && svc.o.Topics.Get(codec.RetryTopic(g.Name)) != nil && len(svc.o.Offsets.TopicsOf(g.Name)) == 0 {
			names = append(names, g.Name)
		}
	}
	return slices.DeleteFunc(names, insight.IsOwnGroup)
}

// isOnlyUnnamed reports whether a group's committed offsets can stand for a reader. Beside broadcasters, they may be old.
func (svc *Service) isOnlyUnnamed(r insight.Reader) bool {
	return r.Client == "" && !svc.o.Roster.HasNamed(r.Group, r.Topic)
}

// commitsEverywhere reports whether a group that once pulled without offsets now has one in each queue.
func (svc *Service) commitsEverywhere(r insight.Reader) bool {
	t := svc.o.Topics.Get(r.Topic)
	all := t != nil && svc.isOnlyUnnamed(r)
	for id := int32(0); all && id < t.Config.ReadQueueNums; id++ {
		_, all = svc.o.Offsets.Query(r.Group, r.Topic, id)
	}
	return all
}

// KeepRoster saves and replicates the roster until the broker stops: periodically, and at once when a pull waits.
func (svc *Service) KeepRoster() {
	t := svc.o.Clock.NewTicker(tasks.Millis(max(svc.o.Config.Broker().FlushConsumerOffsetInterval, 1)))
	defer t.Stop()
	for {
		select {
		case <-svc.o.Tasks.Stopping():
			return
		case <-svc.o.Roster.Urgent():
		case <-t.C():
			svc.o.Roster.EndBurst()
			svc.pruneRoster()
		}
		if svc.o.Self.IsSlave() {
			svc.o.Roster.Confirm(true, svc.o.Cluster.OfferReaders)
		} else {
			svc.o.Roster.Confirm(false, svc.o.Cluster.ConfirmReaders)
		}
	}
}

func (svc *Service) pruneRoster() {
	if svc.o.Self.CheckTables() != nil {
		return
	}
	isSlave := svc.o.Self.IsSlave()
	obsolete := func(r insight.Reader) bool { return svc.o.Topics.Get(r.Topic) == nil || svc.commitsEverywhere(r) }
	svc.o.Roster.Prune(obsolete, isSlave)
	if !isSlave && svc.o.Roster.Inherited() && svc.o.Stale.Accounted() {
		svc.o.Stale.Account(svc.o.Store.UnsortedTopics())
		svc.o.Stale.Save()
		svc.o.Roster.EndInherited()
	}
}
