package controller

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"skylark/controller/replicas"
)

// checkFirstMaster refuses a replica that may lack acknowledged messages as the first master of an embedded group.
// Otherwise whoever asks first is elected, but the members of a DLedger group arrive with logs of different lengths.
//
// DLedger acknowledged what a majority had, so the best log of any majority has it all. An empty store proves nothing: its
// member may not have been imported. A majority without any log founds a new group after startGrace.
//
// DLedger's last leader, which announces itself by the best priority, has the newest topics and groups. A majority without
// it waits for startGrace too.
func (c *Controller) checkFirstMaster(e *replicas.Event) error {
	if !c.o.Embedded || e.Kind != replicas.KindElectMaster {
		return nil
	}
	if g := c.loop.node.State().Group(e.Broker); g == nil || g.MasterEpoch > 0 {
		return nil
	}
	c.loop.lookAround(e)
	members, withLog := len(c.members.members), 0
	for _, live := range e.Live {
		if live.MaxOffset > 0 {
			withLog++
		}
	}
	founding := withLog == 0 && len(e.Live) > members/2 && c.o.Clock.Now().Sub(c.started) > startGrace
	if len(e.Live) < members && withLog <= members/2 && !founding {
		return fmt.Errorf("the first election waits for all %d members, or a majority with logs; %d are up, %d with a log",
			members, len(e.Live), withLog)
	}
	best, now := slices.MinFunc(e.Live, replicas.Live.Compare), c.o.Clock.Now()
	if len(e.Live) < members && !founding && best.Priority != math.MinInt32 {
		if c.loop.firstMajority = cmp.Or(c.loop.firstMajority, now); now.Sub(c.loop.firstMajority) < startGrace {
			return fmt.Errorf("the first election waits up to %v for DLedger's last leader", startGrace)
		}
	}
	if best.ID != e.BrokerID {
		return fmt.Errorf("replica %d goes first", best.ID)
	}
	return nil
}
