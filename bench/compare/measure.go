package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"skylark/bench"
	"skylark/bench/internal/runner"
	"skylark/bench/suite"
)

// figure is something that a round measures.
type figure int

const (
	cpu     figure = iota // µs a message, of all processes of a target, beyond what they use when idle
	rate                  // thousands of messages a second
	p50                   // µs
	elapsed               // µs a message during which cpu was counted
	figures
)

// sample is one round of one target.
type sample [figures]float64

// A round that warms a Java server up has bodies of warmBytes. Batches are so cheap then that it takes warmBatchFactor
// times as many. Kafka's followers fetch many batches at once, so their code needs warmFetchFactor times that again.
const warmBytes, warmBatchFactor, warmFetchFactor = 64, 5, 6

// rustDivisor shortens the rounds of the crate's broker, which is the slowest.
const rustDivisor = 8

// settleTime lets a broker finish the work of a round of sends, such as its flush.
const settleTime = 700 * time.Millisecond

func (s *settings) measureTable(ctx context.Context, workloads []workload) (*table, error) {
	t := &table{rounds: s.rounds}
	for _, target := range s.targets {
		t.columns = append(t.columns, target.Name)
	}
	idle := idleShares{}
	idle.watch(s.targets, settledLooks)
	for _, w := range workloads {
		r, err := s.measureRow(ctx, w, idle, &t.disturbance)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.title, err)
		}
		t.rows = append(t.rows, r)
	}
	idle.watch(s.targets, settledLooks)
	idle.subtractFrom(t.rows)
	return t, nil
}

// measureRow warms the targets up and lets them take turns, beginning with another one in each round.
func (s *settings) measureRow(ctx context.Context, w workload, idle idleShares, d *runner.Disturbance) (r row, err error) {
	targets := slices.DeleteFunc(slices.Clone(s.targets), func(t suite.Target) bool {
		return t.Name == kafka && w.kafkaTool == nil || t.Name == floor && !w.floor ||
			t.Name == rust && w.kind == bench.Pop // it does not tell its name, which acks need
	})
	r = row{title: w.title, also: w.also, samples: map[string][]sample{}}
	err = runner.Rounds[suite.Target]{Count: s.rounds, Targets: targets,
		Warm:   func(t suite.Target) error { return s.warmUp(ctx, w, t) },
		Warmed: func() { idle.watch(targets, briefLooks) },
		Measure: func(round int, t suite.Target) error {
			var got sample
			if err := d.Run(func() (err error) { got, err = s.measure(ctx, w, t); return }); err != nil {
				return err
			}
			fmt.Fprintf(os.Stderr, "%s, %s, round %d: %.2f µs with idle use\n", w.title, t.Name, round, got[cpu])
			r.samples[t.Name] = append(r.samples[t.Name], got)
			return nil
		},
		Failed: func(t suite.Target, err error) error { return fmt.Errorf("%s: %w", t.Name, err) },
	}.Run()
	if err != nil {
		return r, err
	}
	// Counting slows a process down, so it has a round of its own.
	o, stop := s.options(w, targets[0]), countEvents(processes(targets[0]))
	_, _, err = s.load(ctx, w, targets[0], o)
	r.events = stop()
	for name := range r.events {
		r.events[name] /= float64(o.Count)
	}
	return r, err
}

func (s *settings) warmUp(ctx context.Context, w workload, t suite.Target) error {
	for i := 0; i < w.warm && (t.Name == rocketMQ || t.Name == kafka); i++ {
		o := s.options(w, t)
		if w.kind == bench.Produce {
			o.Topic, o.Size = "warm", warmBytes
		}
		if o.Batch > 1 {
			o.Count *= warmBatchFactor
		}
		if t.Name == kafka && len(t.Replicas) > 0 {
			o.Count *= warmFetchFactor
		}
		if _, _, err := s.load(ctx, w, t, o); err != nil {
			return err
		}
	}
	_, _, err := s.load(ctx, w, t, s.options(w, t))
	return err
}

func (s *settings) options(w workload, t suite.Target) bench.Options {
	o := options(w.kind, t, w.topic)
	o.Count, o.CPUPid = max(int64(s.scale*float64(w.count)), 1), 0
	if w.shape(&o); t.Name == rust && o.Rate == 0 {
		o.Count = max(o.Count/rustDivisor, 1)
	}
	s.production.apply(&o, t)
	return o
}

