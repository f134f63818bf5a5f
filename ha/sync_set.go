package ha

import (
	"slices"

	"skylark/store"
)

// Times of a SyncSet, ms.
const (
	// joinFreshMillis is how recently a slave must have had the whole log to become a candidate for the set.
	joinFreshMillis = 500
	// joinMillis is how long a candidate may take to reach its barrier. Puts may wait for it meanwhile.
	joinMillis = 1000
	// connectMillis is how long a new master waits for members that are not connected.
	connectMillis = 3000
	// unknownAskMillis is the age from which an unanswered request is assumed to be lost.
	unknownAskMillis = 10_000
	// refusedMillis is the pause after the controller has refused a request.
	refusedMillis = 1000
)

// SyncSet is a master's view of its group (Java AutoSwitchHAService: syncStateSet, remoteSyncStateSet,
// connectionCaughtUpTimeTable). It decides which slaves must have a message before it is confirmed. It does
// no I/O; the service calls it under a lock. Times are ms, sets are sorted ids.
//
// # Safety
//
// The controller elects a member of the set as it knows it, so every member must have all that was
// confirmed. The controller may have applied any requested change, whether or not its response arrived. The
// master therefore waits for the members of the last known set and of every set requested since. Java
// forgets the first of two open requests (apache/rocketmq#5663).
//
// A slave that recently had the whole log becomes a candidate. From then on puts wait for it, and its
// barrier marks the end of what was confirmed without it. When it reaches the barrier, the master requests
// the larger set. Java requests it when the slave has all that is confirmed, which under load happens only
// by luck.
//
// If the members are voters (see vote.go), the rule is weaker: a majority of the group must have what is
// confirmed, and all of them must be members. The set then never shrinks below a majority.
type SyncSet struct {
	leading bool
	self    int64
	leadAt  int64

	local []int64 // the controller's last known set
	epoch int32   // of local

	union     []int64 // of local and all sets requested since
	common    []int64 // their intersection
	asks      int     // number of those requests
	wanted    []int64 // the last of them
	askedAt   int64
	refused   bool  // the last one was
	refusals  int   // since the set last changed
	earlierAt int64 // time of the latest request before it that got no answer
	quietTo   int64 // end of the pause after a refusal

	slaves  map[int64]*setSlave
	confirm store.PhyOffset // never decreases

	quorum int     // slaves that form a majority with the master; 0 without the majority rule
	voters []int64 // replicas that vote in elections
}

// setSlave is a slave that is connected, or a member of the set.
type setSlave struct {
	connected bool
	learner   bool
	lagging   bool            // it was too far behind at the last Tick
	ack       store.PhyOffset // end of its log, -1 = unknown
	caughtUp  int64           // when it last had the whole log
	// The master's end at markAt: an ack of it means that the slave was caught up then.
	mark      store.PhyOffset
	markAt    int64
	barrier   store.PhyOffset // of a candidate, else -1
	barrierAt int64
}

// Lead makes this replica the master of a set, for the first time or once more. confirmed is what it knows to be confirmed.
func (s *SyncSet) Lead(self int64, set []int64, setEpoch int32, confirmed store.PhyOffset, nowMillis int64) {
	slaves := s.slaves
	if !s.leading || slaves == nil {
		slaves = map[int64]*setSlave{}
	}
	*s = SyncSet{leading: true, self: self, leadAt: nowMillis, local: sortedIDs(set), epoch: setEpoch, confirm: confirmed,
		slaves: slaves, quorum: s.quorum, voters: s.voters}
	s.clearRequests()
}

// Leave ends the time as master: nothing is confirmed any more.
func (s *SyncSet) Leave() { s.leading = false }

func sortedIDs(set []int64) []int64 {
	set = slices.Clone(set)
	slices.Sort(set)
	return slices.Compact(set)
}

// clearRequests forgets all open requests.
func (s *SyncSet) clearRequests() {
	s.union, s.common, s.wanted, s.asks = s.local, s.local, nil, 0
	for id, x := range s.slaves {
		x.barrier = -1
		s.forget(id, x)
	}
}

// forget drops a slave that is gone and does not count.
func (s *SyncSet) forget(id int64, x *setSlave) {
	if !x.connected && !slices.Contains(s.local, id) && !slices.Contains(s.union, id) {
		delete(s.slaves, id)
	}
}

// Connected notes a slave's handshake; a connection of before under this id has ended.
func (s *SyncSet) Connected(id int64, learner bool, nowMillis int64) {
	if !s.leading {
		return
	}
	x := s.slaves[id]
	if x == nil {
		x = &setSlave{}
		if slices.Contains(s.local, id) {
			x.caughtUp = s.leadAt // it had everything for the controller
		}
		s.slaves[id] = x
	}
	x.connected, x.learner = true, learner
	x.ack, x.barrier, x.mark, x.markAt = -1, -1, -1, nowMillis
}

