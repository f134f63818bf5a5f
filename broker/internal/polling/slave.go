package polling

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"skylark/broker/internal/tasks"
	"skylark/broker/slave"
	"skylark/codec"
)

// Round copies some of the master's tables. It returns false if that failed and somebody may have to know.
type Round func(context.Context, *slave.SlaveSynchronize) bool

// All is the Round that copies every table.
func All(ctx context.Context, s *slave.SlaveSynchronize) bool { return s.SyncAll(ctx) }

// Timer is the Round that copies the progress of timer and delayed messages.
func Timer(ctx context.Context, s *slave.SlaveSynchronize) bool {
	s.SyncTimer(ctx)
	return true
}

// Offsets is the Round that copies the consumer offsets if that is due.
func Offsets(ctx context.Context, s *slave.SlaveSynchronize) bool {
	s.SyncOffsets(ctx)
	return true
}

// AwaitMasterLog is called on a slave between fetching the master's progress and taking it over.
func (m *Member) AwaitMasterLog(ctx context.Context) error {
	own := m.o.Store.MaxPhyOffset()
	master, err := m.o.MasterRange(ctx)
	if err != nil {
		return err
	}
	if master.Max < own && !m.o.Linked() {
		return fmt.Errorf("the master's log ends at %d, before this one: it may have lost its store", master.Max)
	}
	if !tasks.Await(ctx, m.o.Clock, logWait, func() bool { return m.o.Store.MaxPhyOffset() >= master.Max }) {
		return fmt.Errorf("the log has not caught up with the master's within %v", logWait)
	}
	return nil
}

// topicSyncs gathers requests for a copy of the topics, so that one copy serves all that came before it began.
type topicSyncs struct {
	wake chan struct{}
	mu   sync.Mutex
	next *topicSync
	// These tables have changed on the master, and are copied along.
	groups, modes atomic.Bool
}

// note takes the code of a master's push, and returns false if it is none.
func (t *topicSyncs) note(code int) bool {
	switch code {
	case codec.ReqUpdateAndCreateSubscriptionGroupList:
		t.groups.Store(true)
	case codec.ReqSetMessageRequestMode:
		t.modes.Store(true)
	default:
		return code == codec.ReqUpdateAndCreateTopicList
	}
	return true
}

type topicSync struct {
	done chan struct{}
	ok   bool // set before done is closed
}

// request returns a copy that has not begun yet.
func (t *topicSyncs) request() *topicSync {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next == nil {
		t.next = &topicSync{done: make(chan struct{})}
		t.wake <- struct{}{} // has room: ServeRequested takes next only after the signal
	}
	return t.next
}

func (t *topicSyncs) copyChanged(ctx context.Context, s *slave.SlaveSynchronize) bool {
	return s.SyncTopics(ctx) && (!t.groups.Swap(false) || s.SyncGroups(ctx)) && (!t.modes.Swap(false) || s.SyncModes(ctx))
}

// Requested has a value when somebody wants the topics copied. Whoever receives it must call ServeRequested.
func (m *Member) Requested() <-chan struct{} { return m.topicSyncs.wake }

// ServeRequested calls run with the Round that was asked for, and tells the outcome to those who wait.
func (m *Member) ServeRequested(run func(Round) bool) {
	t := &m.topicSyncs
	t.mu.Lock()
	s := t.next
	t.next = nil
	t.mu.Unlock()
	s.ok = run(t.copyChanged)
	close(s.done)
}

// ServePush answers a master's Push.
func (m *Member) ServePush(req *codec.Command) *codec.Command {
	switch {
	case !m.topicSyncs.note(req.Code):
		return codec.NewResponse(req, codec.RespRequestCodeNotSupported, "")
	case req.IsOneway():
		m.topicSyncs.request()
		return nil
	case !m.RefreshTopics(m.o.Registrar.Context()):
		return codec.NewResponse(req, codec.RespSystemError, "the tables could not be copied")
	}
	return codec.NewResponse(req, codec.RespSuccess, "")
}

// RefreshTopics copies the master's topics now, and reports whether that succeeded in time.
func (m *Member) RefreshTopics(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, m.o.TopicSyncTimeout)
	defer cancel()
	s := m.topicSyncs.request()
	select {
	case <-s.done:
		return s.ok
	case <-ctx.Done():
		return false
	}
}
