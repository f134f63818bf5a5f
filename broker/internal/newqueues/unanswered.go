package newqueues

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skylark/broker/internal/stale"
	"skylark/internal/clock"
)

// A broker that is down and has missed a question may know any group that has no offset here. So until it answers, or the
// name servers forget it, every such group is owed what that answer could bring it in the topics that both brokers have.
// Within a cluster that includes every topic that has begun here since, for it may know the groups of a deleted namesake.
// A broker that is listed and silent may stay so for ever, so it counts only while a topic is new.

// answerMillis is how long a question about a topic may be open before it counts as unanswered.
const answerMillis = 500

// silenced stands in Service.came for a topic about which a broker has failed to answer.
const silenced = 0

// unanswered is what is owed for that reason. It does not change once it is published.
type unanswered struct {
	brokers map[string]missed
	topics  map[string]int64 // from when each topic's messages are owed, in ms; 0 if none are
}

// missed is the questions that a broker has left open.
type missed struct {
	since   int64               // ms
	absence bool                // they include that about this master's last absence, which concerns the older topics too
	topics  map[string][]string // see Registrar.PlacedOn
	named   time.Time           // when a name server last listed them
}

func (m missed) equal(other missed) bool {
	return m.since == other.since && m.absence == other.absence && maps.EqualFunc(m.topics, other.topics, slices.Equal)
}

// isOverdue reports whether the question about a topic is unanswered at a broker that is listed. It does not wait.
func (svc *Service) isOverdue(name string) bool {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	came, open := svc.came[name]
	return open && svc.o.Clock.Millis()-came >= answerMillis
}

// mayInherit reports whether this master has yet to put its first questions, and has somebody to ask. It does not wait.
func (svc *Service) mayInherit() bool {
	return svc.inheritedBefore.Load() != 0 && !svc.o.Self.IsSlave() && len(svc.o.Registrar.Servers()) > 0
}

// OwedToAll is owedToAll for broadcasting consumers. A restart in a healthy cluster must not lead them back, so inherited
// questions count only once a broker is known to have some. It may wait for the disk if MayOwe is true.
func (svc *Service) OwedToAll(name string) int64 { return svc.owedToAll(name, svc.anyBehind.Load()) }

// owedToAll returns from when on, in ms, every consumer without an offset is owed a topic's messages, or 0.
func (svc *Service) owedToAll(name string, withInherited bool) int64 {
	// In this order, because noteOpen ends the first condition only when it has recorded the second.
	inherited := withInherited && svc.mayInherit() && svc.firstStoreTime(name) < svc.inheritedBefore.Load()
	if (inherited || svc.isOverdue(name)) && svc.isNew(name) {
		return stale.Always
	}
	return svc.unanswered.Load().topics[name]
}

// noteOpen ends a round, and leaves in came the topics whose questions are open or yet to be put. listed says that
// the round has learned which brokers to ask.
func (svc *Service) noteOpen(listed bool) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	maps.DeleteFunc(svc.came, func(name string, came int64) bool {
		_, open := svc.open[name]
		return !svc.changed[name] && (!open || came != silenced)
	})
	for name, silent := range svc.open {
		if silent != nil {
			svc.came[name] = silenced
		}
	}
	if listed {
		svc.inheritedBefore.Store(0)
	}
}

// missedBy returns the brokers that are down and have missed questions. Only a name server that knows a broker can tell that
// it is gone, so one that no answer names keeps its topics for newFor. Before a round's questions, it waits for no slow name
// server, and so drops no broker for what they say.
func (svc *Service) missedBy(last map[string]missed, since int64) map[string]missed {
	hurry := since != 0
	remembered, err := svc.o.Registrar.Remembered(hurry)
	if err != nil {
		return last
	}
	delete(remembered, svc.o.Config.Broker().BrokerName)
	for name := range last {
		if hurry || remembered[name] == nil {
			remembered[name] = nil
		}
	}
	next, now := map[string]missed{}, svc.o.Clock.Now()
	for name, servers := range remembered {
		m, wasDown := last[name]
		m.since, m.absence = cmp.Or(svc.o.Stale.UnaskedSince(name), since), !svc.answered[name]
		if p := svc.peers[name]; m.since == 0 || p != nil && p.up && !(wasDown && p.behind) {
			continue
		}
		if topics, err := svc.o.Registrar.PlacedOn(name, servers); err == nil {
			m.topics, m.named = topics, now
		}
		if len(m.topics) > 0 && now.Sub(m.named) < newFor {
			next[name] = m
		}
	}
	return next
}

// noteUnanswered is called before a round's questions, which may take long, and after them. Unless since is 0, the brokers
// that are down miss those questions. It reads a topic's first message again only if the topic has changed, or the brokers
// have.
func (svc *Service) noteUnanswered(changed map[string]bool, since int64) {
	last := svc.unanswered.Load()
	next := &unanswered{svc.missedBy(last.brokers, since), map[string]int64{}}
	same := maps.EqualFunc(last.brokers, next.brokers, missed.equal)
	if len(next.brokers) > 0 {
		for _, t := range svc.o.Topics.All() {
			if owed, known := last.topics[t.Name]; known && same && !changed[t.Name] {
				next.topics[t.Name] = owed
			} else if svc.isOrdinary(t.Name) && svc.o.Writable(t.Name) == nil {
				next.topics[t.Name] = svc.owedFor(next.brokers, t.Name)
			}
		}
	}
	svc.unanswered.Store(next)
}

// owedFor returns from when on, in ms, the questions that some brokers have missed concern a topic's messages, or 0.
func (svc *Service) owedFor(brokers map[string]missed, name string) (since int64) {
	for _, m := range brokers {
		// Each broker has a topic that is named after its cluster.
		has, near := m.topics[name] != nil, m.topics[svc.o.Config.Broker().BrokerClusterName] != nil
		if has && m.absence || (has || near) && svc.firstStoreTime(name) >= m.since {
			since = clock.Earlier(since, m.since)
		}
	}
	return since
}