// Closed notes the end of its connection.
func (s *SyncSet) Closed(id int64) {
	if x := s.slaves[id]; x != nil {
		x.connected, x.ack, x.barrier = false, -1, -1
		s.forget(id, x)
	}
}

// Acked notes up to where a slave has the log, which ends at end. look: it may be time for a Tick.
func (s *SyncSet) Acked(id int64, ack, end store.PhyOffset, nowMillis int64) (look bool) {
	x := s.slaves[id]
	if x == nil || !x.connected {
		return false
	}
	x.ack = max(x.ack, ack)
	switch {
	case x.ack >= end:
		x.caughtUp = nowMillis
	case x.mark >= 0 && x.ack >= x.mark:
		x.caughtUp = max(x.caughtUp, x.markAt)
	case x.mark >= 0:
		return false
	}
	x.mark, x.markAt = end, nowMillis
	return x.lagging || !x.learner && s.asks == 0 && !slices.Contains(s.local, id) && x.ack >= x.barrier
}

// Word applies the controller's SyncStateSet, unless a newer one is known.
func (s *SyncSet) Word(set []int64, setEpoch int32) {
	if !s.leading || setEpoch <= s.epoch {
		return
	}
	s.local, s.epoch, s.refusals = sortedIDs(set), setEpoch, 0
	s.clearRequests()
}

// Refused records that the controller refused the last request. Earlier unanswered ones may still have been
// applied.
func (s *SyncSet) Refused(nowMillis int64) {
	s.quietTo, s.refused = nowMillis+refusedMillis, true
	s.refusals++
	if s.asks == 1 || nowMillis-s.earlierAt > unknownAskMillis {
		s.clearRequests()
	}
}

// Tick decides what the set should be, at every event and every half second or so. maxBehindMillis is
// haMaxTimeSlaveNotCatchup. ask is a set to ask the controller for, nil for none: with the epoch that Set tells.
func (s *SyncSet) Tick(end store.PhyOffset, nowMillis, maxBehindMillis int64) (ask []int64) {
	if !s.leading {
		return nil
	}
	want := []int64{s.self}
	for _, id := range s.local {
		if id == s.self {
			continue
		}
		stays := s.stays(id, end, nowMillis, maxBehindMillis)
		if stays {
			want = append(want, id)
		}
		if x := s.slaves[id]; x != nil {
			x.lagging = !stays
		}
	}
	want = append(want, s.joiners(end, nowMillis)...)
	if want = sortedIDs(want); !s.keepsMajority(want) {
		want = s.local
	}
	switch {
	case s.asks > 0 && nowMillis-s.askedAt < askInterval.Milliseconds() || nowMillis < s.quietTo:
		return nil
	case !slices.Equal(want, s.local):
	case s.asks > 0: // nothing has to change, but something was asked for: only another answer tells what became of it
		want = s.wanted
	default:
		return nil
	}
	if !s.refused {
		s.earlierAt = s.askedAt
	}
	s.asks++
	s.wanted, s.askedAt, s.refused = want, nowMillis, false
	s.union = sortedIDs(append(slices.Clone(s.union), want...))
	s.common = slices.DeleteFunc(slices.Clone(s.common), func(id int64) bool { return !slices.Contains(want, id) })
	return want
}

// joiners returns the slaves to add. The controller refuses a whole set if it does not hear one of them, so after a refusal
// they take turns.
func (s *SyncSet) joiners(end store.PhyOffset, nowMillis int64) (ids []int64) {
	for id, x := range s.slaves {
		if !slices.Contains(s.local, id) && s.joins(id, x, end, nowMillis) {
			ids = append(ids, id)
		}
	}
	if slices.Sort(ids); s.refusals > 0 && len(ids) > 1 {
		return ids[s.refusals%len(ids):][:1]
	}
	return ids
}

// keepsMajority reports whether want may replace the set under the majority rule.
func (s *SyncSet) keepsMajority(want []int64) bool {
	if s.quorum == 0 {
		return true
	}
	need := len(want) - 1 // a replica that does not vote is elected without a comparison of logs
	if s.allVote(want) {
		need = min(need, s.quorum)
	}
	shrinks := slices.ContainsFunc(s.local, func(id int64) bool { return !slices.Contains(want, id) })
	if shrinks && len(want) <= s.quorum && s.allVote(s.local) {
		return false
	}
	return need == 0 || s.copiesIn(want, need) >= s.confirm
}

// allVote reports whether all of ids are voters.
func (s *SyncSet) allVote(ids []int64) bool {
	for _, id := range ids {
		if !slices.Contains(s.voters, id) {
			return false
		}
	}
	return true
}

