package runner

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMedian(t *testing.T) {
	require.Equal(t, 2.0, Median([]float64{9, 1, 2}))
	require.Equal(t, 2.5, Median([]float64{9, 1, 2, 3}))
}

func TestPairedCancelsDrift(t *testing.T) {
	r, ok := Paired([]float64{2, 20, 200}, []float64{1, 10, 100})
	require.True(t, ok)
	require.InDeltaSlice(t, []float64{2, 2, 2}, []float64{r.Low, r.Mean, r.High}, 1e-9)
}

func TestPairedInterval(t *testing.T) {
	// The logarithms to the base 2 are 0, 1, 1, 1 and 2: their mean is 1 ± 2.776 × √0.1.
	r, ok := Paired([]float64{1, 2, 2, 2, 4}, []float64{1, 1, 1, 1, 1})
	require.True(t, ok)
	require.InEpsilonSlice(t, []float64{1.088, 2, 3.675}, []float64{r.Low, r.Mean, r.High}, 0.01)
	for _, b := range [][]float64{nil, {1}, {1, 0}, {1, 1, 1}} {
		_, ok := Paired([]float64{1, 1}, b)
		require.False(t, ok, b)
	}
}

func TestDisturbedRoundsAreRepeated(t *testing.T) {
	f := func(want Disturbance, rounds ...Ticks) {
		t.Helper()
		var d Disturbance
		var now Ticks
		require.NoError(t, d.run(func() Ticks { return now }, func() error {
			now, rounds = Ticks{now.All + rounds[0].All, now.Stolen + rounds[0].Stolen}, rounds[1:]
			return nil
		}))
		require.Empty(t, rounds)
		require.Equal(t, want, d)
	}
	f(Disturbance{0.01, 0}, Ticks{1000, 10})
	f(Disturbance{0.1, 0}, Ticks{20, 2})
	f(Disturbance{0.02, 1}, Ticks{1000, 100}, Ticks{1000, 20})
	f(Disturbance{0.2, 2}, Ticks{1000, 100}, Ticks{1000, 100}, Ticks{1000, 200})
	require.ErrorIs(t, new(Disturbance).Run(func() error { return io.EOF }), io.EOF)
}

func TestRounds(t *testing.T) {
	f := func(failing string, verdict error, want string) {
		t.Helper()
		order := ""
		step := func(round int, target string) error {
			name := fmt.Sprint(round, target)
			if order += name; name == failing {
				return io.EOF
			}
			return nil
		}
		err := Rounds[string]{Count: 3, Targets: []string{"a", "b"}, Measure: step,
			Warm:   func(target string) error { return step(0, target) },
			Warmed: func() { order += " " },
			Failed: func(string, error) error { return verdict },
		}.Run()
		require.Equal(t, verdict, err)
		require.Equal(t, want, order)
	}
	f("", nil, "0a0b 1a1b2b2a3a3b") // each round begins with another target
	f("0a", nil, "0a0b 1b2b3b")
	f("2b", nil, "0a0b 1a1b2b2a3a")
	f("0a", io.EOF, "0a")
	f("2b", io.EOF, "0a0b 1a1b2b")
}
