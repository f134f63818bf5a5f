package newqueues

import (
	"cmp"
	"fmt"
	"maps"

	"skylark/broker/internal/stale"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// A broadcasting consumer whose topic is in no route sends its heartbeats only to the brokers of its other topics. Those
// lack the topic, so no question about it reaches them. They are asked with each such question, and after an absence.
// Likewise, only the brokers of a deleted topic know its stopped groups, and it may be made again elsewhere.

// openEarly has a broker asked for such consumers, which are owed the messages from a time in ms on at most.
func (p *peer) openEarly(since int64) { p.early = min(cmp.Or(p.early, since), since) }

// askForEarly leaves a broker that has failed to the next tick, since it would delay each new topic.
func (svc *Service) askForEarly(aboutTopic, periodic bool) (failure error) {
	for name, p := range svc.peers {
		if aboutTopic && svc.isUpInCluster(p) {
			p.openEarly(svc.o.Clock.Millis() - newFor.Milliseconds())
		}
		if p.early == 0 || !p.up || p.silent && !periodic {
			continue
		}
		theirs, err := svc.readersOn(p.data, &insight.ReadersHeader{Early: true})
		if err == nil {
			err = svc.awaitFormer(p.data, theirs.Former, p.early)
		}
		if p.silent = err != nil; p.silent {
			failure = fmt.Errorf("%s: %w", name, err)
			continue
		}
		svc.adoptEarly(theirs.Early, p.early)
		p.early = 0
	}
	return failure
}

// awaitFormer owes all messages of the topics that began here from a time in ms on to the groups of their deleted namesakes.
func (svc *Service) awaitFormer(other *body.BrokerData, former []insight.Reader, earliest int64) error {
	var list []stale.Subscriber
	var groups []string
	for _, r := range former {
		if svc.isOrdinary(r.Topic) && svc.o.Writable(r.Topic) == nil && !insight.IsOwnGroup(r.Group) &&
			!svc.hasAllOffsets(r.Group, r.Topic) && !svc.o.Stale.Consumed(r.Group, r.Topic) &&
			svc.firstStoreTime(r.Topic) >= earliest {
			list, groups = append(list, stale.Subscriber{Group: r.Group, Topic: r.Topic}), append(groups, r.Group)
		}
	}
	if len(list) > 0 && !svc.o.Self.IsSlave() {
		svc.o.Stale.OweAll(list)
		svc.o.Stale.Save()
	}
	return svc.createGroupsOf(other, groups)
}

// adoptEarly does what the heartbeats of some consumers would have done here, unless this broker knows them.
func (svc *Service) adoptEarly(list []insight.EarlyReader, earliest int64) {
	if len(list) == 0 || svc.o.Self.IsSlave() {
		return
	}
	known, adopted := svc.listed(""), map[stale.Reader]int64{}
	for _, e := range list {
		r := stale.Reader{Group: e.Group, ClientID: e.Client, Topic: e.Topic}
		if !known[e.Reader] && svc.isOrdinary(r.Topic) && svc.o.Writable(r.Topic) == nil && svc.o.Stale.IdleSince(r) == 0 {
			since := e.Since // drains do not wait for stale.Always, so it is kept wherever it owes no more
			if since != stale.Always || svc.firstStoreTime(r.Topic) < earliest {
				since = max(since, earliest)
			}
			adopted[r.BeforeTopic()] = since
		}
	}
	svc.o.Stale.AddIdleEach(maps.All(adopted))
}
