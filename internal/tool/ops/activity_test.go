package ops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/shared/insight"
)

func TestMergeHistories(t *testing.T) {
	of := func(name string, samples ...insight.Sample) Answer[*insight.Activity] {
		return Answer[*insight.Activity]{Broker{Name: name}, &insight.Activity{History: samples}}
	}
	f := insight.Figures{InRate: 1, Lag: 10, DiskUsed: 0.5}
	recent, old := insight.Sample{Figures: f}, insight.Sample{AgeMillis: 120_000, Figures: f}
	got := mergeHistories(noon, []Answer[*insight.Activity]{of("a", recent, insight.Sample{Unknown: true}, old),
		of("a", recent), of("b", recent, recent)})
	require.Equal(t, []Point{{noon.Add(-2 * time.Minute), 120_000, f},
		{noon, 0, insight.Figures{InRate: 3, Lag: 20, DiskUsed: 0.5}}}, got)
}
