package newqueues

import "maps"

// A broker that is down and has missed a question may know any group that has no offset here. So until it answers, or the
// name servers forget it, every such group is owed what that answer could bring it in the topics that both brokers have.

// unanswered is what is owed for that reason. It does not change once it is published.
type unanswered struct {
	brokers map[string]missed
	topics  map[string]int64 // from when each topic's messages are owed, in ms; 0 if none are
}

// missed is the questions that a broker has left open.
type missed struct {
	since   int64 // ms
	absence bool  // they include that about this master's last absence, which concerns the older topics too
	topics  map[string]bool
}

func (m missed) equal(other missed) bool {
	return m.since == other.since && m.absence == other.absence && maps.Equal(m.topics, other.topics)
}

// noteUnanswered follows noteAsked. It reads a topic's first message again only if the topic has changed, or the brokers
// have. After an error, what was owed stays so.
func (svc *Service) noteUnanswered(changed map[string]bool) error {
	remembered, err := svc.o.Registrar.Remembered()
	if err != nil {
		return err
	}
	delete(remembered, svc.o.Config.Broker().BrokerName)
	last, next := svc.unanswered.Load(), &unanswered{map[string]missed{}, map[string]int64{}}
	for name := range remembered {
		_, wasDown := last.brokers[name]
		p, m := svc.peers[name], missed{since: svc.o.Stale.UnaskedSince(name), absence: !svc.answered[name]}
		if m.since == 0 || p != nil && p.up && !(wasDown && p.behind) {
			continue
		}
		if m.topics, err = svc.o.Registrar.PlacedOn(name); err != nil {
			return err
		}
		if maps.DeleteFunc(m.topics, func(t string, _ bool) bool { return !svc.isOrdinary(t) }); len(m.topics) > 0 {
			next.brokers[name] = m
		}
	}
	same := maps.EqualFunc(last.brokers, next.brokers, missed.equal)
	for _, m := range next.brokers {
		for name := range m.topics {
			if same && !changed[name] {
				next.topics[name] = last.topics[name]
			} else if svc.o.Writable(name) == nil && (m.absence || svc.firstStoreTime(name) >= m.since) {
				next.topics[name] = earlier(next.topics[name], m.since)
			}
		}
	}
	svc.unanswered.Store(next)
	return nil
}

// earlier returns the earlier of two times, of which 0 is none.
func earlier(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
