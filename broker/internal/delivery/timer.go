package delivery

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/store"
	"skylark/store/timer"
)

// loadTimer opens the timer's files. It returns nil without timerWheelEnable.
func (svc *Service) loadTimer() (*timer.TimerMessageStore, error) {
	c := svc.o.Config.Store()
	if !c.TimerWheelEnable {
		return nil, nil
	}
	o := svc.timerOptions()
	o.Store, o.Forward = &escapeStore{engineStore{svc.o.Store, svc}}, svc.forwardOnce(timerDueAt)
	o.DeletedBefore, o.NextRecord, o.TakeCut = svc.VoidBefore, svc.o.Store.NextRecord, svc.o.Store.TakeCut
	if svc.o.Config.Broker().EnableControllerMode {
		o.Confirmed = svc.o.Store.DispatchedWhere
		o.AppendProgress = func(m *codec.Message) store.PutResult {
			m.BornHost, m.StoreHost = svc.o.Self.StoreHost(), svc.o.Self.StoreHost()
			return svc.o.Store.Append(m)
		}
	}
	t := timer.New(o)
	return t, t.Load()
}

// StandBy makes the timer of a slave in controller mode follow its log, unless it does already.
func (svc *Service) StandBy() error {
	s := *svc.Engines()
	if s.Timer == nil || s.Timer.StandingBy() {
		return nil
	}
	if err := s.SaveTimer(); err != nil {
		return err
	}
	t, err := svc.loadTimer() // afresh, so that requests only see it started
	if err != nil {
		return err
	}
	if err := t.StartStandby(); err != nil {
		return errors.Join(err, t.Save())
	}
	s.Timer = t
	svc.current.Store(&s)
	return nil
}

// promoteTimer returns the running timer of a new master, or old if none can be loaded.
func (svc *Service) promoteTimer(old *Engines) (*timer.TimerMessageStore, error) {
	if old.Timer != nil && old.Timer.StandingBy() {
		old.Timer.Lead()
		return old.Timer, nil
	}
	saveErr := old.SaveTimer()
	t, err := svc.loadTimer()
	if err == nil && t != nil {
		err = t.Start()
	}
	return cmp.Or(t, old.Timer), errors.Join(saveErr, err)
}

// CheckTimer compares the timer's files with the settings. It writes nothing and needs no store or tables in o.
func CheckTimer(o Options) error {
	svc := New(o)
	if !svc.o.Config.Store().TimerWheelEnable {
		return nil
	}
	return timer.Check(svc.timerOptions())
}

// timerOptions are the options that do not need the store.
func (svc *Service) timerOptions() timer.Options {
	c := svc.o.Config.Store()
	return timer.Options{RootDir: c.StorePathRootDir, FS: svc.o.FS, WheelSlots: svc.o.TimerWheelSlots,
		MappedFileSizeCommitLog: int64(c.MappedFileSizeCommitLog), MappedFileSizeTimerLog: int64(c.MappedFileSizeTimerLog),
		Precision: tasks.Millis(c.TimerPrecisionMs), RollWindowSlot: c.TimerRollWindowSlot,
		FlushInterval: tasks.Millis(c.TimerFlushIntervalMs), Warm: c.TimerWarmEnable, Clock: svc.o.Clock,
		Log: svc.o.BaseLog.With("part", "timer"), Delivered: svc.countTimed, Enqueued: svc.countEnqueued,
		Live: func() timer.Live {
			c := svc.o.Config.Store()
			return timer.Live{MaxDelay: time.Duration(c.TimerMaxDelaySec) * time.Second,
				CongestNumEachSlot: c.TimerCongestNumEachSlot, StopEnqueue: c.TimerStopEnqueue || svc.o.Self.DeliveryPaused(),
				StopDequeue: c.TimerStopDequeue || svc.o.Self.DeliveryPaused(), SkipUnknownError: c.TimerSkipUnknownError,
				FlushInterval: tasks.Millis(c.TimerFlushIntervalMs), ProgressLogInterval: tasks.Millis(c.TimerProgressLogIntervalMs)}
		}}
}

// RewriteTimed redirects a message with a delivery time to the timer topic. With a status other than PutOK, the error
// gives the reason.
func (svc *Service) RewriteTimed(m *codec.Message) (store.PutStatus, error) {
	if svc.Engines().Timer == nil {
		return store.WheelTimerNotEnable, fmt.Errorf("timerWheelEnable is false")
	}
	return svc.Engines().Timer.Rewrite(m)
}

// TimerIdle reports whether every due message has reached its queue.
func (svc *Service) TimerIdle() bool {
	if svc.Engines().Timer == nil {
		return false
	}
	st := svc.Engines().Timer.Status()
	return st.ReadBehindMillis == 0 && st.OffsetBehind == 0 && svc.o.Store.DispatchBehindBytes() == 0 &&
		int64(svc.o.Store.DispatchedWhere()) >= svc.reviveEnd.Load() // it waits for the replicas otherwise
}

// Reconfigure wakes the timer, so that it reads its settings again.
func (svc *Service) Reconfigure() {
	if t := svc.Engines().Timer; t != nil {
		t.Arrived()
	}
}
