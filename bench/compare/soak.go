package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"skylark/bench"
	"skylark/bench/suite"
)

// soak sends to waiting consumers at half of the first broker's peak rate, or at a broker's own peak if that is lower. The
// peak is measured with the same consumers. It prints a line a minute.
func soak(ctx context.Context, targets []suite.Target, minutes int) error {
	rate := 0.0
	for _, t := range targets {
		peak, err := load(ctx, t, 0, 15*time.Second, 5*time.Second)
		if err != nil {
			return err
		}
		rate = cmp.Or(rate, peak.MessagesPerSec/2)
		fmt.Printf("%s: peak %.0f a second\n", t.Name, peak.MessagesPerSec)
		for minute := range minutes {
			r, err := load(ctx, t, min(rate, peak.MessagesPerSec), 0, time.Minute)
			if err != nil {
				return err
			}
			fmt.Printf("%s, minute %d: %.0f a second, %d failed, p99.9 %.1f ms, private memory %d MiB\n", t.Name, minute+1,
				r.MessagesPerSec, r.FailedMessages, r.Latency.P999/1000, *r.Broker.RSSAnonBytes>>20)
		}
	}
	return nil
}

// load reports on sends beside a consumer group. A rate of 0 is as fast as possible.
func load(ctx context.Context, t suite.Target, rate float64, warmup, d time.Duration) (*bench.Report, error) {
	send, read := options(bench.Produce, t, "soak"), options(bench.Consume, t, "soak")
	send.Count = 1 // makes the topic
	if _, err := bench.Run(ctx, send); err != nil {
		return nil, err
	}
	send.Count, send.Rate, send.Warmup, send.Duration = 0, rate, warmup, d
	read.From, read.Duration = bench.FromLast, warmup+d
	consumed := make(chan error, 1)
	go func() {
		r, err := bench.Run(ctx, read)
		if err == nil {
			fmt.Fprintf(os.Stderr, "%s: %d consumed\n", t.Name, r.Messages)
		}
		consumed <- err
	}()
	r, err := bench.Run(ctx, send)
	return r, errors.Join(err, <-consumed)
}
