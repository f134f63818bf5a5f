// Command compare measures Skylark beside RocketMQ and Kafka, and writes the figures into the docs. scripts/compare starts
// the three brokers and runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"skylark/bench"
	"skylark/bench/suite"
)

// row is a workload with the median CPU time for a message, in µs, and the messages a second, by broker.
type row struct {
	title     string
	cpu, rate map[string]float64
}

// suiteRows are the workloads that only RocketMQ's protocol has.
var suiteRows = map[string]string{
	"send-1k":     "Send, 4 connections × 32 in flight",
	"send-1k-1x1": "Send, one at a time",
	"e2e-1":       "3,000 a second to a waiting consumer",
	"transaction": "Half message and commit",
	"pop-ack":     "POP and ack",
}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	list := flag.String("targets", "", "NAME=ADDR@PID of Skylark, RocketMQ and Kafka, by comma")
	jars := flag.String("kafka-jars", "bin/peers/kafka", "`directory` with Kafka's tools")
	docs := flag.String("docs", "docs", "`directory` of performance.md and cpu.svg")
	rounds := flag.Int("rounds", 3, "measured rounds of each workload")
	scale := flag.Float64("scale", 0.5, "factor of all counts")
	minutes := flag.Int("soak", 0, "run the soak test for so many `minutes` instead")
	flag.Parse()
	targets, err := suite.ParseTargets(*list)
	if err != nil || len(targets) != 3 || *rounds < 1 {
		return errors.Join(errors.New("want three -targets and at least one round"), err)
	}
	if *minutes > 0 {
		return soak(ctx, targets[:2], *minutes)
	}
	rows, err := measureBatches(ctx, targets, *jars, *rounds, int64(*scale*batchMessages))
	if err != nil {
		return err
	}
	res, err := suite.Run(ctx, suite.Options{Targets: targets[:2], Only: slices.Collect(maps.Keys(suiteRows)), Scale: *scale,
		Rounds: *rounds, BeginRound: feedMemory,
		Progress: func(line string) { fmt.Fprintln(os.Stderr, line) }})
	if err != nil {
		return err
	}
	if len(res.Problems) > 0 {
		return errors.New(strings.Join(res.Problems, "\n"))
	}
	for _, w := range res.Workloads {
		medians := map[string]map[string]float64{}
		for _, f := range w.Figures {
			medians[f.Name] = f.Median
		}
		rows = append(rows, row{suiteRows[w.Name], medians["broker CPU"], medians["throughput"]})
	}
	r := report{rows: rows, brokers: []string{targets[0].Name, targets[1].Name, targets[2].Name},
		method: fmt.Sprintf("Medians of %d rounds on %d cores of %s.", *rounds, res.Host.Cores, res.Host.CPU)}
	fmt.Print(r.table())
	return r.write(*docs)
}

// options are those of a load on a broker that speaks RocketMQ's protocol.
func options(kind bench.Kind, t suite.Target, topic string) bench.Options {
	o := bench.DefaultOptions(kind)
	o.Broker, o.CPUPid, o.Topic, o.Timeout = t.Addr, t.PID, topic, 10*time.Second
	return o
}
