package horizon

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store"
)

// interval is how often the horizons of reserve.time move.
const interval = 5 * time.Second

// Options lists everything that the package uses, except the store.
type Options struct {
	Config *config.Set
	FS     vfs.FS
	Clock  clock.Clock
	Log    *slog.Logger
	Topics *topic.Manager
}

// Service keeps the horizons of a store up to date.
type Service struct {
	o       Options
	store   *store.MessageStore
	marks   atomic.Pointer[marks]
	mend    bool // the file and its copy differed at the start
	changed func()
	due     chan struct{}
	// unconfirmed maps topics to the horizon of a purge that a failover may yet take back.
	unconfirmed sync.Map
	// own maps topics to their horizons without what is anticipated.
	own sync.Map

	mu       sync.Mutex // for changes, and what follows; it is held while the file is written
	age      ageClock
	ahead    marks // see Anticipate
	updating int   // calls of UpdateTopics
}

// Load reads the marks and writes nothing. Attach follows.
func Load(o Options) (*Service, error) {
	svc := &Service{o: o, changed: func() {}, due: make(chan struct{}, 1), age: ageClock{clock: o.Clock}}
	return svc, svc.load()
}

// Attach gives the horizons to a store that has not taken a message yet.
func (svc *Service) Attach(s *store.MessageStore) error {
	svc.store = s
	svc.publishAll()
	return svc.Cut(svc.LogEnd())
}

// Cut lowers the marks to the new end of the log. What is written there next was never purged.
func (svc *Service) Cut(end store.PhyOffset) error {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	changes := marks{}
	for name, m := range svc.all() {
		changes[name] = m.cutAt(end)
	}
	return svc.commit(changes)
}

// Start moves the queues' first offsets, and keeps doing so.
func (svc *Service) Start(g *tasks.Group, isSlave func() bool) {
	svc.mendFile()
	svc.warnOfInherited()
	svc.publishAll()
	svc.skipHidden(svc.all(), false, nil)
	svc.wake()
	g.Go(func() {
		t := svc.o.Clock.NewTicker(interval)
		defer t.Stop()
		for {
			select {
			case <-g.Stopping():
				return
			case <-svc.due:
			case <-t.C():
			}
			svc.publishAll()
			if svc.skipHidden(svc.all(), true, g.Stopping()); !isSlave() {
				svc.forgetDeleted()
			}
		}
	})
}

func (svc *Service) mendFile() {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.mend {
		svc.o.Log.Warn("a file differs from its copy, and both are written again", "file", svc.file().Path,
			"error", svc.save(svc.all()))
	}
}

func (svc *Service) wake() {
	chans.Notify(svc.due)
}

func (svc *Service) publishAll() {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.age.observe()
	for name := range svc.all() {
		svc.publish(name)
	}
}

// publish gives the store the later one of a topic's mark and its retention. mu is held.
func (svc *Service) publish(name string) {
	h := svc.all()[name].horizon()
	if d := svc.Enforced(svc.o.Topics.Get(name)); d > 0 {
		end := svc.store.MaxPhyOffset() // first, in case that the clock is set back
		if before := svc.age.before(d); svc.replaces(before, h) {
			h.Before, h.End = before, max(end, h.End)
		}
	}
	if svc.store.SetHorizon(name, svc.anticipated(name, h)); h.Before > 0 {
		svc.own.Store(name, h)
	} else {
		svc.own.Delete(name)
	}
}

// skipHidden moves the first offsets of topics and lite queues until stop is closed. It downloads nothing for a moving
// horizon, which would fetch every tiered object just before its deletion.
func (svc *Service) skipHidden(topics marks, download bool, stop <-chan struct{}) {
	var err error
	skip := func(name string, m mark) {
		if !chans.Closed(stop) {
			fixed := svc.store.Horizon(name) == m.horizon()
			err = cmp.Or(err, svc.store.SkipHidden(name, download && fixed && err == nil))
		}
	}
	for name, m := range topics {
		skip(name, m)
	}
	if len(topics) > 0 && svc.store.LightQueues() > 0 {
		for name := range svc.store.UnsortedTopics() {
			if parent, _, ok := codec.SplitLiteQueue(name); ok && topics[parent] != (mark{}) {
				skip(name, topics[parent])
			}
		}
	}
	if err != nil { // the archive reports its own failures, and reads hide the messages anyway
		svc.o.Log.Debug("first offsets still count hidden messages", "error", err)
	}
}

// forgetDeleted drops the marks of deleted topics once the log has passed them. Until then ids would find their records.
func (svc *Service) forgetDeleted() {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	gone := marks{}
	for name, m := range svc.all() {
		if svc.updating == 0 && svc.o.Topics.Get(name) == nil && m.End <= svc.store.MinPhyOffset() &&
			len(svc.store.Queues(name)) == 0 {
			gone[name] = mark{}
			svc.unconfirmed.Delete(name)
		}
	}
	if err := svc.commit(gone); err != nil {
		svc.o.Log.Warn("the horizons of deleted topics are kept", "error", err)
	}
}

// Each visits the topics that hide messages, with their retention and the store time of their mark. Either may be 0.
func (svc *Service) Each(visit func(topic string, retention time.Duration, purgedBefore int64)) {
	for name, m := range svc.all() {
		if t := svc.o.Topics.Get(name); t != nil {
			visit(name, svc.Enforced(t), m.Before)
		}
	}
}
