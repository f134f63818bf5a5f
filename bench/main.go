package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
)

func init() { cmdline.Bench = newCommand }

// Main is the command: it reads the flags, runs, prints the report to stdout and progress to stderr. An
// ErrUsage names the wrong flag; flag.ErrHelp says that help was asked for and printed.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	return cmdline.Call(ctx, newCommand(), args, stdout, stderr, ErrUsage)
}

func newCommand() *cobra.Command {
	return cmdline.Parent("bench", "Put load on any RocketMQ broker",
		newLoadCommand(Produce, "Send in a closed loop, or in an open loop with --rate"),
		newLoadCommand(Consume, "Pull all stored messages, or stop at --duration or --count"),
		newLoadCommand(EndToEnd, "Send at --rate to consumers that wait in long polls"),
		newLoadCommand(Pop, "Take messages with POP and acknowledge each, until there are no more"),
		newLoadCommand(Idle, "Keep --conns connections open that only send heartbeats"),
		newCatchUpCommand(), newGRPCCommand())
}

// command is what the flags say beside the options.
type command struct {
	jsonFile    string
	json, quiet bool
	security    *clientflags.Flags
}

func newLoadCommand(kind Kind, about string) *cobra.Command {
	c, o := &command{}, DefaultOptions(kind)
	cmd := cmdline.Leaf(string(kind), about, func(cmd *cobra.Command) error { return c.run(cmd, o) })
	c.common(cmd.Flags(), &o)
	if o.sends() {
		producerFlags(cmd.Flags(), &o)
	}
	if o.receives() {
		consumerFlags(cmd.Flags(), &o)
	}
	c.security = clientflags.Add(cmd.Flags())
	cmdline.Output(cmd, &c.json)
	return cmd
}

func (c *command) run(cmd *cobra.Command, o Options) (err error) {
	if o.Credentials, o.TLS, err = c.security.Load(); err != nil {
		return fmt.Errorf("%w: %w", ErrUsage, err)
	}
	if o.makes() && o.Duration == 0 && o.Count == 0 {
		o.Duration = defaultDuration
	}
	o.Args = clientflags.Redact(cmdline.Typed(cmd))
	if !c.quiet {
		o.Progress = func(line string) { cmd.PrintErrln(line) }
	}
	report, err := Run(cmd.Context(), o)
	if report == nil {
		return err
	}
	return errors.Join(err, c.print(report, cmd.OutOrStdout(), cmd.ErrOrStderr()))
}

// common are the flags of every kind.
func (c *command) common(fs *pflag.FlagSet, o *Options) {
	fs.FuncP("namesrv", "n", "name server `ADDRS`, host:port separated by ;", func(v string) (err error) {
		o.Namesrv, err = client.SplitAddrs(v)
		return err
	})
	fs.StringVarP(&o.Broker, "broker", "b", "", "`ADDR` of a broker, in place of name servers")
	fs.StringVarP(&o.Topic, "topic", "t", o.Topic, "`TOPIC` to use; it is created if necessary, except by consume and pop")
	fs.IntVar(&o.Queues, "queues", o.Queues, "create a new topic with `N` queues on each broker")
	fs.Func("serialize", "`TYPE` of headers: json or rocketmq (default json)", func(v string) error {
		switch strings.ToLower(v) {
		case "json":
			o.Serialize = codec.SerializeJSON
		case "rocketmq":
			o.Serialize = codec.SerializeROCKETMQ
		default:
			return fmt.Errorf("%q is neither json nor rocketmq", v)
		}
		return nil
	})
	fs.DurationVar(&o.Timeout, "timeout", o.Timeout, "an answer that takes longer is a failure")
	fs.IntVar(&o.Conns, "conns", o.Conns, "use `N` connections for sending, and as many for each consumer group")
	fs.DurationVar(&o.Duration, "duration", 0, "how long to measure (default 10s for producers without --count)")
	fs.DurationVar(&o.Warmup, "warmup", 0, "how long to run before measuring")
	fs.Int64Var(&o.Count, "count", 0, "stop after `N` messages")
	fs.DurationVar(&o.Drain, "drain", o.Drain, "how long to wait at the end for messages that do not come")
	fs.Func("tags", "comma-separated `LIST` of tags to send in turn and to subscribe to", func(v string) error {
		o.Tags = slices.DeleteFunc(strings.Split(v, ","), func(t string) bool { return strings.TrimSpace(t) == "" })
		return nil
	})
	fs.BoolVar(&o.Verify, "verify", false, "fail unless every acknowledged message is seen")
	fs.StringVar(&o.Ledger, "ledger", "", "`FILE` of acknowledged messages: produce and e2e write it, consume reads it")
	fs.StringVar(&o.Note, "note", "", "`TEXT` for the report: flush mode, disk, whatever the numbers depend on")
	fs.IntVar(&o.CPUPid, "cpu-pid", 0, "`PID` of the broker: report its CPU time and memory")
	fs.StringVar(&c.jsonFile, "json", "", "also write the report as JSON to `FILE`")
	fs.BoolVar(&c.quiet, "quiet", false, "do not print progress every second")
}