// votes reports whether all members and candidates are voters, so that a majority is enough.
func (s *SyncSet) votes() bool {
	for id, x := range s.slaves {
		if x.barrier >= 0 && !slices.Contains(s.voters, id) {
			return false
		}
	}
	return s.allVote(s.union)
}

// confirmMajority advances the confirm offset under the majority rule, to limit at most, and returns it.
// With waitForAll every member must have the log too.
func (s *SyncSet) confirmMajority(limit store.PhyOffset, slaves int, waitForAll bool) store.PhyOffset {
	if waitForAll {
		limit = s.onAll(limit)
	}
	s.confirm = max(s.confirm, min(limit, s.Copies(slaves)))
	return s.confirm
}

// available is the number of members that are connected and keep up, the master among them.
func (s *SyncSet) available() int {
	n := 1
	for _, id := range s.common {
		if x := s.slaves[id]; x != nil && x.connected && !x.lagging {
			n++
		}
	}
	return n
}

// stays tells whether a member may stay.
func (s *SyncSet) stays(id int64, end store.PhyOffset, nowMillis, maxBehindMillis int64) bool {
	x := s.slaves[id]
	switch {
	case x == nil:
		return nowMillis-s.leadAt < connectMillis
	case !x.connected || x.learner:
		return false
	case x.ack >= end:
		x.caughtUp = nowMillis
	}
	return nowMillis-x.caughtUp <= maxBehindMillis
}

// joins tells whether a slave may come in; it makes candidates of those that are near.
func (s *SyncSet) joins(id int64, x *setSlave, end store.PhyOffset, nowMillis int64) bool {
	if !x.connected || x.learner || x.ack < 0 || id == s.self {
		return false
	}
	if x.ack >= end {
		x.caughtUp = nowMillis
	}
	switch {
	case x.barrier >= 0 && x.ack >= x.barrier:
		return true
	case x.barrier >= 0 && nowMillis-x.barrierAt > joinMillis:
		if !slices.Contains(s.union, id) {
			x.barrier = -1
		}
		return false
	// A candidate waits for the answer to an open request, but not to a repeated one: that may never come.
	case x.barrier < 0 && s.asks != 1 && nowMillis >= s.quietTo && x.mark >= 0 && nowMillis-x.caughtUp <= joinFreshMillis:
		if s.quorum == 0 {
			s.Confirmed(end) // the log so far does not need the candidate
		}
		x.barrier, x.barrierAt = max(s.confirm, end), nowMillis
		return x.ack >= x.barrier
	}
	return false
}

// Confirmed is the offset up to which all members and candidates have the log, which ends at end here. It
// never decreases while this replica leads.
func (s *SyncSet) Confirmed(end store.PhyOffset) store.PhyOffset {
	if s.leading {
		s.confirm = max(s.confirm, s.onAll(end))
	}
	return s.confirm
}

// onAll is the smallest ack of the members and candidates, and end at most. It is -1 if one is unknown.
func (s *SyncSet) onAll(end store.PhyOffset) store.PhyOffset {
	for _, id := range s.union {
		if id == s.self {
			continue
		}
		x := s.slaves[id]
		if x == nil {
			return -1
		}
		end = min(end, x.ack)
	}
	for _, x := range s.slaves {
		if x.barrier >= 0 {
			end = min(end, x.ack)
		}
	}
	return end
}

// Copies is up to where at least n slaves that are surely in the set have the log, -1 = nowhere.
// Other slaves, such as learners, do not count, because a clean election cannot choose them.
func (s *SyncSet) Copies(n int) store.PhyOffset { return s.copiesIn(s.common, n) }

func (s *SyncSet) copiesIn(ids []int64, n int) store.PhyOffset {
	var acks [MaxSlaves]store.PhyOffset
	have := 0
	for _, id := range ids {
		if x := s.slaves[id]; x != nil && id != s.self && x.ack >= 0 && have < len(acks) {
			acks[have] = x.ack
			have++
		}
	}
	if !s.leading || n <= 0 || n > have {
		return -1
	}
	slices.Sort(acks[:have])
	return acks[have-n]
}

// Alone reports whether the set has no other member or candidate.
func (s *SyncSet) Alone() bool {
	if len(s.union) > 1 {
		return false
	}
	for _, x := range s.slaves {
		if x.barrier >= 0 {
			return false
		}
	}
	return true
}

// InSync is the number of replicas that are surely in the set, this one among them.
func (s *SyncSet) InSync() int { return len(s.common) }

// Has tells whether a replica is in the set as the controller said last.
func (s *SyncSet) Has(id int64) bool { return slices.Contains(s.local, id) }

// Set is what the controller said last.
func (s *SyncSet) Set() (set []int64, setEpoch int32) { return slices.Clone(s.local), s.epoch }

// Leading tells whether this replica is the master.
func (s *SyncSet) Leading() bool { return s.leading }
