// Package admin lets Go programs run the commands of `skylark admin` that change the roles of servers: handover and
// controller.
package admin

import (
	"context"
	"errors"
	"io"
	"time"

	"skylark/client"
	"skylark/internal/cmdline"
	"skylark/internal/ops"
	"skylark/tool/admincmd"
)

// ErrUsage is a wrong flag or argument.
var ErrUsage = errors.New("admin: wrong usage")

// ErrOnlyHere refuses to drain a broker that alone has topics.
var ErrOnlyHere = ops.ErrOnlyHere

// Options of a command.
type Options struct {
	Broker     string
	Namesrv    []string
	Controller []string
	To         int64
	Wait       time.Duration
	Drain      bool
	Force      bool
	Undo       bool
	// Client talks to all servers.
	Client *client.Client
	// Say prints a line of progress.
	Say func(format string, args ...any)
}

// Main is the command: it reads the flags and runs. An ErrUsage names the wrong flag; flag.ErrHelp says that help was asked
// for and printed.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	top := admincmd.New(stdout, stderr)
	for _, cmd := range top.Commands() {
		if cmd.Name() != "handover" && cmd.Name() != "controller" {
			top.RemoveCommand(cmd)
		}
	}
	top.Example = ""
	return cmdline.Call(ctx, top, args, stdout, stderr, ErrUsage)
}

// Run does what the options say.
func Run(ctx context.Context, o *Options) error {
	_, err := (*ops.Handover)(o).Run(ctx)
	return err
}
