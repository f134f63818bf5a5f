package newqueues

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
)

// A broker that is down misses the questions about new topics and absences. No consumer has begun on it meanwhile, so it can
// be asked at its return, however late that is. The table of stale offsets stores since when each has missed questions.

// peer is what this master knows of another replica group.
type peer struct {
	up      bool     // the name servers listed its master last, from which the routes get its topics
	behind  bool     // it has missed a question, and has not named its groups since its return
	absence progress // of the question about this master's last absence
	early   int64    // ms, while the question about consumers that are older than their topics is open
	silent  bool     // its last answer to that has failed
	data    *body.BrokerData
}

func (svc *Service) isUpInCluster(p *peer) bool {
	return p.up && p.data.Cluster == svc.o.Config.Broker().BrokerClusterName
}

type progress int

const (
	unasked progress = iota
	asked
	heard // it has answered before settleTime
	final
)

// checkBrokers reads the list of brokers, calls listed, and asks those for their groups that have yet to name them. With
// wasAbsent, that includes the question about the last absence.
func (svc *Service) checkBrokers(wasAbsent bool, listed func()) (failure error) {
	others, err := svc.o.Registrar.OtherBrokers()
	if err != nil { // the next tick tries again
		if wasAbsent {
			svc.awaitEveryone()
		}
		return nil
	}
	svc.noteReturns(others)
	listed()
	settled := wasAbsent && svc.isSettled()
	unrelated := map[string]bool{svc.o.Config.Broker().BrokerClusterName: false}
	for name, d := range others {
		p := svc.peers[name]
		due := wasAbsent && (p.absence == unasked || settled && p.absence != final)
		if !due && !p.behind || len(d.BrokerAddrs) == 0 {
			continue
		}
		if _, known := unrelated[d.Cluster]; !known {
			topics, err := svc.o.Registrar.TopicsOf(d.Cluster) // in doubt, its brokers are asked
			unrelated[d.Cluster] = err == nil && !slices.ContainsFunc(topics, svc.isOrdinary)
		}
		if unrelated[d.Cluster] {
			p.behind, p.absence = false, final
		} else if err := svc.askPeer(name, d, due, settled); err != nil {
			failure = fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, p := range svc.peers {
		settled = settled && (p.absence == unasked || p.absence == final)
	}
	if settled {
		svc.stopAwaitingEveryone()
	}
	return failure
}

// askPeer puts the questions that a broker has missed and, with aboutAbsence, that about the last absence in one request.
// A refusal counts as an answer.
func (svc *Service) askPeer(name string, other *body.BrokerData, aboutAbsence, settled bool) error {
	p, since := svc.peers[name], int64(math.MaxInt64)
	if p.behind {
		since = svc.o.Stale.UnaskedSince(name)
	}
	if aboutAbsence {
		svc.awaitEveryone()
		since, p.absence = min(since, svc.absence.since), max(p.absence, asked)
	}
	err := svc.awaitGroupsOf(other, since)
	if err != nil && !client.IsDenial(err) {
		return err
	}
	p.openEarly(since)
	if p.behind = false; aboutAbsence && settled {
		p.absence = final
	} else if aboutAbsence {
		p.absence = heard
	}
	return err
}

// noteReturns updates the peers. A broker that was down was in no route, so its return opens questions about topics: those
// about the new ones to all brokers, and those about the topics that it has missed to itself.
func (svc *Service) noteReturns(others map[string]*body.BrokerData) {
	for name := range others {
		svc.peers[name] = cmp.Or(svc.peers[name], new(peer))
	}
	var back []string
	for name, p := range svc.peers {
		up := others[name] != nil && others[name].BrokerAddrs[codec.MasterID] != ""
		if p.data = others[name]; up != p.up { // one that has gone again is asked at its next return
			p.up, p.behind = up, up && svc.o.Stale.UnaskedSince(name) != 0
			if up {
				back = append(back, name)
			}
		}
		if others[name] == nil && svc.absence == nil {
			delete(svc.peers, name)
		}
	}
	if len(back) == 0 {
		return
	}
	for _, t := range svc.o.Topics.All() {
		if only, open := svc.open[t.Name]; svc.isNew(t.Name) {
			svc.open[t.Name] = nil
		} else if svc.isOrdinary(t.Name) && (!open || only != nil) {
			first := svc.firstStoreTime(t.Name)
			for _, name := range back {
				if svc.peers[name].behind && first >= svc.o.Stale.UnaskedSince(name) {
					svc.open[t.Name] = append(svc.open[t.Name], name)
				}
			}
		}
	}
}

// askedFrom returns the time in ms from which on a round's new questions concern the messages here, or 0 if it has none.
func (svc *Service) askedFrom(topicCame, returned bool) (since int64) {
	if topicCame {
		since = svc.o.Clock.Millis() - newFor.Milliseconds() // it may have messages already
	}
	if returned && svc.absence != nil {
		since = clock.Earlier(since, svc.absence.since)
	}
	if returned && svc.began.Load() != 0 { // the last master may have failed before it knew who would miss its questions
		since = clock.Earlier(since, svc.o.Stale.UnansweredSince())
	}
	return since
}

// noteAsked stores which brokers have a question left. since is that of askedFrom.
func (svc *Service) noteAsked(since int64) {
	var done []string
	for name, p := range svc.peers {
		if p.up && !p.behind && p.early == 0 && !svc.absence.awaits(p) && !svc.topicAwaits(name) {
			done, svc.answered[name] = append(done, name), true
		}
	}
	if !svc.o.Self.IsSlave() {
		svc.o.Stale.NoteAsked(done, since)
		svc.o.Stale.Save()
	}
}

// topicAwaits reports whether a broker may have yet to answer about some topic. Another one's silence must not count, or it
// would be asked again at each restart, and the groups that have just begun there would get the whole history here.
func (svc *Service) topicAwaits(broker string) bool {
	for _, only := range svc.open {
		if only == nil || slices.Contains(only, broker) {
			return true
		}
	}
	return false
}
