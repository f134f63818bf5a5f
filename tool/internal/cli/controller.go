package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"skylark/client"
	"skylark/codec/body"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/ops"
)

// controllerCommand is one call of `skylark admin controller`.
type controllerCommand struct {
	*runner
	ops.MemberChange
	controllers string
}

func (r *runner) newController() *cobra.Command {
	c := &controllerCommand{runner: r}
	run := func(cmd *cobra.Command) error {
		c.Verb = cmd.Name()
		return withExitCode(ops.ExplainLink(c.run(cmd.Context())))
	}
	top := cmdline.Parent("controller", "List and change the controllers",
		cmdline.Leaf("list", "List the members", run),
		cmdline.Leaf("add", "Add the empty controller --id at --addr; it votes once it has caught up", run),
		cmdline.Leaf("remove", "Remove the controller --id from the controller group", run),
		cmdline.Leaf("replace", "Remove the controller --id and add an empty one in its place", run))
	f := top.PersistentFlags()
	f.StringVarP(&c.controllers, "controller", "a", "", "`ADDRS` of one or more members, host:port separated by ;")
	f.StringVar(&c.ID, "id", "", "the member's `ID`, as in its controllerDLegerSelfId")
	f.StringVar(&c.NewID, "new-id", "", "`ID` of the replacement (default: the same)")
	f.StringVar(&c.Addr, "addr", "", "`HOST:PORT` of the new member (default for replace: the same)")
	f.DurationVar(&c.Wait, "wait", 30*time.Second, "how long a change may take")
	cmdline.JSONSwitch(top, &r.json)
	refuseFlags(top, "namesrv", "cluster", "broker", "timeout")
	return top
}

func (c *controllerCommand) validate() (addrs []string, _ error) {
	switch {
	case c.controllers == "":
		return nil, errors.New("--controller is missing")
	case c.Verb != "list" && c.ID == "":
		return nil, errors.New("--id is missing")
	case c.Verb == "add" && c.Addr == "":
		return nil, errors.New("--addr is missing")
	case c.Verb != "replace" && c.NewID != "", c.Verb == "remove" && c.Addr != "", c.Verb == "list" && c.ID+c.Addr != "":
		return nil, fmt.Errorf("%s does not take all of these flags; see -h", c.Verb)
	case c.Wait <= 0:
		return nil, errors.New("--wait must be positive")
	}
	return client.SplitAddrs(c.controllers)
}

func (c *controllerCommand) run(ctx context.Context) (err error) {
	var controllers ops.Controllers
	if controllers.Addrs, err = c.validate(); err != nil {
		return ops.Invalidf("%w", err)
	}
	if err := c.enterContext(true); err != nil {
		return err
	}
	if controllers.Client, err = c.newClient(); err != nil {
		return err
	}
	defer controllers.Client.Close()
	if c.Verb == "list" {
		ctx, cancel := context.WithTimeout(ctx, c.Wait)
		defer cancel()
		group, _, err := controllers.Members(ctx)
		if group == nil {
			return err
		}
		return errors.Join(err, c.print(group))
	}
	c.sayContext()
	group, changed, err := controllers.Change(ctx, c.MemberChange)
	if err != nil {
		return err
	}
	if m := ops.FindController(group, cmp.Or(c.NewID, c.ID)); m != nil && m.Learner {
		fmt.Fprintln(c.term.Err, m.ID, "does not answer yet. Start it with an empty directory; it votes once it has caught up.")
	}
	if changed {
		fmt.Fprintln(c.term.Err, "List these members in each controller's controllerDLegerPeers and each broker's controllerAddr.")
	}
	return c.print(group)
}

func (c *controllerCommand) print(group *body.ControllerMembers) error {
	if c.json {
		return termjson.NewEncoder(c.term.Out).Encode(group)
	}
	table := tabwriter.NewWriter(c.term.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ID\tADDRESS\tROLE\tSTATE")
	for _, m := range group.Members {
		role, state := "voter", "unknown"
		if m.Learner {
			role = "learner"
		}
		switch leads := group.Leader == group.Self; {
		case leads && m.ID == group.Self:
			state = "leader"
		case m.Active:
			state = "active"
		case leads:
			state = "silent"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", m.ID, m.Address, role, state)
	}
	return table.Flush()
}
