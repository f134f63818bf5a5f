package controller

import (
	"slices"

	"skylark/controller/replicas"
)

// A replica that lacks the state or the archive from before its log says so in its heartbeats. It votes and confirms
// like any other, but serves no client as master. It is elected only to pass the end of its log to a complete replica,
// to which it then gives the role, or if enableElectUncleanMaster accepts the loss.

func isComplete(b beat) bool { return !b.completeness.Lacks }

// mayLead returns those of the candidates, whose logs are all good enough, that should be elected.
func (r roll) mayLead(candidates []beat, unclean bool) []beat {
	if complete := filter(candidates, isComplete); len(complete) > 0 {
		return complete
	}
	return filter(candidates, func(c beat) bool {
		return unclean || slices.ContainsFunc(r.beats, func(b beat) bool {
			// One that is further behind would have to give up its log, and would be incomplete too.
			return isComplete(b) && b.live.MaxOffset >= c.completeness.LogStart
		})
	})
}

// liveFor returns the replicas that count as alive in an election without votes. It leaves out the incomplete ones that
// should not be elected.
func (r roll) liveFor(g *replicas.Group, unclean bool) []replicas.Live {
	candidates := filter(r.beats, func(b beat) bool { return g.InSync(b.live.ID) })
	if len(candidates) == 0 {
		candidates = r.beats
	}
	candidates = r.mayLead(candidates, unclean)
	r.beats = filter(r.beats, func(b beat) bool {
		return isComplete(b) || b.live.ID == g.Master || roll{beats: candidates}.alive(b.live.ID)
	})
	return r.live()
}

// incomplete returns the ids of the living replicas that are not complete.
func (r roll) incomplete() (ids []int64) {
	for _, b := range r.beats {
		if !isComplete(b) {
			ids = append(ids, b.live.ID)
		}
	}
	return ids
}
