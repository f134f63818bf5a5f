// Package newqueues has the consumers of a topic begin its new queues at their first messages, even if they are stopped.
//
// A broker knows only its own consumers. When a topic spreads to it, it would take a stopped one for new, and start it at
// the end. So it asks the topic's other brokers while the topic is still new here. Later, a consumer that has just begun
// elsewhere could not be told from an old one, and would get the whole history. Only a broker that was down
// is asked later, when it returns.
package newqueues

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"skylark/broker/group"
	"skylark/broker/internal/local"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/store"
)

const (
	// newFor is how long a topic counts as new after its first message on this broker.
	newFor = time.Hour
	// interval is how often a failed question is repeated, and the name servers are asked for brokers that have come back.
	interval = 10 * time.Second
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set
	Clock     clock.Clock
	Log       *slog.Logger
	Self      *local.State
	Tasks     *tasks.Group
	Store     *store.MessageStore
	Topics    *topic.Manager
	Statics   *statictopic.Manager
	Groups    *group.Manager
	Offsets   *offset.Manager
	Roster    *roster.Table
	Stale     *stale.Table
	Registrar *registry.Registrar
	// Writable refuses the topics whose offsets come from a mirror.
	Writable func(topic string) error
}

// Service asks in the background, so that no broker's failure delays the creation of a topic.
type Service struct {
	o    Options
	wake chan struct{}

	mu          sync.Mutex
	changed     map[string]bool // since the last round
	absentSince int64           // ms, if Returned was called since the last round

	// Only Run uses the rest. A new master starts them afresh, and so asks again.
	answered map[string]bool     // by new topic: whether all its brokers have answered
	awaited  map[string][]string // by topic: the brokers that have not, if only those are to be asked
	brokers  []string            // the other brokers that the name servers listed last
	absence  *absence            // the last one, for newFor after it
	behind   []string            // the brokers that have missed a question, and have not named their groups since
	failing  bool
}

// New returns a Service, which does nothing until Run.
func New(o Options) *Service {
	return &Service{o: o, wake: make(chan struct{}, 1), changed: map[string]bool{}}
}

// Changed is told of topics that were created or changed. It does not wait.
func (svc *Service) Changed(topics []*topic.Topic) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for _, t := range topics {
		svc.changed[t.Name] = true
	}
	chans.Notify(svc.wake)
}

// Run works until the broker stops.
func (svc *Service) Run() {
	t := svc.o.Clock.NewTicker(interval)
	defer t.Stop()
	for {
		select {
		case <-svc.o.Tasks.Stopping():
			return
		case <-svc.wake:
			svc.round(false)
		case <-t.C():
			svc.round(true)
		}
	}
}

func (svc *Service) round(periodic bool) {
	svc.mu.Lock()
	changed, absentSince := svc.changed, svc.absentSince
	svc.changed, svc.absentSince = map[string]bool{}, 0
	svc.mu.Unlock()
	if svc.o.Self.IsSlave() || svc.o.Self.CheckTables() != nil || len(svc.o.Registrar.Servers()) == 0 {
		svc.answered, svc.awaited, svc.brokers, svc.absence, svc.behind = nil, nil, nil, nil, nil
		svc.stopAwaitingEveryone()
		return
	}
	svc.updateAbsence(absentSince)
	if svc.answered == nil {
		svc.answered, svc.awaited = map[string]bool{}, map[string][]string{}
		for _, t := range svc.o.Topics.All() {
			if svc.isNew(t.Name) {
				svc.answered[t.Name] = true // until another broker is listed
			}
		}
	}
	maps.DeleteFunc(changed, func(name string, _ bool) bool { return !svc.isNew(name) })
	for name := range changed {
		svc.askAll(name)
	}
	due := changed
	if periodic {
		maps.DeleteFunc(svc.answered, func(name string, _ bool) bool { return svc.o.Topics.Get(name) == nil })
		maps.DeleteFunc(svc.awaited, func(name string, _ []string) bool { return svc.o.Topics.Get(name) == nil })
		svc.o.Stale.StopAwaiting(svc.hasArrived)
		due = svc.answered
	}
	var failure error
	// Also between the ticks, because a broker that the routes lack now may be back before the next.
	wasAbsent := svc.absence != nil && (periodic || absentSince != 0)
	if wasAbsent || len(due) > 0 || periodic && svc.o.Stale.UnaskedSince("") != 0 {
		failure = svc.checkBrokers(wasAbsent)
	}
	failure = cmp.Or(svc.askAbout(due), failure)
	svc.noteAsked(len(changed) > 0, absentSince != 0)
	if failure != nil && !svc.failing && svc.o.Registrar.Context().Err() == nil {
		svc.o.Log.Warn("the consumer groups on other brokers are not known yet; "+
			"a group without offsets may start at the end here until they are", "error", failure)
	}
	svc.failing = failure != nil || svc.failing && !periodic
}

// askAbout asks about those of some topics that still lack an answer.
func (svc *Service) askAbout(topics map[string]bool) (failure error) {
	silent := map[string]error{}
	for name := range topics {
		if svc.answered[name] {
			continue
		}
		err := svc.ask(name, silent)
		if svc.answered[name] = err == nil; err != nil {
			failure = fmt.Errorf("topic %s: %w", name, err)
		}
		if errors.Is(err, registry.ErrNoRoute) {
			break
		}
	}
	return failure
}

