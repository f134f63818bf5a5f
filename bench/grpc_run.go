package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/internal/cmdline/termjson"
	"skylark/internal/fanout"
	"skylark/internal/ops"
	"skylark/internal/testkit/grpcclient"
)

const (
	grpcHeartbeatInterval = 10 * time.Second // as in the SDKs
	grpcParallelConnects  = 32
	grpcRouteRetry        = 500 * time.Millisecond
	grpcRouteWait         = 40 * time.Second // Java's proxy remembers a missing topic for 20 s
)

// grpcRun is one gRPC workload in progress.
type grpcRun struct {
	*grpcOptions
	queues              []*pb.MessageQueue
	end                 time.Time
	begun, done, failed atomic.Int64
	lastDone            atomic.Int64 // Unix nanoseconds
	firstError          atomic.Pointer[error]
}

func runGRPC(ctx context.Context, o *grpcOptions, stdout io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	var alive sync.WaitGroup
	defer alive.Wait()
	defer cancel()
	r, clients := &grpcRun{grpcOptions: o}, make([]*grpcclient.Client, o.conns)
	if err := r.findQueues(ctx); err != nil {
		return fmt.Errorf("bench: route of %s: %w", o.Topic, err)
	}
	fanout.Range(o.conns, grpcParallelConnects, func(i int) {
		if r.failed.Load() == 0 {
			clients[i] = r.connect(ctx, &alive)
		}
	})
	if err := r.firstError.Load(); err != nil {
		return fmt.Errorf("bench: connect: %w", *err)
	}
	before, _, err := r.usage()
	if err != nil {
		return err
	}
	start := time.Now()
	r.end = start.Add(o.duration)
	switch o.workload {
	case "send":
		fanout.Range(o.conns*o.window, o.conns*o.window, func(i int) { r.send(ctx, clients[i%o.conns]) })
	case "receive":
		fanout.Range(o.conns, o.conns, func(i int) { r.receive(ctx, clients[i]) })
	default:
		ops.Wait(ctx, o.duration)
	}
	return r.report(stdout, start, before)
}

