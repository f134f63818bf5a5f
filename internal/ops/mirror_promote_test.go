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

func TestAFailoverOfTheTargetIsNoReasonToForce(t *testing.T) {
	f := func(id int64, problem, refusal, advice string) {
		t.Helper()
		parts := []Answer[*insight.Mirror]{{Broker{Name: "a", ID: id}, &insight.Mirror{Problem: problem}}}
		run := promotion{s: NewSession(Target{}), PromoteArgs: &PromoteArgs{}, parts: parts}
		require.EqualError(t, run.check(), refusal)
		require.Equal(t, advice, run.s.describeMirror(t.Context(), parts).Advice)
	}
	f(0, "refused", "a: refused; for a source that is gone, use --force", mirrorAdvice[MirrorInterrupted])
	f(2, "a has no master", "a has no master in this cluster; try again when it has one",
		"A replica group of this cluster has no master. The mirror goes on when it has one.")
}
