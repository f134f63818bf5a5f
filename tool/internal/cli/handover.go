package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"skylark/client"
	"skylark/internal/cmdline"
	"skylark/internal/ops"
)

func (r *runner) newHandover() *cobra.Command {
	var o ops.Handover
	var controller string
	cmd := cmdline.Leaf("handover", "Move the master role, or drain a broker", func(cmd *cobra.Command) error {
		return withExitCode(r.handOver(cmd.Context(), &o, controller))
	})
	cmd.Long = "Move the master role to another replica. No message is lost and sends are forwarded.\n\n" +
		"That needs controllers. Without them, --drain moves producers to other brokers, so that you can stop the master."
	cmd.Example = "  skylark admin handover --broker broker-a -n 10.0.0.7:9876"
	f := cmd.Flags()
	f.StringVarP(&o.Broker, "broker", "b", "", "broker `NAME`")
	f.StringVarP(&r.namesrv, "namesrv", "n", "", "name server `ADDRS` (default $NAMESRV_ADDR, or "+DefaultNameServer+")")
	f.StringVar(&controller, "controller", "", "controller `ADDRS`, instead of name servers")
	f.Int64Var(&o.To, "to", -1, "`ID` that the controllers gave the new master; -1 picks any replica that has caught up")
	f.DurationVar(&o.Wait, "wait", 30*time.Second, "how long the replica may take to catch up")
	f.BoolVar(&o.Drain, "drain", false, "move producers to other brokers, and wait until the master can be stopped")
	f.BoolVar(&o.Force, "force", false, "drain even if no other broker accepts messages for some topics")
	f.BoolVar(&o.Undo, "undo", false, "cancel a drain, so that producers return")
	refuseFlags(cmd, "cluster", "timeout")
	return cmd
}

func (r *runner) handOver(ctx context.Context, o *ops.Handover, controller string) (err error) {
	if o.Broker == "" {
		return ops.Invalidf("--broker is missing")
	}
	if err := r.enterContext(controller != ""); err != nil {
		return err
	}
	r.sayContext()
	if controller != "" {
		if o.Controller, err = client.SplitAddrs(controller); err != nil {
			return ops.Invalidf("--controller: %w", err)
		}
	}
	if controller == "" || o.Drain || o.Undo {
		if o.Namesrv, err = NameServers(r.namesrv); err != nil {
			return err
		}
	}
	if o.Client, err = r.newClient(); err != nil {
		return err
	}
	defer o.Client.Close()
	progress := r.term.Out
	if r.json {
		progress = r.term.Err
	}
	o.Say = func(format string, args ...any) { fmt.Fprintf(progress, format+"\n", args...) }
	result, err := o.Run(ctx)
	if err != nil || !r.json {
		return ops.ExplainPort(o.Namesrv, ops.ExplainLink(err))
	}
	return r.print(result)
}
