package newqueues

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/broker/internal/stale"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
)

// A broker that is down and has missed a question may know any group that has no offset here. So until it answers, or the
// name servers forget it, every such group is owed what that answer could bring it in the topics that both brokers have.
// Within a cluster that includes every topic that has begun here since, for it may know the groups of a deleted namesake.
// A broker that is listed and silent may stay so for ever, so it counts only while a topic is new.
// A new master knows none of this at first. It goes by the time that the last one has stored, and by its own start.

// answerMillis is how long a question about a topic may be open before it counts as unanswered. Until then, only the
// messages since the topic's change are owed.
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
	since   int64     // ms
	absence bool      // they include that about this master's last absence, which concerns the older topics too
	topics  []string  // in order
	named   time.Time // when a name server last listed them
}

func (m missed) equal(other missed) bool {
	return m.since == other.since && m.absence == other.absence && slices.Equal(m.topics, other.topics)
}

// openSince returns from when on, in ms, a new topic's messages are owed because a listed broker has yet to answer about
// it, or 0. It does not wait.
func (svc *Service) openSince(name string) int64 {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	switch came, open := svc.came[name]; {
	case open && svc.o.Clock.Millis()-came >= answerMillis:
		return stale.Always
	case open && svc.o.Registrar.KnowsOtherBrokers():
		return came
	}
	return 0
}

// uninformedSince returns Service.began, or 0 if this broker has nobody to ask. It does not wait.
func (svc *Service) uninformedSince() int64 {
	if began := svc.began.Load(); began != 0 && !svc.o.Self.IsSlave() && len(svc.o.Registrar.Servers()) > 0 {
		return began
	}
	return 0
}

// OwedToAll is owedToAll for broadcasting consumers. It may wait for the disk if MayOwe is true.
func (svc *Service) OwedToAll(name string) int64 { return svc.owedToAll(name, false) }

// OweAsToAll records OwedToAll for a broadcasting consumer that only a slave has met, before it enters the roster. Another
// broker's answer brings nothing to one that is listed here. It may wait for the disk.
func (svc *Service) OweAsToAll(r insight.Reader) {
	if since := svc.OwedToAll(r.Topic); since != 0 {
		svc.OweTopic(r, since)
		svc.o.Stale.Save()
	}
}

// owedToAll returns from when on, in ms, every consumer without an offset is owed a topic's messages, or 0. A restart in a
// healthy cluster must not lead broadcasting consumers back, so a new master's questions count for them only when overdue.
func (svc *Service) owedToAll(name string, clustering bool) int64 {
	// In this order, because each condition ends only when unanswered has what follows from it.
	began, open := svc.uninformedSince(), svc.openSince(name)
	since := svc.unanswered.Load().topics[name]
	inherited := clustering && began != 0 && svc.storedFrom(name) < began
	if inherited {
		open = stale.Always
	}
	if open != 0 && svc.isNew(name) {
		since = clock.Earlier(since, open)
	}
	if began == 0 || !svc.isOrdinary(name) || svc.o.Writable(name) != nil {
		return since
	} else if inherited || svc.o.Clock.Millis()-began >= answerMillis {
		since = clock.Earlier(since, began)
	}
	return clock.Earlier(since, svc.o.Stale.UnansweredSince())
}

// noteOpen ends a round, and leaves in came the topics whose questions are open or yet to be put. asked has those that
// the round has tried, so a name server that fails counts as a silent broker does.
func (svc *Service) noteOpen(asked []string) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	maps.DeleteFunc(svc.came, func(name string, came int64) bool {
		_, open := svc.open[name]
		_, waits := svc.changed[name]
		return !waits && (!open || came != silenced)
	})
	for _, name := range asked {
		if _, open := svc.open[name]; open {
			svc.came[name] = silenced
		}
	}
	for name, silent := range svc.open {
		if silent != nil {
			svc.came[name] = silenced
		}
	}
}

// recallBrokers asks all name servers for the brokers that they remember, beside Run so that a slow one delays no question.
func (svc *Service) recallBrokers(results chan<- map[string][]string) {
	for stop := svc.o.Tasks.Stopping(); ; {
		select {
		case <-stop:
			return
		case <-svc.recall:
		}
		if remembered, _, err := svc.o.Registrar.Remembered(false); err == nil {
			select {
			case <-stop:
			case results <- remembered:
			}
		}
	}
}

// unplacedBy returns the brokers that miss questions and may be known only to a name server that has not answered, because
// the others have lost their disks. since is that of askedFrom.
func (svc *Service) unplacedBy(remembered map[string][]string, blank int, since int64) []string {
	answers := len(remembered[svc.o.Config.Broker().BrokerName])
	if answers == 0 || answers+blank >= len(svc.o.Registrar.Servers()) {
		return nil
	}
	return slices.DeleteFunc(svc.o.Stale.AskedBrokers(), func(name string) bool {
		p := svc.peers[name]
		return remembered[name] != nil || p != nil && p.up || cmp.Or(since, svc.o.Stale.UnaskedSince(name)) == 0
	})
}

