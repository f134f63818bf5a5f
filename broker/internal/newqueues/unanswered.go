package newqueues

import (
	"maps"

	"skylark/codec"
)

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
}

// noteUnanswered follows noteAsked. It looks a topic up again only if that has changed, or the brokers have. After an
// error, what was owed stays so.
func (svc *Service) noteUnanswered(changed map[string]bool) error {
	remembered, err := svc.o.Registrar.Shares(codec.AutoCreateTopicKey) // those of any topic name all brokers
	if err != nil {
		return err
	}
	last, next := svc.unanswered.Load(), &unanswered{map[string]missed{}, map[string]int64{}}
	for name, share := range remembered {
		_, wasDown := last.brokers[name]
		since := svc.o.Stale.UnaskedSince(name)
		if since != 0 && name != svc.o.Config.Broker().BrokerName && (!share.Current || wasDown) {
			next.brokers[name] = missed{since, !svc.answered[name]}
		}
	}
	if len(next.brokers) > 0 {
		same := maps.Equal(last.brokers, next.brokers)
		for _, t := range svc.o.Topics.All() {
			since, known := last.topics[t.Name]
			if !same || !known || changed[t.Name] {
				if since, err = svc.owedFor(next.brokers, t.Name); err != nil {
					return err
				}
			}
			next.topics[t.Name] = since
		}
	}
	svc.unanswered.Store(next)
	return nil
}

// owedFor returns the entry of a topic.
func (svc *Service) owedFor(brokers map[string]missed, name string) (owed int64, err error) {
	if !svc.isOrdinary(name) || svc.o.Writable(name) != nil {
		return 0, nil
	}
	first, concerned := svc.firstStoreTime(name), maps.Clone(brokers)
	if maps.DeleteFunc(concerned, func(_ string, m missed) bool { return !m.absence && first < m.since }); len(concerned) == 0 {
		return 0, nil
	}
	shares, err := svc.o.Registrar.Shares(name)
	for broker, m := range concerned {
		if shares[broker].Queues > 0 {
			owed = earlier(owed, m.since)
		}
	}
	return owed, err
}

// earlier returns the earlier of two times, of which 0 is none.
func earlier(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