// checkBrokers reads the list of brokers once, for the new topics and for the last absence.
func (svc *Service) checkBrokers(wasAbsent bool) error {
	others, err := svc.o.Registrar.OtherBrokers()
	if err != nil { // the next tick tries again
		if wasAbsent {
			svc.awaitEveryone()
		}
		return nil
	}
	svc.noteReturns(slices.DeleteFunc(slices.Collect(maps.Keys(others)), func(name string) bool {
		return others[name].BrokerAddrs[codec.MasterID] == "" // the routes get its topics from its master
	}))
	if err = svc.askBehind(others); wasAbsent {
		err = cmp.Or(svc.askAfterAbsence(others), err)
	}
	return err
}

// noteReturns has the new topics asked about again if a broker has appeared. One that was down was in no route.
func (svc *Service) noteReturns(names []string) {
	back := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(svc.brokers, name) })
	if svc.brokers = names; len(back) == 0 {
		return
	}
	for name, done := range svc.answered {
		if svc.isNew(name) {
			svc.askAll(name)
		} else if done {
			delete(svc.answered, name)
		}
	}
	svc.reopenQuestions(back)
}

// askAll discards the answers about a topic.
func (svc *Service) askAll(name string) {
	svc.answered[name] = false
	delete(svc.awaited, name)
}

// isNew reports whether this broker has never had a message of a topic that is older than newFor.
func (svc *Service) isNew(name string) bool {
	return svc.isOrdinary(name) && svc.o.Clock.Millis()-svc.firstStoreTime(name) < newFor.Milliseconds()
}

// isOrdinary reports whether this broker has a topic, and its consumers may start at the end.
func (svc *Service) isOrdinary(name string) bool {
	return !svc.o.Topics.IsSystem(name) && !codec.IsRetryTopic(name) && !codec.IsLMQ(name) && svc.o.Topics.Get(name) != nil
}

// firstStoreTime returns the time in ms of a topic's first message here: now if there is none, and 1 if it is gone.
func (svc *Service) firstStoreTime(name string) int64 {
	first := svc.o.Clock.Millis()
	for _, id := range svc.o.Store.Queues(name) {
		if svc.o.Store.MaxOffset(name, id) > 0 {
			first = min(first, max(svc.o.Store.StoreTimeOf(name, id, 0), 1))
		}
	}
	return first
}

// Adding is told of a topic's further queues before they are stored, so that no crash leaves them without their readers.
// It may wait for the disk.
func (svc *Service) Adding(name string, ids []int32) {
	if len(ids) > 0 {
		svc.owe(svc.o.Roster.List(name), ids, svc.o.Clock.Millis())
		svc.awaitInHidden(name, ids)
		svc.o.Stale.Save()
	}
}

// awaitInHidden records the groups that have begun a topic while some queues were hidden. Such a queue's first message
// is older than they are, so they would not take it for new.
func (svc *Service) awaitInHidden(name string, ids []int32) {
	t, since := svc.o.Topics.Get(name), svc.o.Clock.Millis()
	used := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return svc.o.Store.MaxOffset(name, id) == 0 })
	if len(used) == 0 || t == nil || !svc.isOrdinary(name) || svc.o.Statics.Get(name) != nil {
		return
	} else if used[0] < t.Config.WriteQueueNums { // any of its messages may have come after a group began
		since = stale.Always
	}
	var list []stale.Subscriber
	for _, group := range svc.o.Offsets.GroupsOf(name) {
		if s := (stale.Subscriber{Group: group, Topic: name}); svc.lacksOffset(s, used) {
			list = append(list, s)
		}
	}
	svc.await(since, list...)
}

// OweTopic records that a broadcasting consumer has got nothing from a topic's queues on this master since a time in ms.
// The caller saves the table.
func (svc *Service) OweTopic(r insight.Reader, since int64) {
	_, ids := svc.ownQueues(r.Topic)
	if static := svc.o.Statics.Get(r.Topic); static != nil && !svc.o.Self.IsSlave() {
		ids = slices.Collect(maps.Keys(static.HostedQueues)) // also those that have moved here
	}
	svc.owe([]insight.Reader{r}, ids, since)
}

// owe records that the broadcasting consumers among some readers have got nothing from some queues since a time in ms.
func (svc *Service) owe(readers []insight.Reader, ids []int32, since int64) {
	if readers = slices.DeleteFunc(readers, func(r insight.Reader) bool { return r.Client == "" }); len(readers) == 0 {
		return
	}
	svc.o.Stale.AddIdle(since, func(yield func(stale.Reader) bool) {
		for _, id := range ids {
			for _, r := range readers {
				if !yield(stale.Reader{Group: r.Group, ClientID: r.Client, Topic: r.Topic, QueueID: id}) {
					return
				}
			}
		}
	})
}

// Range returns the queue ids from one up to, but without, another.
func Range(from, to int32) (ids []int32) {
	for id := from; id < min(to, topic.MaxQueueNums); id++ {
		ids = append(ids, id)
	}
	return ids
}
