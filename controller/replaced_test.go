package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/controller/replicas"
)

func TestReplacedReplicasAreNotExpected(t *testing.T) {
	for name, c := range map[string]struct {
		hosts       string // of the ids from 1 on
		inSync      []int64
		total, want int
	}{
		"one is down":            {"abc", []int64{1, 2}, 3, 3},
		"a new disk":             {"abcc", []int64{1, 2, 4}, 0, 3},
		"which is down too":      {"abcc", []int64{1, 2}, 0, 3},
		"the old disk is back":   {"abcc", []int64{1, 2, 3}, 0, 3},
		"a new host in a quorum": {"abcd", []int64{1, 2, 4}, 3, 3},
		"or a fourth replica":    {"abcd", []int64{1, 2, 4}, 0, 4},
	} {
		g, r := &replicas.Group{SyncStateSet: c.inSync}, roll{}
		for i, host := range c.hosts {
			g.Replicas = append(g.Replicas, replicas.Replica{ID: int64(i + 1), Address: string(host)})
		}
		for _, id := range c.inSync {
			r.beats = append(r.beats, beat{live: replicas.Live{ID: id}, totalReplicas: c.total})
		}
		require.Equal(t, c.want, r.expected(g), name)
	}
}
