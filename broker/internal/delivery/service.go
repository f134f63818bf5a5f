// Package delivery runs the engines that hold messages back and deliver them later: delay levels, the timer and
// transactions. It ends transactions for clients, and replaces the engines when the broker's role changes.
package delivery

import (
	"log/slog"
	"path"
	"sync/atomic"

	"skylark/broker/conn"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/tablefile"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/broker/schedule"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/storeconf"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/store"
	"skylark/store/timer"
)

// Options lists everything that the package uses.
type Options struct {
	Config  *config.Set
	FS      vfs.FS
	Clock   clock.Clock
	Log     *slog.Logger
	BaseLog *slog.Logger // for parts that log under their own name
	Self    *local.State
	Store   *store.MessageStore
	Durable *durable.Waiter
	Stats   *stats.Manager
	Topics  *topic.Manager
	Offsets *offset.Manager

	// TimerWheelSlots is timer.Options.WheelSlots.
	TimerWheelSlots int64
	// SendDue stores a message of an acting master on another broker.
	SendDue func(m *codec.Message) error
	// EndElsewhere, if not nil, may pass on the end of a transaction that has not begun here.
	EndElsewhere func(*transaction.End) (tried bool, _ error)
	// TakenOverBefore may be nil; see VoidBefore.
	TakenOverBefore func(topic string) codec.PhyOffset
	// Passed is schedule.Options.Passed.
	Passed func(level int, topic string, at codec.PhyOffset) bool
	// LiveProducers is transaction.Options.Producers.
	LiveProducers func(group string) []*conn.Client
	// AskProducer is transaction.Options.Ask.
	AskProducer func(reactor.Conn, *codec.Command) error
	// MayAskProducer is transaction.Options.MayAsk.
	MayAskProducer func(c reactor.Conn, topic string) bool
}

// Service owns the current Engines.
type Service struct {
	o           Options
	current     atomic.Pointer[Engines]
	inherited   atomic.Pointer[inherited]
	deleting    deletionGuard
	pacer       pacer
	reviveTopic string
	reviveEnd   atomic.Int64 // of the last check point or ack that the timer has delivered
	delaysMoved tablelog.Signal
	timer       sharedTimer
}

// Engines remember positions in one log. A change of role may replace the log, so it replaces them too. They are loaded on
// every broker and started on a master.
type Engines struct {
	Schedule     *schedule.ScheduleMessageService
	Transactions *transaction.TransactionalMessageService
	Timer        *timer.TimerMessageStore // nil without timerWheelEnable
}

// New returns a Service. Load must be called before any other method.
func New(o Options) *Service {
	svc := &Service{o: o, reviveTopic: codec.ReviveTopic(o.Config.Broker().BrokerClusterName)}
	svc.timer.svc = svc
	return svc
}

// Load creates the engines from their files.
func (svc *Service) Load() error {
	c := svc.o.Config.Store()
	if c.TimerWheelEnable && c.TimerStopEnqueue {
		svc.o.Log.Warn("timerStopEnqueue=true holds all new timer messages back until it is set to false")
	}
	if c.TimerWheelEnable && c.TimerStopDequeue {
		svc.o.Log.Warn("timerStopDequeue=true holds all due timer messages back until it is set to false")
	}
	svc.inherit()
	s, err := svc.loadEngines()
	svc.current.Store(s)
	if err != nil || s.Timer == nil || !svc.o.Self.IsSlave() || svc.o.Config.Broker().EnableControllerMode {
		return err
	}
	// A slave's log may be cut before its timer starts, perhaps in a later run. With this checkpoint, it starts by a rebuild.
	if err := s.Timer.Follow(s.Timer.Checkpoint()); err != nil { // a full disk must not keep the slave down
		svc.o.Log.Error("timer checkpoint not written", "error", err)
	}
	return nil
}

// Engines returns the current engines.
func (svc *Service) Engines() *Engines { return svc.current.Load() }

// loadEngines makes and loads the services. The store is open.
func (svc *Service) loadEngines() (s *Engines, err error) {
	s = &Engines{}
	if s.Schedule, err = svc.loadSchedule(); err != nil {
		return nil, err
	}
	if s.Transactions, err = svc.loadTransactions(s.Schedule); err != nil {
		return nil, err
	}
	if s.Timer, err = svc.loadTimer(); err != nil {
		return nil, err
	}
	return s, nil
}

func (svc *Service) loadTransactions(sched *schedule.ScheduleMessageService) (*transaction.TransactionalMessageService,
	error) {
	t := transaction.New(svc.TransactionOptions(sched))
	return t, tablefile.Load(svc.o.Log, "transaction counts", t.Load)
}

// RenewTransactions replaces the transaction engine of a slave, before its store takes messages. The old one may hold half
// messages of an earlier term, which have been cut from the log since.
func (svc *Service) RenewTransactions() (err error) {
	s := *svc.Engines()
	if s.Transactions, err = svc.loadTransactions(s.Schedule); err == nil {
		svc.current.Store(&s)
	}
	return err
}

// loadSchedule makes and loads the service of delayed messages.
func (svc *Service) loadSchedule() (*schedule.ScheduleMessageService, error) {
	sc := svc.o.Config.Store()
	levels, err := schedule.ParseLevels(sc.MessageDelayLevel)
	if err != nil {
		return nil, err
	}
	s := schedule.New(schedule.Options{Levels: levels, Store: &escapeStore{engineStore{svc.o.Store, svc}}, FS: svc.o.FS,
		File:          path.Join(sc.StorePathRootDir, "config", "delayOffset.json"),
		FlushInterval: tasks.Millis(sc.FlushDelayOffsetInterval), Clock: svc.o.Clock, Log: svc.o.Log, Delivered: svc.countDelayed,
		Paused: svc.o.Self.DeliveryPaused, Forward: svc.forwardOnce(delayDueAt(levels)), Moved: svc.delaysMoved.Raise,
		Passed: svc.o.Passed})
	return s, tablefile.Load(svc.o.Log, "delay offsets", s.Load)
}

