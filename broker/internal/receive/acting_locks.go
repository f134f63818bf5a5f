package receive

import (
	"maps"
	"path"
	"slices"
	"sync/atomic"

	"skylark/broker/pop"
	"skylark/codec/body"
	"skylark/internal/persist"
	"skylark/internal/slowlock"
)

// A lock ends the order that pops have left in a queue, but an acting master cannot write that into the log. It therefore
// lists the queues that were locked on it, with or without an order, since its copy of the master's state may lag. Whoever
// begins to serve pops next ends their orders: the master, which gets the list before it comes online, or this slave after a
// restart.

// lockedQueue is a pop.GroupQueue as it is stored and sent.
type lockedQueue struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	QueueID int32  `json:"queueId"`
}

// lockedQueues is config/actingLocks.json, and the body of a slave's response to EXCHANGE_BROKER_HA_INFO.
type lockedQueues struct {
	Queues []lockedQueue `json:"queues"`
}

type actingLocks struct {
	changing slowlock.Mutex                       // is held while the file is written
	queues   atomic.Pointer[map[lockedQueue]bool] // is replaced whole, and only after the file
}

func (a *actingLocks) get() map[lockedQueue]bool { return *a.queues.Load() }

// with returns a copy of the set that has some more queues.
func (a *actingLocks) with(more []lockedQueue) map[lockedQueue]bool {
	next := maps.Clone(a.get())
	for _, q := range more {
		next[q] = true
	}
	return next
}

func (svc *Service) actingLocksFile() string {
	return path.Join(svc.o.Config.Store().StorePathRootDir, "config", "actingLocks.json")
}

// loadActingLocks does not stop a start, because the list concerns only groups that are changing their kind of consumer.
func (svc *Service) loadActingLocks() {
	var f lockedQueues
	if _, err := persist.Load(svc.o.FS, svc.actingLocksFile(), &f, svc.o.Log); err != nil {
		svc.o.Log.Warn("the queues that were locked on this acting master are unknown", "error", err)
	}
	svc.adoptLocks(f.Queues)
}

func (svc *Service) adoptLocks(list []lockedQueue) {
	svc.acting.changing.Lock()
	defer svc.acting.changing.Unlock()
	svc.acting.queues.Store(new(svc.acting.with(list)))
}

// saveActingLocks writes the file. After an error, consumers go on. Called with changing.
func (svc *Service) saveActingLocks(queues map[lockedQueue]bool) {
	if err := persist.Save(svc.o.FS, svc.actingLocksFile(), &lockedQueues{slices.Collect(maps.Keys(queues))}); err != nil {
		svc.o.Log.Warn("the queues that were locked on this acting master are not saved", "error", err)
	}
}

// isUnlisted reports whether a lock must be added to the list. A group without an offset has no order, so the table of
// offsets bounds the list. It does not wait.
func (svc *Service) isUnlisted(q pop.GroupQueue) bool {
	if !svc.o.Self.Acting.Load() || svc.acting.get()[lockedQueue(q)] {
		return false
	}
	_, known := svc.o.Offsets.Query(q.Group, q.Topic, q.QueueID)
	return known
}

// listLocks returns when an acting master has saved that queues are locked.
func (svc *Service) listLocks(queues []pop.GroupQueue) {
	var more []lockedQueue
	for _, q := range queues {
		if svc.isUnlisted(q) {
			more = append(more, lockedQueue(q))
		}
	}
	if more != nil {
		svc.acting.changing.Lock()
		defer svc.acting.changing.Unlock()
		next := svc.acting.with(more)
		svc.saveActingLocks(next)
		svc.acting.queues.Store(&next)
	}
}

// wasLocked is pop.Options.WasLocked.
func (svc *Service) wasLocked(q pop.GroupQueue) bool { return svc.acting.get()[lockedQueue(q)] }

// ActingLocks returns what a slave tells a returning master, or nil if there is nothing.
func (svc *Service) ActingLocks() ([]byte, error) {
	if queues := svc.acting.get(); len(queues) > 0 {
		return body.Encode(&lockedQueues{slices.Collect(maps.Keys(queues))})
	}
	return nil, nil
}

// AdoptActingLocks takes the ActingLocks of a slave, before Start. RocketMQ and earlier releases send none.
func (svc *Service) AdoptActingLocks(data []byte) error {
	if len(data) == 0 {
		return nil
	}
	var told lockedQueues
	err := body.Decode(data, &told)
	svc.adoptLocks(told.Queues)
	return err
}

// ForgetActingLocks empties a slave's list once its master is online, so that it ends no later orders.
func (svc *Service) ForgetActingLocks() {
	svc.acting.changing.Lock()
	defer svc.acting.changing.Unlock()
	if len(svc.acting.get()) > 0 {
		svc.saveActingLocks(nil)
		svc.acting.queues.Store(&map[lockedQueue]bool{})
	}
}

// settleActingLocks flushes the ends of the orders before a master registers and its slaves forget their lists. A slave that
// was made the master also empties its own file.
func (svc *Service) settleActingLocks() {
	svc.acting.changing.Lock()
	defer svc.acting.changing.Unlock()
	if !svc.o.Self.IsSlave() && len(svc.acting.get()) > 0 && svc.FlushLog() == nil {
		svc.saveActingLocks(nil)
	}
}
