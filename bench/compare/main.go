// Command compare measures Skylark beside RocketMQ, Kafka and a lower bound, and writes the figures into the docs.
// scripts/compare starts the servers, and runs it once for each part.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"skylark/bench"
	"skylark/bench/suite"
)

// The names of targets that are treated in a way of their own. The first target is Skylark.
const rocketMQ, kafka, rust, floor, epoll = "RocketMQ", "Kafka", "Rust", "floor", "epoll"

// settings are the flags.
type settings struct {
	targets    []suite.Target
	kafkaJars  string
	docs       string
	rounds     int
	scale      float64
	curves     string
	orderRows  string
	duration   time.Duration
	production production
	secureDir  string
}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	var s settings
	part := flag.String("part", "single", "the name of a table; latency or latency-flush: a curve; draw; order-table")
	list := flag.String("targets", "", "NAME=ADDR@PID[+PID...] of Skylark and its peers, by comma")
	flag.StringVar(&s.kafkaJars, "kafka-jars", "bin/peers/kafka", "`directory` with Kafka's tools")
	flag.StringVar(&s.docs, "docs", "docs/manual", "`directory` of performance.md and its charts")
	flag.IntVar(&s.rounds, "rounds", 5, "measured rounds of each workload")
	flag.Float64Var(&s.scale, "scale", 0.5, "factor of all counts")
	flag.StringVar(&s.curves, "curves", "curves.jsonl", "`file` that collects the curves until they are drawn")
	flag.StringVar(&s.orderRows, "order-rows", "order.jsonl", "`file` that collects the rows of -part order for order-table")
	flag.DurationVar(&s.duration, "duration", 5*time.Minute, "of the load for one curve")
	minutes := flag.Int("soak", 0, "run the soak test for so many `minutes` instead")
	inSync := flag.Int("await-in-sync", 0, "only wait until the target, a controller, has so many `replicas` in sync")
	flag.StringVar(&s.secureDir, "secure-dir", "", "`directory` of 'skylark secure init', if that controller needs TLS")
	s.production.addFlags()
	flag.Parse()
	switch *part {
	case "draw":
		return s.drawCurves()
	case "order-table":
		return s.writeOrderTable()
	}
	if s.targets, err = suite.ParseTargets(*list); err != nil || s.rounds < 1 {
		return errors.Join(errors.New("want -targets and at least one round"), err)
	}
	switch {
	case *inSync > 0:
		return awaitInSync(ctx, s.targets[0], *inSync, s.secureDir)
	case *minutes > 0:
		return soak(ctx, s.targets[:min(len(s.targets), 2)], *minutes)
	case *part == "latency", *part == "latency-flush":
		return s.measureCurve(ctx, *part == "latency-flush")
	case *part == "order":
		return s.measureOrder(ctx)
	case tables[*part] == nil:
		return fmt.Errorf("there is no -part %q", *part)
	}
	t, err := s.measureTable(ctx, tables[*part])
	if err != nil {
		return err
	}
	return t.write(s.docs, *part)
}

// options are those of a load on a broker that speaks RocketMQ's protocol.
func options(kind bench.Kind, t suite.Target, topic string) bench.Options {
	o := bench.DefaultOptions(kind)
	o.Broker, o.CPUPid, o.Topic, o.Timeout = t.Addr, t.PID, topic, 10*time.Second
	return o
}
