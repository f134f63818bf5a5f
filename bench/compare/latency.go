package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"skylark/bench"
	"skylark/bench/internal/runner"
)

// The load of a curve. It begins with a warm-up, which lasts as long as the load, up to maxCurveWarmUp.
const (
	curveQueues, curveRate = 16, 2000
	maxCurveWarmUp         = time.Minute
	// kafkaLatency is the same load in Java, for Kafka's own client. The path is from the module's root.
	kafkaLatency = "bench/compare/KafkaLatency.java"
)

var percentiles = []float64{50, 90, 99, 99.9, 99.99}

// curve is the time from when a message was due until a consumer had it.
type curve struct {
	Target  string
	Fsync   bool
	Latency bench.Latency
	Stolen  float64
	Seconds float64
}

// millis are its values at percentiles.
func (c curve) millis() []float64 {
	l := c.Latency
	return []float64{l.P50 / 1000, l.P90 / 1000, l.P99 / 1000, l.P999 / 1000, l.P9999 / 1000}
}

func flushTitle(fsync bool) string {
	if fsync {
		return "with fsync"
	}
	return "without fsync"
}

// measureCurve adds the curve of the first target to the file of curves.
func (s *settings) measureCurve(ctx context.Context, fsync bool) error {
	c := curve{Target: s.targets[0].Name, Fsync: fsync, Seconds: s.duration.Seconds()}
	var d runner.Disturbance
	run := d.Run
	if fsync { // a busy disk makes the host steal time, in every try
		run = d.Once
	}
	if err := run(func() (err error) { c.Latency, err = s.latency(ctx, fsync); return err }); err != nil {
		return fmt.Errorf("%s %s: %w", c.Target, flushTitle(fsync), err)
	}
	c.Stolen = d.Stolen
	fmt.Fprintf(os.Stderr, "%s %s: %v\n", c.Target, flushTitle(fsync), c.Latency)
	return appendResult(s.curves, c)
}

func (s *settings) latency(ctx context.Context, fsync bool) (l bench.Latency, err error) {
	t, warmUp := s.targets[0], min(s.duration, maxCurveWarmUp)
	if t.Name == kafka {
		out, err := s.java(ctx, kafkaLatency, t.Addr, fmt.Sprint(curveQueues), fmt.Sprint(curveRate),
			fmt.Sprint(warmUp.Seconds()), fmt.Sprint(s.duration.Seconds()), fmt.Sprint(fsync))
		if err != nil {
			return l, err
		}
		return l, json.Unmarshal(out[max(bytes.LastIndexByte(out, '{'), 0):], &l)
	}
	o := options(bench.EndToEnd, t, "latency")
	o.Queues, o.Rate, o.Conns, o.Warmup, o.Duration, o.Verify = curveQueues, curveRate, 1, warmUp, s.duration, true
	r, err := bench.Run(ctx, o)
	if err != nil {
		return l, err
	}
	if r.Sent.FailedMessages > 0 { // the curve would lack the slowest
		return l, fmt.Errorf("sends failed: %v", r.Sent.Failures)
	}
	return r.Latency, nil
}

func (s *settings) drawCurves() error {
	curves, err := readResults[curve](s.curves)
	if err != nil {
		return err
	}
	fmt.Print(curveTable(curves))
	return errors.Join(replaceSection(s.docs, "latency", curveTable(curves)),
		os.WriteFile(filepath.Join(s.docs, "latency.svg"), []byte(curveChart(curves)), 0o644))
}

func curveTable(curves []curve) string {
	lines, stolen := [][]string{{"Milliseconds"}}, 0.0
	for _, p := range percentiles {
		lines[0] = append(lines[0], fmt.Sprint("p", p))
	}
	for _, c := range curves {
		line := []string{c.Target + " " + flushTitle(c.Fsync)}
		for _, ms := range c.millis() {
			line = append(line, number(ms))
		}
		lines, stolen = append(lines, line), max(stolen, c.Stolen)
	}
	return runner.Table(1, lines) + fmt.Sprintf("\n%d messages a second over %d queues for %g s, on %d cores. "+
		"The host stole at most %.1f %% of the CPU time.\n", curveRate, curveQueues, curves[0].Seconds, runtime.NumCPU(),
		100*stolen)
}
