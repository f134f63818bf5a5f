package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"skylark/bench"
	"skylark/bench/suite"
)

const (
	// batchMessages are sent in one round at scale 1. A round of reads takes readFactor times as many.
	batchMessages, readFactor = 1_000_000, 3
	// kafkaBatchBytes hold 32 records of 1 KiB.
	kafkaBatchBytes = 33_500
	batchTopic      = "batches"
	// settleTime lets a broker finish the work of a round, such as its flush.
	settleTime = time.Second
)

// batchWorkload is one that Kafka has too. Its load there comes from Kafka's own performance tools.
type batchWorkload struct {
	title     string
	kind      bench.Kind
	batch     int
	warm      int // rounds that are not counted; Kafka's compiler takes that long
	kafkaTool string
}

var batchWorkloads = []batchWorkload{
	{"Send in batches of 32", bench.Produce, 32, 7, fmt.Sprint("ProducerPerformance --record-size 1024 --throughput -1 ",
		"--command-property acks=1 enable.idempotence=false linger.ms=5 batch.size=", kafkaBatchBytes)},
	{"Read 32 at a time", bench.Consume, 32, 3, fmt.Sprint("ConsumerPerformance --command-property fetch.max.bytes=",
		kafkaBatchBytes)},
	{"Read 1 MiB of a queue at a time", bench.Consume, 1000, 2, "ConsumerPerformance"},
}

// measureBatches runs those workloads on the brokers in turns. The last broker is Kafka.
func measureBatches(ctx context.Context, targets []suite.Target, jars string, rounds int, count int64) ([]row, error) {
	var rows []row
	for _, w := range batchWorkloads {
		cpu, rate, n := map[string][]float64{}, map[string][]float64{}, count
		if w.kind == bench.Consume {
			n *= readFactor
		}
		for round := range w.warm + rounds {
			for i, t := range targets {
				micros, perSecond, err := w.measure(ctx, t, i == len(targets)-1, jars, n)
				if err != nil {
					return nil, fmt.Errorf("%s on %s: %w", w.title, t.Name, err)
				}
				fmt.Fprintf(os.Stderr, "%s, %s, round %d: %.2f µs\n", w.title, t.Name, round+1-w.warm, micros)
				if round >= w.warm {
					cpu[t.Name], rate[t.Name] = append(cpu[t.Name], micros), append(rate[t.Name], perSecond)
				}
			}
		}
		rows = append(rows, row{w.title, medians(cpu), medians(rate)})
	}
	return rows, nil
}

// measure returns the broker's CPU time for each of n messages. Kafka gets no rate, because its tools would set it.
func (w batchWorkload) measure(ctx context.Context, t suite.Target, kafka bool, jars string, n int64,
) (micros, perSecond float64, err error) {
	if w.kind == bench.Produce {
		defer feedMemory()()
	}
	before, err := bench.ProcessCPU(t.PID)
	if err != nil {
		return 0, 0, err
	}
	if kafka {
		args := slices.Concat([]string{"-cp", jars + "/*"}, strings.Fields("org.apache.kafka.tools."+w.kafkaTool),
			[]string{"--bootstrap-server", t.Addr, "--topic", batchTopic, "--num-records", fmt.Sprint(n)})
		out, err := exec.CommandContext(ctx, "java", args...).CombinedOutput()
		if err != nil || bytes.Contains(out, []byte("Exception")) || bytes.Contains(out, []byte("Exiting before")) {
			return 0, 0, errors.Join(err, errors.New(string(out)))
		}
	} else {
		o := options(w.kind, t, batchTopic)
		if o.Count = n; w.kind == bench.Produce {
			o.Batch, o.Window = w.batch, 5 // as many in flight as Kafka's producer has
		} else {
			o.PullBatch, o.Loop = w.batch, true
		}
		r, err := bench.Run(ctx, o)
		if err != nil {
			return 0, 0, err
		}
		n, perSecond = r.Messages, r.MessagesPerSec
	}
	if w.kind == bench.Produce {
		time.Sleep(settleTime)
	}
	after, err := bench.ProcessCPU(t.PID)
	return float64((after - before).Microseconds()) / float64(n), perSecond, err
}

func medians(rounds map[string][]float64) map[string]float64 {
	out := map[string]float64{}
	for name, v := range rounds {
		slices.Sort(v)
		out[name] = (v[len(v)/2] + v[(len(v)-1)/2]) / 2
	}
	return out
}
