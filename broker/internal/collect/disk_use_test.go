package collect

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/metrics"
)

func topicSizes(n int) map[string]int64 {
	sizes := map[string]int64{}
	for i := range n {
		sizes[strconv.Itoa(i)] = int64(i)
	}
	return sizes
}

func largestOf(sizes map[string]int64) *metrics.Family {
	f := (&metrics.Scrape{Limit: 50000}).Node("broker", "a").Gauge("bytes", "", "topic")
	addLargest(f, sizes)
	return f
}

func TestSmallTopicsShareASeries(t *testing.T) {
	f := largestOf(topicSizes(largestTopics + 101))
	require.Len(t, f.Series, largestTopics+1)
	require.EqualValues(t, 101, f.At("101").Value)
	require.EqualValues(t, 5050, f.At(otherTopics).Value)
}

func BenchmarkLargestOfAMillionTopics(b *testing.B) {
	sizes := topicSizes(1e6)
	for b.Loop() {
		largestOf(sizes)
	}
}
