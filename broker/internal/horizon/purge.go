package horizon

import (
	"context"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/store"
)

// wrongLead is how far ahead of the clock a mark is taken to come from a wrong one.
const wrongLead = 24 * time.Hour

// dispatchWait bounds AwaitQueues, well within the timeout of a client.
const dispatchWait = time.Second

// AwaitQueues gives the records before end some time to reach their queues. A horizon hides those that take longer too,
// and the first offsets follow within an interval.
func (svc *Service) AwaitQueues(end store.PhyOffset) {
	svc.store.Dispatch()
	tasks.AwaitDispatch(context.Background(), svc.o.Clock, dispatchWait, svc.store, end)
}

// LogEnd lies behind every stored message.
func (svc *Service) LogEnd() store.PhyOffset { return svc.store.RaiseStoreTime(0) }

// replaces reports whether a store time can take the place of a horizon's. A wrong one gives way if the log's records do not
// depend on it.
func (svc *Service) replaces(before int64, h store.Horizon) bool {
	return before > h.Before || before > 0 && h.All == h.End && h.Before > svc.o.Clock.Millis()+wrongLead.Milliseconds()
}

// Limit lowers a store time to the present.
func (svc *Service) Limit(before int64) int64 {
	return min(before, max(svc.store.LastStoreTime()+1, svc.o.Clock.Millis()))
}

// fix raises a mark to a store time.
func (svc *Service) fix(m mark, before int64) mark {
	if before = svc.Limit(before); svc.replaces(before, m.horizon()) {
		m.Before, m.End = before, svc.store.RaiseStoreTime(before)
	}
	return m
}

// Purge hides for good the messages of a topic that were stored before a time, or lie before all in the log.
// confirm waits for the replicas.
func (svc *Service) Purge(name string, before int64, all store.PhyOffset, confirm func() error) error {
	m, err := svc.markPurged(name, before, all)
	if err == nil {
		err = confirm()
	}
	if err != nil {
		return err
	}
	svc.unconfirmed.CompareAndDelete(name, m.horizon())
	svc.AwaitQueues(m.End)
	svc.skipHidden(marks{name: m}, true, nil)
	return nil
}

func (svc *Service) markPurged(name string, before int64, all store.PhyOffset) (mark, error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	m := svc.fix(svc.all()[name], before)
	if all = min(all, svc.LogEnd()); all > m.All {
		m.Before, m.End, m.All = max(m.Before, 1), max(m.End, all), all
	}
	// Consumers are about to skip these offsets, so a power cut must not give them to new messages.
	if err := svc.store.Flush(); err != nil {
		return m, err
	}
	svc.unconfirmed.Store(name, m.horizon())
	return m, svc.commit(marks{name: m})
}

// Dropped returns the horizon behind which archives may delete the messages of a topic. It does not wait.
func (svc *Service) Dropped(name string) store.Horizon {
	own, _ := svc.own.Load(name)
	h, _ := own.(store.Horizon)
	if pending, ok := svc.unconfirmed.Load(name); ok && pending.(store.Horizon) == h {
		return store.Horizon{}
	}
	return h
}
