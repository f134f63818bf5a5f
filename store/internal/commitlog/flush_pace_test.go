package commitlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// pacedDisk makes a flush in 0.2 ms, and only budget of them in each tenth of a second.
type pacedDisk struct {
	flushPacer
	now, period  time.Time
	budget, used int
}

// run flushes for 10 s. Messages of 1 KiB arrive at an interval, or with 0 each after the last one's flush.
func (d *pacedDisk) run(interval time.Duration) (stalls int, paused time.Duration) {
	const period = 100 * time.Millisecond
	for end, arrival := d.now.Add(10*time.Second), d.now; d.now.Before(end); {
		d.now = d.now.Add(max(arrival.Sub(d.now), 0))
		start, messages := d.now, time.Duration(1)
		if interval > 0 {
			messages += start.Sub(arrival) / interval
			arrival = arrival.Add(messages * interval)
		}
		if d.used++; d.used > d.budget && d.now.Sub(d.period) < period {
			d.now, stalls = d.period.Add(period), stalls+1
		}
		if d.now.Sub(d.period) >= period {
			d.period, d.used = d.now, 0
		}
		d.now = d.now.Add(200 * time.Microsecond)
		pause := max(d.flushed(start, d.now, int64(messages)<<10).Sub(d.now), 0)
		d.now, paused = d.now.Add(pause), paused+pause
	}
	return stalls, paused
}

func TestFlushesArePacedOnlyWhereThatHelps(t *testing.T) {
	const steady = 500 * time.Microsecond
	disk := func(budget int) *pacedDisk { return &pacedDisk{now: time.Unix(1, 0), budget: budget} }
	_, paused := disk(1000).run(steady)
	require.Zero(t, paused, "a disk without a limit")
	_, paused = disk(170).run(0)
	require.Zero(t, paused, "a producer that waits for each result")

	d := disk(170)
	stalls, _ := d.run(steady)
	require.Less(t, stalls, 11, "of 100 without pacing")
	_, paused = d.run(0)
	require.Less(t, paused, 2*paceWindow, "after the load has changed")
}

func TestPacingCostsWaitingProducersLittle(t *testing.T) {
	// Twelve producers put 2 KiB into each flush, and 12 KiB after a pause. Each tenth of a second has a stall.
	sent := func(paced bool) (total int64) {
		var p flushPacer
		bytes := int64(0)
		for now := time.Unix(1, 0); now.Before(time.Unix(61, 0)); {
			start, flushed := now, max(bytes, 2<<10)
			if now, bytes = now.Add(100*time.Microsecond), 0; now.UnixMilli()%100 == 0 {
				now, bytes = now.Add(stallTime), 12<<10
			}
			if next := p.flushed(start, now, flushed); paced && next.After(now) {
				now, bytes = next, 12<<10
			}
			total += flushed
		}
		return total
	}
	require.InEpsilon(t, sent(false), sent(true), 0.02)
}
