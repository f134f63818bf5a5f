// Command queues measures a broker process with very many queues, over the wire, and prints a Markdown table.
//
//	go run ./bench/queues -queues 100000 [-java JARS] [key=value of the brokers ...]
//	go run ./bench/queues -queues 1000000 [-java JARS] storeType=defaultRocksDB
//
// The brokers run one after the other. One that fails keeps the figures that it has reached.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"skylark/bench/internal/runner"
)

// options are the flags.
type options struct {
	dir                     string
	port, queues, bodyBytes int
	logGiB                  float64
	idle, limit             time.Duration
	settings                []string
}

func main() {
	var o options
	skylark := flag.String("skylark", "bin/skylark broker", "`command` of Skylark's broker; empty leaves it out")
	jars := flag.String("java", "", "`directory` with the jars of Java's broker; empty leaves it out")
	heap := flag.String("heap", "8g", "largest heap of Java's broker")
	flag.StringVar(&o.dir, "dir", "", "`directory` for the temporary stores")
	flag.IntVar(&o.port, "port", 23911, "loopback port of the brokers, which also use its neighbours")
	flag.IntVar(&o.queues, "queues", 100_000, "number of queues, 4 in each topic")
	flag.IntVar(&o.bodyBytes, "size", 1024, "bytes of a message's body")
	flag.Float64Var(&o.logGiB, "log", 10, "GiB of log at kill -9; a quarter goes to 4 queues")
	flag.DurationVar(&o.idle, "idle", 10*time.Second, "how long idle CPU is measured")
	flag.DurationVar(&o.limit, "limit", 10*time.Minute, "time for each broker")
	flag.Parse()
	if o.settings = flag.Args(); o.queues < queuesPerTopic || o.queues%queuesPerTopic != 0 || o.bodyBytes < 1 || o.idle <= 0 {
		fmt.Fprintln(os.Stderr, "queues: -queues must be a positive multiple of 4, and -size and -idle must be positive")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var runs []*run
	if *skylark != "" {
		runs = append(runs, measure(ctx, &o, "Skylark", strings.Fields(*skylark)))
	}
	if *jars != "" {
		runs = append(runs, measure(ctx, &o, "Java", []string{"java", "-Xmx" + *heap, "-XX:+UseG1GC",
			"--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
			"--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED", "-cp", filepath.Join(*jars, "*"),
			"org.apache.rocketmq.broker.BrokerStartup"}))
	}
	stop()
	if printTable(&o, runs); *skylark != "" && runs[0].err != nil {
		os.Exit(1)
	}
}

func printTable(o *options, runs []*run) {
	var rows []string
	lines := [][]string{{fmt.Sprint(o.queues, " queues ", strings.Join(o.settings, " "))}}
	for _, r := range runs {
		if lines[0] = append(lines[0], r.name); len(r.rows) > len(rows) {
			rows = r.rows
		}
	}
	for _, row := range rows {
		line := []string{row}
		for _, r := range runs {
			line = append(line, cmp.Or(r.figures[row], "not reached"))
		}
		lines = append(lines, line)
	}
	fmt.Print(runner.Table(1, lines))
	for _, r := range runs {
		if r.err != nil {
			fmt.Printf("\n%s: %v\n", r.name, r.err)
		}
	}
}
