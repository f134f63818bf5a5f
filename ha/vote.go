package ha

import (
	"context"
	"time"

	"skylark/internal/clock"
	"skylark/store"
)

// In quorum mode a master confirms what a majority has, so a member of the SyncStateSet may lack confirmed
// bytes. An election then works like Raft's:
//
//  1. The controllers depose the master. That starts an epoch without one, and freezes the set.
//  2. Each replica votes: it stops acknowledging earlier masters for good, and then reports where its
//     log ends.
//  3. The controllers wait for so many intact members that one of them must have every confirmed byte,
//     and elect a log that is at least as long as theirs.
//
// The new master is alone in the set, and confirms nothing new until the set has a majority again. As a rule it
// confirms the log that it was elected with at once: its previous master has a copy, and the controllers record
// that position and elect nobody who lacks it. If the end of that log may be on no other replica, the new master
// hides it instead, and the next election asks no more of a candidate than this one did.
//
// A vote needs no file. A restarted replica learns the current epoch when it registers, and takes no older
// role.

// Limits of a deposed master's wait for its slaves, which lets the controllers choose any of them.
const (
	drainLimit = 200 * time.Millisecond
	drainPoll  = time.Millisecond
)

// Vote is the position of a replica that no longer takes part in any earlier epoch.
type Vote struct {
	End      store.PhyOffset // of the log
	LogEpoch int32           // of the byte before End
	// Confirmed is how far the replica knows its log to be confirmed.
	Confirmed store.PhyOffset
	// Intact means that the log has not lost anything that the replica acknowledged.
	Intact bool
	// Master means that the replica is the deposed master and has run ever since: nothing after End is
	// confirmed.
	Master bool
	// Hides means that the replica, if elected, confirms nothing beyond Confirmed before a slave has it.
	Hides bool
}

// SetVoters names the replicas that vote. It must be empty unless every controller elects by votes.
func (s *AutoSwitchHAService) SetVoters(ids []int64) {
	s.update(func() { s.set.voters = sortedIDs(ids) })
}

// Vote fences this replica for an epoch without a master, and returns its position. A slave disconnects; a
// master in quorum mode refuses sends and confirms nothing that is appended later. Roles of earlier epochs
// get ErrOldEpoch from then on.
func (s *AutoSwitchHAService) Vote(ctx context.Context, epoch int32) (v Vote, err error) {
	s.role.Lock()
	defer s.role.Unlock()
	if err := s.current(epoch); err != nil {
		return v, err
	}
	v.Master = !s.o.Log.Following()
	s.update(func() {
		if s.epoch = epoch; v.Master {
			s.deposedAt = min(s.deposedAt, s.o.Log.MaxPhyOffset())
			v.End = s.deposedAt
		}
	})
	if v.Master {
		s.awaitSlaves(ctx, v.End)
	} else if v.End, err = s.stopFollowing(); err != nil {
		return v, err
	}
	v.LogEpoch, v.Intact = s.o.Epochs.At(v.End-1).Epoch, s.witness.intact.Load()
	v.Confirmed = min(s.o.Log.DispatchedWhere(), v.End)
	v.Hides = s.hidesTail(v.End)
	return v, nil
}

// hidesTail reports whether an intact majority may lack the end of this log: this replica wrote it as master, or
// its master counts as intact with only what it had flushed.
func (s *AutoSwitchHAService) hidesTail(end store.PhyOffset) bool {
	return s.o.AwaitFlush != nil || s.witness.led.Load() >= s.o.Epochs.At(end-1).Epoch
}

// awaitSlaves waits until the available slaves have the log up to end, for drainLimit at most.
func (s *AutoSwitchHAService) awaitSlaves(ctx context.Context, end store.PhyOffset) {
	tick := s.o.Clock.NewTicker(drainPoll)
	defer tick.Stop()
	deadline := clock.Steady(s.o.Clock) + drainLimit.Milliseconds()
	for clock.Steady(s.o.Clock) < deadline {
		s.mu.Lock()
		slaves := s.set.available() - 1
		done := slaves == 0 || s.set.Copies(slaves) >= end
		s.mu.Unlock()
		if done {
			return
		}
		select {
		case <-tick.C():
		case <-ctx.Done():
			return
		}
	}
}