func producerFlags(fs *pflag.FlagSet, o *Options) {
	if o.Kind == Produce {
		fs.IntVar(&o.Topics, "topics", o.Topics, "set up `N` topics (TOPIC_00000 and so on), and send to them in turn")
		fs.IntVar(&o.DelayLevel, "delay-level", 0, "`LEVEL` of each message's delay")
		fs.DurationVar(&o.Delay, "delay", 0, "send timer messages with this delay")
		fs.BoolVar(&o.Transaction, "transaction", false, "send half messages and commit each when it is acknowledged")
	}
	fs.Func("property", "`NAME=V1,V2,...`: a property of each message, its values in turn", func(v string) error {
		name, list, ok := strings.Cut(v, "=")
		if o.Property, o.Values = name, strings.Split(list, ","); !ok || name == "" {
			return fmt.Errorf("%q is not NAME=V1,V2", v)
		}
		return nil
	})
	fs.IntVar(&o.Size, "size", o.Size, "`BYTES` of a body, before compression")
	fs.IntVar(&o.Window, "window", 0, "`N` requests under way on each connection (default 32; with --rate no limit)")
	fs.Float64Var(&o.Rate, "rate", 0, "`N` messages a second over all connections; latency counts from the time due")
	fs.StringVar((*string)(&o.Mode), "mode", string(o.Mode), "`MODE` of sends: async, sync (window 1) or oneway")
	fs.IntVar(&o.Batch, "batch", o.Batch, "`N` messages in each send request")
	fs.IntVar(&o.Keys, "keys", 0, "`N` keys of each message")
	fs.Func("compress", "`TYPE` of each body's compression: none, zlib, lz4, zstd (default none)", func(v string) error {
		var ok bool
		if o.Compress, ok = compressions[v]; !ok {
			return fmt.Errorf("%q is none of none, zlib, lz4, zstd", v)
		}
		return nil
	})
}

func consumerFlags(fs *pflag.FlagSet, o *Options) {
	fs.IntVar(&o.PullBatch, "pull-batch", o.PullBatch, "fetch at most `N` messages in one request")
	fs.StringVar(&o.Group, "group", o.Group, "`NAME` of the consumer group, or the prefix if there are several")
	if o.Kind == Pop {
		fs.DurationVar(&o.Invisible, "invisible", o.Invisible, "how long a popped message waits for its ack")
		fs.BoolVar(&o.BatchAck, "batch-ack", false, "acknowledge all messages of a pop in one request")
		return
	}
	fs.StringVar(&o.SQL, "sql", "", "`EXPRESSION` in SQL92 to subscribe with, in place of tags")
	fs.IntVar(&o.Groups, "groups", o.Groups, "`N` consumer groups, each of which gets every message")
	fs.DurationVar(&o.Suspend, "suspend", o.Suspend, "how long the broker may hold a pull; 0 turns long polling off")
	fs.BoolVar(&o.CheckCRC, "check-crc", false, "check the checksum of every body")
	if o.Kind == Consume {
		fs.StringVar((*string)(&o.From), "from", string(o.From), "`WHERE` to begin: first, last or group")
		fs.BoolVar(&o.Loop, "loop", false, "at the end of a queue, start again from its first message")
		fs.IntVar(&o.Share, "share", 0, "share `N` connections among all groups (default --conns for each group)")
	}
}

// print writes the report: text to stdout and JSON to a file, or JSON to stdout and text to stderr.
func (c *command) print(r *Report, stdout, stderr io.Writer) error {
	if !c.json && c.jsonFile == "" {
		_, err := io.WriteString(stdout, r.Text())
		return err
	}
	text, err := r.JSON()
	if err != nil {
		return err
	}
	if c.jsonFile != "" && c.jsonFile != "-" {
		if err := os.WriteFile(c.jsonFile, text, 0o644); err != nil {
			return fmt.Errorf("bench: --json: %w", err)
		}
	}
	if c.json || c.jsonFile == "-" {
		_, err := stdout.Write(text)
		if !c.quiet {
			_, _ = io.WriteString(stderr, r.Text()) // a courtesy
		}
		return err
	}
	_, err = io.WriteString(stdout, r.Text())
	return err
}
