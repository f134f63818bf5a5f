package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"skylark/bench"
	"skylark/bench/internal/runner"
	"skylark/internal/ops"
)

// env is what a workload gets: one target and the suite's options.
type env struct {
	o    *Options
	t    *target
	warn func(format string, args ...any)
}

// run is one run of package bench.
func (e *env) run(ctx context.Context, o bench.Options) (*bench.Report, error) {
	r, err := bench.Run(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.t.name, err)
	}
	if ctx.Err() != nil || r.Messages > 0 {
		return r, nil
	}
	switch { // a run without messages has no figures
	case o.Kind == bench.Produce:
		return nil, fmt.Errorf("%s: no message was taken: %v", e.t.name, r.Failures)
	case o.Kind == bench.Pop:
		return nil, fmt.Errorf("%s: no message was acknowledged: %v", e.t.name, r.Failures)
	case o.Kind == bench.EndToEnd, o.Loop:
		return nil, fmt.Errorf("%s: no message came: %v", e.t.name, r.Failures)
	}
	return r, nil
}

// warmShare is the part of a workload that each target gets before the first round, uncounted.
const warmShare = 0.25

// Run measures every chosen workload on every target. A workload that fails on a target is left out for it and told in
// Result.Problems; the error is for what ends the whole: wrong options, a broker that cannot be reached, ctx.
func Run(ctx context.Context, o Options) (res *Result, err error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	chosen, err := o.chosen()
	if err != nil {
		return nil, err
	}
	micro, err := readMicro(o.Micro)
	if err != nil {
		return nil, err
	}
	targets, err := findTargets(ctx, &o)
	defer func() { err = errors.Join(err, closeTargets(targets)) }()
	if err != nil {
		return nil, err
	}
	res = newResult(&o, targets, micro)
	for _, w := range chosen {
		if err := res.measure(ctx, &o, w, targets); err != nil {
			return res, err
		}
	}
	return res, nil
}

// measure runs one workload: prepared and warmed up on each target, then in rounds.
func (res *Result) measure(ctx context.Context, o *Options, w *workload, targets []*target) error {
	row := &Workload{Name: w.name, About: w.about}
	res.Workloads = append(res.Workloads, row)
	err := runner.Rounds[*target]{Count: o.Rounds, Targets: targets,
		Warm: func(t *target) error { return w.warmUp(ctx, &env{o: o, t: t, warn: res.problem}) },
		Measure: func(round int, t *target) error {
			awaitQuiet(ctx, targets, t)
			begun := time.Now()
			values, err := row.round(ctx, w, &env{o: o, t: t, warn: res.problem})
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			row.add(t.name, values)
			o.progress("%-16s %-12s round %d of %d, %.1f s: %s", w.name, t.name, round, o.Rounds,
				time.Since(begun).Seconds(), brief(values))
			return nil
		},
		Failed: func(t *target, err error) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			res.problem("%s on %s: %s", w.name, t.name, strings.TrimPrefix(err.Error(), t.name+": "))
			o.progress("%-16s %-12s FAILED: %v", w.name, t.name, err)
			return nil
		},
	}.Run()
	if err != nil {
		return err
	}
	row.settle(res.names())
	return nil
}

// warmUp prepares a target and gives it warmShare of the workload.
func (w *workload) warmUp(ctx context.Context, e *env) error {
	if w.prepare != nil {
		if err := w.prepare(ctx, e); err != nil {
			return err
		}
	}
	small := *e.o
	small.Scale = max(small.Scale*warmShare, minScale)
	_, err := w.measure(ctx, &env{o: &small, t: e.t, warn: func(string, ...any) {}})
	return err
}

// round measures one target once, and again if the host has disturbed it.
func (w *Workload) round(ctx context.Context, load *workload, e *env) (values []value, err error) {
	d := runner.Disturbance{Stolen: w.Stolen, Repeated: w.Repeated}
	err = d.Run(func() (err error) {
		if e.o.BeginRound != nil {
			defer e.o.BeginRound()()
		}
		values, err = load.measure(ctx, e)
		return err
	})
	w.Stolen, w.Repeated = d.Stolen, d.Repeated
	return values, err
}

func (o *Options) progress(format string, args ...any) {
	if o.Progress != nil {
		o.Progress(fmt.Sprintf(format, args...))
	}
}

// brief is the first figures in a line.
func brief(values []value) string {
	var parts []string
	for _, v := range values {
		if v.better != Neutral && len(parts) < 4 {
			parts = append(parts, fmt.Sprintf("%s %s %s", v.name, number(v.v), v.unit))
		}
	}
	return strings.Join(parts, ", ")
}

// Before a target is measured the others have time to end what the last workload has left them to do (a collection, writes
// to the disk): until they use less than quietShare of a core (an idle Java broker takes 14 %), but not for ever.
const (
	quietShare = 0.25
	quietLook  = 250 * time.Millisecond
	quietLimit = 10 * time.Second
)

func awaitQuiet(ctx context.Context, targets []*target, next *target) {
	var others []int
	for _, t := range targets {
		if t != next {
			others = append(others, t.pid)
		}
	}
	used := func() time.Duration {
		sum, _ := runner.CPU(others...) // a process that is unknown or gone adds nothing
		return sum
	}
	if len(targets) < 2 {
		return
	}
	for end, before := time.Now().Add(quietLimit), used(); time.Now().Before(end) && ops.Wait(ctx, quietLook); {
		now := used()
		if float64(now-before) < quietShare*float64(quietLook) {
			return
		}
		before = now
	}
}
