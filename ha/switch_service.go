package ha

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/slowlock"
	"skylark/store"
)

// Errors of changes of role.
var (
	// ErrOldEpoch answers a role of an epoch that is over: the log has epochs that are newer.
	ErrOldEpoch = errors.New("ha: the master epoch is over")
	errNotLed   = errors.New("ha: this replica is no master")
	errReplaced = errors.New("ha: the replica has connected anew")
	errNewRole  = errors.New("ha: the role changes")
)

// AutoSwitchHAService is the replication of a broker whose role a controller decides (Java AutoSwitchHAService): master or
// slave, one after the other. It is store.Replicas.
//
// As slave it connects where SetMaster says and follows. As master it serves slaves, keeps the SyncStateSet, and answers the
// puts that wait for copies. Before its first role the store takes no messages.
//
// What a put costs: one lock and a look at the acknowledgements of the set; see GroupTransferService for one that waits.
type AutoSwitchHAService struct {
	o         SwitchOptions
	consumers dispatcher
	listener  net.Listener // nil before Start

	role slowlock.Mutex // one change of role at a time; before mu
	// labels is held while a master's epochs change, which waits for the disk. No frame is made meanwhile, so none has bytes
	// of a new epoch under the old one's number, and a put that would make one does not wait. After role, before mu.
	labels sync.RWMutex

	mu      sync.Mutex
	set     SyncSet
	group   *GroupTransferService // of this time as master, nil on a slave
	ledFrom store.PhyOffset       // where the log ended when this time as master began
	links   connections[*switchConnection]
	byID    map[int64]*switchConnection // the newest of each slave
	client  *switchClient               // nil on a master
	id      int64                       // of this replica
	address string                      // of the master
	shown   store.PhyOffset             // to consumers, noEnd = no bound
	epoch   int32                       // of the last role or vote, NoEpoch before the first
	closed  bool

	// copiedTo is the largest offset that is known to have had as many copies as a put needs.
	copiedTo store.PhyOffset
	// leftAt is where the log ended when this replica last stopped being master. Other bytes may have
	// replaced those between copiedTo and leftAt.
	leftAt store.PhyOffset
	// followed is set once a master has sent a confirm offset, and cleared by a takeover.
	followed atomic.Bool
	// deposedAt is where the log ended when this master learned that it was deposed, else noEnd. It confirms
	// no more.
	deposedAt store.PhyOffset
	witness   *witness
	unflushed chan struct{} // wakes confirmFlushed

	inSync  atomic.Int32 // SyncSet.InSync of a master, 0 on a slave
	confirm atomic.Int64 // shown of a master, and on a slave what its master says
	done    sync.WaitGroup
	stop    chan struct{}
	look    chan struct{}
}

// noEnd is no bound, and the end of the last epoch.
const noEnd = store.PhyOffset(math.MaxInt64)

// allOfSet is added to a number of slaves if a put also waits for the whole SyncStateSet (see need).
const allOfSet = 1 << 16

// NewAutoSwitchHAService makes a service without a role: the log takes no messages from here on. It is made before the store
// starts.
func NewAutoSwitchHAService(o SwitchOptions) (*AutoSwitchHAService, error) {
	s := &AutoSwitchHAService{o: o, byID: map[int64]*switchConnection{}, epoch: NoEpoch, shown: noEnd,
		stop: make(chan struct{}), look: make(chan struct{}, 1), deposedAt: noEnd,
		unflushed: make(chan struct{}, 1), witness: openWitness(&o)}
	s.links.log, s.consumers = o.Log, dispatcherOf(o.Log)
	s.confirm.Store(int64(o.Log.DispatchedWhere()))
	if err := o.Epochs.TruncateSuffix(o.Log.MaxPhyOffset() + 1); err != nil { // what a crash took has no epoch either
		return nil, err
	}
	o.Log.Follow()
	return s, nil
}

// Start accepts slaves while this replica is master; the listener belongs to the service from here on. nil: none can come.
// If it is also a reactor.StreamReader, those event loops read the reports.
func (s *AutoSwitchHAService) Start(l net.Listener) {
	s.listener = l
	s.witness.save(running)
	if s.o.AwaitFlush != nil {
		s.done.Go(s.confirmFlushed)
	}
	if l != nil {
		s.done.Go(func() { acceptSlaves(l, s.o.Slog, s.add) })
	}
	s.done.Go(s.keepSet)
}

// Addr is where slaves connect, nil before Start.
func (s *AutoSwitchHAService) Addr() net.Addr {
	if s.listener == nil {
		return nil
	}
	return s.listener.Addr()
}

