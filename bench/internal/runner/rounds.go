// Package runner is what the benchmark commands share. It starts brokers, gives targets turns on a noisy machine, counts
// their CPU time, judges the rounds and prints tables.
package runner

import (
	"math"
	"slices"
	"strings"
)

// Rounds is a measurement in which targets take turns.
type Rounds[T any] struct {
	Count   int
	Targets []T
	Warm    func(T) error
	Warmed  func()                          // if not nil, it is called between the last warm-up and the first round
	Measure func(round int, target T) error // rounds count from 1
	// Failed gets the errors of Warm and Measure. It returns an error to end the run, or nil to go on without the target.
	Failed func(T, error) error
}

// Run warms each target up, and then measures it once a round. Each round begins with another target.
func (r Rounds[T]) Run() error {
	dropped := make([]bool, len(r.Targets))
	judge := func(i int, err error) error {
		if err == nil {
			return nil
		}
		dropped[i] = true
		return r.Failed(r.Targets[i], err)
	}
	for i, t := range r.Targets {
		if err := judge(i, r.Warm(t)); err != nil {
			return err
		}
	}
	if r.Warmed != nil {
		r.Warmed()
	}
	for round := range r.Count {
		for turn := range r.Targets {
			i := (round + turn) % len(r.Targets)
			if dropped[i] {
				continue
			}
			if err := judge(i, r.Measure(round+1, r.Targets[i])); err != nil {
				return err
			}
		}
	}
	return nil
}

// Table writes Markdown. The first line is the heading, and the columns after the labels are aligned to the right.
func Table(labels int, lines [][]string) string {
	var b strings.Builder
	for i, line := range lines {
		b.WriteString("| " + strings.Join(line, " | ") + " |\n")
		if i == 0 {
			b.WriteString("|" + strings.Repeat(" --- |", labels) + strings.Repeat(" ---: |", len(line)-labels) + "\n")
		}
	}
	return b.String()
}

// Median returns the middle of at least one value.
func Median(v []float64) float64 {
	s := slices.Sorted(slices.Values(v))
	return (s[len(s)/2] + s[(len(s)-1)/2]) / 2
}

// Ratio is the geometric mean of the ratios of rounds, with its 95 % confidence interval.
type Ratio struct{ Mean, Low, High float64 }

// Paired divides each round of a by the same round of b, so that slow changes of the machine cancel out. It needs two or
// more rounds of both, all positive.
func Paired(a, b []float64) (r Ratio, ok bool) {
	if len(a) != len(b) || len(a) < 2 || slices.Min(a) <= 0 || slices.Min(b) <= 0 {
		return r, false
	}
	n := float64(len(a))
	var mean, squares float64
	for i := range a {
		mean += math.Log(a[i]/b[i]) / n
	}
	for i := range a {
		squares += math.Pow(math.Log(a[i]/b[i])-mean, 2)
	}
	half := studentT(len(a)-1) * math.Sqrt(squares/(n-1)/n)
	return Ratio{math.Exp(mean), math.Exp(mean - half), math.Exp(mean + half)}, true
}

// studentT is the 97.5th percentile of Student's distribution, to 1 %.
func studentT(degrees int) float64 {
	if few := []float64{12.71, 4.30, 3.18}; degrees <= len(few) {
		return few[degrees-1]
	}
	d := float64(degrees)
	return 1.96 + 2.4/d + 3/(d*d)
}