// TransactionOptions returns the options for a transaction engine that delays committed messages with sched.
func (svc *Service) TransactionOptions(sched *schedule.ScheduleMessageService) transaction.Options {
	sc := svc.o.Config.Store()
	return transaction.Options{Store: &engineStore{svc.o.Store, svc}, Offsets: svc.o.Offsets,
		LogFileSize: int64(sc.MappedFileSizeCommitLog), FS: svc.o.FS,
		File:       path.Join(sc.StorePathRootDir, "config", "transactionMetrics"),
		BrokerName: svc.o.Config.Broker().BrokerName, StoreHost: svc.o.Self.StoreHost,
		Settings: svc.transactionSettings, Producers: svc.o.LiveProducers, Ask: svc.o.AskProducer, MayAsk: svc.o.MayAskProducer,
		Delay: sched.Rewrite, Timed: svc.RewriteTimed, GiveUpTopic: svc.createGiveUpTopic, Stored: svc.countTransaction,
		Forward: svc.Forward, DeletedBefore: svc.VoidBefore, NextRecord: svc.o.Store.NextRecord,
		Clock: svc.o.Clock, Log: svc.o.BaseLog.With("part", "transaction"), Ended: svc.countEnded}
}

func (svc *Service) transactionSettings() transaction.Settings {
	bc := svc.o.Config.Broker()
	return transaction.Settings{Timeout: tasks.Millis(bc.TransactionTimeOut), CheckMax: bc.TransactionCheckMax,
		CheckInterval: tasks.Millis(bc.TransactionCheckInterval), OpMaxBytes: bc.TransactionOpMsgMaxSize,
		OpInterval:      tasks.Millis(bc.TransactionOpBatchInterval),
		ReservedTime:    storeconf.Hours(int64(svc.o.Config.Store().FileReservedTime)),
		MetricsInterval: tasks.Millis(bc.TransactionMetricFlushInterval)}
}

func (svc *Service) createGiveUpTopic() error {
	_, err := svc.o.Topics.CreateInSendBack(codec.TransCheckMaxTimeTopic, 1, codec.PermRead|codec.PermWrite, false, false)
	return err
}

// Close stops the goroutines of all engines.
func (s *Engines) Close() {
	s.Transactions.Close()
	s.Schedule.Close()
	if s.Timer != nil {
		s.Timer.Close()
	}
}

// SaveTimer writes the timer files once the store has flushed what they skip, and closes them.
func (s *Engines) SaveTimer() error {
	if s.Timer == nil {
		return nil
	}
	return s.Timer.Save()
}

// Demote stops the engines of a former master and loads new ones, which follow the progress of the new master.
func (svc *Service) Demote() error {
	old := svc.Engines()
	old.Close()
	svc.reviveEnd.Store(0)
	if err := old.SaveTimer(); err != nil {
		svc.o.Log.Warn("timer files are left behind", "error", err) // its log is given up below
	}
	s, err := svc.loadEngines()
	if err != nil {
		return err
	}
	if s.Timer != nil {
		if err := s.Timer.Follow(s.Timer.Checkpoint()); err != nil {
			return err
		}
	}
	svc.current.Store(s)
	svc.delaysMoved.Raise()
	return nil
}

// Promote starts the engines of a new master. It loads the schedule and the timer afresh, so that requests only see them
// started. The transaction engine stays, because it already receives half messages.
func (svc *Service) Promote() (err error) {
	svc.inherit()
	old := svc.Engines()
	s := &Engines{Transactions: old.Transactions}
	if err := old.Schedule.Save(); err != nil {
		svc.o.Log.Error("delay offsets not written; delayed messages may come again", "error", err)
	}
	if s.Schedule, err = svc.loadSchedule(); err != nil {
		return err
	}
	s.Schedule.Start()
	s.Timer, err = svc.promoteTimer(old)
	svc.current.Store(s)
	svc.delaysMoved.Raise()
	for lv := range s.Schedule.Levels().Max() { // what arrived meanwhile
		s.Schedule.Arrived(int32(lv))
	}
	if s.Timer != nil {
		s.Timer.Arrived()
	}
	s.Transactions.Start()
	return err
}

// Arrived wakes the engine that reads the queue of a, and reports whether there is one.
func (svc *Service) Arrived(a *store.Arrival) bool {
	switch {
	case a.Topic == codec.ScheduleTopic:
		svc.Engines().Schedule.Arrived(a.QueueID)
	case (a.Topic == codec.TimerTopic || a.Topic == codec.TimerProgressTopic) && svc.Engines().Timer != nil:
		svc.Engines().Timer.Arrived()
	default:
		return false
	}
	return true
}

// RuntimeInfo adds the figures of the engines.
func (svc *Service) RuntimeInfo(into map[string]string) {
	svc.Engines().Schedule.RuntimeInfo(into)
	svc.Engines().Transactions.RuntimeInfo(into)
	if svc.Engines().Timer != nil {
		svc.Engines().Timer.RuntimeInfo(into)
		return
	}
	for _, k := range []string{"timerReadBehind", "timerOffsetBehind", "timerCongestNum"} {
		into[k] = "0"
	}
	into["timerEnqueueTps"], into["timerDequeueTps"] = "0.0", "0.0"
}
