package upstream

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The route has only the broker a.
func TestBrokerThatHasLeftARouteStillCounts(t *testing.T) {
	const java = "0 old 1"
	for name, c := range map[string]struct {
		nameServer   string
		routed       bool // a client has had a route with b
		first, later string
	}{
		"never there":      {java, false, "a", "a"},
		"other topics":     {java + ` {"b":{}}`, false, "a", "a"},
		"a client knew it": {java, true, "", "a"},
		"drained":          {java + ` {"b":{"queues":1,"drained":true}}`, false, "", "a"},
		"failed":           {java + ` {"b":{"queues":1}}`, false, "", ""},
	} {
		play(t, name, func(t *testing.T, s *scene) {
			if s.set(ns3, c.nameServer); c.routed {
				s.NoteRouted(t.Context(), "T", "b")
				elapse(2 * RouteGrace) // it keeps that route while the topic has none
			}
			for _, want := range []string{c.first, c.first, c.later} {
				broker, err := s.OnlyHolder(t.Context(), "T")
				require.Equal(t, want, broker)
				require.Equal(t, want == "", err != nil)
				elapse(RouteGrace * 2 / 3)
			}
			require.Equal(t, c.nameServer == java, s.SoleBroker() == "a")
		})
	}
}

// RocketMQ's name servers remember nothing.
func TestProxyRemembersThatThereWasASecondBroker(t *testing.T) {
	play(t, "", func(t *testing.T, s *scene) {
		require.Equal(t, "a", s.SoleBroker())
		require.False(t, s.RemembersOneBroker())
		s.noteBrokers(directory{"a": {}, "b": {}})
		elapse(2 * unlistedGrace)
		require.Equal(t, "a", s.OnlyBroker())
		require.Empty(t, s.SoleBroker())
	})
}