// BecomeMaster makes this replica the master of an epoch, with the controller's SyncStateSet. A slave first stops
// following, and waits until consumers can be shown what is confirmed (see showsAll). After an error the replica has
// neither master nor slaves, and the call may be repeated.
func (s *AutoSwitchHAService) BecomeMaster(ctx context.Context, id int64, masterEpoch int32, set []int64,
	setEpoch int32) error {
	s.role.Lock()
	defer s.role.Unlock()
	if err := s.current(masterEpoch); err != nil {
		return err
	}
	if s.o.Log.Following() {
		return s.leadFirst(ctx, id, masterEpoch, set, setEpoch)
	}
	s.mu.Lock()
	same := s.epoch == masterEpoch
	s.mu.Unlock()
	if same {
		s.SetSyncStateSet(set, setEpoch)
		return nil
	}
	s.labels.Lock()
	end, err := s.o.Log.RecordStart(s.o.Log.MaxPhyOffset()) // write buffers may be in the middle of a record
	if err == nil {
		err = s.beginEpoch(masterEpoch, end)
	}
	s.labels.Unlock()
	if err != nil {
		return err
	}
	s.lead(id, masterEpoch, set, setEpoch, nil)
	s.o.Slog.Info("master again", "masterEpoch", masterEpoch, "syncStateSet", set, "syncStateSetEpoch", setEpoch)
	return nil
}

// current refuses an epoch that is over.
func (s *AutoSwitchHAService) current(masterEpoch int32) error {
	labelled := s.o.Epochs.Last() // it may wait for the disk, and event loops take mu
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errServiceClosed
	}
	if last := max(labelled, s.epoch); masterEpoch < last {
		return fmt.Errorf("%w: %d, the last is %d", ErrOldEpoch, masterEpoch, last)
	}
	return nil
}

// beginEpoch labels what is written from p on. If the label exists, this replica has restarted within its
// own epoch.
func (s *AutoSwitchHAService) beginEpoch(masterEpoch int32, p store.PhyOffset) error {
	if s.o.Epochs.Last() == masterEpoch {
		return nil
	}
	return s.o.Epochs.Append(masterEpoch, p)
}

// leadFirst makes a slave the master.
func (s *AutoSwitchHAService) leadFirst(ctx context.Context, id int64, masterEpoch int32, set []int64,
	setEpoch int32) error {
	began := clock.Steady(s.o.Clock)
	end, err := s.stopFollowing()
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.shown = -1 // makes publish pass it to the store again
	s.mu.Unlock()
	s.confirm.Store(int64(min(max(store.PhyOffset(s.confirm.Load()), s.o.Log.DispatchedWhere()), end)))
	showsAll := s.showsAll(id, set, end)
	if showsAll {
		s.o.Log.ConfirmTo(end)
	}
	if err := s.dispatched(ctx); err != nil {
		return err
	}
	if err := s.o.Epochs.TruncateSuffix(end + 1); err != nil {
		return err
	}
	if err := s.beginEpoch(masterEpoch, end); err != nil {
		return err
	}
	s.lead(id, masterEpoch, set, setEpoch, &takeover{end, showsAll})
	if err := s.o.Log.Lead(); err != nil {
		s.leave()
		return err
	}
	s.o.Slog.Info("slave becomes master", "masterEpoch", masterEpoch, "phyOffset", end, "syncStateSet", set,
		"syncStateSetEpoch", setEpoch, "millis", clock.Steady(s.o.Clock)-began)
	return nil
}

// stopFollowing disconnects a slave from its master and returns the end of its last whole record.
func (s *AutoSwitchHAService) stopFollowing() (store.PhyOffset, error) {
	s.mu.Lock()
	client := s.client
	s.client = nil
	s.mu.Unlock()
	if client != nil {
		client.Close()
	}
	return s.o.Log.CutTail()
}

// showsAll reports whether a new master with this set confirms the whole log that it starts with.
func (s *AutoSwitchHAService) showsAll(id int64, set []int64, end store.PhyOffset) bool {
	live := s.o.Live()
	alone := !slices.ContainsFunc(set, func(other int64) bool { return other != id })
	if live.Majority > 1 {
		return alone && !s.hidesTail(end)
	}
	return alone || !live.AllAckInSyncStateSet
}

// dispatched waits until all that may be shown has its queue entries.
func (s *AutoSwitchHAService) dispatched(ctx context.Context) error {
	if s.o.Log.DispatchBehindBytes() == 0 {
		return nil
	}
	tick := s.o.Clock.NewTicker(dispatchPoll)
	defer tick.Stop()
	for s.o.Log.DispatchBehindBytes() > 0 {
		select {
		case <-tick.C():
		case <-s.stop:
			return errServiceClosed
		case <-ctx.Done():
			return fmt.Errorf("ha: %d bytes of the log have no queue entries yet: %w", s.o.Log.DispatchBehindBytes(), ctx.Err())
		}
	}
	return nil
}

