package pop

import (
	"errors"
	"io/fs"
	"math"

	"skylark/codec"
	"skylark/store"
)

// stance is what the broker is to POP.
type stance uint8

const (
	follows stance = iota // a slave, or a master that has not started
	leads                 // a master
	acts                  // a slave that acts as master
)

// ErrNotServing refuses pops and acks on a slave, and on a new master until the log that it inherited is confirmed.
var ErrNotServing = errors.New("pop: this broker is not the master, or still waits for its replicas")

// serving returns the table if requests may change it.
func (s *Service) serving() (*table, error) {
	if t := s.table.Load(); t.serving.Load() {
		return t, nil
	}
	return nil, ErrNotServing
}

// leads reports whether records are appended here.
func (s *Service) leads() bool { return s.table.Load().serving.Load() && !s.acting.Load() }

// StandBy loads the open deliveries, and keeps them up to date from the log. The store must be started. Start calls it if
// nobody has.
func (s *Service) StandBy() {
	if !s.load() {
		return
	}
	if err := s.SaveTable(math.MaxInt64); err != nil { // a second import would leave out the notes
		s.o.Log.Warn("a crash may repeat messages", "error", err)
	}
}

func (s *Service) load() (imported bool) {
	s.following.Lock()
	defer s.following.Unlock()
	if s.loaded {
		return false
	}
	_ = s.o.FS.Remove(s.crashMarkPath()) // the store tells of a crash from here on
	t, err := s.loadTable()
	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case err != nil && (missing || errors.Is(err, errOtherLog) && !s.o.Crashed) && s.o.OldestWaiting != nil:
		t, imported = s.importTable(), true
	case err != nil && !missing:
		s.o.Log.Warn("the open deliveries are rebuilt from the whole log", "reason", err)
	case t.savedBy == byMaster && s.o.Crashed && !s.hadProgress:
		s.resumeFrom = t.last + 1
	}
	s.table.Store(t)
	s.loaded, s.offsetsLag = true, !s.hadProgress && (t.savedBy == bySlave || s.o.Crashed && t.savedBy != byStoppingMaster)
	s.revive.start()
	return imported
}

// importTable is for a store that RocketMQ or an earlier release has used. It begins with the first record that still
// counts.
func (s *Service) importTable() *table {
	first, from := s.logBounds()
	from = min(from, s.o.OldestWaiting())
	for id := range s.ReviveQueues() {
		if at := max(s.reviveOffset(id)+1, s.o.Store.MinOffset(s.reviveTopic, id)); at < s.o.Store.MaxOffset(s.reviveTopic, id) {
			entries := append(s.o.Store.QueueEntries(s.reviveTopic, id, at, 1), store.QueueEntry{PhyOffset: first})
			from = min(from, entries[0].PhyOffset)
		}
	}
	return s.tableFrom(max(from, first), s.o.Store.MaxPhyOffset())
}

// Start begins to serve, and to return messages. A broker that was a slave until now has another one's log and offsets.
func (s *Service) Start(wasSlave bool) {
	if wasSlave {
		s.lead(true, math.MaxInt64)
		return
	}
	s.lead(false, s.loadedEnd) // it need not wait for what the timer has appended since
	if err := errors.Join(s.SaveTable(math.MaxInt64), s.removeProgress()); err != nil {
		s.o.Log.Warn("a crash may repeat messages", "error", err)
	}
}

// lead has the service follow the broker's role from now on. Other masters have written nothing after end.
func (s *Service) lead(wasSlave bool, end codec.PhyOffset) {
	s.StandBy()
	s.following.Lock()
	defer s.following.Unlock()
	if s.mayLead = true; wasSlave {
		s.resumeFrom, s.offsetsLag = -1, true
	}
	if s.report(s.catchUp()); end < s.inherited {
		s.inherited = end
		s.report(s.catchUp())
	}
}

// Resign ends a time as master. Start, DiscountInherited or AdoptCheckPoints begins the next.
func (s *Service) Resign() {
	s.following.Lock()
	defer s.following.Unlock()
	s.mayLead = false
	s.report(s.catchUp())
}

// CatchUp applies what is new in the log. An error means that the open deliveries are not all known.
func (s *Service) CatchUp() error {
	s.following.Lock()
	defer s.following.Unlock()
	return s.catchUp()
}

// catchUp follows the broker's role, and then its log. Called with following.
func (s *Service) catchUp() error {
	if !s.loaded {
		return ErrNotServing
	}
	now, t := follows, s.table.Load()
	if s.mayLead && !s.o.Follower() {
		now = leads
	} else if s.mayLead && s.o.Acting != nil && s.o.Acting() {
		now = acts
	}
	if now != s.stance && t.serving.Swap(false) {
		s.resign()
		t, _ = s.loadTable() // without the file it only takes longer
	} else if !t.serving.Load() && !s.fitsLog(t) {
		t, _ = s.loadTable()
	}
	if s.table.Store(t); now != s.stance {
		s.stance, s.inherited = now, s.o.Store.MaxPhyOffset()
	}
	if err := s.follow(t); err != nil {
		return err
	}
	if !t.serving.Load() && (now == acts || now == leads && t.position >= s.inherited) {
		s.takeOver(t)
	}
	return nil
}

// report logs an error unless it is the same as the last one. Called with following.
func (s *Service) report(err error) {
	if err != nil && err.Error() != s.problem && !errors.Is(err, errStopping) {
		s.problem = err.Error()
		s.o.Log.Error("the open deliveries are not up to date; trying again", "error", err)
	}
}

// takeOver begins to serve with a complete table.
func (s *Service) takeOver(t *table) {
	t.ownFrom, t.copiesUntil, s.returnedBefore = t.position, 0, nil
	s.lastRecord.Store(0)
	s.lastPut.Store(int64(s.o.Store.MaxPhyOffset()))
	s.started.Store(s.o.Clock.Millis())
	s.acting.Store(s.stance == acts)
	t.each(s.dropDeleted)
	if from := s.resumeFrom; from >= 0 && s.stance == leads {
		if _, recorded := s.seek(codec.StateTopic, 0, s.loadedEnd); recorded >= 0 && s.o.HasReplicas != nil && s.o.HasReplicas() {
			from = min(from, recorded)
		}
		s.adopt(from, t.position, func(*logRecord, *CheckPoint) bool { return true })
		if s.o.Offsets.Save() == nil { // the notes of dropRedundant end those chains
			s.dropRedundant(t)
		}
	}
	if s.offsetsLag { // else another broker or an operator may have set the offsets back
		s.adoptKeyed(t)
	}
	t.eachKeyed(s.restateKeyed) // so a replica that confirms a change of an order has all of it
	s.resumeFrom = -1
	s.order.each(s.order.resume)
	s.beginServing(t)
}

// resign forgets what only a master has.
func (s *Service) resign() {
	s.started.Store(0)
	s.acting.Store(false)
	s.mu.Lock()
	clear(s.queues)
	clear(s.active)
	s.buffer, s.away = nil, nil
	s.mu.Unlock()
	s.buffered.Store(0)
	s.saver.movedAt.Store(0)
	s.polling.FireIf(anyWaiter) // to be told where to go
}
