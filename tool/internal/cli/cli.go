// Package cli is `skylark admin`: one command for each operation of package ops.
package cli

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"skylark/internal/cmdline"
	"skylark/internal/ops"
)

// The exit codes.
const (
	ExitOK = iota
	ExitFailed
	ExitUsage
	ExitNotFound
	ExitDenied
	ExitPartial
)

// ExitCode returns the exit code for an error of package ops, or for nil.
func ExitCode(err error) int {
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return ExitOK
	case errors.Is(err, ErrPartial):
		return ExitPartial
	}
	return map[ops.Kind]int{ops.Failed: ExitFailed, ops.Invalid: ExitUsage, ops.NotFound: ExitNotFound,
		ops.Denied: ExitDenied}[ops.KindOf(err)]
}

func withExitCode(err error) error { return cmdline.Exit(ExitCode(err), err) }

// ErrPartial says that a result was printed without the share of some server.
var ErrPartial = errors.New("the result is incomplete")

// Terminal is where a command reads and writes.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	// Interactive reports that a person can answer questions.
	Interactive bool
}

var nouns = map[string]string{"cluster": "Brokers and their state", "topic": "Topics",
	"broker":  "Grow and shrink the cluster",
	"group":   "Consumer groups and their lag",
	"message": "Find, follow and send messages", "dlq": "Dead letters", "timer": "Delayed messages",
	"transaction": "Undecided transactions", "client": "Producers and consumers", "config": "The brokers' settings",
	"user": "Users", "policy": "The users' rights", "audit": "The audit log", "mirror": "Copies of other clusters"}

// Command returns `skylark admin`.
func Command(term Terminal) *cobra.Command { return newAdmin(&runner{term: term}) }

func newAdmin(r *runner) *cobra.Command {
	top := cmdline.Parent("admin", "Inspect and change a Skylark or RocketMQ cluster",
		r.newHandover(), r.newController(), r.newContexts(), posix(cmdline.Completion()))
	top.Long = top.Short + ".\n\n" +
		"Exit codes: 0 done, 1 failed, 2 wrong input, 3 not found, 4 denied, 5 incomplete (the warnings say why)."
	top.Example = "  skylark admin topic list -n 10.0.0.7:9876 -o json\n  skylark admin group diagnose billing"
	r.addFlags(top)
	parents := map[string]*cobra.Command{}
	for noun, about := range nouns {
		parents[noun] = posix(cmdline.Parent(noun, about))
		top.AddCommand(parents[noun])
	}
	for _, op := range ops.Catalog() {
		noun, verb, _ := strings.Cut(op.Name, " ")
		cmp.Or(parents[noun], top).AddCommand(posix(r.newCommand(cmp.Or(verb, noun), op)))
	}
	return posix(top)
}

func posix(cmd *cobra.Command) *cobra.Command {
	cmd.Annotations = map[string]string{cmdline.POSIX: ""}
	return cmd
}

// refuseFlags hides and refuses inherited flags that would have no effect.
func refuseFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		cmd.PersistentFlags().Func(name, "", func(string) error { return fmt.Errorf("%s does not take it", cmd.Name()) })
		cmd.Flag(name).Hidden = true
	}
}
