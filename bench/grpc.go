package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/testkit/grpcclient"
)

// grpcOptions are the flags of `skylark bench grpc`.
type grpcOptions struct {
	grpcclient.Options
	workload, broker    string
	size, conns, window int
	count               int64
	duration            time.Duration
	pids                []int
	json                bool
	security            *clientflags.Flags
}

func (o *grpcOptions) run(cmd *cobra.Command) (err error) {
	ctx, stdout := cmd.Context(), cmd.OutOrStdout()
	o.workload = cmd.Name()
	if o.Credentials, o.TLS, err = o.security.Load(); err != nil {
		return fmt.Errorf("%w: %w", ErrUsage, err)
	}
	if err := o.validate(); err != nil {
		return err
	}
	if o.workload == "empty" {
		return serveEmptyGRPC(ctx, o, stdout)
	}
	if err := o.prepare(ctx); err != nil {
		return fmt.Errorf("bench: -b: %w", err)
	}
	return runGRPC(ctx, o, stdout)
}

func newGRPCCommand() *cobra.Command {
	o := &grpcOptions{}
	top := cmdline.Parent("grpc", "Put load on the gRPC service",
		cmdline.Leaf("send", "Send one message in each call, in a closed loop", o.run),
		cmdline.Leaf("receive", "Receive 32 messages in each call and acknowledge each; ends if the topic runs dry", o.run),
		cmdline.Leaf("idle", "Keep --conns producers with telemetry streams and heartbeats", o.run),
		cmdline.Leaf("empty", "Run a server on --endpoint that stores nothing, as a baseline", o.run))
	fs := top.PersistentFlags()
	fs.StringVar(&o.Addr, "endpoint", "", "`ADDR` of the gRPC service")
	fs.StringVarP(&o.broker, "broker", "b", "", "`ADDR` of a broker on which to create the topic and the group if they are new")
	fs.StringVarP(&o.Topic, "topic", "t", "SkylarkBenchGRPC", "`TOPIC`")
	fs.StringVar(&o.Group, "group", "skylark_bench", "`NAME` of the consumer group")
	fs.IntVar(&o.size, "size", 1024, "`BYTES` of a body")
	fs.IntVar(&o.conns, "conns", 4, "`N` clients, each with its own connection")
	fs.IntVar(&o.window, "window", 32, "`N` sends or acks in progress on each connection")
	fs.Int64Var(&o.count, "count", 0, "stop after `N` messages")
	fs.DurationVar(&o.duration, "duration", defaultDuration, "stop after this time")
	fs.DurationVar(&o.Timeout, "timeout", 10*time.Second, "a response that takes longer is a failure")
	fs.Func("cpu-pid", "report the CPU time and memory of these comma-separated `PIDS`", func(v string) error {
		for text := range strings.SplitSeq(v, ",") {
			pid, err := strconv.Atoi(text)
			if err != nil {
				return fmt.Errorf("%q is not a process id", text)
			}
			o.pids = append(o.pids, pid)
		}
		return nil
	})
	o.security = clientflags.Add(fs)
	cmdline.Output(top, &o.json)
	return top
}

func (o *grpcOptions) validate() error {
	switch err := config.CheckAddr(o.Addr); {
	case o.Addr == "" || err != nil && o.workload != "empty":
		return usage("endpoint", "%v", err)
	case o.count < 0:
		return usage("count", "%d is negative", o.count)
	case o.duration <= 0:
		return usage("duration", "%v is not positive", o.duration)
	case o.Timeout <= 0:
		return usage("timeout", "%v is not positive", o.Timeout)
	}
	return cmp.Or(inRange("size", o.size, 1, maxSize), inRange("conns", o.conns, 1, maxConns),
		inRange("window", o.window, 1, maxWindow))
}

// prepare creates a new topic, and starts the group at its beginning: a new gRPC consumer would start at the end.
func (o *grpcOptions) prepare(ctx context.Context) error {
	if o.broker == "" {
		return nil
	}
	c := client.New(client.Options{Credentials: o.Credentials, TLS: o.TLS, CallTimeout: o.Timeout})
	defer c.Close()
	if _, err := c.TopicConfig(ctx, o.broker, o.Topic); !client.IsResponse(err, codec.RespTopicNotExist) {
		return err
	}
	queues := int32(DefaultOptions(Produce).Queues)
	err := errors.Join(c.CreateTopic(ctx, o.broker, newTopic(o.Topic, queues)),
		c.CreateGroup(ctx, o.broker, body.NewSubscriptionGroupConfig(o.Group)))
	for id := int32(0); id < queues && err == nil; id++ {
		err = c.CommitOffset(ctx, o.broker, o.Group, o.Topic, id, 0)
	}
	return err
}