func (svc *Service) isPlaced(broker string) bool { return !slices.Contains(svc.unplaced, broker) }

// awaitUnplaced treats the unplaced brokers as silent brokers of every new topic, and names them if there is one.
func (svc *Service) awaitUnplaced() error {
	if len(svc.unplaced) == 0 {
		return nil
	}
	var topics []string
	for _, t := range svc.o.Topics.All() {
		if svc.isNew(t.Name) {
			topics = append(topics, t.Name)
		}
	}
	for _, broker := range svc.unplaced {
		svc.keepOpen(topics, broker)
	}
	if len(topics) == 0 {
		return nil
	}
	return fmt.Errorf("%s: only a name server that does not answer may know it", strings.Join(svc.unplaced, ", "))
}

// missedBy returns the brokers that are down and have missed questions. Only a name server that knows a broker can tell that
// it is gone, so one that no answer names keeps its topics for newFor. Unless remembered is complete, it only adds brokers.
func (svc *Service) missedBy(last map[string]missed, since int64, remembered map[string][]string,
	complete bool) map[string]missed {
	next, now := map[string]missed{}, svc.o.Clock.Now()
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(last)), maps.Keys(remembered)) {
		m, wasDown := last[name]
		m.since, m.absence = cmp.Or(svc.o.Stale.UnaskedSince(name), since), !svc.answered[name]
		p, isSelf := svc.peers[name], name == svc.o.Config.Broker().BrokerName
		if _, done := next[name]; done || isSelf || m.since == 0 || p != nil && p.up && !(wasDown && p.behind) {
			continue
		} else if complete || !wasDown {
			if topics, err := svc.o.Registrar.PlacedOn(name, remembered[name]); err == nil {
				m.topics, m.named = topics, now
			}
		}
		if len(m.topics) > 0 && (!complete || now.Sub(m.named) < newFor) {
			next[name], svc.relist = m, svc.relist || !wasDown
		}
	}
	return next
}

// noteUnanswered is called before a round's questions, which may take long, after them, and with the complete result of
// recallBrokers. Unless since is 0, the brokers that are down miss those questions. It reads a topic's first message
// again only if the topic has changed, or the brokers have.
func (svc *Service) noteUnanswered(changed map[string]bool, since int64, remembered map[string][]string, complete bool) {
	last := svc.unanswered.Load()
	next := &unanswered{svc.missedBy(last.brokers, since, remembered, complete), map[string]int64{}}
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
	if complete {
		svc.began.CompareAndSwap(svc.listedIn, 0)
	}
	svc.storeUnanswered(next)
}

// storeUnanswered leaves the next master one time that covers all topics. A master that is not informed yet only adds to it.
func (svc *Service) storeUnanswered(u *unanswered) {
	var since int64
	if began := svc.began.Load(); began != 0 {
		if since = svc.o.Stale.UnansweredSince(); began != svc.listedIn {
			since = clock.Earlier(since, began)
		}
	}
	for _, owed := range u.topics {
		since = clock.Earlier(since, owed)
	}
	for name := range svc.open {
		if svc.openSince(name) != 0 && svc.isNew(name) {
			since = clock.Earlier(since, svc.storedFrom(name))
		}
	}
	if svc.setUnanswered(since) {
		svc.o.Stale.Save()
	}
}

// setUnanswered stores a time in ms, or that of an earlier change that awaits its question, and reports whether it has.
func (svc *Service) setUnanswered(since int64) bool {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for _, came := range svc.came {
		since = clock.Earlier(since, came)
	}
	stored := svc.o.Stale.UnansweredSince()
	creeps := stored <= since && since-stored < newFor.Milliseconds() // as an empty topic's time does with each round
	if creeps || svc.o.Self.IsSlave() {
		return false
	}
	svc.o.Stale.SetUnanswered(since)
	return true
}

// owedFor returns from when on, in ms, the questions that some brokers have missed concern a topic's messages, or 0.
func (svc *Service) owedFor(brokers map[string]missed, name string) (since int64) {
	for _, m := range brokers {
		_, has := slices.BinarySearch(m.topics, name)
		_, near := slices.BinarySearch(m.topics, svc.o.Config.Broker().BrokerClusterName) // each broker has such a topic
		if has && m.absence || (has || near) && svc.firstStoreTime(name) >= m.since {
			since = clock.Earlier(since, m.since)
		}
	}
	return since
}