// idleShares are the least shares of a core that the targets have used without load. A round lasts longer than its load,
// above all while Kafka's tools start, and Kafka's processes hold its controllers. The least of the whole table counts,
// because a Java server goes on compiling long after a warm-up.
type idleShares map[string]float64

// The looks between two rows, and before and after a table.
const briefLooks, settledLooks = 4, 40

func (shares idleShares) subtractFrom(rows []row) {
	for _, r := range rows {
		for name, samples := range r.samples {
			for i := range samples {
				samples[i][cpu] -= shares[name] * samples[i][elapsed]
			}
		}
	}
}

func (shares idleShares) watch(targets []suite.Target, looks int) {
	const look = 500 * time.Millisecond
	before := map[string]time.Duration{}
	for i := range looks + 1 {
		for _, t := range targets {
			used, _ := runner.CPU(processes(t)...) // the rounds report a process that is gone
			share := float64(used-before[t.Name]) / float64(look)
			if least, known := shares[t.Name]; i > 0 && (!known || share < least) {
				shares[t.Name] = share
			}
			before[t.Name] = used
		}
		time.Sleep(look)
	}
}

func (s *settings) measure(ctx context.Context, w workload, t suite.Target) (got sample, err error) {
	if w.kind == bench.Produce {
		defer feedMemory()()
	}
	begun := time.Now()
	var messages int64
	used, err := runner.CPUDuring(func() (err error) {
		if got, messages, err = s.load(ctx, w, t, s.options(w, t)); w.kind != bench.Consume {
			time.Sleep(settleTime)
		}
		return err
	}, processes(t)...)
	got[cpu] = used / float64(messages)
	got[elapsed] = float64(time.Since(begun).Microseconds()) / float64(messages)
	return got, err
}

// load runs one round. Kafka gets no rate, because its tools would set it.
func (s *settings) load(ctx context.Context, w workload, t suite.Target, o bench.Options) (sample, int64, error) {
	if t.Name == kafka {
		_, err := s.java(ctx, append(strings.Fields("org.apache.kafka.tools."+w.kafkaTool(o.Size)),
			"--bootstrap-server", t.Addr, "--topic", o.Topic, "--num-records", fmt.Sprint(o.Count))...)
		return sample{}, o.Count, err
	}
	if w.javaClient {
		return sample{}, o.Count, s.production.loadFromJava(ctx, o)
	}
	if w.grpc != "" {
		return sample{}, o.Count, loadGRPC(ctx, w.grpc, o)
	}
	r, err := bench.Run(ctx, o)
	if err != nil {
		return sample{}, 0, err
	}
	if r.Messages < o.Count*99/100 {
		return sample{}, 0, fmt.Errorf("only %d of %d messages got through: %v", r.Messages, o.Count, r.Failures)
	}
	return sample{rate: r.MessagesPerSec / 1000, p50: r.Latency.P50}, r.Messages, nil
}

func loadGRPC(ctx context.Context, workload string, o bench.Options) error {
	var out bytes.Buffer
	line := fmt.Sprintf("grpc %s --endpoint %s --count %d --conns %d --window %d --duration 5m -o json",
		workload, o.Broker, o.Count, o.Conns, o.Window)
	if user := o.Credentials; user.AccessKey != "" {
		line += " --tls-insecure --access-key " + user.AccessKey + " --secret-key " + user.SecretKey
	}
	err := bench.Main(ctx, strings.Fields(line), &out, os.Stderr)
	var got struct{ Failures, Messages int64 }
	if err == nil && (json.Unmarshal(out.Bytes(), &got) != nil || got.Failures > 0 || got.Messages != o.Count) {
		return fmt.Errorf("want %d messages: %s", o.Count, &out)
	}
	return err
}

// java runs a program with Kafka's libraries. Kafka's tools report failures only in their output.
func (s *settings) java(ctx context.Context, args ...string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, "java", append([]string{"-cp", s.kafkaJars + "/*"}, args...)...).CombinedOutput()
	if err != nil || bytes.Contains(out, []byte("Exception")) || bytes.Contains(out, []byte("Exiting before")) {
		return nil, errors.Join(err, errors.New(string(out)))
	}
	return out, nil
}

func processes(t suite.Target) []int { return append([]int{t.PID}, t.Replicas...) }
