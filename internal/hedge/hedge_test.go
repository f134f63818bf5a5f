package hedge

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAllKeepsTheOrderAndWaitsAsTold(t *testing.T) {
	const s = time.Second
	ask := func(ctx context.Context, addr string) (string, error) {
		latency, err := time.ParseDuration(addr)
		select {
		case <-time.After(latency):
			return addr, err
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	for _, c := range []struct {
		waits []time.Duration
		want  []string
		takes time.Duration
	}{
		{nil, []string{"20s", "8s", "5s", "10s"}, 20 * s},
		{[]time.Duration{s}, []string{"5s"}, 6 * s},
		{[]time.Duration{4 * s}, []string{"8s", "5s", "10s"}, 14 * s},
		{[]time.Duration{4 * s, s}, []string{"8s", "5s"}, 9 * s},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			values, failures := All(t.Context(), []string{"20s", "8s", "fails", "5s", "10s"}, ask, c.waits...)
			require.Equal(t, c.want, values)
			require.Len(t, failures, 1)
			require.Equal(t, c.takes, time.Since(start))
		})
	}
}
