package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/shared/insight"
)

func TestOnlyMissingMessagesMakeACopyIncomplete(t *testing.T) {
	for omitted, want := range map[string]int64{"orders": 0, "purge of orders": 7, "user alice": 7} {
		m := &insight.Mirror{CompleteUntil: 7, Omitted: []string{omitted}}
		run := promotion{parts: []Answer[*insight.Mirror]{{Value: m}}}
		require.Equal(t, want, run.completeUntil(), omitted)
	}
}
