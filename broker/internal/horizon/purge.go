package horizon

import "skylark/store"

// Limit lowers a store time to the present, which lies behind every stored message.
func (svc *Service) Limit(before int64) int64 {
	return min(before, max(svc.store.LastStoreTime()+1, svc.o.Clock.Millis()))
}

// fix raises a mark to a store time.
func (svc *Service) fix(m mark, before int64) mark {
	if before = svc.Limit(before); before > m.Before {
		m.Before, m.End = before, svc.store.RaiseStoreTime(before)
	}
	return m
}

// Purge hides for good the messages of a topic that were stored before a time. confirm waits for the replicas.
func (svc *Service) Purge(name string, before int64, confirm func() error) error {
	m, err := svc.markPurged(name, before)
	if err == nil {
		err = confirm()
	}
	if err != nil {
		return err
	}
	svc.unconfirmed.CompareAndDelete(name, m.horizon())
	svc.store.Dispatch()
	svc.skipHidden(marks{name: m}, true, nil)
	return nil
}

func (svc *Service) markPurged(name string, before int64) (mark, error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	m := svc.fix(svc.all()[name], before)
	// Consumers are about to skip these offsets, so a power cut must not give them to new messages.
	if err := svc.store.Flush(); err != nil {
		return m, err
	}
	svc.unconfirmed.Store(name, m.horizon())
	return m, svc.commit(marks{name: m})
}

// Dropped returns the horizon behind which archives may delete the messages of a topic. It does not wait.
func (svc *Service) Dropped(name string) store.Horizon {
	h := svc.store.Horizon(name)
	if pending, ok := svc.unconfirmed.Load(name); ok && pending.(store.Horizon) == h {
		return store.Horizon{}
	}
	return h
}
