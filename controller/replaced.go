package controller

import (
	"slices"

	"skylark/controller/replicas"
)

// expected counts the replicas of g that ought to be in sync. A broker with a new disk returns under a new id, and
// its old one stays registered. A dead id therefore does not count once another has its address, or once a quorum is
// complete without it.
func (r roll) expected(g *replicas.Group) (n int) {
	total := 0
	for _, b := range r.beats {
		total = max(total, b.totalReplicas)
	}
	for _, old := range g.Replicas {
		replaced := total > 0 && len(g.SyncStateSet) >= total || slices.ContainsFunc(g.Replicas, func(o replicas.Replica) bool {
			return o.Address == old.Address && (o.ID > old.ID || r.alive(o.ID))
		})
		if !replaced || g.InSync(old.ID) || r.alive(old.ID) {
			n++
		}
	}
	return n
}
