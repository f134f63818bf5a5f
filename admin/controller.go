package admin

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"skylark/client"
	"skylark/codec/body"
	"skylark/internal/tool/clientflags"
	"skylark/internal/tool/termjson"
)

const controllerUsage = `usage: skylark admin controller list    --controller ADDRS [--json]
       skylark admin controller add     --controller ADDRS --id ID --addr HOST:PORT
       skylark admin controller remove  --controller ADDRS --id ID
       skylark admin controller replace --controller ADDRS --id ID [--new-id ID] [--addr HOST:PORT]

  add      takes in a controller with an empty directory. It is a learner until it has caught up, then a voter.
  remove   takes a controller out of the group.
  replace  removes a controller and adds an empty one in its place.
`

// controllerCommand is one call of `skylark admin controller`.
type controllerCommand struct {
	verb, id, newID, addr string
	controllers           []string
	wait                  time.Duration
	json                  bool
	client                *client.Client
	access                client.Options // credentials and TLS
}

func controllerMain(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	c, err := parseControllerCommand(args, stderr)
	if err != nil {
		return err
	}
	c.client = client.New(c.access)
	defer c.client.Close()
	return c.run(ctx, stdout, stderr)
}

func parseControllerCommand(args []string, stderr io.Writer) (*controllerCommand, error) {
	c := &controllerCommand{}
	var controllers string
	f := flag.NewFlagSet("admin controller", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.Usage = func() { fmt.Fprint(stderr, controllerUsage); f.PrintDefaults() }
	f.StringVar(&controllers, "controller", "", "`ADDRS` of one or more members, host:port separated by ;")
	f.StringVar(&controllers, "a", "", "the same as -controller")
	f.StringVar(&c.id, "id", "", "the member's `ID`, as in its controllerDLegerSelfId")
	f.StringVar(&c.newID, "new-id", "", "`ID` of the replacement (default: the same)")
	f.StringVar(&c.addr, "addr", "", "`HOST:PORT` of the new member (default for replace: the same)")
	f.DurationVar(&c.wait, "wait", 30*time.Second, "how long a change may take")
	f.BoolVar(&c.json, "json", false, "print the members as JSON")
	security := clientflags.Add(f)
	err := f.Parse(args)
	if c.verb = f.Arg(0); err == nil && c.verb != "" {
		err = f.Parse(f.Args()[1:])
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		return nil, err
	case err != nil:
	case !slices.Contains([]string{"list", "add", "remove", "replace"}, c.verb):
		err = errors.New("say what to do: list, add, remove or replace")
	case f.NArg() > 0:
		err = fmt.Errorf("%q is no flag; name the member with --id and --addr", f.Arg(0))
	case controllers == "":
		err = errors.New("--controller is missing")
	case c.verb != "list" && c.id == "":
		err = errors.New("--id is missing")
	case c.verb == "add" && c.addr == "":
		err = errors.New("--addr is missing")
	case c.verb != "replace" && c.newID != "", c.verb == "remove" && c.addr != "", c.verb == "list" && c.id+c.addr != "":
		err = fmt.Errorf("%s does not take all of these flags; see -h", c.verb)
	case c.wait <= 0:
		err = errors.New("--wait must be positive")
	default:
		c.controllers, err = client.SplitAddrs(controllers)
	}
	if err == nil {
		c.access.Credentials, c.access.TLS, err = security.Load()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	return c, nil
}

func (c *controllerCommand) run(ctx context.Context, stdout, stderr io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	if c.verb == "list" {
		group, _, err := c.findLeader(ctx)
		if group == nil {
			return err
		}
		return errors.Join(err, c.print(stdout, group))
	}
	group, err := c.change(ctx)
	if err != nil {
		return err
	}
	if m := findMember(group, cmp.Or(c.newID, c.id)); m != nil && m.Learner {
		fmt.Fprintf(stderr, "%s does not answer yet. Start it with an empty directory; it votes once it has caught up.\n", m.ID)
	}
	fmt.Fprintln(stderr, "List these members in every controller's controllerDLegerPeers and every broker's controllerAddr.")
	return c.print(stdout, group)
}

func (c *controllerCommand) print(w io.Writer, group *body.ControllerMembers) error {
	if c.json {
		return termjson.NewEncoder(w).Encode(group)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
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
