// Package newqueues has the consumers of a topic begin its new queues at their first messages, even if they are stopped.
//
// A broker knows only its own consumers. When a topic spreads to it, it would take a stopped one for new, and start it at
// the end. So it asks the topic's other brokers while the topic is still new here. Later, a consumer that has just begun
// elsewhere could not be told from an old one, and would get the whole history. Only a broker that was down
// is asked later, when it returns.
package newqueues

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/conn"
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
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/queuestart"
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
	Access    *access.Service
	Consumers *conn.ConsumerManager
	Registrar *registry.Registrar
	// Writable refuses the topics whose offsets come from a mirror.
	Writable func(topic string) error
}

// Service asks in the background, so that another broker's failure hardly delays the creation of a topic.
type Service struct {
	o            Options
	wake, recall chan struct{}
	storeAgain   chan struct{} // for KeepDenials

	unanswered atomic.Pointer[unanswered] // never nil
	// began is when this replica became the master, in ms. It is 0 once the master has put its first questions and knows which
	// brokers are down, so that unanswered is complete.
	began atomic.Int64
	// failing says that a question has failed since the last periodic round began.
	failing atomic.Bool

	mu          sync.Mutex
	changed     map[string]bool  // since the last round; false until the name servers have been told
	came        map[string]int64 // when each topic was first changed since its last answered question, in ms
	absentSince int64            // ms, if Returned was called since the last round

	// Only Run uses the rest. A new master starts them afresh, and so asks again.
	open     map[string][]string // by topic with an open question: the brokers that have yet to answer, or nil for all
	peers    map[string]*peer    // by broker name
	absence  *absence            // the last one, for newFor after it
	answered map[string]bool     // the brokers that have had no question left at some time since then
	listedIn int64               // the last value of began at which a round has listed the brokers; 0 on a slave
	unplaced []string            // see unplacedBy
	relist   bool                // a broker has just been taken for down, but may have registered after the last listing
}

// New returns a Service, which does nothing until Run.
func New(o Options) *Service {
	svc := &Service{o: o, wake: make(chan struct{}, 1), changed: map[string]bool{}, open: map[string][]string{},
		peers: map[string]*peer{}, answered: map[string]bool{}, came: map[string]int64{}, recall: make(chan struct{}, 1),
		storeAgain: make(chan struct{}, 1)}
	svc.unanswered.Store(new(unanswered))
	svc.began.Store(o.Clock.Millis())
	return svc
}

// Changing is told of topics that were created or changed, before the replicas and the name servers are. So the next master
// knows of the open question before any producer finds the queues. It does not wait.
func (svc *Service) Changing(topics []*topic.Topic) { svc.noteChange(topics, false) }

// Changed follows Changing when the name servers have been told. Only then is the question put, because a group may begin
// and stop on another broker until the routes have the new queues.
//
// It waits for the answers until they are overdue, unless a broker is known to fail. So in a healthy cluster, a consumer
// that starts after the change gets no earlier messages as a precaution.
func (svc *Service) Changed(topics []*topic.Topic) {
	svc.noteChange(topics, true)
	chans.Notify(svc.wake)
	if svc.o.Self.IsSlave() || svc.failing.Load() {
		return
	}
	tasks.Await(svc.o.Registrar.Context(), svc.o.Clock, answerMillis*time.Millisecond, func() bool {
		return !slices.ContainsFunc(topics, func(t *topic.Topic) bool { return svc.openSince(t.Name) > stale.Always })
	})
}

func (svc *Service) noteChange(topics []*topic.Topic, registered bool) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	now, asks := svc.o.Clock.Millis(), !svc.o.Self.IsSlave() && len(svc.o.Registrar.Servers()) > 0
	for _, t := range topics {
		if _, waits := svc.changed[t.Name]; !waits && !svc.isOrdinary(t.Name) { // one that waits may be deleted by now
			continue
		}
		svc.changed[t.Name] = svc.changed[t.Name] || registered
		if _, open := svc.came[t.Name]; !open {
			svc.came[t.Name] = now
		}
		if asks && svc.o.Stale.UnansweredSince() == 0 {
			svc.o.Stale.SetUnanswered(now)
		}
	}
}

// takeChanges returns the topics whose questions are due, and the argument of Returned.
func (svc *Service) takeChanges() (changed map[string]bool, absentSince int64) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	changed, svc.changed = svc.changed, map[string]bool{}
	for name, registered := range changed {
		if !registered {
			svc.changed[name] = false
			delete(changed, name)
		}
	}
	absentSince, svc.absentSince = svc.absentSince, 0
	return changed, absentSince
}

// Run works until the broker stops.
func (svc *Service) Run() {
	t := svc.o.Clock.NewTicker(interval)
	defer t.Stop()
	recalled := make(chan map[string][]string)
	svc.o.Tasks.Go(func() { svc.recallBrokers(recalled) })
	for {
		select {
		case <-svc.o.Tasks.Stopping():
			return
		case <-svc.wake:
			svc.round(false)
		case <-t.C():
			svc.round(true)
		case remembered := <-recalled:
			if svc.listedIn != 0 {
				svc.noteUnanswered(nil, 0, remembered, true)
			}
		}
		if svc.relist {
			svc.relist = false
			svc.round(true)
		}
	}
}

