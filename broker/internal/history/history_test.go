package history

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/shared/insight"
)

func TestKeepsAnHour(t *testing.T) {
	var h Hour
	topic, group := Key{Topic: "a"}, Key{Group: "a"}
	for i := range int64(100) {
		h.Add(i, false, map[Key]insight.Figures{{}: {DiskUsed: 0.5}, topic: {InRate: 18}, group: {Lag: i}})
	}
	require.Len(t, h.Samples(100, group), 60)
	require.Equal(t, insight.Figures{DiskUsed: 0.5}, h.Samples(100, Key{})[0].Figures)
	require.Equal(t, insight.Figures{InRate: 18}, h.Samples(100, topic)[0].Figures)
	h.Forget(topic)
	require.Equal(t, insight.Sample{AgeMillis: 1}, h.Samples(100, topic)[0])
	require.Equal(t, insight.Sample{AgeMillis: 60, Figures: insight.Figures{Lag: 40}}, h.Samples(100, group)[59])
}

func busyTopics(n int) map[Key]insight.Figures {
	all := map[Key]insight.Figures{}
	for i := range n {
		all[Key{Topic: strconv.Itoa(i)}] = insight.Figures{InRate: float64(i + 1)}
	}
	return all
}

func TestKeepsTheBusiest(t *testing.T) {
	var h Hour
	h.Add(0, true, busyTopics(maxEntries+1))
	require.True(t, h.Samples(0, Key{Topic: "0"})[0].Unknown)
	require.True(t, h.Samples(0, Key{})[0].Slave)
	require.EqualValues(t, 2, h.Samples(0, Key{Topic: "1"})[0].InRate)
}

// BenchmarkHour reports the memory of a full history of 50,000 busy topics.
func BenchmarkHour(b *testing.B) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	all := busyTopics(50_000)
	h, before := new(Hour), heap()
	for b.Loop() {
		for range maxFrames + 1 {
			h.Add(0, false, all)
		}
	}
	b.ReportMetric(heap()-before, "MiB")
	runtime.KeepAlive([]any{h, all})
}
