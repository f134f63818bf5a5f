package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"skylark/controller/node"
	"skylark/internal/vfs"
)

// Controllers lose their disks, are removed and are added again while masters fail. No decision is forgotten.
func TestScenarioControllersAreReplaced(t *testing.T) {
	scenario(t, usual(2), func(t *testing.T, c *Cluster) {
		voters := func(want int) func() bool {
			return func() bool {
				l := c.Leader()
				return l != nil && len(l.Members()) == want &&
					!slices.ContainsFunc(l.Members(), func(m node.Member) bool { return m.Learner || !m.Active })
			}
		}
		change := func(change node.Change) {
			proposed := false
			await(t, c, time.Minute, "the change is proposed", func() bool {
				if l := c.Leader(); l != nil && !proposed {
					_, err := l.ChangeMembers(change)
					proposed = err == nil
				}
				return proposed
			})
		}
		await(t, c, time.Minute, "both in the set", inSet(c, 2))
		master, epoch := c.Master(), c.Group().MasterEpoch
		master.Kill()
		for i, h := range c.Controllers {
			await(t, c, time.Minute, "three voters", voters(3))
			h.Kill()
			h.FS = vfs.NewMem()
			pass(t, c, c.W.between(1200*time.Millisecond, 3*time.Second))
			if name := fmt.Sprint("n", i); c.W.chance(0.5) {
				change(node.Change{Remove: name})
				await(t, c, time.Minute, "two voters", voters(2))
				change(node.Change{Add: name, Addr: c.controllerAddr(i)})
			}
			h.Start()
		}
		await(t, c, time.Minute, "another master", func() bool { return c.Master() != nil && c.Group().MasterEpoch > epoch })
	})
}
