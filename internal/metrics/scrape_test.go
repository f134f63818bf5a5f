package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
	"skylark/internal/latency"
)

func TestText(t *testing.T) {
	s := &Scrape{Limit: 3, Labels: []Label{{"topic", "default"}}}
	n := Node{scrape: s}
	f := n.Counter("c", "Help.", "topic")
	for _, topic := range []string{"a\"\\\n\xff", "b", "c", "b", "d"} {
		f.Add(1<<40, topic)
	}
	require.True(t, f.Overflowed())
	n.Gauge("empty", "Not shown.")
	rec := latency.NewRecorder(clock.System, 0)
	rec.Observe(latency.Send, latency.Flush, 400*time.Microsecond, 5)
	rec.Observe(latency.Send, latency.Flush, time.Second, 1)
	n.Histogram("h", "Help.", []float64{0.5, 3}).AddDurations(&rec.Snapshot().Stages[latency.Send][latency.Flush],
		time.Millisecond)
	n.With("node", "2").Counter("c", "Help.").Add(7)

	var text strings.Builder
	require.NoError(t, s.WriteText(&text))
	require.Equal(t, `# HELP c Help.
# TYPE c counter
c{topic="a\"\\\n`+"\ufffd"+`"} 1099511627776
c{topic="b"} 2199023255552
c{otel_metric_overflow="true"} 2199023255552
c{node="2",topic="default"} 7
# HELP h Help.
# TYPE h histogram
h_bucket{topic="default",le="0.5"} 5
h_bucket{topic="default",le="3.0"} 5
h_bucket{topic="default",le="+Inf"} 6
h_sum{topic="default"} 1002
h_count{topic="default"} 6
`, text.String())
}