// findQueues allows a new topic some time to reach the name servers.
func (r *grpcRun) findQueues(ctx context.Context) error {
	c, err := grpcclient.New(r.Options)
	if err != nil {
		return err
	}
	defer c.Close()
	for deadline := time.Now().Add(grpcRouteWait); ; {
		if r.broker != "" {
			<-time.After(grpcRouteRetry)
		}
		if r.queues, err = c.Route(ctx); err == nil && len(r.queues) == 0 {
			return errors.New("the topic has no queues")
		}
		if err == nil || r.broker == "" || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// connect returns a client that sends heartbeats until ctx ends. It records a failure.
func (r *grpcRun) connect(ctx context.Context, alive *sync.WaitGroup) *grpcclient.Client {
	o := r.Options
	if r.workload != "receive" {
		o.Group = ""
	}
	c, err := grpcclient.New(o)
	if !r.succeeded(err) {
		return nil
	}
	_, err = c.Announce(ctx)
	r.succeeded(err)
	alive.Go(func() {
		defer c.Close()
		for ops.Wait(ctx, grpcHeartbeatInterval) {
			r.succeeded(c.Heartbeat(ctx))
		}
	})
	return c
}

func (r *grpcRun) succeeded(err error) bool {
	if err != nil {
		r.firstError.CompareAndSwap(nil, new(err))
		r.failed.Add(1)
	}
	return err == nil
}

func (r *grpcRun) countMessage(err error) {
	if r.succeeded(err) {
		r.done.Add(1)
		r.lastDone.Store(time.Now().UnixNano())
	}
}

// claim returns how many of n further messages the run has room for.
func (r *grpcRun) claim(ctx context.Context, n int64) int64 {
	switch before := r.begun.Add(n) - n; {
	case ctx.Err() != nil || time.Now().After(r.end):
		return 0
	case r.count > 0:
		return max(0, min(n, r.count-before))
	}
	return n
}

func (r *grpcRun) send(ctx context.Context, c *grpcclient.Client) {
	payload := make([]byte, r.size)
	rand.Read(payload)
	for i := 0; r.claim(ctx, 1) > 0; i++ {
		m := c.NewMessage(payload)
		m.SystemProperties.QueueId = r.queues[i%len(r.queues)].Id
		_, err := c.Send(ctx, m)
		r.countMessage(err)
	}
}

func (r *grpcRun) receive(ctx context.Context, c *grpcclient.Client) {
	for i, wanted := 0, 0; ; i++ {
		if wanted += int(r.claim(ctx, int64(maxPopped-wanted))); wanted == 0 {
			return
		}
		got, err := c.Receive(ctx, r.queues[i%len(r.queues)].GetBroker().GetName(), wanted, time.Minute)
		if !r.succeeded(err) || len(got) == 0 {
			return
		}
		wanted = max(0, wanted-len(got))
		fanout.Range(len(got), r.window, func(i int) { r.countMessage(c.Ack(ctx, got[i])) })
	}
}

// usage returns the CPU time and the anonymous memory of each server.
func (r *grpcRun) usage() (cpu []time.Duration, memory []int64, err error) {
	for _, pid := range r.pids {
		used, errCPU := ProcessCPU(pid)
		anon, _, errMemory := processMemory(pid)
		if errCPU != nil || errMemory != nil {
			return nil, nil, fmt.Errorf("bench: --cpu-pid: %w", errors.Join(errCPU, errMemory))
		}
		cpu, memory = append(cpu, used), append(memory, anon)
	}
	return cpu, memory, nil
}

// grpcReport is the result of a gRPC workload.
type grpcReport struct {
	Workload       string       `json:"workload"`
	Clients        int          `json:"clients"`
	Failures       int64        `json:"failures"`
	FirstFailure   string       `json:"firstFailure,omitempty"`
	Messages       int64        `json:"messages"`
	MessagesPerSec float64      `json:"messagesPerSec"`
	CPUUsPerMsg    float64      `json:"cpuUsPerMsg,omitempty"`
	Servers        []grpcServer `json:"servers,omitempty"`
}

type grpcServer struct {
	PID          int     `json:"pid"`
	RSSAnonBytes int64   `json:"rssAnonBytes"`
	CPUUsPerMsg  float64 `json:"cpuUsPerMsg"`
}

// report prints the result. It fails if nothing got through, or if an idle client failed.
func (r *grpcRun) report(w io.Writer, start time.Time, before []time.Duration) error {
	after, memory, err := r.usage()
	out := grpcReport{Workload: r.workload, Clients: r.conns, Failures: r.failed.Load(), Messages: r.done.Load()}
	done, line := float64(out.Messages), fmt.Sprintf("grpc %s: %d clients, %d failures", r.workload, r.conns, out.Failures)
	if done > 0 {
		out.MessagesPerSec = done / time.Unix(0, r.lastDone.Load()).Sub(start).Seconds()
		line += fmt.Sprintf(", %.0f messages, %.0f/s", done, out.MessagesPerSec)
	}
	var details string
	for i := range after {
		s := grpcServer{PID: r.pids[i], RSSAnonBytes: memory[i]}
		details += fmt.Sprintf("; pid %d: %d MiB", s.PID, memory[i]>>20)
		if done > 0 {
			s.CPUUsPerMsg = float64((after[i] - before[i]).Microseconds()) / done
			details += fmt.Sprintf(", %.1f µs", s.CPUUsPerMsg)
		}
		out.Servers, out.CPUUsPerMsg = append(out.Servers, s), out.CPUUsPerMsg+s.CPUUsPerMsg
	}
	if out.CPUUsPerMsg > 0 {
		line += fmt.Sprintf(", %.1f µs of CPU per message", out.CPUUsPerMsg)
	}
	switch first := r.firstError.Load(); {
	case first != nil && done == 0:
		out.FirstFailure, err = (*first).Error(), fmt.Errorf("bench: %w", *first)
	case first != nil:
		out.FirstFailure = (*first).Error()
		details += "\nfirst failure: " + out.FirstFailure
	case done == 0 && r.workload != "idle":
		err = errors.New("bench: no message got through")
	}
	if r.json {
		return errors.Join(err, termjson.NewEncoder(w).Encode(out))
	}
	fmt.Fprintln(w, line+details)
	return err
}
