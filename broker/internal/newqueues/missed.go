package newqueues

import (
	"fmt"
	"slices"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// A broker that is down misses the questions about new topics and absences. No consumer has begun on it meanwhile, so it can
// be asked at its return, however late that is.

// noteAsked records which brokers have a question left.
func (svc *Service) noteAsked(topicCame, returned bool) {
	a, since := svc.absence, int64(0)
	if topicCame {
		since = svc.o.Clock.Millis() - newFor.Milliseconds() // it may have messages already
	}
	if returned && a != nil && (since == 0 || a.since < since) {
		since = a.since
	}
	done := slices.DeleteFunc(slices.Clone(svc.brokers), func(name string) bool {
		return svc.topicAwaits(name) || a.awaits(name) || slices.Contains(svc.behind, name)
	})
	if !svc.o.Self.IsSlave() {
		svc.o.Stale.NoteAsked(done, since)
		svc.o.Stale.Save()
	}
}

// topicAwaits reports whether a broker may have yet to answer about some topic. Another one's silence must not count, or it
// would be asked again at each restart, and the groups that have just begun there would get the whole history here.
func (svc *Service) topicAwaits(broker string) bool {
	for name, done := range svc.answered {
		if awaited := svc.awaited[name]; !done && (awaited == nil || slices.Contains(awaited, broker)) {
			return true
		}
	}
	return false
}

// reopenQuestions has brokers that are back asked what they have missed.
func (svc *Service) reopenQuestions(back []string) {
	back = slices.DeleteFunc(back, func(name string) bool { return svc.o.Stale.UnaskedSince(name) == 0 })
	if len(back) == 0 {
		return
	}
	svc.behind = append(svc.behind, back...)
	for _, t := range svc.o.Topics.All() {
		if _, asksAll := svc.answered[t.Name]; asksAll && svc.awaited[t.Name] == nil || !svc.isOrdinary(t.Name) {
			continue
		}
		first := svc.firstStoreTime(t.Name)
		for _, name := range back {
			if first >= svc.o.Stale.UnaskedSince(name) {
				svc.answered[t.Name], svc.awaited[t.Name] = false, append(svc.awaited[t.Name], name)
			}
		}
	}
}

// askBehind awaits the groups of the brokers that are back. One that has gone again is asked at its next return.
func (svc *Service) askBehind(brokers map[string]*body.BrokerData) (failure error) {
	svc.behind = slices.DeleteFunc(svc.behind, func(name string) bool {
		if !slices.Contains(svc.brokers, name) {
			return true
		}
		err := svc.awaitGroupsOf(bestAddr(brokers[name]), svc.o.Stale.UnaskedSince(name))
		if err != nil && !client.IsResponse(err, codec.RespNoPermission) {
			failure = fmt.Errorf("%s: %w", name, err)
			return false
		}
		return true
	})
	return failure
}
