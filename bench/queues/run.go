package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"skylark/bench"
	"skylark/bench/internal/runner"
	"skylark/client"
)

// recordOverheadBytes is what the log holds of a message beside its body, at least.
const recordOverheadBytes = 150

// run is the measurement of one broker. Topic 0 has the 4 queues that the others are compared with.
type run struct {
	*runner.Broker
	ctx     context.Context
	command []string
	client  *client.Client
	o       *options
	name    string
	rounds  int // messages in each of the many queues

	rows    []string
	figures map[string]string
	err     error // the first; it ends the measurement
}

func measure(ctx context.Context, o *options, name string, command []string) *run {
	ctx, cancel := context.WithTimeout(ctx, o.limit)
	defer cancel()
	r := &run{o: o, name: name, figures: map[string]string{}, ctx: ctx, command: command}
	if r.Broker, r.err = runner.NewBroker(o.dir, "bench", o.port, "bindAddress=127.0.0.1", "brokerFastFailureEnable=false",
		fmt.Sprint("haListenPort=", o.port+1), "osPageCacheBusyTimeOutMills=60000"); r.err != nil {
		return r
	}
	r.client = client.New(client.Options{})
	r.err = os.WriteFile(r.Dir+"/broker.conf", []byte(strings.Join(append(r.Settings, o.settings...), "\n")), 0o600)
	r.steps()
	r.err = errors.Join(r.err, ctx.Err(), r.client.Close(), r.Close())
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
	r.do(func() error { return r.Kill() })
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
	var cpu float64
	r.do(func() (err error) {
		cpu, err = runner.CPUDuring(func() error { return r.send(l) }, r.Pid())
		return err
	})
	return cpu / float64(l.queues*l.rounds)
}

func (r *run) memory(row string) {
	var n int64
	r.do(func() (err error) {
		n, err = bench.AnonymousMemory(r.Pid())
		return err
	})
	r.note(row, "%d MiB", n>>20)
}

func (r *run) oneMoreTopic() error {
	times := make([]time.Duration, 11)
	for i := range times {
		began := time.Now()
		if err := r.client.CreateTopic(r.ctx, r.Addr, topicConfig(r.o.queues+i)); err != nil {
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
	cpu, err := runner.CPUDuring(func() error {
		<-time.After(r.o.idle)
		return nil
	}, r.Pid())
	if err != nil {
		return err
	}
	r.note("idle CPU", "%.1f %%", 100*cpu/float64(r.o.idle.Microseconds()))
	r.memory("private memory when idle")
	return cmp.Or(r.err, r.check())
}

// start returns when the broker answers.
func (r *run) start() (err error) {
	cmd := exec.CommandContext(r.ctx, r.command[0], slices.Concat(r.command[1:], []string{"-c", r.Dir + "/broker.conf"})...)
	cmd.Env = append(os.Environ(), "NAMESRV_ADDR=", "ROCKETMQ_HOME="+r.Dir,
		"JAVA_TOOL_OPTIONS=-Duser.home="+r.Dir+" -Djava.io.tmpdir="+r.Dir+" -XX:ErrorFile="+r.Dir+"/crash")
	if err = r.Launch(cmd); err != nil {
		return err
	}
	r.StopTimeout, r.AnyExit = time.Hour, true
	return r.Await(r.ctx, func() bool {
		_ = r.client.Close() // it would back off
		r.client = client.New(client.Options{CallTimeout: time.Minute})
		_, err := r.client.MaxOffset(r.ctx, r.Addr, topicName(0), 0)
		return err == nil
	})
}

func (r *run) stop() error {
	err := r.Stop()
	if _, statErr := os.Stat(r.Dir + "/store/abort"); statErr == nil {
		return errors.New("the stop was not clean")
	}
	return err
}

// queueBytes is the disk space of the queues and their checkpoint.
func (r *run) queueBytes() (sum int64, err error) {
	roots, err := filepath.Glob(r.Dir + "/store/*queue*")
	for _, root := range roots {
		err = cmp.Or(err, filepath.Walk(root, func(_ string, info os.FileInfo, err error) error {
			if err == nil {
				sum += 512 * info.Sys().(*syscall.Stat_t).Blocks
			}
			return err
		}))
	}
	return sum, err
}
