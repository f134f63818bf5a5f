package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"skylark/bench"
	"skylark/client"
)

// recordOverheadBytes is what the log holds of a message beside its body, at least.
const recordOverheadBytes = 150

// run is the measurement of one broker. Topic 0 has the 4 queues that the others are compared with.
type run struct {
	process
	o      *options
	name   string
	rounds int // messages in each of the many queues

	rows    []string
	figures map[string]string
	err     error // the first; it ends the measurement
}

func measure(ctx context.Context, o *options, name string, command []string) *run {
	ctx, cancel := context.WithTimeout(ctx, o.limit)
	defer cancel()
	r := &run{o: o, name: name, figures: map[string]string{},
		process: process{ctx: ctx, command: command, addr: fmt.Sprint("127.0.0.1:", o.port), client: client.New(client.Options{})}}
	if r.dir, r.err = os.MkdirTemp(o.dir, "skylark-queues-"); r.err != nil {
		return r
	}
	r.err = r.configure(o)
	r.steps()
	_ = r.kill() // it may have ended
	r.err = errors.Join(r.err, ctx.Err(), r.client.Close(), os.RemoveAll(r.dir))
	return r
}

func (r *run) steps() {
	messages := int(r.o.logGiB*(1<<30)) / (r.o.bodyBytes + recordOverheadBytes)
	r.do(r.start)
	r.do(func() error { return r.createTopics(0, 1) })
	r.do(func() error { return r.send(load{0, queuesPerTopic, 1 + messages/16/queuesPerTopic}) }) // warms up
	few := r.cpuPerSend(load{0, queuesPerTopic, 1 + messages*3/16/queuesPerTopic})
	r.note("CPU per send, 4 queues", "%.2f µs", few)

	r.timed("creating the topics", func() error { return r.createTopics(1, 1+r.o.queues/queuesPerTopic) })
	r.do(r.oneMoreTopic)
	r.timed("a first message for each queue, and a clean stop", func() error {
		return cmp.Or(r.send(r.spread(1)), r.stop())
	})
	r.do(func() error {
		n, err := r.queueBytes()
		r.note("disk for a queue with one message", "%.2f KiB", float64(n)/1024/float64(r.o.queues))
		return err
	})
	r.timed("start after a clean stop", r.start)
	r.do(r.idle)
	r.timed("clean stop when idle", r.stop)
	r.do(r.start)

	many := r.cpuPerSend(r.spread(max(1, messages*3/4/r.o.queues)))
	r.note("CPU per send, all queues", "%.2f µs, %.2f times", many, many/few)
	r.memory("private memory under load")
	r.do(r.kill)
	r.timed(fmt.Sprintf("start after kill -9 under load, %g GiB of log", r.o.logGiB), r.start)
	r.do(r.check)
	r.do(func() error { return r.send(r.spread(1)) })
	r.timed("clean stop just after a send to each queue", r.stop)
}

func (r *run) do(f func() error) {
	if r.err == nil {
		r.err = f()
	}
}

func (r *run) note(row, format string, args ...any) {
	if r.err == nil {
		r.rows, r.figures[row] = append(r.rows, row), fmt.Sprintf(format, args...)
		fmt.Fprintf(os.Stderr, "%s: %s: %s\n", r.name, row, r.figures[row])
	}
}

func (r *run) timed(row string, f func() error) {
	began := time.Now()
	r.do(f)
	r.note(row, "%.2f s", time.Since(began).Seconds())
}

func (r *run) spread(rounds int) load {
	r.rounds += rounds
	return load{1, r.o.queues, rounds}
}

// cpuPerSend is in µs.
func (r *run) cpuPerSend(l load) float64 {
	var cpu time.Duration
	r.do(func() (err error) {
		cpu, err = r.cpuOf(func() error { return r.send(l) })
		return err
	})
	return float64(cpu.Microseconds()) / float64(l.queues*l.rounds)
}

func (r *run) memory(row string) {
	var n int64
	r.do(func() (err error) {
		n, err = bench.AnonymousMemory(r.running.Pid())
		return err
	})
	r.note(row, "%d MiB", n>>20)
}

func (r *run) oneMoreTopic() error {
	times := make([]time.Duration, 11)
	for i := range times {
		began := time.Now()
		if err := r.client.CreateTopic(r.ctx, r.addr, topicConfig(r.o.queues+i)); err != nil {
			return err
		}
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	r.note("one more topic, median", "%.2f ms", times[len(times)/2].Seconds()*1000)
	return nil
}

// idle includes Skylark's scrubber, which is in its first pass.
func (r *run) idle() error {
	<-time.After(r.o.idle / 4)
	cpu, err := r.cpuOf(func() error {
		<-time.After(r.o.idle)
		return nil
	})
	if err != nil {
		return err
	}
	r.note("idle CPU", "%.1f %%", 100*cpu.Seconds()/r.o.idle.Seconds())
	r.memory("private memory when idle")
	return cmp.Or(r.err, r.check())
}
