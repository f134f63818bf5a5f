package upstream

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each route has one queue on the broker a, and lacks b.
func TestQueuesOfMessageGroups(t *testing.T) {
	const (
		java       = "0 old 1"
		empty      = java + ` {}`
		remembered = java + ` {"b":{"queues":2}}`
		missed     = java + ` {"b":{}}`
		current    = java + ` {"b":{"queues":1,"current":true}}`
		deleted    = java + ` {"b":{"current":true}}`
		drained    = java + ` {"b":{"queues":1,"current":true,"drained":true}}`
		wasDrained = java + ` {"b":{"queues":1,"drained":true}}`
	)
	for name, c := range map[string]struct{ one, two, three, want string }{
		"Java's":                     {java, java, java, "a1"},
		"one is upgraded":            {java, java, remembered, "a1b2"},
		"two have lost their disks":  {empty, empty, remembered, "a1b2"},
		"one is empty, one hangs":    {empty, "hangs", remembered, "a1b2"},
		"only one answers":           {"vanished", "hangs", remembered, "a1b2"},
		"one has missed the topic":   {missed, remembered, remembered, "a1b2"},
		"two have missed a resize":   {remembered, remembered, current, "a1b1"},
		"two have missed a deletion": {remembered, deleted, remembered, "a1"},
		"one has missed a drain":     {current, drained, drained, "a1"},
		"one has missed its end":     {wasDrained, current, current, "a1b1"},
		"drained and switched off":   {remembered, wasDrained, wasDrained, "a1"},
	} {
		play(t, name, func(t *testing.T, s *scene) {
			s.set(ns1, c.one, ns2, c.two, ns3, c.three)
			r, err := s.loadRoute("T")
			require.NoError(t, err)
			got := ""
			for _, q := range r.placed {
				got += fmt.Sprint(q.BrokerName, q.WriteQueueNums)
			}
			require.Equal(t, c.want, got)
		})
	}
}
