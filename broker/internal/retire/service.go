// Package retire takes a broker group out of its cluster: it stops sends, and passes waiting messages on to other brokers.
//
// A message is sent to its new broker as an ordinary timer message. Only when that one has confirmed it, it is cancelled
// here: a timer by a recall record, a delayed message by a span in the shared table. So a crash in between leaves a
// duplicate, never a gap. Both marks are in the log, where the next master finds them.
//
// Retries stay, and so do messages that are due too soon to be cancelled safely.
package retire

import (
	"context"
	"log/slog"
	"math"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/internal/delivery"
	"skylark/broker/internal/local"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config     *config.Set
	FS         vfs.FS
	Clock      clock.Clock
	Log        *slog.Logger
	Self       *local.State
	Store      *store.MessageStore
	Delivery   *delivery.Service
	Registrar  *registry.Registrar
	LocalProxy bool

	// NextVersion changes the version of the topics, without which name servers ignore a registration.
	NextVersion func() error
	// DrainSends waits for the sends that have been admitted.
	DrainSends func()
	// Confirm waits until the log up to end and the changes of the tables are confirmed.
	Confirm func(end store.PhyOffset) error
	// UnlessStarting runs f and returns true, unless the engines are being started.
	UnlessStarting func(f func()) bool
}

// Service keeps the phase of a broker, and passes messages on when it is asked to.
type Service struct {
	o        Options
	table    table
	lastSend atomic.Pointer[send]
	passed   atomic.Int64
	stopped  atomic.Bool
	rounds   sync.WaitGroup
	// ctx ends the calls of rounds.
	ctx   context.Context
	abort context.CancelFunc

	// These belong to the round that runs.
	uncertain map[string]uncertainSend // by address
	// unfinished repeats a cancellation that has failed. Until it works, each round would make another duplicate.
	unfinished func() error

	mu      sync.Mutex
	running bool
	last    *round // finished
}

type send struct {
	topic  string
	millis int64
}

// New loads the phase.
func New(o Options) (*Service, error) {
	svc := &Service{o: o, uncertain: map[string]uncertainSend{}}
	svc.ctx, svc.abort = context.WithCancel(context.Background())
	svc.table.o, svc.table.file = &svc.o, path.Join(o.Config.Store().StorePathRootDir, "config", "retirement.json")
	return svc, svc.table.load()
}

// closeTime is how long Close waits for another broker.
const closeTime = 2 * time.Second

// Close ends the round after its present message. If that gets no answer in time, it stays here too.
func (svc *Service) Close() {
	svc.mu.Lock()
	svc.stopped.Store(true)
	svc.mu.Unlock()
	defer svc.abort()
	defer svc.o.Clock.AfterFunc(closeTime, svc.abort).Stop()
	svc.rounds.Wait()
}

// Writable refuses a send to a closed broker. Consumers can still give messages back. It takes no lock.
func (svc *Service) Writable(topic string) error {
	switch {
	case !svc.o.Self.Retiring.Load(), codec.IsRetryTopic(topic), codec.IsDLQTopic(topic):
	case svc.table.get().Phase == insight.Closed:
		return refusal.Newf(codec.RespServiceNotAvailable, "%s is retired and takes no messages; send to another broker",
			svc.o.Config.Broker().BrokerName)
	default:
		svc.lastSend.Store(&send{topic, svc.o.Clock.Millis()})
	}
	return nil
}

// Status describes the phase.
func (svc *Service) Status() *insight.Retirement {
	s, now := svc.table.get(), svc.o.Clock.Millis()
	r := &insight.Retirement{Phase: s.Phase, LocalProxy: svc.o.LocalProxy, LastDue: s.LastDue, Passed: svc.passed.Load()}
	if s.Phase != insight.Serving {
		r.AgeMillis, r.QuietMillis = now-s.Since, now-max(s.Since, svc.o.Self.StartMillis)
		if last := svc.lastSend.Load(); last != nil && last.millis >= s.Since {
			r.QuietMillis, r.LastTopic = now-last.millis, last.topic
		}
	}
	return r
}

var errSlave = refusal.New(codec.RespServiceNotAvailable, "this broker is not the master")

// Change enters a phase, and tells the name servers.
func (svc *Service) Change(to insight.Phase) (*insight.Retirement, error) {
	err := svc.table.change(func(s *state) error {
		switch {
		case !isPhase(to):
			return refusal.Newf(codec.RespInvalidParameter, "phase %.40q is not serving, leaving or closed", to)
		case to == insight.Closed && s.Phase == insight.Serving:
			return refusal.New(codec.RespInvalidParameter, "the broker is not being retired")
		case to != insight.Leaving:
			s.Phase = to
		case s.Phase == insight.Serving:
			s.Phase, s.Since = to, svc.o.Clock.Millis()
		}
		return nil
	})
	if err == nil {
		err = svc.o.NextVersion()
	}
	if err != nil {
		return nil, err
	}
	svc.o.DrainSends()
	svc.o.Registrar.Refresh()
	svc.o.Log.Info("retirement changed", "phase", svc.table.get().Phase)
	return svc.Status(), nil
}

// Pass reports what the last round has left, and starts the next one.
func (svc *Service) Pass() (*insight.Retirement, error) {
	r, engines := svc.Status(), svc.o.Delivery.Engines()
	if svc.o.Self.IsSlave() {
		return nil, errSlave
	} else if r.Phase != insight.Closed {
		return r, nil
	}
	// In the order in which a message moves, so that it is seen in one of the places.
	open, known := engines.Transactions.OpenIn(0, math.MaxInt64)
	dispatched := tasks.AwaitDispatch(context.Background(), svc.o.Clock, time.Second, svc.o.Store, svc.o.Store.MaxPhyOffset())
	r.Transactions, r.Arrivals = int64(open), svc.arrivals()

	svc.mu.Lock()
	defer svc.mu.Unlock()
	next := &round{Service: svc, engines: engines, arrived: r.Arrivals, waiting: map[string]int64{},
		sent: map[codec.PhyOffset]bool{}}
	if last := svc.last; last != nil && last.engines == engines {
		r.Waiting, r.Counted = last.waiting, known && dispatched && last.complete && last.arrived == r.Arrivals
		if next.firstTimer, next.sent = last.firstTimer, last.sent; last.problem != nil {
			r.Problem = last.problem.Error()
		}
		if clock.Steady(svc.o.Clock) < last.restUntil {
			return r, nil
		}
	}
	if dispatched && !svc.running && !svc.stopped.Load() {
		svc.running = true
		svc.rounds.Go(func() {
			next.run()
			svc.mu.Lock()
			defer svc.mu.Unlock()
			svc.running, svc.last = false, next
		})
	}
	return r, nil
}

func (svc *Service) arrivals() (n int64) {
	for _, topic := range []string{codec.ScheduleTopic, codec.TimerTopic} {
		for _, id := range svc.o.Store.Queues(topic) {
			n += int64(svc.o.Store.MaxOffset(topic, id))
		}
	}
	return n
}