// takeover describes the log of a slave that becomes the master.
type takeover struct {
	end      store.PhyOffset
	showsAll bool
}

// lead begins to count copies. first is nil if this replica is the master already.
func (s *AutoSwitchHAService) lead(id int64, masterEpoch int32, set []int64, setEpoch int32, first *takeover) {
	s.witness.leads(masterEpoch)
	s.mu.Lock()
	known := store.PhyOffset(s.confirm.Load())
	confirmed := min(max(known, s.o.Log.DispatchedWhere()), s.o.Log.MaxPhyOffset())
	s.id, s.epoch, s.deposedAt = id, masterEpoch, noEnd
	if first != nil {
		s.ledFrom, s.copiedTo = first.end, known
		if s.followed.Swap(false) && first.showsAll { // the previous master has a copy of the rest
			s.copiedTo = first.end
		}
		if first.showsAll { // no election can pick a log without these bytes, see vote.go
			confirmed = first.end
		}
		s.group = newGroupTransferService(s.o.Clock, s.confirmed)
	}
	s.set.Lead(id, set, setEpoch, confirmed, clock.Steady(s.o.Clock))
	s.publish()
	group := s.group
	s.mu.Unlock()
	group.advance()
	s.lookSoon()
}

// BecomeSlave makes this replica a slave, of a master that SetMaster names. The store takes no messages any more; puts that
// wait for copies are answered FLUSH_SLAVE_TIMEOUT: nobody knows whether they stay.
func (s *AutoSwitchHAService) BecomeSlave(_ context.Context, id int64, masterEpoch int32) error {
	s.role.Lock()
	defer s.role.Unlock()
	if err := s.current(masterEpoch); err != nil {
		return err
	}
	if !s.o.Log.Following() {
		s.o.Log.Follow()
		s.leave()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	anew := masterEpoch != s.epoch
	s.epoch = masterEpoch
	s.id = id
	if s.client == nil {
		s.client = startSwitchClient(&s.o, id, s.address, s.follows, s.witness)
	} else {
		s.client.setMaster(id, s.address, anew)
	}
	s.o.Slog.Info("slave", "masterEpoch", masterEpoch, "end", s.o.Log.MaxPhyOffset(), "remote", s.address)
	return nil
}

// leave ends the time as master.
func (s *AutoSwitchHAService) leave() {
	s.mu.Lock()
	end := s.o.Log.MaxPhyOffset()
	s.publish()
	s.set.Leave()
	s.leftAt = end
	if s.shown == noEnd { // what comes from here on others confirm
		s.shown = end
		s.o.Log.ConfirmTo(end)
	}
	s.inSync.Store(0)
	group, links := s.group, s.links.list()
	s.group = nil
	s.mu.Unlock()
	if group != nil {
		group.close()
	}
	for _, c := range links {
		c.close(errNewRole)
	}
}

// follows applies the confirm offset that a slave has received. The client dispatches after its report.
func (s *AutoSwitchHAService) follows(confirmed store.PhyOffset) {
	s.followed.Store(true)
	s.confirm.Store(int64(confirmed))
	s.consumers.SetConfirmed(confirmed)
}

// SetMaster says where the master's HA port is, "" = nowhere for now.
func (s *AutoSwitchHAService) SetMaster(haAddr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.address = haAddr
	if s.client != nil {
		s.client.setMaster(s.id, haAddr, false)
	}
}

// SetSyncStateSet applies the controller's SyncStateSet. One that is older than the last has no effect.
func (s *AutoSwitchHAService) SetSyncStateSet(set []int64, setEpoch int32) {
	s.update(func() { s.set.Word(set, setEpoch) })
	s.lookSoon()
}

// AlterRefused reports that the controller refused the last AlterSyncStateSet although its epochs were
// current. It must not be called for a request that was sent twice, or for FENCED_SYNC_STATE_SET_EPOCH,
// because the first copy may have been applied. In those cases, fetch the set and call SetSyncStateSet.
func (s *AutoSwitchHAService) AlterRefused() {
	s.update(func() { s.set.Refused(clock.Steady(s.o.Clock)) })
}

// publish computes the confirm offset and passes it to the store. The caller holds mu, and calls the group's
// advance after releasing it.
func (s *AutoSwitchHAService) publish() {
	if s.confirmAnew() {
		s.o.Log.ConfirmTo(s.shown)
	}
}

// confirmAnew computes the confirm offset, and reports whether shown has changed. The caller holds mu.
func (s *AutoSwitchHAService) confirmAnew() (changed bool) {
	if !s.set.Leading() {
		return false
	}
	live, end := s.o.Live(), s.o.Log.MaxPhyOffset()
	s.set.quorum = live.Majority / 2
	bound, inSync := noEnd, s.set.InSync()
	switch {
	case live.Majority > 1:
		bound, inSync = s.confirmMajority(live, end), s.set.available()
		if s.deposedAt != noEnd {
			inSync = 1
		}
	case s.set.Alone():
		s.set.Confirmed(end)
	case live.AllAckInSyncStateSet:
		bound = s.set.Confirmed(end)
	}
	s.inSync.Store(int32(inSync))
	if bound == noEnd {
		s.confirm.Store(max(int64(end), s.confirm.Load()))
	} else {
		s.confirm.Store(int64(bound))
	}
	if live.Majority <= 1 {
		s.copiedTo = max(s.copiedTo, s.copied(s.need(live), end))
	}
	changed, s.shown = bound != s.shown, bound
	return changed
}

// confirmMajority advances the confirm offset in quorum mode and returns it. The caller holds mu.
func (s *AutoSwitchHAService) confirmMajority(live *Live, end store.PhyOffset) store.PhyOffset {
	slaves, limit := s.need(live)%allOfSet, min(end, s.deposedAt)
	copies := s.set.Copies(slaves)
	if s.o.FlushedWhere != nil {
		if flushed := s.o.FlushedWhere(); flushed < min(limit, copies) {
			limit = flushed
			chans.Notify(s.unflushed)
		}
	}
	confirm := s.set.confirmMajority(limit, slaves, live.AllAckInSyncStateSet && !s.set.votes())
	s.copiedTo = max(s.copiedTo, min(confirm, copies))
	return confirm
}

// confirmFlushed advances the confirm offset when the master's disk was slower than the slaves.
func (s *AutoSwitchHAService) confirmFlushed() {
	for {
		select {
		case <-s.unflushed:
		case <-s.stop:
			return
		}
		next := min(s.o.FlushedWhere()+1, s.o.Log.MaxPhyOffset())
		if s.o.AwaitFlush(next) == store.PutOK { // after a failure keepSet tries again
			s.update(func() {})
		}
	}
}

// update calls change under mu, publishes the result, and completes the puts that are confirmed by it.
func (s *AutoSwitchHAService) update(change func()) {
	s.mu.Lock()
	change()
	s.publish()
	group := s.group
	s.mu.Unlock()
	if group != nil {
		group.advance()
	}
}

// keepSet maintains the SyncStateSet and the witness file, and drops epochs whose log files have expired.
func (s *AutoSwitchHAService) keepSet() {
	tick := s.o.Clock.NewTicker(setInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C():
		case <-s.look:
		case <-s.stop:
			return
		}
		s.lookNow()
		s.witness.save(running)
		s.labels.Lock()
		err := s.o.Epochs.TruncatePrefix(s.o.Log.MinPhyOffset())
		s.labels.Unlock()
		if err != nil {
			s.o.Slog.Error("epochs that have expired are kept", "err", err)
		}
	}
}

