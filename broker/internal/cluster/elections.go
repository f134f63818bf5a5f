package cluster

import (
	"slices"

	"skylark/broker/replicas"
	"skylark/internal/shared/insight"
)

const maxElections = 20

// Elections returns the latest changes of master since the start, the newest first. The caller must not change them.
func (node *Node) Elections() []insight.Election {
	if s := node.controlled; s != nil && s.elections.Load() != nil {
		return *s.elections.Load()
	}
	return nil
}

// noteElection is called before a role is taken. The first role may stem from an election of long ago, so it gets a time
// only if this broker begins the epoch.
func (node *Node) noteElection(r *replicas.Role) {
	past, e := node.Elections(), insight.Election{Epoch: r.Epoch, Master: r.MasterAddress}
	if len(past) > 0 && past[0].Epoch == r.Epoch {
		return
	}
	if len(past) > 0 || r.Master && r.Epoch > node.controlled.ha.LastEpoch() {
		e.Time = node.o.Clock.Millis()
	}
	node.controlled.elections.Store(new(slices.Concat([]insight.Election{e}, past[:min(len(past), maxElections-1)])))
}