func (svc *Service) round(periodic bool) {
	changed, absentSince := svc.takeChanges()
	began := svc.began.Load()
	if svc.o.Self.IsSlave() || svc.o.Self.CheckTables() != nil || len(svc.o.Registrar.Servers()) == 0 {
		clear(svc.open)
		clear(svc.peers)
		clear(svc.answered)
		svc.absence, svc.unplaced, svc.listedIn = nil, nil, 0
		svc.unanswered.Store(new(unanswered))
		svc.began.CompareAndSwap(began, svc.o.Clock.Millis()) // name servers may be configured later
		svc.stopAwaitingEveryone()
		svc.noteOpen(nil)
		return
	}
	if len(changed) > 0 {
		svc.o.Stale.Save() // for a broker without replicas, which may be killed while it waits for an answer
	}
	if began != 0 && began != svc.listedIn { // clients with cached routes need no registration
		absentSince = clock.Earlier(absentSince, began)
	}
	svc.updateAbsence(absentSince)
	maps.DeleteFunc(changed, func(name string, _ bool) bool { return !svc.isNew(name) })
	for name := range changed {
		svc.open[name] = nil
	}
	if periodic {
		maps.DeleteFunc(svc.open, func(name string, _ []string) bool { return svc.o.Topics.Get(name) == nil })
		svc.o.Stale.StopAwaiting(svc.hasArrived)
	}
	var failure error
	// Also between the ticks, because a broker that the routes lack now may be back before the next.
	since := svc.askedFrom(len(changed) > 0, absentSince != 0)
	checks := periodic || since != 0
	if checks {
		failure = svc.checkBrokers(svc.absence != nil && (periodic || absentSince != 0), func() {
			if svc.listedIn = cmp.Or(began, svc.listedIn); since != 0 || len(svc.open) > 0 { // its broker may have gone
				remembered, blank, _ := svc.o.Registrar.Remembered(true) // recallBrokers asks again
				svc.noteUnanswered(changed, since, remembered, false)
				svc.unplaced = svc.unplacedBy(remembered, blank, since)
			}
		})
	}
	due := slices.Collect(maps.Keys(changed)) // a silent broker would otherwise delay each new topic
	if periodic || began != 0 {
		due = slices.Collect(maps.Keys(svc.open))
	}
	failure = cmp.Or(svc.askAbout(due, periodic), failure)
	failure = cmp.Or(failure, svc.awaitUnplaced())
	svc.noteAsked(since)
	if checks {
		svc.noteUnanswered(changed, 0, nil, false)
		chans.Notify(svc.recall)
	}
	svc.noteOpen(due)
	svc.storeUnanswered(svc.unanswered.Load())
	if failure != nil && !svc.failing.Load() && svc.o.Registrar.Context().Err() == nil {
		svc.o.Log.Warn("the consumer groups on other brokers are not known yet; "+
			"a group without offsets may start at the end here until they are", "error", failure)
	}
	svc.failing.Store(failure != nil || svc.failing.Load() && !periodic)
}

// isNew reports whether this broker has never had a message of a topic that is older than newFor.
func (svc *Service) isNew(name string) bool {
	return svc.isOrdinary(name) && svc.o.Clock.Millis()-svc.firstStoreTime(name) < newFor.Milliseconds()
}

// isOrdinary reports whether this broker has a topic, and its consumers may start at the end.
func (svc *Service) isOrdinary(name string) bool {
	return !svc.o.Topics.IsSystem(name) && !codec.IsRetryTopic(name) && !codec.IsLMQ(name) && svc.o.Topics.Get(name) != nil
}

// firstStoreTime returns the time in ms of a topic's first message here: now if none is shown, and 1 if it is gone. It may
// be too late, so storedFrom takes its place wherever a later time would owe consumers less.
func (svc *Service) firstStoreTime(name string) int64 {
	first := svc.o.Clock.Millis()
	for _, id := range svc.o.Store.Queues(name) {
		if svc.o.Store.MaxOffset(name, id) > 0 {
			first = min(first, max(svc.o.Store.StoreTimeOf(name, id, 0), 1))
		}
	}
	return first
}

// storedFrom returns a time in ms that none of a topic's messages here precedes.
func (svc *Service) storedFrom(name string) int64 {
	first := svc.o.Clock.Millis()
	for _, id := range svc.o.Store.Queues(name) {
		if millis, ok := queuestart.StoredFrom(svc.o.Store, name, id, 0); ok {
			first = min(first, millis)
		}
	}
	return first
}

// Adding is told of a topic's further queues before they are stored, so that no crash leaves them without their readers.
// It may wait for the disk.
func (svc *Service) Adding(name string, ids []int32) {
	if len(ids) > 0 {
		svc.owe(svc.readersOf(name), ids, svc.o.Clock.Millis())
		svc.awaitInHidden(name, ids)
		svc.o.Stale.Save()
	}
}

// readersOf includes the broadcasting consumers that only other brokers have named, which are not on the roster here.
func (svc *Service) readersOf(name string) []insight.Reader {
	named := map[insight.Reader]bool{}
	for r := range svc.o.Stale.AllIdle() {
		if r.Topic == name && r != r.BeforeTopic() {
			named[insight.Reader{Group: r.Group, Topic: name, Client: r.ClientID}] = true
		}
	}
	return slices.AppendSeq(svc.o.Roster.List(name), maps.Keys(named))
}

// awaitInHidden records the groups that have begun a topic while some queues were hidden. Such a queue's first message
// is older than they are, so they would not take it for new.
func (svc *Service) awaitInHidden(name string, ids []int32) {
	t, since := svc.o.Topics.Get(name), svc.o.Clock.Millis()
	used := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return svc.o.Store.NextOffset(name, id) == 0 })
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
	if static := svc.o.Statics.Get(r.Topic); static != nil && svc.o.Self.ServesAsMaster() {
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