func (s *AutoSwitchHAService) lookSoon() { chans.Notify(s.look) }

// lookNow asks for a change of the SyncStateSet where it is due.
func (s *AutoSwitchHAService) lookNow() {
	s.mu.Lock()
	ask := s.set.Tick(s.o.Log.MaxPhyOffset(), clock.Steady(s.o.Clock), s.o.Live().MaxTimeSlaveNotCatchup.Milliseconds())
	s.publish()
	group := s.group
	local, setEpoch := s.set.Set()
	s.mu.Unlock()
	if group != nil {
		group.advance()
	}
	if ask != nil {
		s.o.Slog.Info("another SyncStateSet is asked for", "from", local, "to", ask, "syncStateSetEpoch", setEpoch)
		s.o.AlterSyncStateSet(ask)
	}
}

// Close ends all connections and fails the waiting puts. It may be called without Start.
func (s *AutoSwitchHAService) Close() error {
	s.role.Lock()
	defer s.role.Unlock()
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	client := s.client
	s.client = nil
	group, links := s.group, s.links.list()
	s.mu.Unlock()
	close(s.stop)
	var err error
	if s.listener != nil {
		err = s.listener.Close()
	}
	if client != nil {
		client.Close()
	}
	for _, c := range links {
		c.close(errServiceClosed)
	}
	s.done.Wait()
	if s.witness.saved != nil { // a service that never started changes nothing
		s.witness.save(s.o.Log.MaxPhyOffset())
	}
	if group != nil {
		group.close()
	}
	if err != nil {
		return fmt.Errorf("ha: %w", err)
	}
	return nil
}
