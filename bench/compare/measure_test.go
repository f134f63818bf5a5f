package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIdleUseIsSubtractedFromEachRound(t *testing.T) {
	rows := []row{{samples: map[string][]sample{rocketMQ: {{cpu: 100, elapsed: 40}, {cpu: 100, elapsed: 80}}}}}
	idleShares{rocketMQ: 0.25}.subtractFrom(rows)
	require.Equal(t, []float64{90, 80}, rows[0].values(rocketMQ, cpu))
}
