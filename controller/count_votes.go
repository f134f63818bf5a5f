package controller

import (
	"cmp"
	"slices"

	"skylark/controller/replicas"
)

// roll holds the last heartbeats of a group's living replicas, and the ids of which nothing is known yet.
type roll struct {
	beats   []beat
	unknown []int64
}

func (c *Controller) roll(g *replicas.Group) roll {
	ids := make([]int64, len(g.Replicas))
	for i := range g.Replicas {
		ids[i] = g.Replicas[i].ID
	}
	return c.beats.roll(c.o.Clock.Now(), g.Name, ids)
}

func (r roll) live() (live []replicas.Live) {
	for _, b := range r.beats {
		live = append(live, b.live)
	}
	return live
}

func (r roll) alive(id int64) bool {
	return slices.ContainsFunc(r.beats, func(b beat) bool { return b.live.ID == id })
}

// byVotes reports whether g elects by votes. voter says that the caller knows of a voter that may not be in
// r.
//
// A master waits for the whole set if one member does not vote, so the ordinary election is safe if such a
// member is alive.
func (r roll) byVotes(g *replicas.Group, voter bool) bool {
	for _, b := range r.beats {
		if b.totalReplicas == 0 && g.InSync(b.live.ID) {
			return false
		}
		voter = voter || b.totalReplicas > 0
	}
	return voter && g.MasterEpoch > 0
}

// filter returns the beats for which keep is true.
func filter(beats []beat, keep func(b beat) bool) []beat {
	return slices.DeleteFunc(slices.Clone(beats), func(b beat) bool { return !keep(b) })
}

// compareLogs puts the most complete log first.
func compareLogs(a, b beat) int {
	return cmp.Or(cmp.Compare(b.vote.LogEpoch, a.vote.LogEpoch), cmp.Compare(b.vote.End, a.vote.End))
}

// longest returns those of the votes that have the most complete log.
func longest(votes []beat) []beat {
	if len(votes) == 0 {
		return nil
	}
	best := slices.MinFunc(votes, compareLogs)
	return filter(votes, func(b beat) bool { return compareLogs(b, best) == 0 })
}

// electable returns the voters that may become the master of g, whose current epoch has none. unclean
// accepts a loss.
func (r roll) electable(g *replicas.Group, unclean bool) []beat {
	votes := r.voted(g)
	total := 0
	for _, b := range votes {
		total = max(total, b.totalReplicas)
	}
	everybody := allVoted(g, g.SyncStateSet, votes) && len(votes) >= total
	var found []beat
	if in := g.Inherited; in.MasterEpoch == 0 {
		found = complete(g, g.SyncStateSet, votes, total/2+1)
	} else if found = filter(votes, func(b beat) bool { return hasInherited(b, in) }); len(found) == 0 {
		found = complete(g, in.SyncStateSet, votes, total/2+1)
		// A later epoch without the inherited log is a dead branch.
		votes = filter(votes, func(b beat) bool { return unclean || b.vote.LogEpoch <= in.LogEpoch })
	}
	if len(found) == 0 && (unclean || len(g.SyncStateSet) == 0 || everybody) {
		return longest(votes)
	}
	return longest(found)
}

// complete returns members of a set among which the longest log has every confirmed byte, or none if the
// votes do not prove that.
func complete(g *replicas.Group, set []int64, votes []beat, majority int) []beat {
	members := filter(votes, func(b beat) bool { return slices.Contains(set, b.live.ID) })
	// Each confirmed byte is on a majority, all of it in the set, so at most this many members lack it.
	lacking := max(len(set)-majority, 0)
	switch {
	case slices.ContainsFunc(members, func(b beat) bool { return b.vote.Master }), countIntact(members) > lacking:
		return members
	case allVoted(g, set, votes):
		// No member can prove anything, but none is left to wait for.
		return filter(longest(members), func(m beat) bool {
			return m.vote.End > 0 && !confirmedBeyond(votes, m.vote.End)
		})
	}
	return nil
}

func confirmedBeyond(votes []beat, end int64) bool {
	return slices.ContainsFunc(votes, func(b beat) bool { return b.vote.Confirmed > end })
}

func countIntact(votes []beat) int {
	return len(filter(votes, func(b beat) bool { return b.vote.Intact }))
}

// voted returns the beats that carry a vote for the current epoch of g.
func (r roll) voted(g *replicas.Group) []beat {
	return filter(r.beats, func(b beat) bool { return b.vote.Epoch == g.MasterEpoch })
}

// hasInherited reports whether a voter's log contains the one with which the last master was elected.
func hasInherited(b beat, in replicas.Inherited) bool {
	return in.End == 0 || b.vote.End >= in.End &&
		(b.vote.LogEpoch == in.LogEpoch || b.vote.LogEpoch >= in.MasterEpoch ||
			in.SharedWith > 0 && b.vote.LogEpoch == in.SharedWith)
}

// allVoted reports whether every member of a set has voted. A member whose store was wiped returns under a
// new id, so a vote from its address stands for it.
func allVoted(g *replicas.Group, set []int64, votes []beat) bool {
	for _, id := range set {
		if !slices.ContainsFunc(votes, func(b beat) bool { return g.Address(b.live.ID) == g.Address(id) }) {
			return false
		}
	}
	return true
}
