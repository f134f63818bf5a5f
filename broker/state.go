package broker

import (
	"errors"
	"path"
	"sync"

	"skylark/broker/internal/state"
	"skylark/codec"
	"skylark/store"
)

// stateLog is the state.Log with its goroutines. They outlast the broker's other tasks, whose changes they record.
type stateLog struct {
	*state.Log
	origin state.Origin
	stop   chan struct{}
	done   sync.WaitGroup
}

var topicsTagCode = codec.TagsCode([]byte(state.TopicsTag))

func (b *Broker) buildState() {
	b.state.stop = make(chan struct{})
	b.state.Log = state.New(state.Options{FS: b.o.FS, Clock: b.o.Clock, Log: b.o.Log.With("part", "state"), Store: b.store,
		ConfigDir: path.Join(b.o.Config.Store().StorePathRootDir, "config"), StoreHost: b.self.StoreHost,
		Elected:      b.o.Config.Broker().EnableControllerMode,
		MaxBodyBytes: func() int { return b.o.Config.Store().MaxMessageSize },
		Poll:         func() { b.delivery.PollTimer() }})
}

// openState brings the loaded tables to the state that the log has. A master with a fixed role leads from here on.
func (b *Broker) openState() error {
	b.lite.Load()
	err := b.state.Open(state.Tables{
		state.Deletions: b.manage.SharedDeletions(), state.Users: b.access.Shared(), state.Mappings: b.statics.Shared(),
		state.Topics: b.topics.Shared(), state.Groups: b.groups.Shared(), state.Modes: b.modes.Shared(),
		state.Locks: b.locks.Shared(), state.Delays: b.delivery.SharedDelays(), state.Timer: b.delivery.SharedTimer(),
		state.Offsets: b.offsets.Shared(), state.Order: b.receive.Engine().SharedOrder(), state.Mirrors: b.mirrors.Shared(),
		state.Retirement: b.retire.Shared(), state.StaleOffsets: b.stale, state.PassedOver: b.passedOver,
		state.Resets: b.resets, state.Readers: b.roster, state.LiteSubscriptions: b.lite,
	}, b.state.origin)
	if err != nil || b.self.IsSlave() {
		return err
	}
	if err := b.state.Lead(); err != nil || !b.state.Logging() {
		return err
	}
	b.access.RestoreConfigured()
	return b.receive.Engine().LoadProgress() // it is newer than the last state record
}

func (b *Broker) startState() {
	b.state.done.Go(func() { b.state.Write(b.state.stop) })
	b.state.done.Go(func() { b.state.Run(b.state.stop) })
}

func (s *stateLog) close() error {
	close(s.stop)
	s.done.Wait()
	return s.Close()
}

// arrived is called by the dispatch for a state record. On a slave that is never an event loop.
func (s *stateLog) arrived(a *store.Arrival, isSlave bool) {
	if isSlave && a.TagsCode == topicsTagCode {
		s.CatchUp()
	}
	s.Arrived()
}

// holdsLog is asked before the log is deleted up to end; see store.SetRetention.
func (b *Broker) holdsLog(end store.PhyOffset, all bool) (waiting int, err error) {
	waiting, err = b.retention.WaitingBefore(end, all)
	return waiting, errors.Join(err, b.state.Cover(end))
}
